"""`exam assign`: a supervised exam's files, and the functions that its drills' files call."""

from __future__ import annotations

import json
import secrets
import shutil
import tempfile
from collections.abc import Sequence
from contextlib import closing, suppress
from pathlib import Path
from shlex import quote
from typing import Any

from labkit.base.errors import Conflict, InvalidParameter, SystemFailure
from labkit.base.files.private_directory import make_private
from labkit.base.files.text_files import read_text
from labkit.client.selection import Selection
from labkit.commands.grammar.tree import Call
from labkit.grading.submissions.given_cells import notebook_seed
from labkit.grading.submissions.written import written_questions
from labkit.lessons.checks.checks import Verdict
from labkit.lessons.checks.exercise import Exercise
from labkit.lessons.checks.state.world import World
from labkit.lessons.progress.store import TOPICS
from labkit.practice.drills.catalog import FAULTS
from labkit.practice.drills.catalog.kube_requirements import INGRESS
from labkit.practice.drills.catalog.starters import STARTER
from labkit.practice.drills.drill import topic_of_fault
from labkit.practice.drills.runner import Runner
from labkit.practice.drills.session import say
from labkit.practice.exam.cli import DOMAINS
from labkit.practice.exam.definition import EXAM_FILE, TASKS
from labkit.practice.exam.supervised import INSTRUCTIONS, checked_minutes, variant
from labkit.practice.exam.task_points import task_verdicts
from labkit.records.course.answers import record
from labkit.records.course.exercise_source import BEFORE_CONVERSION, SOLUTION_FILE
from labkit.records.course.notebook_file import notebook_cell, notebook_text

_POINTS = 10
_MAX_ANSWER = 20_000
_NO_PROXY = "the grader has no ingress controller"
_KUSTOMIZE = "kube-kustomize"
_UNFIT = {
    "kube-helm-install": "it needs Helm on every student's machine and on the grader's",
    _KUSTOMIZE: "its check would build the student's files outside the sandbox",
    "kube-find-allocatable": "its answer depends on the machine",
    "kube-ingress-path": _NO_PROXY,
}
_DRILL_WORK = "_drill.repair()\n#| starter: # the recorded work"
_CHECKS = '''\
"""The check of a drill in an exam. The student's seed selects the kind and the names."""

from labkit.checks import check
from labkit.exercises import judge_task


@check(title="The requirements hold", points={points}, cell="drill-work")
def solved(world):
    return judge_task(world, {kinds!r})
'''
_SETTINGS = """\
images = ["busybox"]
needs = ["user-ids"]

[limits]
cell_s = 120
"""


def build_task(seed: int, kinds: Sequence[str]) -> Runner:
    """In the grader's sandbox, build a student's variant in the working directory."""
    runner = Runner(variant(seed, kinds, Path.cwd()), Path.cwd(), Selection.from_environment())  # noqa: TID251 - an entrance
    runner.ensure_unused()
    runner.build()
    return runner


def collect_files(runner: Runner) -> None:
    """Pass a task's files as answers to its check, which runs outside the sandbox."""
    for name in runner.drill.scene.files:
        with suppress(OSError, InvalidParameter):  # the check reports it as empty
            record(f"file {name}", read_text(runner.directory / name)[:_MAX_ANSWER])


def judge_task(world: World, kinds: Sequence[str]) -> list[Verdict]:
    """Return verdicts that give a drill the share of its points that the practice exam would."""
    if _KUSTOMIZE in kinds:
        raise world.not_gradable(f"cannot grade {_KUSTOMIZE}: {_UNFIT[_KUSTOMIZE]}")
    with tempfile.TemporaryDirectory() as parent:
        drill = variant(world.seed, kinds, Path(parent))
        with closing(Runner(drill, Path(parent), Selection.from_environment(), world)) as runner:  # noqa: TID251 - an entrance
            for name in drill.scene.files:
                path = runner.directory / name
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_text(str(world.answer(f"file {name}", "")), encoding="utf-8")
            return task_verdicts(drill, runner.check())


def _why_unfit(kind: str) -> str:
    scene, fault = FAULTS[kind]
    if fault.breaks is INGRESS or "gateway" in fault.needs:
        return _NO_PROXY
    if scene.name == STARTER:
        return "it is a first drill, for practice"
    if "memory" in fault.needs:
        return "not every lab enforces memory limits"
    return _UNFIT.get(kind, "")


