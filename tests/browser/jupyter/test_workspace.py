"""A lesson beside its files and its terminal, on a laptop's screen."""

import re

import pytest

from labkit.base.polling import wait_until
from tests.browser.conftest import TOKEN, running_lab
from tests.support.browser.panel import NOTEBOOK, Learner

pytestmark = pytest.mark.slow

CHAPTER = "notebooks/09-compose.ipynb"
EXERCISE = "exercises/02-running-containers/02-running-containers.ipynb"
OUTLINE = re.compile(r"/labkit/api/course\?")
COMPOSE = """\
name: counter
services:
  web:
    build: shop
    ports: ["${WEB_PORT}:8080"]
  redis:
    image: redis:8
"""


@pytest.fixture(scope="module")
def course():
    with running_lab(has_course=True) as lab:
        yield lab


def type_in_editor(student, text):
    student.page.locator(".jp-FileEditor:visible .cm-content").click()
    student.page.keyboard.press("Control+a")
    student.page.keyboard.insert_text(text)


def shell(student, line):
    """Run a line in the terminal, and return its output."""
    output = student.lab.folder / "output"
    output.unlink(missing_ok=True)
    student.type_in_terminal(f"{line} >{output}.new 2>&1; mv {output}.new {output}")
    assert wait_until(output.exists, 90, every_s=0.2)
    return output.read_text().strip()


def assert_side_by_side(student, lesson=".jp-NotebookPanel:has(.jp-Notebook:visible)"):
    parts = (lesson, ".jp-FileEditor", ".jp-Terminal")
    student.page.locator(".jp-FileEditor:visible .cm-content").wait_for()
    text, editor, terminal = (student.page.locator(f"{s}:visible").bounding_box() for s in parts)
    assert text["height"] > 530
    assert text["x"] + text["width"] <= editor["x"] == terminal["x"]
    assert editor["y"] + 220 < terminal["y"] < 650 - 220


def test_a_chapter_is_solved_in_the_editor_put_away_and_restored(course, browser):
    with Learner(browser, course) as student:
        page = student.page
        student.click("Start page")
        page.locator(".jp-MarkdownViewer img").wait_for()
        student.picture("start")
        student.click("done 09")
        student.wait_for_notebook(CHAPTER)
        student.run('learn."09.2')
        student.select("# Task 09.2a")
        page.locator(".jp-mod-active .cm-line", has_text="____").click()
        assert page.evaluate("String(getSelection())") == "____"
        student.click("Terminal")
        assert shell(student, "echo $WEB_PORT").isdecimal()
        student.click("Editor")
        type_in_editor(student, COMPOSE.replace("build", "biuld"))
        student.click("Check")
        student.see_result("biuld")
        assert_side_by_side(student)
        student.picture("workspace")
        type_in_editor(student, COMPOSE)
        student.click("Check")
        page.locator(".jp-Cell .lk-card", has_text="Correct.").wait_for()
        student.picture("workspace-solved")
        student.select("^%compose up -d")
        place = page.evaluate(f"{NOTEBOOK}.activeCellIndex")
        shell(student, "sed -i s/counter/changed/ compose.yaml")
        page.locator(".jp-FileEditor", has_text="changed").wait_for()

        student.click("done 02")
        for selector in (".jp-Terminal", ".jp-FileEditor", ".lm-TabBar-tab[title*='09-compose']"):
            page.locator(selector).wait_for(state="detached")
        student.wait_for_notebook("notebooks/02-running-containers.ipynb")
        student.run("labkit.learn")
        student.click("done 09")
        assert_side_by_side(student)
        student.wait_for_cell(place)

        # The next day, the server no longer has the shell.
        page.wait_for_timeout(3000)  # JupyterLab saves its layout after a delay
        page.goto("about:blank")
        assert page.request.delete(f"{course.url}/api/terminals/lesson_chapter_09?token={TOKEN}").ok
        page.goto(f"{course.url}/lab?token={TOKEN}")
        assert_side_by_side(student)
        student.bar.wait_for()
        student.unfold_practice()
        student.click("Review")  # it opens on the left, whichever tab is active
        assert page.locator(".lk-review").bounding_box()["x"] < 400
        student.click("Continue 09")
        student.wait_for_cell(place)
        assert shell(student, "echo $LABKIT_LAB ${PWD##*/}") == "chapter-09 work-09"
        student.picture("workspace-restored")


