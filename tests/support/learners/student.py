"""A simulated student, who solves a released exercise with ordinary bad habits.

    python -m tests.support.learners.student NN... [--seeds 1,2,3] [-v]

Hand in and the grader must give the mark of `%check`, without any change to the notebook.
It also pastes IDs from listings, and a command that took one must succeed in the replay too.
"""

import argparse
import ast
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
from typing import NamedTuple

from labkit.client.inherited import for_lesson
from labkit.client.lab_selection import find_lab, in_lesson_lab, last_cell
from labkit.client.selection import Selection
from labkit.grading.runner import open_grader
from labkit.grading.self_check import prepare_images, unmet_needs
from labkit.grading.submissions.discovery import find_submissions
from labkit.instructor.authoring.exercise.release import release_exercise
from labkit.lessons.checks.exercise import Exercise
from labkit.lessons.checks.report import MIME_TYPE
from labkit.records.course.seed_cell import with_seed
from tests.course.conftest import ROOT, temporary_lab

from .kernel import Kernel

HABITS = ("paste", "terminal", "overwrite", "delete", "move", "markdown")
_PLAIN_COMMAND = re.compile(r"%(docker|kubectl) [^{$|&<>#]*")
_TAKES_ID = re.compile(
    r"^(?:\w+ = )?(%docker(?: -H \S+)?|%kubectl) (stop|start|kill|exec|logs|inspect|delete pod"
    r"|network (?:dis)?connect|node \w+|service (?:update|ps)) ",
    re.MULTILINE,
)
_LISTINGS = {
    "container": "ps -a --no-trunc --format '{{.ID}} {{.Names}}'",
    "image": "images --no-trunc --format '{{.ID}} {{.Repository}}'",
    "network": "network ls --no-trunc --format '{{.ID}} {{.Name}}'",
    "node": "node ls --format '{{.ID}} {{.Hostname}}'",
    "service": "service ls --format '{{.ID}} {{.Name}}'",
    "pod": "get pods --field-selector status.phase=Running --no-headers -o custom-columns="
    "NAME:.metadata.name,OWNER:.metadata.generateName,GONE:.metadata.deletionTimestamp",
}
_LISTED_ID = re.compile(r"^(?:sha256:)?([0-9a-z]{12,}) ([^<\s]+)$", re.MULTILINE)
_LISTED_POD = re.compile(r"^(\S+-\w{5}) +(\S+)-\w+- +<none>$", re.MULTILINE)
_FAILED = re.compile(r"^exit code \d+$", re.MULTILINE)


def new_cell(cell_id, source):
    return {"cell_type": "code", "id": cell_id, "metadata": {}, "source": source, "outputs": []}