def _kinds(task: str) -> list[str]:
    """Return the kinds of drill that an argument stands for, or none if it is an exercise."""
    fit = {name: fault for name, (_, fault) in FAULTS.items() if not _why_unfit(name)}
    to_build = [name for name, fault in fit.items() if fault.is_task]
    if task in DOMAINS:
        return [name for name in to_build if fit[name].domain == task]
    if task in TOPICS:
        faults = [name for name in fit if topic_of_fault(name) == task and name not in to_build]
        # The room's machines may lack a freezer. An instructor who knows better names the kind.
        return [name for name in faults if "freezer" not in fit[name].needs]
    names = [name if name in FAULTS else f"kube-{name}" for name in task.split(",")]
    if not FAULTS.keys() >= set(names):
        return []
    for name in names:
        if name not in fit:
            raise InvalidParameter(
                f"cannot put {name} in a supervised exam: {_why_unfit(name)}",
                hint="choose another kind from labkit drill list TOPIC",
            )
    return names


def _write_drill(folder: Path, kinds: list[str]) -> None:
    build = "from labkit.exercises import build_task, collect_files\n\n"
    build += f"_drill = build_task(seed, {kinds!r})"
    folder.mkdir(parents=True)
    cells = [
        notebook_cell("code", "parameters", "seed = 0"),
        notebook_cell("code", "drill-build", build),
        notebook_cell("code", "drill-work", _DRILL_WORK, is_solution=True),
        notebook_cell("code", "drill-files", "collect_files(_drill)"),
    ]
    (folder / SOLUTION_FILE).write_text(notebook_text(cells), encoding="utf-8")
    (folder / "checks.py").write_text(_CHECKS.format(points=_POINTS, kinds=kinds), encoding="utf-8")
    (folder / "exercise.toml").write_text(_SETTINGS, encoding="utf-8")


def _write_task(call: Call, task: str, folder: Path) -> dict[str, Any]:
    """Write a task's exercise, and return its entry in exam.json."""
    if kinds := _kinds(task):
        _write_drill(folder, kinds)
        choice = f"one of {len(kinds)} kinds of {task}" if kinds[1:] else kinds[0]
        say(call, f"{folder.name}: {choice}, {_POINTS} points")
        return {"points": _POINTS, "kinds": kinds}
    exercise = _load_exercise(task)
    if folder.resolve().is_relative_to(exercise.folder):
        raise InvalidParameter(f"cannot write the exam into {task}", hint="name another directory")
    ignored = shutil.ignore_patterns("__pycache__", ".git", BEFORE_CONVERSION)
    shutil.copytree(exercise.folder, folder, ignore=ignored)
    if (handout := folder / exercise.notebook_name).exists():
        handout.rename(folder / f"{folder.name}.ipynb")
    points = exercise.max_score + sum(q.points for q in written_questions(exercise.notebook))
    say(call, f"{folder.name}: a copy of {exercise.name}, {points:g} points")
    if notebook_seed(exercise.notebook) is None:
        say(call, "    It has no seed, so all students get the same variant.")
    return {"points": points, "kinds": []}


def _load_exercise(task: str) -> Exercise:
    try:
        exercise = Exercise.load(Path(task))
    except InvalidParameter:
        if Path(task).is_dir():
            raise
        raise InvalidParameter(
            f"{task!r} is no exercise, and no kind, topic or domain of drills",
            hint=f"see labkit drill list TOPIC, or give one of: {', '.join([*TOPICS, *DOMAINS])}",
        ) from None
    if exercise.files_only:
        raise InvalidParameter(
            f"cannot put {exercise.name} in an exam: with files_only, no command would count",
            hint="grade it as an exercise of its own",
        )
    return exercise


def assign(call: Call) -> None:
    """Run `exam assign`."""
    directory, minutes = Path(call.args[0]), checked_minutes(call.flags["minutes"])
    if directory.exists():
        raise Conflict(f"{directory} already exists", hint="name a new directory")
    name = directory.name
    cells = [notebook_cell("markdown", "instructions", INSTRUCTIONS.format(name=name))]
    sources = ("%load_ext labkit", '%lab exam start --student ""', "%lab exam task 1")
    for number, source in enumerate(sources):
        cells.append(notebook_cell("code", f"exam-{number}", source, is_solution=True))
    try:
        directory.parent.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=directory.parent, prefix=".assigning-") as staging:
            folder = Path(staging, name)
            tasks = [
                _write_task(call, task, folder / TASKS / f"task-{number}")
                for number, task in enumerate(call.args[1:], 1)
            ]
            fields = {"name": name, "id": secrets.token_hex(8), "minutes": minutes, "tasks": tasks}
            (folder / EXAM_FILE).write_text(json.dumps(fields, indent=1), encoding="utf-8")
            (folder / f"{name}.ipynb").write_text(notebook_text(cells), encoding="utf-8")
            make_private(folder)
            folder.rename(directory)
    except OSError as error:
        raise SystemFailure(f"cannot write to {directory}: {error.strerror or error}") from error
    path = quote(str(directory))
    say(
        call,
        f"Wrote {directory}, an exam of {minutes} minutes. Next:",
        f"    labkit exercise validate {path}",
        f"    labkit exercise release {path}",
        f"    labkit grade {path} --submissions handed-in --out grades",
    )
