"""The course panel on a laptop's screen, below a URL prefix like a hub's."""

import json
import urllib.error
import urllib.request
import zipfile

import pytest

from labkit.lessons.progress.projects import record_milestone
from labkit.lessons.progress.store import record_last_part, record_part
from labkit.lessons.tutor.chapter_checks import load_lesson
from labkit.records.course.answers_directory import answers_of_copy
from tests.browser.conftest import TOKEN, running_lab
from tests.support.browser.panel import NOTEBOOK, Learner
from tests.support.review import let_a_day_pass

CONTAINERS = """
%docker run -d --name web -p 80 busybox sh -c 'echo "<b>up</b>" | tee index.html; exec httpd -f'
%docker run -d --name mute -p 80 busybox httpd -f -p 81
"""


@pytest.fixture
def course():
    with running_lab(prefix="/user/learner", has_course=True) as lab:
        yield lab


def test_the_routes_need_a_login_and_refuse_bad_input(course):
    def send(route, body=None, token=TOKEN):
        request = urllib.request.Request(
            f"{course.url}/labkit/api/course{route}",
            body and json.dumps(body).encode(),
            {"Authorization": f"token {token}"},
            method="PUT" if body else "GET",
        )
        try:
            with urllib.request.urlopen(request, timeout=60) as response:
                return json.load(response)
        except urllib.error.HTTPError as error:
            with error:
                return error.code

    for route in ("", "/lab"):
        assert send(route, token="") == 403
        assert send(f"{route}?path=..") is None
    for route in ("/place?path=playground.ipynb", "/route", "/preview"):
        assert send(route, {"cell": "intro", "name": "short"}, token="") == 403
        assert send(route, {"cell": 1, "name": "scenic"}) == 400
    assert send("/lab?path=notebooks/15-pods.ipynb")["lab"]["state"] == "new"
    assert not list(course.home.glob("lessons/chapter-15"))


def test_a_student_works_through_a_chapter_and_an_exercise(course, browser):
    with Learner(browser, course, "start.md") as student:
        predict_and_review(student)
        see_the_first_view(student)
        hand_in_an_exercise(student)
        assert student.outside == []


def predict_and_review(student):
    student.panel.get_by_role("button", name="Docker and Kubernetes", pressed=True).wait_for()
    student.click("Start page")
    student.page.locator("tr", has_text="Workshop").get_by_role("link", name="Choose").click()
    student.panel.get_by_role("button", name="Workshop", pressed=True).wait_for()
    student.click("Full route")
    student.panel.get_by_role("button", name="Full route", pressed=True).wait_for()
    student.click("Start 00")
    student.see("No containers")
    student.see("Restore cell")
    student.run("labkit.learn")
    student.run("%%writefile app.py")
    # Shift+Enter has selected the text above the question.
    text = student.select("Your colleague has just installed Python")
    wrong = student.page.locator(".lk-question label", has_text="the application starts").first
    student.page.keyboard.press(wrong.locator("kbd").text_content())
    student.see("Saved. Now try it")
    assert text.evaluate("cell => cell.model.sharedModel.source").startswith("Your colleague")
    student.run("python:slim python /app/app.py")
    student.hear("not what you predicted")
    student.panel.get_by_text("exited (1)").wait_for()
    student.click("Log of")
    student.see_result("No module named 'flask'")
    student.picture("student-chapter")

    # The prediction that was made before the result counts.
    with student.page.expect_response("**/cells/prediction?*"):
        student.page.get_by_label("it stops with an error").first.check()
    student.unfold_practice()
    student.button("Review nothing due").wait_for()
    let_a_day_pass(student.lab.folder)
    student.click("Review 1 due")
    review = student.page.locator(".lk-review")
    review.get_by_label("it stops with an error").check()
    review.get_by_role("button", name="Check").click()
    review.get_by_role("button", name="Finish").click()
    student.button("Review nothing due").wait_for()


def see_the_first_view(student):
    from playwright.sync_api import expect

    student.open_file("notebooks/00-why-containers.ipynb")
    student.wait_for_notebook("notebooks/00-why-containers.ipynb")
    student.run("--name sleeper")
    student.select("running programs can")
    with student.page.expect_response("**/cells/prediction?*"):
        student.page.get_by_label("only its own").first.check()
    student.run("view namespaces sleeper")
    view = student.page.locator(".lkn")
    view.locator(".lkn-sees text").first.wait_for()
    # The open log leaves no room for the whole view, so the verdict, its evidence and its
    # explanation come first.
    verdict = student.page.locator(".lk-outcome", has_text="only its own").last
    expect(verdict).to_be_in_viewport(timeout=30_000)
    expect(view.locator(".lkn-sees").get_by_text("1 in all").first).to_be_in_viewport()
    expect(student.page.get_by_text("Compare its two lists").last).to_be_in_viewport()


