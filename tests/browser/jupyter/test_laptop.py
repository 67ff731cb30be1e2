"""The workspace in a laptop's window, zoomed, beside a lecture and on a monitor, by keyboard."""

import re

import pytest
from playwright.sync_api import expect

from labkit.base.polling import wait_until
from tests.browser.conftest import TOKEN, running_lab
from tests.support.browser.audit import audit, low_contrast
from tests.support.browser.panel import LAPTOP, NOTEBOOK, Learner

pytestmark = pytest.mark.slow

CHAPTER = "notebooks/15-pods.ipynb"
EXERCISE = "exercises/02-running-containers/02-running-containers.ipynb"
# At 200 %, a page has half as many CSS pixels in each direction.
WINDOWS = {
    "laptop": LAPTOP,
    "zoomed": {"width": 683, "height": 325},
    "half": {"width": 683, "height": 650},
    "monitor": {"width": 1920, "height": 950},
}
NARROW = ("zoomed", "half")
TAB_BARS = "#jp-main-dock-panel > .lm-TabBar"


@pytest.fixture(scope="module")
def course():
    with running_lab(has_course=True) as lab:
        yield lab


def resize(student, window):
    student.page.set_viewport_size(WINDOWS[window])
    student.page.wait_for_timeout(1500)  # JupyterLab and its terminal follow in several steps


def shortcut(student, key, focused):
    student.page.keyboard.press(f"Alt+Shift+{key}")
    student.page.locator(f"{focused}:focus-within").wait_for(timeout=40_000)


def tab_to(student, control):
    control.wait_for()
    for _ in range(60):
        if control.evaluate("node => node === document.activeElement"):
            return
        student.page.keyboard.press("Tab")
    pytest.fail(f"Tab does not reach {control}")


def advance(student, pattern, key="ArrowDown"):
    """Press a key until the selected cell matches `pattern`."""
    page = student.page
    while not re.search(pattern, page.evaluate(f"{NOTEBOOK}.activeCell.model.sharedModel.source")):
        index = page.evaluate(f"{NOTEBOOK}.activeCellIndex")
        page.keyboard.press(key)
        page.wait_for_function(
            f"""index => {{
              const {{activeCellIndex, activeCell, widgets}} = {NOTEBOOK};
              return activeCellIndex !== index && activeCell.node === document.activeElement
                && widgets[index].model.executionState !== 'running';
            }}""",
            arg=index,
        )


def answer(student, text):
    student.page.keyboard.press("Enter")
    student.page.locator(".jp-mod-active .cm-focused").wait_for()
    student.page.keyboard.insert_text(text)


def shell(student, line):
    """Run a line in the terminal, and return its output."""
    output = student.lab.folder / "output"
    output.unlink(missing_ok=True)
    shortcut(student, "S", ".jp-Terminal")
    student.page.wait_for_function(f"{NOTEBOOK}.session?.connectionStatus === 'connected'")
    student.page.keyboard.insert_text(f"clear; {line} | tee {output}.new; mv {output}.new {output}")
    student.page.keyboard.press("Enter")
    assert wait_until(output.exists, 90, every_s=0.2)
    return output.read_text()


def check_in_every_window(student, name, verdict, task=None):
    page = student.page
    shortcut(student, "S", ".jp-Terminal")
    for window, size in WINDOWS.items():
        resize(student, window)
        columns = int(shell(student, "stty size").split()[1])
        assert columns >= (70 if window in NARROW else 80)
        assert (page.locator(TAB_BARS).count() == 1) == (window in NARROW)
        assert student.panel.is_visible() == (window == "monitor")
        for label in ("Check", "Hint"):
            expect(page.get_by_role("button", name=label, exact=True)).to_be_in_viewport(ratio=1)
        expect(page.get_by_role("menuitem", name="Help")).to_be_in_viewport(ratio=0.9)
        shortcut(student, "C", ".lkp-result")
        student.see_result(verdict)
        student.hear(verdict)
        student.picture(f"{name}-{window}")
        expect(student.result.locator(".lk-result")).to_be_in_viewport(ratio=0.95)
        if task:
            expect(task).to_be_in_viewport(ratio=0.95)
        lesson = page.locator(".jp-Notebook:visible").bounding_box()
        assert lesson["width"] > 590
        assert lesson["height"] > size["height"] / 4
        page.keyboard.press("Escape")
        page.locator(".jp-Terminal:focus-within").wait_for()