def test_buttons_answer_while_a_cell_runs_and_the_chapter_ends(course, browser):
    with Learner(browser, course) as student:
        student.click("done 00")
        student.wait_for_notebook("notebooks/00-why-containers.ipynb")
        student.click("Terminal")  # before any cell
        assert shell(student, "pwd").endswith("work-00")
        student.page.locator(".lm-TabBar-tab[data-lesson]").click()
        cell = student.select("echo Ada")
        server = "%docker run --name hello --init -p 80 busybox sh -c 'echo up$$; exec httpd -f'"
        cell.evaluate("(cell, source) => cell.model.sharedModel.setSource(source)", server)
        student.page.keyboard.press("Shift+Enter")
        student.click("Log of hello")
        student.see_result("up")
        with student.page.context.expect_page() as opened:
            student.click("Page of hello")
        opened.value.close()
        student.click("View of hello")
        student.result.locator("img, svg").first.wait_for()
        student.select("# Task 00.1")
        student.click("Hint")
        student.see_result("Hint for task 00.1")
        student.click("Check")
        student.picture("busy")
        student.result.get_by_role("button", name="Stop that cell").click()
        student.see("You solved task 00.1")
        student.page.get_by_role("link", name="An image of your own").click()
        student.run('learn."00.2')
        own = 'FROM python:slim\nRUN pip install flask\nCOPY . /app/\nCMD ["python", "/app/app.py"]'
        header = "%%writefile update/Dockerfile && docker build -q -t hello:3 update"
        student.run("# Task 00.2a", f"{header}\n# Task 00.2a\n{own}")
        student.see("a container of it shows that page")
        student.run("^# Task 00.2\n", "# Task 00.2\n%docker ps")
        student.see("Not yet")
        recipe = r"FROM busybox\nCOPY app.py /app/\nCMD tail -f /app/app.py"
        shell(student, f"printf '{recipe}' | docker build -t hello:1 -f - .")
        shell(student, "docker run -d --name second -p 5000 -v .:/app hello:1")
        student.click("Check")
        student.see("You have finished chapter 00")
        student.button("Next Milestone 1").wait_for()
        # The announcer lies outside #main, and keeps the earlier verdict for a while.
        assert not student.page.locator("#main").get_by_text("Not yet").count()
        student.picture("finished")


def test_a_renamed_exercise_hands_in_its_work_in_the_terminal(course, browser):
    with Learner(browser, course, EXERCISE) as student:
        student.wait_for_notebook(EXERCISE)
        student.run("%lab begin")  # without the seed's cell
        assert not student.page.get_by_text("try next").count()
        student.click("Terminal")
        shell(student, "docker rename bluebell billing")
        renamed = EXERCISE.replace("containers.ipynb", "mine.ipynb")
        held = []  # on a slow server, Check comes before the outline with the new name
        student.page.route(OUTLINE, lambda route: held.append(route))
        student.page.evaluate(
            "paths => jupyterapp.serviceManager.contents.rename(...paths)", [EXERCISE, renamed]
        )
        student.page.locator(".lm-TabBar-tab", has_text="mine").click()
        student.click("Check")
        assert held
        student.page.route(OUTLINE, lambda route: route.continue_())
        for route in held:
            route.continue_()
        student.see_result("1 of")
        student.picture("exercise")
        student.click("Hand in")
        student.see("Hand in your transcript?")
        student.picture("include")
        student.page.get_by_role("button", name="Hand in with transcript").click()
        student.show_panel()
        student.see("File to upload: 1 of")


