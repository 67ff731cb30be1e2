"""`labkit doctor --course`: the workshop and one graded exercise, as a test of the machine.

The tutor and the grader find their lab, their course and the learner's progress through the
environment and the current directory. This process therefore moves both into a temporary lab.
"""

from __future__ import annotations

import os
import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import chdir, closing, contextmanager, suppress
from dataclasses import dataclass
from importlib.util import find_spec
from pathlib import Path

from labkit.base.dockerapi.labels import STAND_IN_LABEL
from labkit.base.errors import CommandError, InvalidParameter, LabkitError, NotFound
from labkit.base.lab.paths import LabPaths
from labkit.base.output.sanitize import for_terminal
from labkit.base.variables import ENVIRONMENT, replace_environment  # noqa: TID251 - nbclient passes it on to kernels
from labkit.client import Client, LabClient, ensure_daemon
from labkit.client.disposable_lab import (
    DisposableLab,
    remove_abandoned_labs,
    wait_for_abandoned_labs,
)
from labkit.client.selection import Selection
from labkit.commands.grammar.tree import Call
from labkit.commands.lab.anonymize import Anonymizer
from labkit.commands.lab.doctor import diagnose, format_findings
from labkit.commands.lab.report import all_log_tails, report_path, versions, write_report
from labkit.commands.lab.reset import stop_labs
from labkit.grading.downloads import download_images
from labkit.grading.runner import open_grader
from labkit.grading.sandbox.factory import NoSandbox
from labkit.grading.self_check import format_duration, run_self_check
from labkit.instructor.authoring.course.check import describe_step
from labkit.instructor.authoring.course.kernel import Kernel, Shown
from labkit.instructor.authoring.course.walkthrough import SKIPPED, Walkthrough
from labkit.lessons.checks.exercise import Exercise
from labkit.lessons.copy.learner_copy import choose_route, copy_course
from labkit.lessons.outline.lesson import Gap, Lesson, Part, Step, WrongAnswer
from labkit.lessons.tutor.chapter_checks import load_lesson
from labkit.records.course.course_config import Course, load_course
from labkit.records.course.course_directory import builtin_course
from labkit.records.labs.labs import lab_of

PASSED, FAILED, IMPOSSIBLE = "passed", "FAILED", "not possible"
_ROUTE = "workshop"
_EXERCISE = "02-running-containers"
"""It needs no range of user IDs and no cgroups, so it can be graded before `labkit setup`."""
_QUOTED_LINES = 15
_USERS_VARIABLES = (
    *("LABKIT_ANSWERS", "LABKIT_COURSE", "LABKIT_EXAM_STEP"),
    *("LABKIT_EXERCISE", "LABKIT_LAB", "LABKIT_IN_CELL", "LABKIT_IN_PROJECT"),
    *("LABKIT_LESSON_ENGINE", "LABKIT_LESSON_LABS", "LABKIT_PUBLISH_ON"),
)
"""The variables that would change how a lesson runs. The machine's settings stay."""


@dataclass(frozen=True)
class CourseItem:
    """A part of a chapter, or without `lesson` and `part` the exercise."""

    name: str
    title: str
    lesson: Lesson | None = None
    part: Part | None = None


class ModelAnswers(Walkthrough):
    """A walk with each gap's model answer, which records what the machine lacks."""

    def __init__(self, lesson: Lesson, notebook: Path) -> None:
        super().__init__(lesson, notebook)
        self.unmet_needs: list[str] = []

    def answers_to(self, gap: Gap) -> tuple[Sequence[WrongAnswer], Sequence[str]]:
        return (), [gap.text]

    def run(self, source: str, cell_id: str, action: str) -> Shown:
        shown = super().run(source, cell_id, action)
        if SKIPPED in shown.text:
            notice = shown.text.partition(SKIPPED)[2].partition("\n")[0]
            self.unmet_needs.append(notice.partition(" needs ")[2].rstrip("."))
        return shown

    def complain(self, problem: str, shown: Shown, step: Step | None = None) -> None:
        # Whole lines only: a name that is cut in two could not be masked.
        subject = f"{describe_step(step)} ({step.id}): " if step else ""
        output = shown.text.strip().splitlines()[-_QUOTED_LINES:]
        self.problems.append("\n".join([subject + problem, *output]))


