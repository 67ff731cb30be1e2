"""A simulated student, who solves a released exercise with ordinary bad habits.

    python -m tests.notebooks.student NN... [--seeds 1,2,3] [-v]

The mark must equal the saved `%check`, or `%check` must have warned about exactly the difference.
So the student puts back what its warnings name, and nothing else, and must get the saved mark.
"""

import argparse
import json
import os
import random
import re
import shlex
import signal
import subprocess
import sys
import tempfile
from contextlib import chdir, closing
from functools import partial
from pathlib import Path

from labkit.notebook.grading.authoring.release import release_exercise
from labkit.notebook.grading.reports.report import MIME_TYPE
from labkit.notebook.grading.runner import open_grader
from labkit.notebook.grading.self_check import prepare_images, unmet_needs
from labkit.notebook.grading.state.bounded_http import BoundedHttpClient, connect_unix
from labkit.notebook.grading.state.inventory import take_inventory
from labkit.notebook.grading.submissions.discovery import find_submissions
from labkit.notebook.grading.submissions.exercise import Exercise

from .conftest import ROOT, temporary_lab
from .kernel import Kernel

HABITS = ("paste", "terminal", "overwrite", "delete", "move", "markdown")
_PLAIN_COMMAND = re.compile(r"%(docker|kubectl) [^{$|&<>#]*")
_TAKES_ID = re.compile(
    r"%docker (?:stop|exec|logs|inspect|network (?:dis)?connect|node \w+|service update) "
)


def new_cell(cell_id, source):
    return {"cell_type": "code", "id": cell_id, "metadata": {}, "source": source, "outputs": []}


class Student:
    """One attempt. `repairs` has a function for each accident, which undoes it if it was named."""

    def __init__(self, paths, folder, seed, log):
        self.paths, self.folder, self.log = paths, folder, log
        self.path = folder / f"{folder.name}.ipynb"
        self.document = json.loads(self.path.read_text())
        self.cells = self.document["cells"]
        self.random = random.Random(f"{folder.name} {seed}")
        self.kernel = Kernel(folder)
        self.habits, self.repairs, self.deleted = [], [], []

    def run(self, cell, source=None):
        cell["source"] = "".join(cell["source"]) if source is None else source
        shown = self.kernel.run(cell["source"], cell["id"], deleted=self.deleted)
        cell["outputs"], self.deleted = shown.outputs, []
        self.log(f">>> {cell['source']}\n{shown.text}")
        return shown

    def save(self):
        self.path.write_text(json.dumps(self.document))

    def solve(self, answers):
        """Work through the notebook, save it, and return the report of its last `%check`."""
        code = [cell for cell in self.cells if cell["cell_type"] == "code"]
        check = [cell for cell in code if "".join(cell["source"]) == "%check"][-1]
        for cell in code[: code.index(check)]:
            if answer := answers.get(cell["metadata"]["nbgrader"]["grade_id"]):
                self.habits.append(self.random.choice(HABITS))
                getattr(self, self.habits[-1])(cell, answer)
            else:
                self.run(cell)
            if self.random.random() < 0.3:
                self.save()
        self.save()
        outputs = self.run(check).outputs
        self.save()
        return next(o["data"][MIME_TYPE] for o in outputs if MIME_TYPE in o.get("data", {}))

    def paste(self, cell, answer):
        """Name containers, networks, nodes and services by their IDs, or by four characters."""
        sockets = (self.paths.docker_socket, self.paths.lab_socket)
        inventory = take_inventory(*(BoundedHttpClient(partial(connect_unix, s)) for s in sockets))
        ids = {
            item.name: item.id[: self.random.choice((4, 12, 64))]
            for item in inventory.items.values()
            if item.kind in ("container", "network", "node", "service")
        }
        lines = [
            " ".join(ids.get(word, word) for word in line.split(" "))
            if _TAKES_ID.match(line) and "http" not in line
            else line
            for line in answer.split("\n")
        ]
        self.run(cell, "\n".join(lines))

    def terminal(self, cell, answer):
        """Type the first commands in a terminal."""
        lines = answer.split("\n")
        typed = []
        while lines and _PLAIN_COMMAND.fullmatch(lines[0]) and len(typed) < 2:
            typed.append(lines.pop(0))
            command = [sys.executable, "-m", "labkit.cli", *shlex.split(typed[-1][1:])]
            subprocess.run(command, cwd=self.folder, capture_output=True, check=False, input=b"")
        self.run(cell, "\n".join(lines))
        self.lose(cell, [f"%{shlex.join(shlex.split(line[1:]))}" for line in typed], lines)

    def overwrite(self, cell, answer):
        """Reuse the cell for the next command."""
        self.run(cell, answer)
        self.run(cell, "%docker ps")
        self.lose(cell, answer.split("\n"), [])

    def delete(self, cell, answer):
        """Work in a scratch cell, and delete it."""
        scratch = new_cell(f"scratch-{cell['id']}", answer)
        self.run(scratch)
        self.deleted.append(scratch["id"])
        self.lose(cell, answer.split("\n"), [])

    def move(self, cell, answer):
        """Answer in a new cell at the notebook's end."""
        last = new_cell(f"last-{cell['id']}", answer)
        self.cells.append(last)
        self.run(last)

        def repair(warnings):
            first = next(line for line in answer.split("\n") if line.strip()[:1] not in ("", "#"))
            if any(f"the cell `{first[:59]}" in warning["reason"] for warning in warnings):
                self.cells.remove(last)
                cell.update(source=answer, outputs=last["outputs"])

        self.repairs.append(repair)

    def markdown(self, cell, answer):
        """Draw a figure, and press M on the answer."""
        if not answer.startswith("%%") and self.random.random() < 0.3:
            answer = f"%matplotlib inline\n{answer}"
        self.run(cell, answer)
        cell["cell_type"] = "markdown"
        del cell["outputs"]

    def lose(self, cell, lost, kept):
        def repair(warnings):
            offered = {line.strip() for w in warnings for line in w["code"].split("\n")}
            restored = [line for line in lost if line.strip() in offered]
            cell["source"] = "\n".join([*restored, *kept])

        self.repairs.append(repair)


