"""An instructor's week in a browser: by keyboard, and clean under axe."""

import csv
import json
import zipfile
from importlib.resources import files
from pathlib import Path

import pytest

from tests.browser.conftest import ARTIFACTS
from tests.browser.instructor.invented_class import LAPTOP, NAMES, TABLET, worksheet, write_class
from tests.lab.grading import tiny
from tests.unit.instructor.gradebook.review.instructor import opened
from tests.unit.instructor.gradebook.review.test_upload_pages import COURSE, WORKSHEET, download

DROP = """files => {
  const dataTransfer = new DataTransfer();
  for (const [name, bytes] of files) {
    dataTransfer.items.add(new File([new Uint8Array(bytes)], name));
  }
  document.body.dispatchEvent(new DragEvent("drop", { dataTransfer, bubbles: true }));
}"""

PROBLEMS = """async () => [
  ...(await axe.run()).violations.map(({ id, nodes }) => `${id}: ${nodes[0].html}`),
  ...(document.documentElement.scrollWidth > innerWidth ? ["too wide"] : []),
]"""


@pytest.fixture
def page(browser):
    errors = []
    with browser.new_page(viewport=LAPTOP) as page:
        page.on("pageerror", lambda error: errors.append(error))
        yield page
    assert not errors


def press(page, *steps):
    """Press the keys of each step, the last of which opens another page."""
    for keys in steps:
        with page.expect_navigation():
            for key in keys.split():
                page.keyboard.press(key)
        if page.locator("[autofocus]").count():
            page.locator("[autofocus]:focus").wait_for()


def drop(page, *dropped):
    with page.expect_navigation():
        page.evaluate(DROP, [(name, list(data)) for name, data in dropped])


@pytest.mark.release
def test_a_class_is_decided_marked_and_returned_with_the_keyboard(page, tmp_path):
    write_class(tmp_path / "grades")
    with opened(tmp_path / "grades") as instructor:
        page.goto(instructor.server.url)
        drop(page, ("sheet.csv", worksheet().encode()))
        page.keyboard.type("/nunez ivo")
        assert page.locator("#rows th:visible").all_inner_texts() == ["Ivo Núñez"]
        press(page, "Enter")
        assert page.locator("h1").inner_text() == "Ivo Núñez"
        page.go_back()
        press(page, "Escape n", "1", "p 2 Enter", "u")  # two without a mark
        press(page, "c P D F Enter", "j", "k", "1")  # the comment outlasts a look at the next case
        press(page, "g", "2")  # four saved marks at once
        press(page, "l")
        page.keyboard.type("10")
        page.get_by_text("marks would change").wait_for()
        press(page, "Enter", "n", "1 Tab Tab W h y ? Enter", "a", "2 Enter")
        saved = []
        for key in "mr":
            with page.expect_download() as started:
                page.keyboard.press(key)
            saved.append(started.value.path())
        page.locator("#feedback").get_by_text("downloaded").wait_for()
    with saved[0].open(encoding="utf-8") as sheet:
        marks = {row["Full name"]: row["Grade"] for row in csv.DictReader(sheet)}
    assert [name for name in NAMES if not marks[name]] == []
    assert (marks[NAMES[17]], marks["Bo Reed"] in ("90.00", "100.00")) == ("0.00", True)
    with zipfile.ZipFile(saved[1]) as reports:
        assert len(reports.namelist()) == 60
        assert b"PDF" in reports.read(f"{NAMES[17]}_17_assignsubmission_file/feedback.html")


@pytest.mark.release
def test_every_page_is_accessible_and_fits(page, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("course.toml").write_text(COURSE.replace(f'"{tiny.NAME}"', '"labkit:07-volumes"'))
    write_class(tmp_path / "grades/07")
    axe = files("axe_playwright_python").joinpath("axe.min.js").read_text()
    with opened(None) as instructor:
        instructor.follow("Volumes").drop(("sheet.csv", worksheet().encode()))
        instructor.home += "exercises/07-volumes/"
        pages = ("../../", "", "together/mismatch", "answers", "late", "report", "return")
        addresses = [instructor.get(name).address for name in pages]
        tabs = ("checks", "files", "terms", "history")
        addresses += [instructor.student("Bo Reed_1", tab).address for tab in tabs]
        addresses += [instructor.follow("Student's report").address]
        problems = []
        for number, address in enumerate(addresses):
            page.goto(instructor.server.address + address)
            page.evaluate(axe)
            for theme, size in (("light", LAPTOP), ("dark", TABLET)):
                page.emulate_media(color_scheme=theme)
                page.set_viewport_size(size)
                page.screenshot(path=ARTIFACTS / f"review-{number}-{theme}.png")
                problems += [(number, theme, problem) for problem in page.evaluate(PROBLEMS)]
    assert problems == []


@pytest.mark.release
@pytest.mark.namespaces
def test_dropped_files_are_graded_while_the_page_follows(page, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))
    tiny.write_exercise(Path("exercises"))
    Path("course.toml").write_text(COURSE)
    answers = [
        json.dumps(tiny.notebook(tiny.SUM, code)) for code in ("1", 'record("words", "cat")')
    ]
    with opened(None) as instructor:
        page.goto(instructor.server.url)
        drop(page, download(*answers), WORKSHEET)
        page.get_by_role("progressbar").wait_for()
        page.get_by_role("progressbar").wait_for(state="detached", timeout=300_000)
        for _ in ("ascending", "descending"):
            page.get_by_role("button", name="Mark").click()
        assert page.locator("#rows .number").all_inner_texts() == ["4 of 5", "3 of 5", "–"]