class Results:
    """The verdicts so far, each of which is printed at once, and the origins of the images."""

    def __init__(self, write: Callable[[str], None]) -> None:
        self._write = write
        self._started = time.monotonic()
        self.text = ""
        self.counts: Counter[str] = Counter()
        self.real_images: set[str] = set()
        self.stand_ins: set[str] = set()

    def say(self, text: str) -> None:
        self.text += f"{text}\n"
        self._write(for_terminal(f"{text}\n"))

    def add(self, item: CourseItem, verdict: str, details: Sequence[str] = ()) -> None:
        now = time.monotonic()
        self.counts[verdict] += 1
        self.say(f"{verdict:<12}  {item.name:<8}  {item.title} ({now - self._started:.0f} s)")
        for line in "\n".join(details).splitlines():
            self.say(f"    {line}")
        self._started = now

    def record_images(self, paths: LabPaths, names: Sequence[str]) -> None:
        """Ask a lab which of these images are stand-ins. Raises LabkitError."""
        with closing(Client.of_lab(Selection(paths))) as engine:
            for name in names:
                with suppress(NotFound):  # the step that needs it will fail
                    labels = engine.json("GET", f"/images/{name}/json")["Config"].get("Labels")
                    is_stand_in = STAND_IN_LABEL in (labels or {})
                    (self.stand_ins if is_stand_in else self.real_images).add(name)

    def summarize(self, total: int, seconds: float) -> None:
        real, stand_ins = (", ".join(sorted(names)) for names in (self.real_images, self.stand_ins))
        self.say(f"\nReal images: {real or 'none'}")
        self.say(f"Stand-ins, built on this machine instead of downloaded: {stand_ins or 'none'}")
        counts = [f"{self.counts[name]} {name.lower()}" for name in (PASSED, FAILED, IMPOSSIBLE)]
        if remaining := total - self.counts.total():
            counts.append(f"{remaining} not run")
        self.say(f"{', '.join(counts)}, in {format_duration(seconds)}.")


def run(call: Call) -> int:
    """Run `labkit doctor --course`. Return 1 if a part fails, or if none can run."""
    if call.flags["json"]:
        raise InvalidParameter("--course prints no JSON", hint="leave out --json")
    course = load_course(builtin_course())
    items = select_items(course, call.args)
    for package in ("ipykernel", "papermill"):
        if not find_spec(package):
            hint = "install labkit with its extra [lab]"
            raise CommandError(f"--course needs {package}, which is not installed", hint=hint)
    target = report_path(call).absolute()
    if not os.access(target.parent, os.W_OK):
        raise CommandError(f"cannot write a report in {target.parent}", hint="add --output FILE")
    anonymizer, results, started = (
        Anonymizer(call.selection.paths),
        Results(call.surface.out),
        time.monotonic(),
    )
    call.surface.out("Testing this machine in a temporary lab. Ctrl-C stops and removes it.\n")
    for error in remove_abandoned_labs():
        results.say(error)
    wait_for_abandoned_labs()
    sections = [("versions", "\n".join(versions()))]
    with _inside_temporary_lab(call.client.selection.paths.own) as lab:
        try:
            findings = diagnose(lab.paths)
            sections.append(("doctor", format_findings(findings)))
            _run_items(course, items, lab, results, [f for f in findings if not f["ok"]])
        finally:  # a run that hangs and is interrupted is worth a report too
            results.summarize(len(items), time.monotonic() - started)
            sections.insert(1, ("course", results.text))
            if results.counts[FAILED] or results.counts.total() < len(items):
                sections += all_log_tails(lab.paths)
            write_report(target, sections, anonymizer.mask)
            call.surface.out(
                f"Wrote {for_terminal(str(target))}. Names, addresses and credentials are masked; "
                "read it before you publish it.\nRemoving the temporary lab.\n"
            )
    return 0 if results.counts[PASSED] and not results.counts[FAILED] else 1


def select_items(course: Course, names: Sequence[str]) -> list[CourseItem]:
    """Return the parts with these names or chapter numbers, or all. Raises InvalidParameter.

    A part that the route skips runs only if it is named.
    """
    route, items = course.routes[_ROUTE], []
    for number in route.chapters:
        lesson = load_lesson(number, course.chapters[number])
        for part in lesson.parts:
            place = f"{number}.{part.number}"
            if place in names or not route.skips(number, part.number):
                items.append(CourseItem(place, part.title, lesson, part))
    items.append(CourseItem("exercise", f"Grading {_EXERCISE}"))
    selected = set() if names else {item.name for item in items}
    for name in names:
        matches = {item.name for item in items if name in (item.name, item.name.partition(".")[0])}
        if not matches:
            hint = f"one of: {', '.join(item.name for item in items)}"
            raise InvalidParameter(f"--course has no part {name!r}", hint=hint)
        selected |= matches
    return [item for item in items if item.name in selected]


@contextmanager
def _inside_temporary_lab(own: LabPaths) -> Iterator[DisposableLab]:
    """Make a new lab this process's own. It has the user's mirrors, proxies and certificates."""
    original = dict(ENVIRONMENT)
    with DisposableLab() as lab, chdir(lab.directory):
        environment = lab.environment()
        for name in _USERS_VARIABLES:
            environment.pop(name, None)
        environment["IPYTHONDIR"] = str(lab.directory / "ipython")  # it has the cells' history
        environment["LABKIT_PREFETCH"] = "off"  # the next part of a chapter may not be run
        try:
            replace_environment(environment)
            lab.copy_settings(own)
            yield lab
        finally:
            replace_environment(original)