class Student:
    """One attempt."""

    def __init__(self, folder, seed, log):
        self.folder, self.seed, self.log = folder, seed, log
        self.path = folder / f"{folder.name}.ipynb"
        self.document = json.loads(self.path.read_text())
        self.cells = self.document["cells"]
        self.random = random.Random(f"{folder.name} {seed}")
        self.kernel = Kernel(folder)
        self.habits, self.deleted = [], []
        self.pasted = []
        """The kind, the text and the cell of each pasted ID."""

    def run(self, cell, source=None):
        cell["source"] = "".join(cell["source"]) if source is None else source
        shown = self.kernel.run(cell["source"], cell["id"], deleted=self.deleted)
        cell["outputs"], self.deleted = shown.outputs, []
        self.log(f">>> {cell['source']}\n{shown.text}")
        return shown

    def save(self):
        self.path.write_text(json.dumps(self.document))

    def solve(self, answers):
        """Work through the notebook, save it, and return the report of its first `%check`."""
        code = [cell for cell in self.cells if cell["cell_type"] == "code"]
        check = [cell for cell in code if "".join(cell["source"]) == "%check"][-1]
        for cell in code[: code.index(check)]:
            if answer := answers.get(cell["metadata"]["nbgrader"]["grade_id"]):
                self.habits.append(self.random.choice(HABITS))
                getattr(self, self.habits[-1])(cell, answer)
            elif "parameters" in cell["metadata"].get("tags", ()):
                self.run(cell, with_seed("".join(cell["source"]), self.seed))
            else:
                self.run(cell)
            if self.random.random() < 0.3:
                self.save()
        self.look_around()
        return self.check(check)

    def check(self, cell):
        self.save()
        outputs = self.run(cell).outputs
        self.save()
        return next(o["data"][MIME_TYPE] for o in outputs if MIME_TYPE in o.get("data", {}))

    def add_cell(self, above):
        cell = new_cell(f"added-{len(self.cells)}", "")
        self.cells.insert(self.cells.index(above) + 1, cell)
        return cell

    def list_ids(self, cell, program, kind):
        """List objects in `cell`, and return their IDs by name, or pods' names by Deployment."""
        text = self.run(cell, f"{program} {_LISTINGS[kind]}").text
        rows = (_LISTED_POD if kind == "pod" else _LISTED_ID).findall(text)
        return {name: identifier for identifier, name in rows}

    def value_of(self, expression):
        """Return the text of a Python expression in the kernel, without running a cell."""
        reply = self.kernel.client.execute(
            "", silent=True, user_expressions={"value": f"str({expression})"}, reply=True
        )
        return ast.literal_eval(reply["content"]["user_expressions"]["value"]["data"]["text/plain"])

    def paste(self, cell, answer):
        """Before each command that names objects, list them; then give their IDs instead."""
        starts = [] if answer.startswith("%%") else [m.start() for m in _TAKES_ID.finditer(answer)]
        self.run(cell, answer[: starts[0]] if starts else answer)
        for start, end in zip(starts, [*starts[1:], None], strict=False):
            line, newline, rest = answer[start:end].partition("\n")
            program, verb = _TAKES_ID.match(line).groups()
            kinds = {"network": ["network", "container"], "node": ["node"], "service": ["service"]}
            default = ["pod" if program == "%kubectl" else "container"]
            words, pasted = re.split(r" (?<! -l )", line), []
            for kind in kinds.get(verb.split()[0], default):
                ids = self.list_ids(cell := self.add_cell(cell), program, kind)
                for index, word in enumerate(words):
                    text = self.value_of(word[1:-1]) if re.fullmatch(r"\{\w+\}", word) else word
                    name = re.sub(r"^(deployment/|-l app=)", "", text)
                    by_id = (full for full in ids.values() if full[:12] == name)
                    if identifier := ids.get(name) or next(by_id, None):
                        length = None if kind == "pod" else self.random.choice((4, 12, None))
                        words[index] = identifier[:length]
                        pasted.append((kind, words[index]))
                        if kind != "node":  # a later word may be a host name
                            break
            self.run_pasted(cell := self.add_cell(cell), " ".join(words) + newline + rest, pasted)

    def look_around(self):
        """At the notebook's end, inspect an object of each kind by its ID and by a short prefix."""
        code = json.dumps([cell["source"] for cell in self.cells])
        kinds = ["container", "image"] + ["node"] * ("%docker node" in code or "%swarm" in code)
        for kind in ["pod"] if "%kubectl" in code else kinds:
            program = "%kubectl" if kind == "pod" else "%docker"
            ids = self.list_ids(self.add_cell(self.cells[-1]), program, kind)
            for name in self.random.sample(sorted(ids), min(2, len(ids))):
                is_short = kind != "pod" and not any(
                    (other, len(text)) == (kind, 4) for other, text, _ in self.pasted
                )
                text = ids[name][: 4 if is_short else None]
                command = "get pod" if kind == "pod" else f"{kind} inspect -f ok"
                cell = self.add_cell(self.cells[-1])
                self.run_pasted(cell, f"{program} {command} {text}", [(kind, text)])

    def run_pasted(self, cell, source, pasted):
        shown = self.run(cell, source)
        if not shown.errors and not _FAILED.search(shown.text):
            self.pasted += [(kind, text, cell) for kind, text in pasted]

    def terminal(self, cell, answer):
        """Type the first commands in a terminal, for the same node as the notebook's."""
        host = self.value_of("__import__('os').environ.get('DOCKER_HOST', '')")
        shell = Selection.from_environment()
        lab = find_lab(last_cell(shell.paths)[0], shell.paths)
        environment = for_lesson(in_lesson_lab(shell, lab))[0].environment()
        if host:
            environment["DOCKER_HOST"] = host
        lines = answer.split("\n")
        typed = []
        while lines and _PLAIN_COMMAND.fullmatch(lines[0]) and len(typed) < 2:
            typed.append(lines.pop(0))
            command = [sys.executable, "-m", "labkit.cli", *shlex.split(typed[-1][1:])]
            result = subprocess.run(
                command,
                cwd=self.folder,
                env=environment,
                capture_output=True,
                check=False,
                input=b"",
            )
            self.log(f"$ {typed[-1][1:]}\n{(result.stdout + result.stderr).decode()}")
        self.run(cell, "\n".join(lines))

    def overwrite(self, cell, answer):
        """Reuse the cell for the next command."""
        self.run(cell, answer)
        self.run(cell, "%docker ps")

    def delete(self, cell, answer):
        """Work in a scratch cell, and delete it."""
        cell["source"] = ""
        scratch = new_cell(f"scratch-{cell['id']}", answer)
        self.run(scratch)
        self.deleted.append(scratch["id"])

    def move(self, cell, answer):
        """Answer in a new cell at the notebook's end."""
        cell["source"] = ""
        last = new_cell(f"last-{cell['id']}", answer)
        self.cells.append(last)
        self.run(last)

    def markdown(self, cell, answer):
        """Draw a figure, and press M on the answer."""
        if not answer.startswith("%%") and self.random.random() < 0.3:
            answer = f"%matplotlib inline\n{answer}"
        self.run(cell, answer)
        cell["cell_type"] = "markdown"
        del cell["outputs"]


