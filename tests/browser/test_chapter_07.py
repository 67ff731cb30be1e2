"""An order from the shop's page is still there after its container was replaced."""

import json

import pytest

from labkit.coursefiles.files import chapter_document
from labkit.tutor.lesson import BLANK, learners_form, read_lesson, source_of

REPLACE_CONTAINER = "cea00c6d"


@pytest.mark.slow
def test_the_page_survives_its_container(notebook, tmp_path):
    document = chapter_document("07")
    steps = {step.id: step for step in read_lesson("07", document).steps}
    form = learners_form(document)
    ids = [cell["id"] for cell in form["cells"]]
    del form["cells"][ids.index(REPLACE_CONTAINER) :]
    for cell in form["cells"]:
        if BLANK in source_of(cell):
            cell["source"] = steps[cell["id"]].source
    path = tmp_path / "chapter.ipynb"
    path.write_text(json.dumps(form))
    page = notebook("shop.ipynb", path)
    page.run_all()

    shop = page.page.context.new_page()
    shop.goto(page.page.locator("a[href*='shop.localhost']").get_attribute("href"))
    shop.get_by_role("button", name="Order milk").click()
    orders = shop.locator("pre", has_text="milk").inner_text()
    container = shop.locator("h1").inner_text()
    page.execute(steps[REPLACE_CONTAINER].source)
    shop.reload()
    assert shop.locator("h1").inner_text() != container
    assert shop.locator("pre").inner_text() == orders
    page.execute("%docker rm -f shop\n%lab leave 07")