def hand_in_an_exercise(student):
    name = "02-running-containers"
    student.click("Parts of 02")
    student.click("done Exercise")
    student.wait_for_notebook(f"exercises/{name}/{name}.ipynb")
    student.run("%lab begin")
    student.click("Check")
    student.see_result("0 of")
    student.see("Last check: 0 of")
    student.click("Hint")
    student.see_result("takes several filters")
    student.hear("takes several filters")
    answer = "%docker rename $(docker ps -q -f label=team=billing -f label=stage=live) billing"
    student.run("# YOUR CODE HERE", answer)
    student.click("Check")
    student.see_result("1 of")
    student.see("Last check: 1 of")
    student.picture("student-check")

    student.click("Hand in")
    with student.page.expect_download() as download:
        student.page.get_by_role("link", name=f"Download {name}.zip").click()
    with zipfile.ZipFile(download.value.path()) as archive:
        assert answer.encode() in archive.read(f"{name}/{name}.ipynb")
        assert json.loads(archive.read(f"{name}/labkit-receipt.json"))["score"] == 1
    student.see("File to upload: 1 of")
    student.picture("student-hand-in")

    student.click("Terminal")
    student.see("Terminal (exercise-02)")
    student.type_in_terminal("docker rename billing typed")
    assert student.panel.is_hidden()
    student.button("Log of typed").wait_for()
    student.click("Start again")
    student.confirm()
    student.see_result("trash")
    student.button("Log of typed").wait_for(state="detached")


@pytest.mark.slow
def test_a_drill_is_started_checked_and_ended(course, browser):
    with Learner(browser, course) as student:
        student.unfold_practice()
        student.panel.get_by_label("Topic of the drill").select_option("volumes")
        student.click("New drill")
        student.see("Terminal (practice)")
        student.click("Check")
        student.see_result("✗")
        student.picture("student-drill")
        student.click("End drill")
        student.confirm()
        student.button("End drill").wait_for(state="detached")

        # The notebook is back in the personal lab, while the panel and the terminal are not.
        student.type_in_terminal("docker run -d --name later busybox expr 400 + 20")
        student.click("Log of later")
        student.see_result("420")


@pytest.mark.slow
def test_a_chapter_by_keyboard_with_its_containers_and_its_place(course, browser):
    learner = Learner(browser, course)
    page, result = learner.page, learner.result
    learner.press("Start 00")
    learner.panel.get_by_text("No containers").wait_for()
    page.keyboard.press("Alt+Shift+H")
    result.get_by_text("No task needs a hint yet").wait_for()
    learner.execute(CONTAINERS)
    learner.press("Log of web")
    result.get_by_text("<b>up</b>").wait_for()
    with page.context.expect_page() as opened:
        learner.press("Page of web")
    assert opened.value.inner_text("b") == "up"
    opened.value.close()
    learner.press("Page of mute")
    result.get_by_role("button", name="Find out why").press("Enter")
    result.get_by_text("%explain browser").wait_for()
    result.locator(".jp-OutputArea-output").first.wait_for()
    assert learner.violations("chapter") == []
    result.get_by_role("region", name="Result").press("Escape")

    with page.expect_response("**/course/place?*"):
        page.evaluate(f"{NOTEBOOK}.activeCellIndex = 30; {NOTEBOOK}.scrollToItem(30, 'start')")
    page.reload()
    learner.wait_for_cell(30)
    learner.execute("%lab down")
    learner.panel.get_by_text("The lab has stopped").wait_for()
    page.evaluate("window.jupyterapp.serviceManager.sessions.shutdownAll()")
    assert learner.problems == []
    page.close()

    learner = Learner(browser, course)
    learner.press("Continue 00")
    learner.panel.get_by_role("button", name="Shell of web").wait_for()
    learner.wait_for_cell(30)
    learner.page.evaluate("window.jupyterapp.shell.collapseLeft()")
    requests = []
    learner.page.on("request", lambda request: requests.append(request.url))
    learner.page.wait_for_timeout(7000)
    assert [url for url in requests if "/course/lab" in url] == []
    learner.page.close()