class Outcome(NamedTuple):
    """`is_fair` is None if it cannot be graded here. `pasted` has kinds, and `prefix`."""

    is_fair: bool | None
    summary: str
    pasted: frozenset[str] = frozenset()


def grade(grader, student):
    """Return the visible checks' mark, and the pasted IDs whose cells failed in the replay."""
    uploads = student.folder.parents[1] / "uploads"
    uploads.mkdir()
    student.path.with_suffix(".zip").rename(uploads / "ada.zip")
    (submission,) = find_submissions(uploads, grader.exercise)
    result = grader.grade(submission)
    checks = (result.report or {}).get("checks", [])
    student.log(f"graded: {result.status} {result.review} {result.troubles}")
    replayed = submission.transcript or submission.notebook
    failed = [replayed.cells[trouble["cell"] - 1].source for trouble in result.troubles]
    unmapped = [text for _, text, cell in student.pasted if cell["source"] in failed]
    return sum(entry["score"] for entry in checks if not entry["hidden"]), unmapped


def attempt(number, seed, log=lambda text: None):
    """Solve an exercise in a new lab, grade the notebook, and return the Outcome."""
    exercise = Exercise.load(next((ROOT / "exercises").glob(f"{number}-*")))
    solution = json.loads(exercise.solution_path.read_text())["cells"]
    answers = {
        marks["grade_id"]: "".join(cell["source"])
        for cell in solution
        if (marks := cell["metadata"].get("nbgrader", {})).get("solution")
    }
    with (
        temporary_lab() as paths,
        tempfile.TemporaryDirectory() as directory,
        chdir(directory),
        open_grader(exercise, Selection.from_environment()) as grader,
    ):
        os.chmod(paths.home.parent, 0o711)  # sandboxes run under other IDs
        if unmet := unmet_needs(exercise, grader.factory):
            return Outcome(None, f"needs {', '.join(unmet)}")
        student = Student(release_exercise(exercise, Path(directory, "ada")), seed, log)
        with closing(student.kernel):
            saved = student.solve(answers)
        subprocess.run(
            [sys.executable, "-m", "labkit.cli", "down"], check=True, capture_output=True
        )
        if problems := prepare_images(exercise, grader.factory, log):
            return Outcome(None, problems[0])
        command = [sys.executable, "-m", "labkit.cli", "handin", "--json", "--transcript", "yes"]
        receipt = json.loads(subprocess.check_output(command, cwd=student.folder))
        mark, unmapped = grade(grader, student)
        if receipt["score"] is None or abs(receipt["score"] - mark) > 0.01:
            return Outcome(False, f"handing in showed {receipt['score']}, but got {mark:g}")
    recorded = {record["text"] for record in saved["pasted"]}
    unmapped += [text for _, text, _ in student.pasted if text not in recorded]
    pasted = {kind for kind, _, _ in student.pasted}
    pasted |= {"prefix" for _, text, _ in student.pasted if len(text) == 4}
    summary = (
        f"{' '.join(student.habits)}: saw {saved['score']:g} of {saved['max']:g} and "
        f"got {mark:g} from the {receipt['replayed']}; pasted {len(student.pasted)} IDs "
        f"({' '.join(sorted(pasted))}), not mapped: {' '.join(unmapped) or 'none'}"
    )
    is_fair = saved["score"] > 0 and abs(mark - saved["score"]) < 0.01 and not unmapped
    return Outcome(is_fair, summary, frozenset(pasted))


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
            is_fair, summary, _ = attempt(number.zfill(2), int(seed), log)
            outcomes.append(is_fair)
            verdict = {True: "fair", False: "UNFAIR", None: "skipped"}[is_fair]
            print(f"{number} seed {seed} {verdict}: {summary}", flush=True)
    return 1 if False in outcomes else 0


if __name__ == "__main__":
    sys.exit(main())
