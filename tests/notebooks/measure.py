"""Measure chapters: their cells, words, waiting and longest outputs.

    python -m tests.notebooks.measure [NN...] [--verbose]

Words are the white-space-separated tokens of the Markdown cells. Waiting is the wall time of all
cells of a learner's copy, each run once with the chapter's own answer, in a new lab. Other programs
lengthen it, so the table also shows the number of runnable processes per CPU. The exit status is 1
if a chapter waits too long, has an output that is taller than a screen, or fails.
"""

import argparse
import os
import signal
import sys
import tempfile
import time
from pathlib import Path

from labkit.notebook.course.files import chapter_document, course_files
from labkit.notebook.course.learner_copy import copy_course
from labkit.notebook.course.lesson import source_of

from .conftest import temporary_lab
from .learner import Learner

WAITING_S_MAX = 60
LINES_MAX = 36
"""JupyterLab shows 17 px per line of text, and 620 px of a notebook on a 768 px screen."""
VIEW = "application/vnd.jupyter.widget-view+json"
"""A browser draws a view and not its text, so the browser tests measure those."""


class TimedLearner(Learner):
    """A learner who makes no mistakes, and records each cell's duration and printed lines."""

    def __init__(self, *args, **options):
        super().__init__(*args, plain=True, **options)
        self.attempts = {}
        self.waiting_s, self.lines = 0.0, {}

    def create_own_volume(self):
        """Skip the volume, which is not the chapter's work."""

    def run(self, source, cell_id, action, **options):
        started = time.monotonic()
        shown = super().run(source, cell_id, action, **options)
        self.waiting_s += time.monotonic() - started
        if not any(VIEW in output.get("data", {}) for output in shown.outputs):
            self.lines[cell_id] = shown.text.count("\n") - self.explanation_lines(cell_id)
        return shown

    def explanation_lines(self, cell_id):
        return sum(step.explanation.count("\n") for step in self.lesson.steps if step.id == cell_id)


def measure(number, log):
    """Run a chapter, print its row of the table, and return whether it is within the limits."""
    cells = chapter_document(number)["cells"]
    words = sum(len(source_of(cell).split()) for cell in cells if cell["cell_type"] == "markdown")
    with temporary_lab() as paths, tempfile.TemporaryDirectory() as directory:
        folder = copy_course(Path(directory)).folder / "notebooks"
        learner = TimedLearner(paths, folder, number, log=log)
        problems = learner.walk()
    load = os.getloadavg()[0] / len(os.sched_getaffinity(0))
    tall = [f"{cell}: {lines} lines" for cell, lines in learner.lines.items() if lines > LINES_MAX]
    row = f"{number:7} {len(cells):5} {words:5} {learner.waiting_s:5.0f} s {load:4.1f}"
    print(row, ", ".join(tall), flush=True)
    if problems:
        print(learner.report(), flush=True)
    return learner.waiting_s < WAITING_S_MAX and not tall and not problems


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("chapters", nargs="*", help="default: all")
    parser.add_argument("--verbose", "-v", action="store_true", help="print every cell's output")
    args = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the lab is still stopped
    notebooks = sorted((course_files() / "notebooks").glob("*.ipynb"))
    numbers = [number.zfill(2) for number in args.chapters] or [path.name[:2] for path in notebooks]
    log = (lambda text: print(text, flush=True)) if args.verbose else None
    print("chapter cells words waiting load tall outputs")
    results = [measure(number, log) for number in numbers]
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