def visible_mark(grader, student):
    (submission,) = find_submissions(student.folder.parents[1], grader.exercise)
    result = grader.grade(submission)
    checks = (result.report or {}).get("checks", [])
    student.log(f"graded: {result.status} {result.review} {result.troubles}")
    return sum(entry["score"] for entry in checks if not entry["hidden"])


def attempt(number, seed, log=lambda text: None):
    """Return whether the mark is fair, or None if it cannot be graded here, and a summary."""
    exercise = Exercise.load(next((ROOT / "exercises").glob(f"{number}-*")))
    solution = json.loads(exercise.solution_path.read_text())["cells"]
    answers = {
        marks["grade_id"]: "".join(cell["source"])
        for cell in solution
        if (marks := cell["metadata"]["nbgrader"])["solution"]
    }
    with (
        temporary_lab() as paths,
        tempfile.TemporaryDirectory() as directory,
        chdir(directory),
        open_grader(exercise) as grader,
    ):
        os.chmod(paths.home.parent, 0o711)  # sandboxes run under other IDs
        if unmet := unmet_needs(exercise, grader.factory):
            return None, f"needs {', '.join(unmet)}"
        student = Student(paths, release_exercise(exercise, Path(directory, "ada")), seed, log)
        with closing(student.kernel):
            saved = student.solve(answers)
        subprocess.run(
            [sys.executable, "-m", "labkit.cli", "down"], check=True, capture_output=True
        )
        if problems := prepare_images(exercise, grader.factory, log):
            return None, problems[0]
        warnings = saved.get("unsaved", [])
        for repair in student.repairs:
            repair(warnings)
        student.save()
        mark = visible_mark(grader, student)
        summary = (
            f"{' '.join(student.habits)}: saw {saved['score']:g} of {saved['max']:g} with "
            f"{len(warnings)} warnings and {len(saved['pasted'])} IDs, got {mark:g}"
        )
        return saved["score"] > 0 and abs(mark - saved["score"]) < 0.01, summary


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("exercises", nargs="+")
    parser.add_argument("--seeds", default="1,2,3")
    parser.add_argument("--verbose", "-v", action="store_true", help="print every cell's output")
    args = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the lab is still stopped
    log = partial(print, flush=True) if args.verbose else lambda text: None
    outcomes = []
    for seed in args.seeds.split(","):
        for number in args.exercises:
            is_fair, summary = attempt(number.zfill(2), int(seed), log)
            outcomes.append(is_fair)
            verdict = {True: "fair", False: "UNFAIR", None: "skipped"}[is_fair]
            print(f"{number} seed {seed} {verdict}: {summary}", flush=True)
    return 1 if False in outcomes else 0


if __name__ == "__main__":
    sys.exit(main())
