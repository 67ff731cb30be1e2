"""An instructor's commands on the tiny exercise, with a grader that needs no sandbox."""

import json
from contextlib import contextmanager
from pathlib import Path
from types import SimpleNamespace

from labkit.cli import main
from labkit.grading.reports.status import RunEvidence, decide
from labkit.grading.runner import Cancelled, Grader
from labkit.lessons.checks.report import run_all
from labkit.lessons.checks.state.world import World
from tests.lab.grading import tiny
from tests.unit.instructor.gradebook.test_gradebook import rows


class InProcessGrader(Grader):
    """The real grader, except that the cells run in this process, without papermill.

    A cell can call `record`, and see `grader`. If it raises OSError, the lab is broken.
    """

    def warm_up(self):
        pass

    def _run(self, notebook, result, _files=(), _receipt=None):
        answers, seed, evidence = {}, self.seed_for(notebook), RunEvidence()
        self.factory.runs.append(result.student)
        try:
            for cell in notebook.code:
                names = {"record": answers.__setitem__, "seed": seed, "grader": self}
                exec(cell.source.replace(tiny.IMPORT, ""), names)
        except OSError as error:
            evidence.problem = str(error)
        else:
            world = World(None, answers=answers, seed=seed)
            evidence.report = run_all(tiny.NAME, self.exercise.checks, world)
            result.report, result.score = evidence.report.to_json(), evidence.report.score
            for entry, check in zip(result.report["checks"], self.exercise.checks, strict=True):
                entry["hidden"] = check.hidden
        if self.cancelled():
            raise Cancelled
        result.status, result.reason = decide(evidence, self.limits)
        result.__post_init__()
        return evidence


class Classroom:
    """The exercise and `handed-in` in the current directory. `out` and `err`: the last output."""

    def __init__(self, capsys):
        self.exercise = tiny.write_exercise(Path())
        self.labs = SimpleNamespace(id_base=None, has_user_ids=True, controllers=set(), runs=[])
        self.out = self.err = ""
        self._capsys = capsys

    @contextmanager
    def open_grader(self, exercise, user, kernel=""):
        self.labs.user, self.labs.in_own_kernel = user, kernel == "own"
        yield InProcessGrader(exercise, self.labs, exercise.limits)

    def write(self, path, total=tiny.SUM, words=tiny.WORDS, seed=3):
        """Write the exercise's notebook with two answers. By default they get 3 and 2 points."""
        document = tiny.notebook(total, words)
        document["cells"][1]["source"] = f"seed = {seed}"
        Path(path).parent.mkdir(parents=True, exist_ok=True)
        Path(path).write_text(json.dumps(document))

    def hand_in(self, student, total=tiny.SUM, words=tiny.WORDS, seed=3):
        """Hand in a notebook whose code differs from the solution's and from everybody else's."""
        self.write(f"handed-in/{student}/{tiny.NAME}.ipynb", f"{student!r}\n{total}", words, seed)

    def labkit(self, *args):
        self.labs.runs.clear()
        code = main([str(arg) for arg in args])
        self.out, self.err = self._capsys.readouterr()
        return code

    def grade(self, *options):
        paths = ("--submissions", "handed-in", "--out", "grades")
        return self.labkit("grade", self.exercise, *paths, "--jobs", 1, *options)

    @property
    def graded(self):
        """Return the students whose notebooks the last command ran."""
        return sorted(set(self.labs.runs) - {"(self-check)"})

    @property
    def scores(self):
        return {row["student"]: row["score"] for row in rows(Path("grades/grades.csv"))}

    @property
    def review(self):
        return {row["student"]: row["reason"] for row in rows(Path("grades/needs-review.csv"))}
