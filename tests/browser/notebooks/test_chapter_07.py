"""An order from the shop's page is still there after its container was replaced."""

import json

import pytest

from labkit.lessons.outline.lesson import learners_form, read_lesson
from labkit.records.course.files import chapter_document
from labkit.records.course.markup import BLANK, source_of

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
    shop.get_by_role("button", name="milk").click()
    orders = shop.locator("#orders", has_text="bread, milk")
    orders.wait_for()
    answered_by = shop.locator("#answers tr:not(.failed) td:nth-child(3)").first
    container = answered_by.inner_text()
    page.execute(steps[REPLACE_CONTAINER].source)
    page.execute("%lab until listens -- docker logs shop")
    shop.reload()
    assert answered_by.inner_text() != container
    orders.wait_for()
    page.execute("%docker rm -f shop")
