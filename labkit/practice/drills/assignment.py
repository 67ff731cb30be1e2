"""A drill as an exercise for `labkit grade`: its files, and the checks that its checks.py uses."""

from __future__ import annotations

import shlex
from dataclasses import replace
from pathlib import Path
from typing import Any

from labkit.base.errors import Conflict, InvalidParameter, SystemFailure
from labkit.client.selection import Selection
from labkit.commands.grammar.tree import Call
from labkit.lessons.checks.checks import Verdict, expect
from labkit.lessons.checks.state.errors import CannotJudge
from labkit.lessons.checks.state.world import World
from labkit.practice.drills.drill import MAX_FAULTS, Drill, choose_drill, verdict_of
from labkit.practice.drills.runner import Runner
from labkit.practice.drills.session import say
from labkit.records.course.judged_by import is_added_since
from labkit.records.course.notebook_file import serialize

_CHECKS = '''\
"""The check of an assigned drill. The student's seed determines the faults."""

from labkit.checks import check
from labkit.exercises import judge_assignment


@check(title="The shop meets its requirements", points=10, cell="repair", hint="%lab drill hint")
def repaired(world):
    return judge_assignment(world, {topic!r}, {count})
'''
_SOLUTION = """\
# For the grader's self-check: the reference repair of whichever drill the seed selects.
from labkit.solutions import repair_assignment

repair_assignment(seed, {topic!r}, {count})"""
_SETTINGS = """\
title = "Drill: {topic}"
minutes = {minutes}
images = ["busybox"]
needs = ["user-ids"]

[limits]
cell_s = 120
total_s = 360
"""
_INTRODUCTION = """\
# Drill: {topic}

If `seed` is 0, set it to your student number. Then run the next three cells. They build a \
small shop that is broken in a way that depends on your seed. Find the causes and repair them.

The grader runs this notebook from top to bottom in a new lab, with your files as you hand them \
in, so **every command that changes the lab must be in a cell**. Running the drill's cell \
again starts over."""


def judge_assignment(world: World, topic: str, count: int) -> list[Verdict]:
    """Return the verdicts of `judge_drill` on the assigned drill of the student's seed."""
    return judge_drill(world, choose_drill(world.seed, topic, count, assigned=True))


def repair_assignment(seed: int, topic: str, count: int) -> None:
    """Run the reference repair of the assigned drill that a seed selects."""
    drill = choose_drill(seed, topic, count, assigned=True)
    Runner(drill, Path.cwd(), Selection.from_environment()).repair()  # noqa: TID251 - an entrance


def judge_drill(world: World, drill: Drill) -> list[Verdict]:
    """Return a verdict for each requirement that a drill breaks.

    The other requirements earn nothing, because they hold from the start, but all must still hold.
    What would earn points is disturbed as by `drill check`, and must hold afterwards too.
    If only goals fail that were added after the work's `release`, the verdicts name them.
    """
    broken = [fault.breaks for fault in drill.faults]
    added = {g for g in drill.requirements if is_added_since(world.release, g.added_after)}
    judgement = drill.judge_all(world, optional={*broken, *added})
    verdicts = {goal: verdict_of(result) for goal, result in judgement.goals.items()}
    verdicts |= judgement.lost
    for disturbance in judgement.disturbances:
        if disturbance.outcome == "not judged":
            raise CannotJudge(f"cannot judge “{disturbance.check.title}”: {disturbance.problem}")
    violated = [v for other, v in verdicts.items() if other not in broken and not v.passed]
    unmet = [goal for goal, verdict in verdicts.items() if not verdict.passed]
    titles = tuple(drill.fill(goal.title) for goal in unmet) if added.issuperset(unmet) else ()
    result = []
    for requirement in dict.fromkeys(broken):
        own = verdicts[requirement]
        verdict = violated[0] if own.passed and violated else own
        weight = broken.count(requirement)
        verdict = expect(
            verdict.passed, expected=verdict.expected, found=verdict.found, weight=weight
        )
        result.append(replace(verdict, added_goals=titles))
    return result


def _cell(name: str, source: str, kind: str = "code", **nbgrader: Any) -> dict[str, Any]:
    marks = {"grade": False, "locked": True, "solution": False, "task": False, **nbgrader}
    metadata: dict[str, Any] = {"nbgrader": {"grade_id": name, "schema_version": 3, **marks}}
    if name == "parameters":
        metadata["tags"] = [name]
    outputs: dict[str, Any] = {"execution_count": None, "outputs": []} if kind == "code" else {}
    return {"cell_type": kind, "id": name, "metadata": metadata, "source": source, **outputs}


def _notebook(name: str, topic: str, count: int, answer: str) -> str:
    cells = [
        _cell("intro", _INTRODUCTION.format(topic=topic), "markdown"),
        _cell("parameters", "seed = 0"),
        _cell("setup", f"%load_ext labkit\n%lab begin {shlex.quote(name)}"),
        _cell("drill", f"%lab drill {topic} --assigned --faults {count} --seed {{seed}}"),
        _cell("repair", answer, locked=False, solution=True),
        _cell("check", "%check", grade=True, points=10),
        _cell("end", "Hand in below.", "markdown"),
        _cell("handin", "%handin"),
    ]
    kernel = {"display_name": "Python 3 (ipykernel)", "language": "python", "name": "python3"}
    document = {"cells": cells, "metadata": {"kernelspec": kernel}}
    return serialize({**document, "nbformat": 4, "nbformat_minor": 5})


def exercise_files(name: str, topic: str, count: int) -> dict[str, str]:
    """Return the files of an exercise."""
    solution = _SOLUTION.format(topic=topic, count=count)
    return {
        "solution.ipynb": _notebook(name, topic, count, solution),
        "checks.py": _CHECKS.format(topic=topic, count=count),
        "exercise.toml": _SETTINGS.format(topic=topic, minutes=15 * count),
    }


def assign(call: Call) -> None:
    """Run `drill assign`."""
    topic, directory = call.args[0], Path(call.args[1])
    if not 1 <= call.flags["faults"] <= MAX_FAULTS:
        raise InvalidParameter(f"--faults must be from 1 to {MAX_FAULTS}")
    files = exercise_files(directory.name, topic, call.flags["faults"])
    try:
        directory.mkdir(mode=0o700, parents=True)
        for name, text in files.items():
            (directory / name).write_text(text, encoding="utf-8")
    except FileExistsError:
        raise Conflict(f"{directory} already exists", hint="name a new directory") from None
    except OSError as error:
        raise SystemFailure(f"cannot write to {directory}: {error.strerror}") from error
    say(
        call,
        f"Wrote {directory}. To give each student a copy with a seed, and to grade:",
        f"    labkit exercise release {directory} --roster class.csv",
        f"    labkit grade {directory} --submissions handed-in --out grades --seed each",
    )