def _run_items(
    course: Course,
    items: Sequence[CourseItem],
    lab: DisposableLab,
    results: Results,
    problems: list[dict[str, object]],
) -> None:
    if obstacle := _obstacle(lab.paths):
        results.say(format_findings(problems))
        for item in items:
            results.add(item, *obstacle)
        return
    copy = copy_course(lab.directory / "course").folder
    choose_route(_ROUTE, copy)
    remaining = list(items)
    while remaining:
        try:
            if lesson := remaining[0].lesson:
                notebook = copy / "notebooks" / course.chapters[lesson.number].name
                _run_chapter(lesson, notebook, remaining, lab, results)
            else:
                exercise = Exercise.load(course.exercises[_EXERCISE])
                results.add(remaining[0], *_grade(exercise, lab.selection, results))
                del remaining[0]
        # A kernel that dies or hangs raises one of the last two. The next part gets a new kernel.
        except (LabkitError, OSError, RuntimeError) as error:
            results.add(remaining.pop(0), FAILED, [_describe_error(error)])
        if remaining:
            stop_labs(lab.paths)  # a finished chapter would keep its memory and its ports


def _obstacle(paths: LabPaths) -> tuple[str, list[str]] | None:
    """Return the verdict for every part if the lab runs no containers.

    Lessons would then fall back on another engine of the user's, which must stay untouched.
    """
    try:
        with closing(LabClient(Selection(ensure_daemon(paths)))) as lab:
            mode = lab.json("GET", "/v1/status")["mode"]
    except LabkitError:
        return FAILED, ["the lab does not start, for the reason above"]
    if mode == "hollow":
        return IMPOSSIBLE, ["it needs containers, which this machine cannot run: see above"]
    return None


def _run_chapter(
    lesson: Lesson,
    notebook: Path,
    remaining: list[CourseItem],
    lab: DisposableLab,
    results: Results,
) -> None:
    """Run the first items while they are parts of `lesson`, and remove each with its verdict."""
    walk = ModelAnswers(lesson, notebook)
    with closing(Kernel(notebook.parent, scratch=lab.directory)) as walk.kernel:
        walk.run_opening()
        while remaining and remaining[0].lesson is lesson and (part := remaining[0].part):
            if walk.start(part):
                paths = lab_of(f"chapter:{lesson.number}", notebook.parent, lab.paths).paths
                results.record_images(paths, part.pulls)
            results.add(remaining[0], *run_steps(walk, part))
            del remaining[0]


def run_steps(walk: ModelAnswers, part: Part) -> tuple[str, list[str]]:
    """Run a started part until a step fails, and return its verdict with the details."""
    steps = [step for step in walk.lesson.steps if step.part == part.number]
    skipped = 0
    for step in steps:
        if walk.problems:  # the later steps would fail only because of this one
            break
        try:
            skipped += walk.do_step(step, with_mistakes=False) == SKIPPED
        except TimeoutError as error:
            raise TimeoutError(f"{describe_step(step)} ({step.id}): {error}") from error
    problems, walk.problems = walk.problems, []
    needs, walk.unmet_needs = list(dict.fromkeys(walk.unmet_needs)), []
    if problems:
        return FAILED, problems[:1]
    if skipped == len(steps):
        return IMPOSSIBLE, [f"it needs {need}" for need in needs]
    if skipped:
        heading = f"{skipped} of {len(steps)} steps are not possible here. They need:"
        return PASSED, [heading, *needs]
    return PASSED, []


def _grade(exercise: Exercise, selection: Selection, results: Results) -> tuple[str, list[str]]:
    """Run the grader's self-check, and return its verdict with the details."""
    # The grader copies the images of this lab, which can say what they are.
    ensure_daemon(selection.paths)
    with closing(Client.of_lab(selection)) as engine:
        if problems := download_images(exercise.images, engine, _ignore_progress):
            return FAILED, problems
    results.record_images(selection.paths, exercise.images)
    try:
        with open_grader(exercise, selection) as grader:
            check = run_self_check(grader, jobs=1, count=1, say=_ignore_progress)
    except NoSandbox as error:
        return IMPOSSIBLE, [_describe_error(error)]
    if check.problems:
        return IMPOSSIBLE if check.unmet else FAILED, check.problems
    return PASSED, [line for line in check.lines if not line.startswith("estimated time")]


def _ignore_progress(_message: str) -> None:
    pass


def _describe_error(error: Exception) -> str:
    if isinstance(error, LabkitError):
        return f"{error.message}\nnext: {error.hint}" if error.hint else error.message
    return str(error).partition("\nIts output:")[0] or type(error).__name__
