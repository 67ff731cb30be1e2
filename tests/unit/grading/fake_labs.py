"""Labs without a sandbox, for the tiny exercise: cells run in this process."""

import json
from contextlib import contextmanager
from pathlib import Path

from labkit.base.errors import NotFound
from labkit.grading.runner import Grader
from labkit.grading.sandbox.session import CellOutcome
from labkit.grading.submissions.attempts import Submission
from labkit.lessons.checks.exercise import Exercise
from labkit.lessons.checks.state.world import World
from labkit.records.course.notebook_file import parse_notebook
from tests.lab.grading import tiny
from tests.support.fake_lab import FakeLab

SOLVED = f"{tiny.SUM}\n{tiny.WORDS}"


class InProcessLab:
    """A lab and its shell. A cell can call `record` and `check`, and change `lab` and `outcome`."""

    time_factor = 1.0

    def __init__(self, labs, attachments):
        self.labs, self.attachments = labs, attachments
        self.session, self.trips, self.answers = self, [], {}
        self.is_ready = self.is_closed = False
        self.names = {"record": self.answers.__setitem__, "lab": self}

    def run(self, source, _timeout_s, on_check):
        assert self.is_ready
        outcome = CellOutcome([], ok=True, count=1)
        self.names.update(outcome=outcome, check=on_check)
        exec(source.replace(tiny.IMPORT, ""), self.names)
        return outcome

    def wait_ready(self):
        self.is_ready = True

    def clients(self, _timeout_s=20):
        return self.labs.docker.bounded_client(), self.labs.api.bounded_client()

    def daemon_pid(self):
        return 0

    def world(self, seed=0, variants=None, exercise=None):
        return World(*self.clients(), answers=self.answers, seed=seed)

    def state(self):
        return {"daemon": None}

    def close(self):
        self.is_closed = True
        return self.labs.stuck_cgroups


class FakeLabs:
    """A factory of labs, which it keeps in `opened`."""

    id_base, has_user_ids, controllers = None, True, frozenset({"memory", "pids"})
    in_own_kernel = False

    def __init__(self):
        self.opened, self.stuck_cgroups, self.graders = [], [], []
        absent = NotFound("no such object")
        self.docker = FakeLab({"/(containers|images)/.*json|/networks|/volumes": absent})
        self.api = FakeLab({"/v1/(activity|internal-errors|obstacle)": absent})

    def warm_up(self):
        pass

    def open(self, _exercise, *, attachments=(), **_):
        self.opened.append(InProcessLab(self, attachments))
        return self.opened[-1]

    @contextmanager
    def open_grader(self, exercise, _user, _kernel=""):
        """Stand in for `runner.open_grader`. `graders` has those that are open."""
        self.graders.append(Grader(exercise, self, exercise.limits))
        try:
            yield self.graders[-1]
        finally:
            self.graders.pop()


def tiny_grader(directory: Path, **options) -> Grader:
    exercise = Exercise.load(tiny.write_exercise(directory))
    return Grader(exercise, FakeLabs(), exercise.limits, **options)


def submission(*cells, **fields) -> Submission:
    """Return Ada's notebook of these cells, each a source or nbformat's JSON."""
    cells = [tiny.cell(cell) if isinstance(cell, str) else cell for cell in cells]
    data = json.dumps({"cells": cells}).encode()
    return Submission("ada", "ada.ipynb", "1 of 1", data, parse_notebook(data), **fields)