def test_a_first_drill_and_a_milestone_have_the_same_workspace(course, browser):
    with Learner(browser, course) as student:
        student.unfold_practice()
        student.click("New drill")
        student.page.get_by_role("heading", name="starter").wait_for()
        assert len(shell(student, "docker ps -aq").split()) == 1
        student.click("Check")
        student.see_result("Not yet")
        student.picture("first-drill")

        student.click("Your project")
        student.see("Terminal (project)")
        student.button("app.py").wait_for()
        student.click("1. Your first image")
        student.click("Editor")
        student.page.locator(".jp-Dialog input").fill("Dockerfile")
        student.confirm()
        type_in_editor(student, "FROM busybox\nRUN pipp install flask\n")
        student.click("Hint")
        student.see_result("Milestone 1 applies")
        student.click("Check")
        student.see_result("Not yet")
        student.picture("project")
        assert "pipp: not found" in student.result.locator(".lk-error").inner_text()
        assert_side_by_side(student, ".jp-Document:has(.jp-MarkdownViewer)")


@pytest.mark.timeout(1200)
def test_a_skipped_cleanup_and_an_unapplied_file_are_no_dead_ends(course, browser):
    with Learner(browser, course, "notebooks/15-pods.ipynb") as student:
        student.wait_for_notebook("notebooks/15-pods.ipynb")
        for cell in ('learn."15.1', "^%docker build", "^%lab kube start", "^%%writefile shop-pod"):
            student.run(cell)
        student.run("^%kubectl apply -f shop-pod")
        student.run("# Task 15.1", "%kubectl exec shop -c web -- touch /tmp/checked")
        student.run('learn."15.2')
        student.select('learn."15.2')
        student.see("Running the end of part 1")
        student.picture("skipped-cleanup")
        student.run('learn."15.4')
        cell = student.select("^%%writefile careful-pod")
        manifest = cell.evaluate("cell => cell.model.sharedModel.source").partition("\n")[2]
        student.click("Terminal")
        assert "No resources" in shell(student, "kubectl get pods")
        student.click("Editor")
        type_in_editor(student, manifest.replace("____", "livenessProbe"))
        student.click("Check")
        student.see_result("no Pod careful")
        assert "created" in shell(student, "kubectl apply -f careful-pod.yaml")
        student.click("Check")
        student.see_result("Choose the probe")
        student.picture("wrong-probe")
        type_in_editor(student, manifest.replace("____", "readinessProbe"))
        student.click("Check")
        student.see_result("is not applied")
        student.picture("unapplied")
        assert "created" in shell(student, student.result.locator("pre").inner_text().strip())
        student.click("Check")
        student.page.locator(".jp-Cell .lk-card", has_text="You solved the step").wait_for()
        student.picture("applied")


def test_commands_before_and_after_a_cell_are_handed_in_in_their_order(course, browser):
    path = "exercises/08-networks/08-networks.ipynb"
    with Learner(browser, course, path) as student:
        student.wait_for_notebook(path)
        student.run("%lab begin")
        student.click("Terminal")
        shell(student, "docker network create safe && docker network rm safe")
        shell(student, "docker network create --internal safe")
        shell(student, "docker network connect safe counter")
        student.page.keyboard.press("Alt+Shift+N")
        student.page.locator(".jp-Notebook:focus-within").wait_for()
        student.run("YOUR CODE HERE", "%docker network connect safe window")
        shell(student, "docker network disconnect safe window")
        shell(student, "docker network disconnect plaza till; docker network connect safe till")
        student.click("Check")
        student.see_result("4 of 10")
        student.click("Hand in")
        student.see("Hand in your transcript?")
        student.page.get_by_role("button", name="Hand in with transcript").click()
        student.show_panel()
        student.see("File to upload: 4 of 10")
