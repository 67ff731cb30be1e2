"""A simulated learner in Chromium, on a laptop's screen, whose moves nobody has scripted.

    python -m tests.support.browser.explorer [PART...] [--seeds FIRST-LAST] [--slow 4] [--verbose]

A seed follows a link to a part, and jumps to one of its steps. It then clicks anything in a view or
on a card, presses keys with or without waiting, skips and repeats cells, changes the layout,
reloads the page, and resumes a stopped lab. After each move, `Explorer.inspect` looks for what a
learner must never meet. All seeds share one server and one page, but each has its own copy and lab.

Without a PART such as 11.4, the seeds go round the workshop. learners/explorer.py needs no
browser, and follows each part to its end.
"""

import argparse
import contextlib
import random
import re
import shutil
import signal
import sys
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

from playwright.sync_api import Error as BrowserError

from labkit.base.errors import LabkitError
from labkit.base.lab.paths import LabPaths
from labkit.client.shutdown import take_down
from labkit.lessons.tutor.chapter_checks import load_lesson
from labkit.records.labs.labs import all_labs
from tests.browser.conftest import running_browser, running_lab
from tests.support.browser import screen
from tests.support.browser.lab_objects import differences
from tests.support.browser.panel import LAPTOP, Learner
from tests.support.browser.screen import PANEL

WORKSHOP = ["11.4", "13.1", "16.1", "12.2", "04.2", "01.3", "00.1", "01.2", "15.1", "01.1", "00.2"]
MOVES = 8
DOCKS = re.compile(r"^%lab view .*--dock.*", re.MULTILINE)
VIEW = "section.lkv:visible"
WINDOWS = [LAPTOP, {"width": 1366, "height": 700}, {"width": 1600, "height": 800}]
SLOW_MODULE = "[anywidget] Failed to initialize model."
"""anywidget's complaint after two seconds. The view works all the same: see test_widgets.py."""

CELL = f"{PANEL}.content.widgets.find(({{model}}) => model.id === id)"
IS_IDLE = f"""() => {PANEL}.sessionContext.session?.kernel.status === 'idle'
  && {PANEL}.content.widgets.every(({{model}}) => model.executionState !== 'running')
  && !document.querySelector('.lka-running')"""
POSITION = f"""() => {{
  const {{ widgets, activeCell, activeCellIndex }} = {PANEL}.content;
  return {{
    id: activeCell.model.id,
    index: activeCellIndex,
    ids: widgets.map(({{ model }}) => model.id),
    runs: widgets.map(({{ model }}) => model.executionCount ?? 0),
    kinds: widgets.map(({{ model }}) => model.type),
    asks: Boolean(activeCell.node.querySelector('.lk-question:not([hidden])')),
  }};
}}"""
# A link is a target only if it leads to a cell, so no click leaves the page.
TARGETS = """() => {
  const areas = 'section.lkv, .lk-card, .lkp-result';
  const controls = 'button, summary, a, input, .lka-control, .lka-object';
  const targets = [];
  for (const area of document.querySelectorAll(areas))
    for (const node of [area, ...area.querySelectorAll(`${controls}, [data-key], [data-id]`)]) {
      const box = node.getBoundingClientRect();
      const [x, y] = [box.x + box.width / 2, box.y + box.height / 2];
      const hit = box.width && document.elementFromPoint(x, y);
      if (!hit || !area.contains(hit)) continue;
      if (hit.closest('select, a:not([href^="#cell-id="])')) continue;
      const weight = node.matches('.lk-action, .lka-menu button') ? 30
        : node.matches('.lka-control, .lka-object') ? 6 : node.matches(controls) ? 3 : 1;
      const label = node.ariaLabel || node.textContent.trim() || node.dataset.key || node.tagName;
      const moves = Boolean(hit.closest('.lk-action, a'));
      targets.push({ x, y, weight, moves, label: label.slice(0, 40) });
    }
  return targets;
}"""
IS_OPEN = "path => jupyterapp.shell.currentWidget?.context?.path === path"
IS_SHOWN = f"""path => {PANEL}?.context.path === path
  && {PANEL}.isRevealed && {PANEL}.hasClass('lkp-lesson')"""