@pytest.mark.timeout(900)
def test_a_kubernetes_part(course, browser):
    with Learner(browser, course, CHAPTER) as student:
        page = student.page
        student.wait_for_notebook(CHAPTER)
        student.see("parts done")
        shortcut(student, "N", ".jp-Cell")
        advance(student, "____", "Shift+Enter")
        answer(student, "container:web")
        advance(student, "^%%ask", "Shift+Enter")
        student.hear("Correct")
        expect(page.locator(":focus")).to_have_attribute(
            "aria-description", re.compile("^Question: ")
        )
        page.keyboard.press("1")
        student.see("Saved. Now try it")
        advance(student, "^%docker rm -f web sidecar", "Shift+Enter")
        student.hear("you predicted")
        advance(student, "^%%writefile shop-pod", "Shift+Enter")
        assert low_contrast(page.locator(".jp-Cell.jp-mod-active .cm-content")) == []
        shortcut(student, "E", ".jp-FileEditor")
        shortcut(student, "N", ".jp-Cell")

        advance(student, "15-manifest.svg", "Shift+Enter")
        page.keyboard.press("Enter")
        assert page.locator(".lk-enlarged img").bounding_box()["width"] >= 860
        student.picture("diagram-enlarged")
        assert audit(page.locator(".lk-diagram-dialog")) == []
        page.keyboard.press("Escape")
        page.locator(".jp-Cell:focus").wait_for()

        advance(student, "# Task 15.1", "Shift+Enter")
        answer(student, "%kubectl exec shop -c sidecar -- ls /tmp")
        advance(student, "kubectl delete -f", "Shift+Enter")
        student.hear(re.compile(r"Not yet.*Hint: \w+"))
        student.bar.get_by_text("Part 1 of").wait_for()
        task = page.locator(".jp-Cell p", has_text="Task. Create the file")
        check_in_every_window(student, "part", "Not yet", task)
        resize(student, "zoomed")
        shell(student, "kubectl exec shop -c web -- touch /tmp/checked")
        page.keyboard.press("Alt+Shift+C")
        student.hear(re.compile(r"Part 1 of \d is finished\. \w"))
        student.bar.get_by_text("✓").wait_for()
        student.picture("part-finished")
        student.execute("%lab down")


def test_an_exercise(course, browser):
    with Learner(browser, course, EXERCISE) as student:
        student.wait_for_notebook(EXERCISE)
        student.see("Not checked yet")
        shortcut(student, "N", ".jp-Cell")
        advance(student, "^# YOUR CODE HERE", "Shift+Enter")
        check_in_every_window(student, "exercise", "0 of")
        resize(student, "zoomed")
        shortcut(student, "N", ".jp-Cell")
        student.page.keyboard.press("Enter")
        student.page.locator(".jp-mod-active .cm-focused").wait_for()
        student.page.keyboard.press("Control+a")
        student.page.keyboard.insert_text("%docker rename bluebell billing")
        student.page.keyboard.press("Control+Enter")
        shortcut(student, "C", ".lkp-result")
        student.bar.get_by_text("1 of").wait_for()
        assert student.violations("exercise") == []
        student.page.set_viewport_size({"width": 320, "height": 500})
        expect(student.button("Hint")).to_be_in_viewport(ratio=1)
        student.picture("exercise-320")


def test_a_drill(course, browser):
    with Learner(browser, course) as student:
        student.page.locator(".jp-Launcher").wait_for()
        student.page.locator("#jupyterlab-splash").wait_for(state="detached")
        resize(student, "zoomed")
        shortcut(student, "L", ".lkp-panel")
        tab_to(student, student.panel.locator("summary", has_text="Practice"))
        if not student.button("New drill").is_visible():  # it is folded for a new learner
            student.page.keyboard.press("Enter")
        tab_to(student, student.button("New drill"))
        student.picture("panel-zoomed")
        student.page.keyboard.press("Enter")
        student.see("Terminal (practice)")
        student.page.locator(".jp-Notebook:focus-within").wait_for()
        student.picture("drill-begun")
        check_in_every_window(student, "drill", "Not yet")
        expect(student.page.get_by_text("Report:")).to_be_in_viewport()
        resize(student, "laptop")
        shortcut(student, "L", ".lkp-panel")
        student.page.keyboard.press("Escape")
        student.panel.wait_for(state="hidden")
        student.page.locator(".jp-Terminal:focus-within").wait_for()
        student.page.keyboard.type("exit\n")
        student.panel.wait_for()


