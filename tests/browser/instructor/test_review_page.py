"""An instructor's week in a browser: by keyboard, and clean under axe."""

import csv
import json
import threading
import zipfile
from contextlib import contextmanager
from importlib.resources import files
from pathlib import Path

import pytest

from labkit.instructor.gradebook.grade_directory import GradeDirectory
from labkit.instructor.gradebook.record.facts import Decision, WrittenMark
from labkit.instructor.gradebook.review.visit import Visit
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


@contextmanager
def next_page(page):
    """Wait after the block until another page is shown, and has taken the keys typed so far."""
    page.locator("main").evaluate("main => main.classList.add('left')")
    yield
    page.locator("main:not(.left, [aria-busy])").wait_for()


def press(page, *steps):
    """Press the keys of each step, the last of which opens another page."""
    for keys in steps:
        with next_page(page):
            for key in keys.split():
                page.keyboard.press(key)


@pytest.fixture
def instructor(tmp_path):
    write_class(tmp_path / "grades")
    with opened(tmp_path / "grades") as instructor:
        yield instructor


@pytest.fixture
def type_ahead(page, monkeypatch):
    """Provide a function that presses keys while the server holds back the next page."""
    is_open, render = threading.Event(), Visit.page
    is_open.set()

    def delayed(*args, **values):
        is_open.wait(60)
        return render(*args, **values)

    def type_ahead(keys):
        is_open.clear()
        with next_page(page):
            for key in keys.split():
                page.keyboard.press(key)
            is_open.set()

    monkeypatch.setattr(Visit, "page", delayed)
    yield type_ahead
    is_open.set()


def visit(page, instructor, name):
    page.goto(instructor.server.address + instructor.get(name).address)
    if name == "answers":
        page.locator("[autofocus]:focus").wait_for()


def stored(tmp_path, kind):
    """Return the points of the recorded facts of one kind."""
    directory = GradeDirectory(tmp_path / "grades")
    with directory.reading():
        return [fact.points for fact in directory.record.facts if isinstance(fact, kind)]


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
        with next_page(page):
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
def test_a_mark_that_is_begun_while_its_page_loads_is_stored_whole(
    page, instructor, type_ahead, tmp_path
):
    visit(page, instructor, "answers")
    type_ahead("2 Enter 1")
    page.keyboard.type(",5")
    type_ahead("Enter 0 , 7 Backspace 5 c O K")
    assert list(dict.fromkeys(stored(tmp_path, WrittenMark))) == [2, 1.5]
    assert [page.input_value(f"[name={name}]") for name in ("points", "comment")] == ["0,5", "OK"]


@pytest.mark.release
def test_early_keys_decide_nothing_and_neither_does_their_rest(
    page, instructor, type_ahead, tmp_path
):
    visit(page, instructor, "answers")
    type_ahead("2 Enter 1 Enter 1")
    page.keyboard.type(",5\n")
    assert "Nothing on it was saved" in page.get_by_role("alertdialog").inner_text()
    page.evaluate(files("axe_playwright_python").joinpath("axe.min.js").read_text())
    assert page.evaluate(PROBLEMS) == []
    page.screenshot(path=ARTIFACTS / "review-early-keys.png")
    press(page, "Escape Enter")
    assert list(dict.fromkeys(stored(tmp_path, WrittenMark))) == [2, 1]

    type_ahead("9 Enter 1")  # too many points, so the 1 is not for this answer
    page.get_by_role("alertdialog").wait_for()
    assert page.input_value("[name=points]") == "9"

    visit(page, instructor, "cases")
    type_ahead("j j 1")
    page.keyboard.press("1")
    page.get_by_role("button", name="Close").click()
    assert page.get_by_text("Case 3 of").count() == 1
    assert stored(tmp_path, Decision) == []
    type_ahead("k p")
    press(page, "1 Enter")  # these are points, and not the first option
    assert stored(tmp_path, Decision) == [1]


@pytest.mark.release
def test_back_reload_and_a_screen_reader_follow_the_pages(page, instructor, tmp_path):
    visit(page, instructor, "answers")
    first = page.url
    press(page, "9 Enter")
    assert (page.url, page.get_by_role("alert").count()) == (first, 1)
    press(page, "Control+a 2 Enter")
    assert page.locator("body > [aria-live]").inner_text() == "Answer 1 got 2 of 2. Answer 2 of 3"
    count = len(stored(tmp_path, WrittenMark))
    for move, number in ((page.go_back, 1), (page.go_forward, 2)):
        with next_page(page):
            move()
        assert page.locator("h1").inner_text() == f"Answer {number} of 3"
    page.reload()
    assert page.locator("h1").inner_text() == "Answer 2 of 3"
    assert len(stored(tmp_path, WrittenMark)) == count
    with next_page(page):
        page.get_by_role("link", name="Return marks").click()
    assert page.title().startswith("Return marks")
    assert page.locator("h1:focus").count() == 1
    drop(page, ("sheet.csv", worksheet().encode()))


@pytest.mark.release
def test_a_form_that_gets_no_answer_keeps_what_was_typed(page, instructor):
    visit(page, instructor, "answers")
    page.route("**", lambda route: route.abort())
    page.keyboard.type("1,5\n")
    assert "does not answer" in page.get_by_role("alertdialog").inner_text()
    assert page.input_value("[name=points]") == "1,5"


@pytest.mark.release
def test_an_answer_is_marked_without_javascript(browser, instructor, tmp_path):
    with browser.new_page(java_script_enabled=False) as page:
        page.goto(instructor.server.address + instructor.get("answers").address)
        page.locator("[name=points]").fill("1,5")
        page.keyboard.press("Enter")
        page.get_by_role("heading", name="Answer 2 of 3").wait_for()
    assert set(stored(tmp_path, WrittenMark)) == {1.5}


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