HAS_STARTED = "window.jupyterapp?.restored.then(() => true)"
HAS_FOCUS = "() => document.activeElement !== document.body"
IS_TYPING = "() => document.activeElement.matches('input[type=search], input[type=text]')"
BUTTON_IS_IN_SIGHT = """button => {
  const { x, y, width, height } = button.getBoundingClientRect();
  return Boolean(document.fullscreenElement)
    || document.elementFromPoint(x + width / 2, y + height / 2) === button;
}"""


class Explorer:
    """One walk, in a new copy of the course. `findings` has the evidence of each kind of fault."""

    def __init__(self, learner, place, seed, log=lambda text: None):
        number, part = place.split(".")
        lesson = load_lesson(number)
        self.part = lesson.parts[int(part) - 1]
        self.steps = [step for step in lesson.steps if step.part == self.part.number]
        self.learner, self.page, self.log = learner, learner.page, log
        self.name, self.random = f"{place}-{seed}", random.Random(f"{place} {seed}")
        folder = learner.lab.folder
        shutil.copytree(folder / "course", folder / self.name, symlinks=True)
        [notebook] = folder.glob(f"{self.name}/notebooks/{number}-*.ipynb")
        self.path = str(notebook.relative_to(folder))
        self.place = place
        self.earlier_labs = {lab.paths.home for lab in self.all_labs()}
        self.moves, self.findings = [], {}
        self.undone = {}
        """The execution count of each step below the one up to which the part was started again."""

    def walk(self, count=MOVES):
        try:
            self.begin()
            for _ in range(count):
                self.move()
                self.settle()
                self.inspect()
        except BrowserError as error:
            self.report("the walk cannot go on", str(error))
            self.page.reload()  # so that the next walk can
            self.page.wait_for_function(HAS_STARTED)
        finally:
            self.leave()
        return self.findings

    def open(self):
        """Follow a link to the part, and run its first cell. A hasty learner waits for nothing."""
        self.page.set_viewport_size(LAPTOP)
        self.link_to_part().click()
        self.page.wait_for_function(IS_OPEN, arg=self.path)
        is_hasty = self.random.random() < 0.5
        if is_hasty:
            self.note("Shift+Enter")
            self.page.keyboard.press("Shift+Enter")
        self.page.wait_for_function(IS_SHOWN, arg=self.path, polling=100)
        first_cell = self.position["ids"].index(self.part.id)
        heading = first_cell - 1 if self.part.number > 1 else 0  # with the chapter's opening
        if not self.becomes(lambda: self.position["index"] == heading + is_hasty, timeout_s=10):
            kind = "Shift+Enter is lost on arrival" if is_hasty else "a link misses its part"
            self.report(kind, f"cell {self.position['index']}, and the heading is {heading}")
        if is_hasty and self.position["index"] == first_cell:
            self.note("Shift+Enter")
            self.page.keyboard.press("Shift+Enter")
            self.expect("Shift+Enter is lost on arrival", lambda: self.runs[self.part.id], 60)
        else:
            self.learner.wait_for_notebook(self.path)
        self.expect_none("the cursor is out of sight", screen.hidden_cursor, timeout_s=10)
        if not self.runs[self.part.id]:
            self.learner.run({"id": self.part.id})

    def link_to_part(self):
        """Return the link from the chapter before to the part, or else its row in the panel."""
        number, _, _ = self.place.partition(".")
        earlier = max((place for place in WORKSHOP if place < self.place), default=number)[:2]
        if self.place in WORKSHOP and earlier != number and self.random.random() < 0.7:
            self.note(f"follow the link in chapter {earlier}")
            folder = self.learner.lab.folder
            [notebook] = folder.glob(f"{self.name}/notebooks/{earlier}-*.ipynb")
            path = str(notebook.relative_to(folder))
            self.learner.open_file(path)
            self.page.wait_for_function(IS_SHOWN, arg=path, polling=100)
            self.learner.select(rf"Continue with .*\]\({number}-")
            return self.page.locator(f".jp-Cell.jp-mod-active a[href*='/notebooks/{number}-']")
        self.note("choose the part in the panel")
        self.learner.open_file(f"{self.name}/start.md")
        self.page.wait_for_function("() => !document.querySelector('.lkp-chapter[aria-current]')")
        self.page.evaluate("jupyterapp.shell.activateById('labkit-course')")
        off_route = self.learner.panel.get_by_text("Show what is off your route")
        if self.place not in WORKSHOP and off_route.count():
            off_route.click()
        fold = self.learner.button(f"Parts of {number}")
        if fold.get_attribute("aria-expanded") == "false":
            fold.click()
        return self.learner.panel.locator(f"[data-key$='{self.part.id}']")

    def begin(self):
        """Start the part, and jump to its first view or a step below, with the card's help."""
        self.open()
        views = [index for index, step in enumerate(self.steps) if "%lab view" in step.source]
        view, *later = self.steps[views[0] if views else 0 : -1]
        is_docked = DOCKS.search(view.source)
        if not is_docked or self.random.random() < 0.8:
            self.jump(view)
        if is_docked and (not self.moves or self.random.random() < 0.4):
            self.jump(self.random.choice(later[:6]))
        self.inspect()

    def leave(self):
        self.page.evaluate(
            f"""async () => {{
              if (document.fullscreenElement) await document.exitFullscreen();
              await jupyterapp.serviceManager.sessions.shutdownAll();
              await {PANEL}?.context.save();
              for (const tab of [...jupyterapp.shell.widgets('main')])
                if (tab.content?.widgets) tab.dispose();
                else tab.close();
            }}"""
        )
        if self.paths:
            self.learner.cleanup.submit(take_down, self.paths)  # a container may take ten seconds

    # -- the moves ---------------------------------------------------------------------------------

    def move(self):
        moves = {
            self.click_and_press: 10,
            self.click: 4,
            self.read_on: 4,
            self.ask_twice: 2,
            self.toggle_panel: 1.5,
            self.repeat: 1,
            self.skip: 0.7,
            self.reload: 0.5,
            self.resume: 0.4,
        }
        self.random.choices(list(moves), list(moves.values()))[0]()

    def click(self):
        """Click anything that is in sight, and mostly go on into a menu. Return the last target."""
        targets = self.page.evaluate(TARGETS)
        if not targets:
            return self.read_on()
        [target] = self.random.choices(targets, [target["weight"] for target in targets])
        self.note(f"click {target['label']!r}")
        self.page.mouse.click(target["x"], target["y"])
        if self.page.locator(".lka-menu:visible").count() and self.random.random() < 0.8:
            return self.click()
        return target

    def click_and_press(self):
        """Press a key after a click, at once or later. It must do what it would have done."""
        before = self.position
        target = self.click()
        if target is None:
            return
        if self.random.random() < 0.5:
            self.settle()
            self.inspect()
        if not target["moves"] and self.position["index"] < before["index"]:
            self.report("a click loses the learner's place", target["label"])
        if self.random.random() < 0.4:
            self.press_number()
        else:
            self.press_shift_enter()

    def read_on(self):
        """Press Shift+Enter as far as the next question, or until a step has run."""
        for _ in range(4):
            before = self.position
            self.press_shift_enter()
            if self.position["asks"] or self.position["runs"] != before["runs"]:
                return

    def press_shift_enter(self):
        before = self.position
        if before["index"] > before["ids"].index(self.steps[-2].id):
            return  # the last step may remove what the view shows
        self.fill_gap(before["id"])
        self.note("Shift+Enter")
        self.page.keyboard.press("Shift+Enter")
        if before["kinds"][before["index"]] == "code" or not self.page.evaluate(IS_IDLE):
            self.settle()
        if not self.becomes(lambda: self.position != before):
            self.report("Shift+Enter does nothing", self.focus)
            self.learner.select({"id": before["id"]})

    def press_number(self):
        if self.page.evaluate(IS_TYPING):
            return
        before, number = self.position, self.random.choice([1, 2])
        self.note(f"press {number}")
        self.page.keyboard.press(str(number))
        self.settle()
        is_chosen = f"([id, n]) => {CELL}.node.querySelectorAll('.lk-question input')[n].checked"
        if self.position["kinds"] != before["kinds"]:
            self.report("a number turns a cell into a heading", before["id"])
            self.page.keyboard.press("z")
        elif before["asks"] and not self.page.evaluate(is_chosen, [before["id"], number - 1]):
            self.report("a number does not answer", self.focus)

    def toggle_panel(self):
        self.note("fold or unfold the panel")
        self.leave_full_screen()
        was_in_sight = not screen.hidden_cursor(self.page)
        self.page.locator(".lm-TabBar-tab[data-id=labkit-course]").click()
        self.page.evaluate(f"{PANEL}.activate()")
        if was_in_sight:
            self.expect_none("the cursor is out of sight", screen.hidden_cursor)

    def resize(self):
        window = self.random.choice([size for size in WINDOWS if size != self.page.viewport_size])
        self.note(f"resize to {window['width']} × {window['height']}")
        self.page.set_viewport_size(window)

    def ask_twice(self):
        """Scroll, and press Hint before and after a reflow. Both must be about the same step."""
        self.leave_full_screen()
        distance = self.random.choice([0, 300, 700, 1500])
        self.note(f"scroll by {distance}")
        self.page.locator(".jp-Notebook:visible").hover(position={"x": 8, "y": 8})
        self.page.mouse.wheel(0, distance)
        self.page.wait_for_timeout(300)
        first = self.ask_for_hint()
        self.random.choice([self.toggle_panel, self.resize, self.reload])()
        self.settle()
        second = self.ask_for_hint()
        if first != second:
            self.report("a reflow changes what a button acts on", f"{first!r}, then {second!r}")
        self.page.keyboard.press("Escape")

    def ask_for_hint(self):
        """Press Hint, and return the beginning of its answer, which names the step."""
        self.note("Hint")
        self.page.get_by_role("button", name="Hint", exact=True).click()
        self.learner.result.get_by_text("%hint", exact=True).first.wait_for()
        self.settle()
        self.learner.see_result(re.compile(r"\w"))
        self.expect_none("a result has no room", screen.cramped_result)
        return self.learner.result.locator(".lkp-result-body").inner_text().strip()[:40]

    def leave_full_screen(self):
        self.page.evaluate("document.fullscreenElement && document.exitFullscreen()")

    def repeat(self):
        if above := self.steps_above():
            self.jump(self.random.choice(above[-3:]))

    def skip(self):
        if later := self.steps[len(self.steps_above()) + 1 : -1]:
            self.jump(later[0])

    def jump(self, step):
        """Run a step out of order. If a card objects, press its button, and maybe a key at once."""
        self.note(f"jump to {step.id}")
        self.leave_full_screen()
        cell = self.learner.select({"id": step.id})
        self.fill_gap(step.id)
        self.page.keyboard.press("Shift+Enter")
        self.settle()
        button = cell.evaluate_handle("cell => cell.node.querySelector('.lk-action')").as_element()
        if button is None:
            return
        self.expect_in_sight(button)
        skipped = cell.evaluate_handle("cell => cell.node.querySelector('.lk-card a')").as_element()
        is_skipping = "skipped" in button.text_content()
        skipped_id = skipped.get_attribute("href").partition("=")[2] if is_skipping else ""
        self.note(f"click {button.text_content()!r}")
        if "Start again" in button.text_content():
            runs, below = self.runs, self.steps[self.steps.index(step) + 1 :]
            self.undone = {later.id: runs[later.id] for later in below}
        button.click()
        if self.random.random() < 0.5:
            self.page.wait_for_timeout(self.random.choice([0, 300]))
            self.note("Shift+Enter")
            self.page.keyboard.press("Shift+Enter")
        self.page.wait_for_timeout(300)
        self.settle()
        if skipped_id and not self.page.evaluate(f"id => {CELL}.model.outputs.length", skipped_id):
            self.report("a skipped cell stays without output", skipped_id)

    def reload(self):
        self.note("reload")
        before, was_in_sight = self.position, not screen.hidden_cursor(self.page)
        self.page.evaluate(f"{PANEL}.context.save()")
        self.page.goto(f"{self.learner.lab.url}/lab/tree/{self.path}")
        self.page.wait_for_function(
            f"() => window.jupyterapp && {PANEL}?.sessionContext.isReady"
            " && document.querySelector('.lkp-lesson .lk-text')"
        )
        self.page.locator("#jupyterlab-splash").wait_for(state="detached")
        self.page.wait_for_function(IS_SHOWN, arg=self.path, polling=100)
        self.expect("a reload moves the cursor", lambda: self.position["id"] == before["id"])
        if was_in_sight:
            # JupyterLab draws the cells from the top, which takes a busy machine many seconds.
            self.expect_none("the cursor is out of sight", screen.hidden_cursor, timeout_s=30)

    def resume(self):
        """Stop the kernel and the lab, as at the end of a day, come back, and run the next cell."""
        self.note("stop the kernel and the lab")
        self.page.evaluate(f"{PANEL}.context.save()")
        self.page.evaluate("jupyterapp.serviceManager.sessions.shutdownAll()")
        take_down(self.paths)
        above = self.steps_above()
        self.reload()
        self.settle()
        self.jump(self.steps[min(len(above), len(self.steps) - 2)])

    def fill_gap(self, cell_id):
        for step in self.steps:
            if step.id == cell_id and step.gap:
                setting = f"([id, text]) => {CELL}.model.sharedModel.setSource(text)"
                self.page.evaluate(setting, [step.id, step.source])

    # -- what must hold after each move ------------------------------------------------------------

    def inspect(self):
        dialog = self.page.locator(".jp-Dialog")
        if dialog.count():
            self.report("a dialog is open", dialog.inner_text())
            self.page.keyboard.press("Escape")
        self.expect("the keyboard has no target", lambda: self.page.evaluate(HAS_FOCUS))
        for button in self.page.locator(".lkp-result:visible .lk-action").all():
            self.expect_in_sight(button)
        while self.learner.problems:
            if (problem := self.learner.problems.pop()) != SLOW_MODULE:
                self.report("a script has failed", problem)
        dead_buttons = self.page.locator(".jp-Notebook:visible .lk-action:not([data-command])")
        self.expect("a card's button has lost its command", lambda: not dead_buttons.count())
        error = self.page.locator(".lk-dock").get_by_text("model not found")
        self.expect("a docked view shows an error", lambda: not error.count())
        self.inspect_dock()
        self.expect_none("a picture is cut off", screen.cut_pictures)
        self.expect_none("a result has no room", screen.cramped_result)
        self.expect_none("a button that the text names is out of sight", self.hidden_buttons)
        if evidence := screen.outdated_raft_picture(self.page):
            self.report("a picture is older than its sentence", evidence)

    def hidden_buttons(self, page):
        """Return the hidden ones of the lesson's buttons, and of those that its view offers now."""
        sources = page.evaluate(f"{PANEL}.model.sharedModel.cells.map((cell) => cell.source)")
        offered = page.locator(".lk-dock .lkv:not(.lkv-open) :is(button, [role=button]):visible")
        labels = "\n".join(offered.all_text_contents())
        named = [label for label in screen.named_buttons(" ".join(sources)) if label in labels]
        return screen.hidden_buttons(page, {*screen.LESSON_BUTTONS, *named})

    def expect_none(self, kind, find_fault, timeout_s=3):
        """Report what a function of screen.py finds, unless that passes as the page is drawn."""
        timeout_s = 0 if kind in self.findings else timeout_s
        if not self.becomes(lambda: not find_fault(self.page), timeout_s):
            self.report(kind, find_fault(self.page))

    def expect_in_sight(self, button):
        self.expect("a card's button is out of sight", lambda: button.evaluate(BUTTON_IS_IN_SIGHT))

    def expect(self, kind, condition, timeout_s=3):
        """Return whether a condition comes to hold, and report a fault of this kind if not."""
        holds = self.becomes(condition, 0 if kind in self.findings else timeout_s)
        if not holds:
            self.report(kind, "")
        return holds

    def inspect_dock(self):
        """Compare the view that the text refers to with the lab."""
        runs = {key: count for key, count in self.runs.items() if self.undone.get(key) != count}
        reached = max((n for n, step in enumerate(self.steps, 1) if runs.get(step.id)), default=0)
        sources = "\n".join(step.source for step in self.steps[:reached])
        if not DOCKS.search(sources) or self.page.locator(".jp-Cell .lk-action").count():
            return
        view = self.page.locator(f".lk-dock {VIEW}")
        if not self.expect("the view is not on the screen", view.count, timeout_s=10):
            return
        command = self.page.evaluate(
            "([...jupyterapp.shell.widgets('main')].find((tab) => tab.hasClass('lk-dock')))"
            ".title.label.split(' ')[0].toLowerCase()"
        )
        commands = [line for line in DOCKS.findall(sources) if line.split()[2] == command]
        kind = "a view's objects are not the lab's"
        if kind in self.findings:
            return
        if not self.becomes(lambda: not all(self.omissions(view, commands)), timeout_s=10):
            self.report(kind, str(self.omissions(view, commands)))

    def omissions(self, view, commands):
        """Return the differences for each command that may have opened the view."""
        if view.locator(":is(.lks-now, .lkv-warn):visible").count():
            return [[]]  # it says that it does not show the present
        try:
            return [differences(view, command, self.paths) for command in commands] or [[]]
        except LabkitError:  # without a quorum, nobody can list the objects
            return [[]]

    # -- the page and the lab ----------------------------------------------------------------------

    @property
    def position(self):
        return self.page.evaluate(POSITION)

    @property
    def runs(self):
        position = self.position
        return dict(zip(position["ids"], position["runs"], strict=True))

    @property
    def focus(self):
        return self.page.evaluate("document.activeElement.cloneNode().outerHTML.slice(0, 120)")

    @property
    def paths(self):
        labs = [lab for lab in self.all_labs() if lab.paths.home not in self.earlier_labs]
        return labs[0].paths if labs else None

    def all_labs(self):
        return all_labs(LabPaths(self.learner.lab.home, self.learner.lab.run))

    def steps_above(self):
        position = self.position
        return [step for step in self.steps if step.id in position["ids"][: position["index"]]]

    def settle(self):
        """Wait until the kernel stays idle: an action or a button may run a cell afterwards."""
        while True:
            self.page.wait_for_function(IS_IDLE, polling=100)
            if not self.becomes(lambda: not self.page.evaluate(IS_IDLE), timeout_s=0.3):
                return

    def becomes(self, condition, timeout_s=3):
        deadline = time.monotonic() + timeout_s * self.learner.slowdown
        while not condition():
            if time.monotonic() > deadline:
                return False
            self.page.wait_for_timeout(100)
        return True

    def note(self, move):
        self.moves.append(move)
        self.log(move)

    def report(self, kind, evidence):
        if kind not in self.findings:
            picture = self.learner.picture(f"exploring-{self.name}-{len(self.findings)}")
            self.findings[kind] = f"{evidence} after {'; '.join(self.moves[-6:])} ({picture.name})"