def test_a_stored_layout_opens_in_a_window_of_another_size(course, browser):
    """Release 0.6.0 did not store whether the tabs stood side by side."""
    notebook, editor = "notebook:playground.ipynb", "editor:notes.yaml"
    areas = [
        {"type": "tab-area", "currentIndex": 0, "widgets": [name]} for name in (notebook, editor)
    ]
    dock = {
        "type": "split-area",
        "orientation": "horizontal",
        "sizes": [0.5, 0.5],
        "children": areas,
    }
    data = {
        "layout-restorer:data": {"main": {"dock": dock, "current": notebook}},
        notebook: {"data": {"path": "playground.ipynb", "factory": "Notebook"}},
        editor: {"data": {"path": "notes.yaml", "factory": "Editor"}},
        "labkit:workspaces": {
            "path": "playground.ipynb",
            "lessons": {"playground.ipynb": {"files": ["notes.yaml"], "terminals": []}},
        },
    }
    (course.folder / "notes.yaml").write_text("kind: Pod  # a comment\nports: [80]\n")
    with browser.new_page() as page:
        page.set_default_timeout(120_000)
        workspace = {"data": data, "metadata": {"id": "old"}}
        assert page.request.put(
            f"{course.url}/lab/api/workspaces/old?token={TOKEN}", data=workspace
        ).ok
        for window, tab_bars in (("half", 1), ("laptop", 2)):
            page.goto("about:blank")
            page.set_viewport_size(WINDOWS[window])
            page.goto(f"{course.url}/lab/workspaces/old?token={TOKEN}")
            page.locator(".lkp-bar").wait_for()
            page.wait_for_timeout(3000)  # JupyterLab saves its layout after a delay
            expect(page.locator(TAB_BARS)).to_have_count(tab_bars)
            expect(page.locator(f"{TAB_BARS} .lm-TabBar-tab")).to_have_count(2)
        assert low_contrast(page.locator(".jp-FileEditor .cm-content")) == []


def test_the_audit_finds_planted_faults(course, browser):
    faults = """<p style="color:#999">pale</p><svg height="30">
        <rect width="99" height="30" fill="#0072b2"/><text y="20" fill="#111">dark</text></svg>"""
    with Learner(browser, course) as student:
        student.button("Start page").wait_for()
        student.page.locator("#jupyterlab-splash").wait_for(state="detached")
        assert audit(student.panel) == []
        student.panel.evaluate("(node, html) => node.insertAdjacentHTML('beforeend', html)", faults)
        assert audit(student.panel) == [
            "2.85:1, 153,153,153 on 255,255,255: pale",
            "3.64:1, 17,17,17 on 0,114,178: dark",
            'color-contrast: <p style="color:#999">pale</p>',
        ]


# The second save begins when the first is on disk, but its answer has not reached the document.
OVERLAPPING_SAVES = """async () => {
    const {context, model} = jupyterapp.shell.currentWidget;
    const {contents} = jupyterapp.serviceManager;
    const save = contents.save;
    contents.save = async (...args) => {
        contents.save = save;
        const reply = await save(...args);
        model.sharedModel.addCell({cell_type: 'raw', source: 'second edit'});
        context.save().then(() => document.body.classList.add('saved'));  // as autosave calls it
        await new Promise(resolve => setTimeout(resolve, 2000));
        return reply;
    };
    model.sharedModel.addCell({cell_type: 'raw', source: 'first edit'});
    await context.save();
}"""


def test_an_autosave_during_a_slow_save_asks_nothing(course, browser):
    with Learner(browser, course, "playground.ipynb") as student:
        student.wait_for_notebook("playground.ipynb")
        student.page.evaluate(OVERLAPPING_SAVES)
        student.page.locator("body.saved, .jp-Dialog").first.wait_for(state="attached")
        assert student.page.locator(".jp-Dialog").all_inner_texts() == []
        assert "second edit" in (course.folder / "playground.ipynb").read_text()
