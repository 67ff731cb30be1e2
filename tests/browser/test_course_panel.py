"""The course panel on a laptop's screen, below a URL prefix like a hub's."""

import json
import urllib.error
import urllib.request

import pytest

from tests.browser.conftest import ARTIFACTS, TOKEN, Page, running_lab
from tests.browser.test_accessible_views import AXE

NOTEBOOK = "window.jupyterapp.shell.currentWidget.content"
CONTAINERS = """
%docker run -d --name web -p 80 busybox sh -c 'echo "<b>up</b>" | tee index.html; exec httpd -f'
%docker run -d --name mute -p 80 busybox httpd -f -p 81
"""


class Learner(Page):
    def __init__(self, browser, lab):
        super().__init__(browser.new_page(viewport={"width": 1366, "height": 768}), lab)
        self.panel = self.page.locator("#labkit-course")
        self.result = self.page.locator(".lkp-result:visible")
        self.page.goto(f"{lab.url}/lab?reset&token={TOKEN}")

    def press(self, name):
        self.panel.get_by_role("button", name=name).first.press("Enter")

    def confirm(self):
        self.page.locator(".jp-Dialog .jp-mod-accept").press("Enter")

    def wait_for_cell(self, index):
        self.page.wait_for_function(
            f"""() => {{
              const notebook = window.jupyterapp?.shell.currentWidget?.content;
              const top = notebook?.activeCell?.node.getBoundingClientRect().top;
              return notebook?.activeCellIndex === {index} && top > 50 && top < 700;
            }}"""
        )

    def violations(self, name):
        """Keep a picture in each theme, and return what axe-core finds."""
        self.page.evaluate(AXE.read_text())
        violations = []
        for theme in ("Dark", "Light"):
            self.theme(f"JupyterLab {theme}")
            self.page.locator("#jupyterlab-splash").wait_for(state="detached")
            self.page.screenshot(path=ARTIFACTS / f"panel-{name}-{theme.lower()}.png")
            violations += self.page.evaluate("axe.run('.lkp-panel, .lkp-result')")["violations"]
        return [f"{item['help']}: {item['nodes'][0]['html']}" for item in violations]


@pytest.fixture(scope="module")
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
    for route in ("/place?path=playground.ipynb", "/route"):
        assert send(route, {"cell": "intro", "name": "short"}, token="") == 403
        assert send(route, {"cell": 1, "name": "scenic"}) == 400
    assert send("/lab?path=notebooks/15-pods.ipynb")["lab"]["state"] == "new"
    assert not list(course.home.glob("lessons/chapter-15"))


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
def test_the_new_edition_of_a_begun_exercise_has_the_buttons(course, browser):
    path = "exercises/07-volumes/07-volumes.new.ipynb"
    (course.folder / path).write_bytes((course.folder / path.replace(".new", "")).read_bytes())
    learner = Learner(browser, course)
    learner.page.goto(f"{course.url}/lab/tree/{path}")
    learner.panel.get_by_role("button", name="Hand in", disabled=False).wait_for()
    assert learner.problems == []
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
