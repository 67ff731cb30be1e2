"""Measure chapters: their cells, words, waiting and longest outputs.

    python -m tests.tools.measure [NN...] [--verbose]

Words are the white-space-separated tokens of the Markdown cells. Waiting is the wall time of all
cells of a learner's copy, each run once with the chapter's own answer, in a new lab. Other programs
lengthen it, so the time for which they kept this cgroup from the CPUs is subtracted and shown as
"stalled". On a busy machine, start it in a cgroup of its own (`systemd-run --user --scope`). The
exit status is 1 if a chapter waits too long, has an output that is taller than a screen, or fails.
"""

import argparse
import re
import signal
import sys
import tempfile
import time
from contextlib import suppress
from pathlib import Path

from labkit.lessons.copy.learner_copy import copy_course
from labkit.records.course.course_directory import course_files
from labkit.records.course.files import chapter_document
from labkit.records.course.markup import source_of
from tests.course.conftest import temporary_lab
from tests.support.learners.learner import Learner

WAITING_S_MAX = 60
LINES_MAX = 36
"""JupyterLab shows 17 px per line of text, and 620 px of a notebook on a 768 px screen."""
VIEW = "application/vnd.jupyter.widget-view+json"
"""A browser draws a view and not its text, so the browser tests measure those."""


def stalled_s():
    """Return for how long all runnable processes of this cgroup have waited for a CPU, or 0."""
    cgroup = Path("/proc/self/cgroup").read_text().rpartition("0::/")[2].strip()
    for root in ("/sys/fs/cgroup", "/sys/fs/cgroup/unified"):
        with suppress(OSError):
            pressure = Path(root, cgroup, "cpu.pressure").read_text()
            return sum(map(int, re.findall(r"full .* total=(\d+)", pressure))) / 1e6
    return 0.0


class TimedLearner(Learner):
    """A learner who makes no mistakes, and records each cell's duration and printed lines."""

    def __init__(self, *args, **options):
        super().__init__(*args, plain=True, **options)
        self.wall_s, self.stalled_s, self.lines = 0.0, 0.0, {}

    def answers_to(self, gap):
        return [], [gap.text]

    def create_own_volume(self):
        """Skip the volume, which is not the chapter's work."""

    def run(self, source, cell_id, action, **options):
        started, stalled_before = time.monotonic(), stalled_s()
        shown = super().run(source, cell_id, action, **options)
        self.wall_s += time.monotonic() - started
        self.stalled_s += stalled_s() - stalled_before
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
    waiting_s = learner.wall_s - learner.stalled_s
    tall = [f"{cell}: {lines} lines" for cell, lines in learner.lines.items() if lines > LINES_MAX]
    row = f"{number:7} {len(cells):5} {words:5} {waiting_s:5.0f} s {learner.stalled_s:5.0f} s"
    print(row, ", ".join(tall), flush=True)
    if problems:
        print(learner.report(), flush=True)
    return waiting_s < WAITING_S_MAX and not tall and not problems


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("chapters", nargs="*", help="default: all")
    parser.add_argument("--verbose", "-v", action="store_true", help="print every cell's output")
    args = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the lab is still stopped
    notebooks = sorted((course_files() / "notebooks").glob("*.ipynb"))
    numbers = [number.zfill(2) for number in args.chapters] or [path.name[:2] for path in notebooks]
    log = (lambda text: print(text, flush=True)) if args.verbose else None
    print("chapter cells words waiting stalled tall outputs")
    results = [measure(number, log) for number in numbers]
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
