"""A simulated learner whose moves nobody has scripted.

    python -m tests.support.learners.explorer [PART...] [--seeds FIRST-LAST] [--verbose]

Before each step of a part, a seed decides whether the learner takes some of the actions that the
views offer, repeats a cell or skips one. Then they do what the page says. A walk fails if a wait
runs out, a verdict is wrong, a card has no button, or one click on it is not enough to go on.

Without a PART such as 11.4, the seeds go round all parts that have a view.
"""

import argparse
import ast
import random
import re
import shutil
import signal
import sys
import tempfile
import time
from collections import Counter
from contextlib import closing
from pathlib import Path

from labkit.base.lab.paths import LabPaths
from labkit.client.lesson_labs import discard
from labkit.instructor.authoring.course.walkthrough import (
    CORRECT,
    NOT_YET,
    RESULT,
    SKIPPED,
    is_broken,
)
from labkit.lessons.copy.learner_copy import copy_course
from labkit.lessons.tutor.chapter_checks import load_lesson
from labkit.records.course.action_marks import matches
from labkit.records.course.course_panel import PANEL_CELL
from labkit.records.course.markup import source_of
from labkit.records.course.notebook_file import read_document
from labkit.records.labs.labs import lab_of
from tests.course.conftest import ROOT, temporary_lab

from .kernel import Kernel

WIDGET = "application/vnd.jupyter.widget-view+json"
STALL = re.compile(r"it waited \d|timed out waiting|gave up after", re.IGNORECASE)
BUTTON = re.compile(r'data-command="(%lab again [^"]*)"')
OFFERED = """[
    (view.model_id, entry)
    for view in list(__import__("importlib").import_module("labkit.views.common.base")._live_views)
    if view.model_id in {shown!r} and not view.refresh()
    for entry in view.state.get("actions", ())
    if not view.state.get("error")
]"""
DETOUR = (
    "getattr(__import__('importlib').import_module('labkit.jupyter.magics.panel_requests')"
    ".detour_card(get_ipython()), 'html', '')"
)


class Stuck(Exception):
    """The lesson has failed the learner. The arguments are the kind of failure and its evidence."""


class Explorer:
    """One walk through one part."""

    def __init__(self, folder, place, seed, log=lambda text: None):
        number, part = place.split(".")
        self.lesson, self.log = load_lesson(number), log
        self.part = self.lesson.parts[int(part) - 1]
        self.steps = [step for step in self.lesson.steps if step.part == self.part.number]
        cells = read_document(next(folder.glob(f"{number}-*.ipynb")))["cells"]
        self.sources = {cell["id"]: source_of(cell) for cell in cells}
        self.folder, self.random = folder, random.Random(f"{place} {seed}")
        self.views, self.moves, self.counts = [], [], Counter()

    def walk(self):
        """Work through the part. Raises Stuck."""
        with closing(Kernel(self.folder)) as self.kernel:
            for cell_id, source in self.sources.items():
                if cell_id == self.lesson.parts[0].id:
                    break
                if source.startswith("seed = "):
                    self.run(source, cell_id)
            if SKIPPED in self.run(self.sources[self.part.id], self.part.id).text:
                return
            for index, step in enumerate(self.steps):
                if self.stray(index) != "skip":
                    self.take(step)

    # -- leaving the path --------------------------------------------------------------------------

    def stray(self, index):
        """Make the moves that precede a step, and return their kind."""
        kinds = {"none": len(self.steps) - 3, "skip": 1, "repeat": index > 0, "go back": index > 1}
        if self.offered():
            kinds["act"] = len(self.steps) / 2
        [kind] = self.random.choices(list(kinds), [max(0, weight) for weight in kinds.values()])
        if kind != "none":
            self.counts[kind] += 1
            self.note(f"{kind} at {self.steps[index].id}")
        if kind == "act":
            self.experiment(self.steps[index])
        elif kind in ("repeat", "go back"):
            earlier = self.steps[
                index - 1 if kind == "repeat" else self.random.randrange(index - 1)
            ]
            self.judge(earlier, self.run(earlier.source, earlier.id))
        return kind

    def experiment(self, step):
        for _ in range(self.random.randint(1, 3)):
            if not (offered := self.offered()):
                break
            if cell := self.act(*self.random.choice(offered)):
                # JupyterLab runs that step's cell, which may be this one or one that was skipped.
                self.follow(next(other for other in self.steps if other.id == cell))
                return
            card = self.evaluate(DETOUR)
        else:
            if (button := BUTTON.search(card)) and self.random.random() < 0.5:
                self.click(button[1])
                if self.evaluate(DETOUR):
                    raise Stuck("more than one click", f"the card stays before {step.id}")

    # -- following the page ------------------------------------------------------------------------

    def take(self, step):
        """Take a step in the view, if it offers that and a coin says so, or else in its cell."""
        if self.moves[-1:] == [f"done {step.id}"]:
            return
        for pattern in step.actions if self.random.random() < 0.6 else ():
            fitting = [entry for entry in self.offered() if matches(pattern, entry[1]["command"])]
            if not fitting or self.act(*self.random.choice(fitting)):
                break
        self.follow(step)

    def follow(self, step):
        shown = self.run(step.source, step.id)
        if not self.judge(step, shown):
            button = BUTTON.search(shown.html)
            if button is None:
                raise Stuck("no button", shown.text)
            self.click(button[1])
            shown = self.run(step.source, step.id)
            if not self.judge(step, shown):
                raise Stuck("more than one click", shown.text)
        self.note(f"done {step.id}")

    def judge(self, step, shown):
        """Return whether a step has worked. Raises Stuck if its output misleads the learner."""
        result = RESULT.search(shown.text)
        has_failed = is_broken(shown.text) or "Not judged" in shown.text
        has_failed |= bool(BUTTON.search(shown.html))
        if STALL.search(shown.text) and has_failed:
            raise Stuck("a wait ran out", shown.text)
        if NOT_YET in shown.text or (result and result[1] != step.expected):
            raise Stuck("wrong verdict", shown.text)
        if has_failed and step.explanation and step.explanation in shown.text:
            raise Stuck("wrong verdict", f"a failed step is explained:\n{shown.text}")
        if "Error in callback" in shown.text:
            raise Stuck("internal error", shown.text)
        is_skipped = SKIPPED in shown.text
        return not has_failed and (step.gap is None or is_skipped or CORRECT in shown.text)

    def click(self, command):
        self.counts["clicks"] += 1
        self.note(command)
        shown = self.run(command, PANEL_CELL)
        if "Go on with this step" not in shown.text:
            raise Stuck("the button fails", shown.text)

    # -- the kernel --------------------------------------------------------------------------------

    def run(self, source, cell_id):
        started = time.monotonic()
        shown = self.kernel.run(source, cell_id)
        self.log(f">>> {source}\n{shown.text.rstrip()}\n[{time.monotonic() - started:.1f} s]")
        for output in shown.outputs:
            if widget := output.get("data", {}).get(WIDGET):
                self.views.append(widget["model_id"])
        return shown

    def evaluate(self, expression):
        """Return the value of an expression, as JupyterLab asks for it between cells."""
        request = self.kernel.client.execute(
            "", silent=True, user_expressions={"value": f"repr({expression})"}
        )
        value = self.kernel.reply_to(request)["user_expressions"]["value"]
        assert value["status"] == "ok", value
        return ast.literal_eval(ast.literal_eval(value["data"]["text/plain"]))

    def offered(self):
        """Return each action of the views on the page, with the ID of its widget."""
        actions = self.evaluate(OFFERED.format(shown=self.views)) if self.views else []
        return sorted(actions, key=lambda pair: self.views.index(pair[0]))

    def act(self, widget, action):
        """Click a button, twice if it asks for a prediction. Return the cell that it completes."""
        self.note(action["command"])
        reply = self.send(widget, action)
        if "Predict first" in reply.get("objection", ""):
            reply = self.send(widget, action)
        self.log(str(reply))
        return reply.get("cell")

    def send(self, widget, action):
        client = self.kernel.client
        request = {"type": "action", "id": action["id"], "view": "explorer"}
        content = {"comm_id": widget, "data": {"method": "custom", "content": request}}
        client.shell_channel.send(client.session.msg("comm_msg", content))
        while True:
            message = client.get_iopub_msg(timeout=150)
            reply = message["content"].get("data", {}).get("content", {})
            if message["msg_type"] == "comm_msg" and reply.get("type") == "action":
                return reply

    def note(self, move):
        self.moves.append(move)
        self.log(f"--- {move}")