@pytest.mark.slow
def test_an_answer_replaces_its_blank_and_is_saved_and_its_part_starts_again(course, browser):
    learner = Learner(browser, course)
    page = learner.page
    learner.press("done 02")
    page.get_by_text("Restore cell", exact=True).wait_for()
    page.evaluate("window.jupyterapp.shell.currentWidget.sessionContext.ready")
    (path,) = course.folder.glob("notebooks/02-*.ipynb")
    sources = ["".join(cell["source"]) for cell in json.loads(path.read_text())["cells"]]
    start = next(index for index, source in enumerate(sources) if "labkit.learn(" in source)
    gap = next(index for index, source in enumerate(sources) if "____" in source)
    for _ in range(gap):
        page.keyboard.press("Shift+Enter")
    page.wait_for_function(f"{NOTEBOOK}.widgets[{gap}].node === document.activeElement")
    page.keyboard.press("Enter")
    page.locator(".jp-mod-active .cm-focused").wait_for()
    page.keyboard.type("wrong")
    page.keyboard.press("Shift+Enter")
    page.get_by_text("Not yet").first.wait_for()
    page.wait_for_function(f"!{NOTEBOOK}.model.dirty")
    saved = json.loads(path.read_text())["cells"][gap]
    assert "".join(saved["source"]) == sources[gap].replace("____", "wrong", 1)
    learner.press("Start again")
    learner.confirm()
    learner.wait_for_cell(start + 1)
    page.keyboard.press("Shift+Enter")
    page.wait_for_function(f"{NOTEBOOK}.activeCellIndex === {start + 2}")
    assert learner.problems == []
    page.close()


@pytest.mark.slow
def test_a_row_that_has_failed_explains_itself(course, browser):
    with Learner(browser, course) as learner:
        learner.press("Start 00")
        learner.panel.get_by_text("No containers").wait_for()
        learner.execute("%docker run -d --name frozen -v data:/data:ro busybox touch /data/x")
        learner.press("Explain of frozen")
        learner.result.get_by_text("the volume data at /data is read-only").wait_for()


@pytest.mark.slow
def test_a_chapter_first_opens_where_the_route_enters_it(course, browser):
    with Learner(browser, course, "start.md") as student:
        student.click("Workshop")
        student.panel.get_by_role("button", name="Workshop", pressed=True).wait_for()
        student.open_file("notebooks/12-swarm.ipynb")
        student.wait_for_notebook("notebooks/12-swarm.ipynb")
        student.page.locator(".jp-Cell.jp-mod-active", has_text="2. Self-healing").wait_for()


@pytest.mark.slow
def test_a_milestone_is_the_step_between_two_chapters(course, browser):
    from playwright.sync_api import expect

    with answers_of_copy(course.folder):
        for part in load_lesson("05").required_parts:
            record_part("05", part.id)
        record_last_part("05", 1)
    with Learner(browser, course, "start.md") as student:
        lead = student.button("Continue Milestone 2 · A good Dockerfile")
        lead.wait_for()
        student.picture("milestone-is-next")
        lead.click()
        student.see("Terminal (project)")
        expect(student.page.get_by_role("heading", name="2: A good Dockerfile")).to_be_in_viewport()
        with answers_of_copy(course.folder):
            record_milestone(2)
        student.click("Next 07 · ")
        student.wait_for_notebook("notebooks/07-volumes.ipynb")


@pytest.mark.release
def test_a_card_works_after_a_reload_and_a_forged_preview_stays_text(course, browser):
    name = "notebooks/00-why-containers.ipynb"
    document = json.loads((course.folder / name).read_text())
    forged, *_ = (cell["outputs"][0] for cell in document["cells"] if cell.get("outputs"))
    forged["data"]["text/markdown"] = '<img src="none" onerror="window.isHacked = true">'
    (course.folder / name).write_text(json.dumps(document))
    steps = [step for step in load_lesson("00").steps if step.part == 1 and not step.gap]
    with Learner(browser, course, name) as student:
        student.wait_for_notebook(name)
        student.run({"id": load_lesson("00").parts[0].id})
        student.run({"id": steps[-1].id})
        student.page.evaluate("jupyterapp.shell.currentWidget.context.save()")
        student.page.reload()
        student.page.locator(".lk-card .lk-action[data-command]").wait_for()
        assert not student.page.evaluate("window.isHacked")
    assert "<img" in (course.folder / name).read_text()