@contextlib.contextmanager
def workshop(browser, slowdown=1):
    """Yield a learner whose server has a copy of the workshop, which each walk duplicates."""
    with running_lab() as lab:
        lab.labkit("course copy course")
        with Learner(browser, lab) as learner, ThreadPoolExecutor(1) as learner.cleanup:
            learner.page.on("dialog", lambda dialog: dialog.accept())  # "Leave this page?"
            learner.page.wait_for_function(HAS_STARTED)
            learner.slow_down(slowdown)
            yield learner


def explore_seeds(places, seeds, slowdown, moves, log):
    """Print the result of each seed's walk, and return the number of walks with each fault."""
    faults, failed = Counter(), 0
    with running_browser() as browser, workshop(browser, slowdown) as learner:
        for seed in seeds:
            place, started = places[(seed - 1) % len(places)], time.monotonic()
            explorer = Explorer(learner, place, seed, log)
            findings = explorer.walk(moves)
            summary = f"{len(explorer.moves)} moves, {time.monotonic() - started:.0f} s"
            print(f"{place} seed {seed} {'FAILED' if findings else 'ok'}: {summary}", flush=True)
            for kind, evidence in findings.items():
                print(f"  {kind}: {evidence}", flush=True)
            faults.update(findings.keys())
            failed += bool(findings)
    print(f"{failed} of {len(seeds)} failed: {dict(faults)}")
    return faults


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("parts", nargs="*")
    parser.add_argument("--seeds", default="1-1", help="a range, such as 1-60")
    parser.add_argument("--slow", type=int, default=1, help="slow the page down by this factor")
    parser.add_argument("--moves", type=int, default=MOVES, help="after the arrival at a step")
    parser.add_argument("--verbose", "-v", action="store_true", help="print every move")
    args = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the lab is still stopped
    first, last = map(int, args.seeds.split("-"))

    def log(move):
        if args.verbose:
            print(time.strftime("%X"), move, flush=True)

    seeds = range(first, last + 1)
    return 1 if explore_seeds(args.parts or WORKSHOP, seeds, args.slow, args.moves, log) else 0


if __name__ == "__main__":
    sys.exit(main())