def parts_with_views():
    """Return the parts that have a view. Those with steps in a view come up four times."""
    places = []
    for path in sorted((ROOT / "notebooks").glob("[0-9][0-9]-*.ipynb")):
        lesson = load_lesson(path.name[:2])
        for part in lesson.parts:
            steps = [step for step in lesson.steps if step.part == part.number]
            if any("%lab view" in step.source for step in steps):
                times = 4 if any(step.actions for step in steps) else 1
                places += [f"{lesson.number}.{part.number}"] * times
    random.Random(0).shuffle(places)
    return places


def explore(copy, place, seed, log=lambda text: None):
    """Walk through a part in a duplicate of `copy`. Return the explorer and any failure."""
    with tempfile.TemporaryDirectory() as directory:
        folder = shutil.copytree(copy, Path(directory, "course"), symlinks=True) / "notebooks"
        explorer = Explorer(folder, place, seed, log)
        try:
            explorer.walk()
        except Stuck as failure:
            return explorer, failure
        finally:
            discard(
                lab_of(f"chapter:{explorer.lesson.number}", folder, LabPaths.from_environment())
            )
    return explorer, None


def explore_seeds(places, seeds, log):
    """Print the result of each seed's walk, and return the failures by kind."""
    failures, counts = Counter(), Counter()
    with temporary_lab(), tempfile.TemporaryDirectory() as directory:
        copy = copy_course(Path(directory)).folder
        for seed in seeds:
            place, started = places[seed % len(places)], time.monotonic()
            explorer, failure = explore(copy, place, seed, log)
            counts += explorer.counts
            verdict = f"FAILED, {failure.args[0]}" if failure else "ok"
            summary = f"{dict(explorer.counts)}, {time.monotonic() - started:.0f} s"
            print(f"{place} seed {seed} {verdict}: {summary}", flush=True)
            if failure:
                failures[failure.args[0]] += 1
                print(f"  {'; '.join(explorer.moves[-14:])}\n{failure.args[1][-1500:]}", flush=True)
    print(f"{failures.total()} of {len(seeds)} failed: {dict(failures)}; {dict(counts)}")
    return failures


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("parts", nargs="*")
    parser.add_argument("--seeds", default="1-1", help="a range, such as 1-200")
    parser.add_argument("--verbose", "-v", action="store_true", help="print every cell's output")
    args = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the lab is still stopped
    log = (lambda text: print(text, flush=True)) if args.verbose else lambda text: None
    first, last = map(int, args.seeds.split("-"))
    places = args.parts or parts_with_views()
    return 1 if explore_seeds(places, range(first, last + 1), log) else 0


if __name__ == "__main__":
    sys.exit(main())
