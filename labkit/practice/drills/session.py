"""Helpers of the practice commands: their stored state, their runner and their output."""

from __future__ import annotations

import re
import secrets
import shlex
import textwrap
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager, suppress
from functools import wraps
from html import escape
from itertools import groupby
from pathlib import Path
from typing import Any, TypeVar

from labkit.base.errors import Conflict, LabkitError
from labkit.base.files.stored_file import lock_file
from labkit.base.lab.paths import LabPaths
from labkit.base.output.sanitize import for_terminal
from labkit.base.polling import wait_until
from labkit.client import Client, inherited
from labkit.commands.grammar.tree import Call
from labkit.commands.surface import Table
from labkit.lessons.checks.card import Remark, printable
from labkit.lessons.checks.checklist import Checklist
from labkit.lessons.checks.state.errors import CannotJudge
from labkit.lessons.copy.learner_copy import refresh_start_page
from labkit.lessons.outline.index import chapters
from labkit.lessons.progress.review import DRILL_KEY, ReviewCard, record_result
from labkit.practice.drills.catalog import FAULTS, INCIDENT_OF
from labkit.practice.drills.catalog.shop import PAGE
from labkit.practice.drills.drill import Drill, topic_of_fault
from labkit.practice.drills.incident_file import load_incidents
from labkit.practice.drills.runner import Runner
from labkit.practice.drills.upgrade import upgrade_relapse_record
from labkit.records.course.course_directory import course_files
from labkit.views.common.style import as_code, with_style

_T = TypeVar("_T")
_RESTART_S = 20.0
_LABEL = re.compile(r"^(Task|Report|Earlier report|Evidence|Goal):")


def is_known(names: Sequence[object]) -> bool:
    """Return whether stored names are those of faults of this release."""
    known = FAULTS.keys() | INCIDENT_OF.keys()
    return bool(names) and all(isinstance(name, str) and name in known for name in names)


def stored_drill(state: Mapping[str, Any]) -> Drill | None:
    """Return the drill of the stored state of `drill`, or None if it is not known."""
    names = tuple(state.get("names", ()))
    if state.get("file"):  # an instructor tries a variant of their own
        incident = load_incidents(Path(state["file"])).get(state["incident"])
        if incident is None or names[0] not in incident.variants:
            return None
        return Drill(state["seed"], names, state["suffix"], declared_in=incident)
    if not is_known(names):
        return None
    return Drill(state["seed"], names, state.get("suffix", ""), not state.get("in_state"))


def seed_of(call: Call) -> int:
    """Return the value of --seed, or a new seed."""
    return int(call.flags["seed"]) if call.flags.given("seed") else secrets.randbelow(10**6)


def program(call: Call) -> str:
    """Return `labkit` or `%lab`, whichever the learner is using."""
    return call.name.split()[0]


def as_typed(call: Call, script: str) -> str:
    """Return command lines as they are typed where the learner is, in a terminal or a cell."""
    if program(call) == "labkit":
        return re.sub(r"(?m)^(?=docker |kubectl )", "labkit ", script)
    return as_magics(script)


def as_magics(script: str) -> str:
    """Return command lines as they are typed in a cell."""
    script = re.sub(r"(?m)^(.*) <<EOF$", r"%%\1", script).replace("\nEOF", "\n")
    script = re.sub(r"(?m)^labkit (?=host |swarm )", "%", script)
    script = re.sub(r"(?m)^labkit ", "%lab ", script)
    return re.sub(r"(?m)^(?=sh |helm )", "!", re.sub(r"(?m)^(?=docker |kubectl )", "%", script))


def from_outside(script: str) -> str:
    """Return a script that names the drill's directory wherever it relied on running there."""
    script = textwrap.dedent(script).strip("\n")
    if "<directory>" not in script:
        script = script.replace(" compose ", " compose --project-directory <directory> ")
    script = re.sub(r"(?m)^(docker build(?: .*)?) \.$", r"\1 <directory>", script)
    script = re.sub(r"(kubectl.* (?:-k|kustomize)) (?!<directory>)", r"\1 <directory>/", script)
    script = re.sub(r"(?m)^(kubectl(?: -n \S+)? apply -f) (?![-<])", r"\1 <directory>/", script)
    return re.sub(r"--env-file (?!<directory>)", "--env-file <directory>/", script)


def _wrapped(*paragraphs: str) -> str:
    lines = (
        line if line.startswith(" ") else textwrap.fill(line, 100, break_on_hyphens=False)
        for paragraph in paragraphs
        for line in paragraph.split("\n")
    )
    return "".join(f"{for_terminal(part)}\n" for line in lines for part in line.split("\n"))


def say(call: Call, *paragraphs: str) -> None:
    """Print paragraphs. Prose is wrapped; indented lines are commands or output, and are not."""
    text = _wrapped(*paragraphs)
    if "`" in text:
        html = as_code(printable("\n".join(paragraphs)))
        call.surface.rich(
            text, with_style(f'<div style="white-space:pre-wrap;padding-left:8px">{html}</div>')
        )
    else:
        call.surface.out(text)


def show_assignment(call: Call, title: str, text: str) -> None:
    """Show the text of `describe`. A notebook renders its paragraphs, commands and list."""
    blocks = [f"<h3>{escape(title)}</h3>"]
    for start, group in groupby(printable(text).splitlines(), lambda line: line[:4]):
        lines = list(filter(None, group))
        if start == "  - ":
            blocks += ["<ul>", *(f"<li>{as_code(line[4:])}</li>" for line in lines), "</ul>"]
        elif start == "    ":
            # Without `%`, a command works both in a cell and in the terminal beside it.
            code = "\n".join(re.sub(r"^%(?!%)", "", line[4:]) for line in lines)
            blocks += ['<pre style="white-space:pre-wrap;margin:.5em 1em">', escape(code), "</pre>"]
        else:
            paragraphs = (_LABEL.sub(r"<b>\g<0></b>", as_code(line)) for line in lines)
            blocks += [f"<p>{paragraph}</p>" for paragraph in paragraphs]
    html = f'<div class="mathjax_ignore">{"".join(blocks)}</div>'
    call.surface.rich(_wrapped(title, "", text), html)


def show_table(call: Call, columns: tuple[str, ...], rows: list[tuple[str, ...]]) -> None:
    """Show rows as a table."""
    records = [dict(zip(columns, row, strict=True)) for row in rows]
    call.surface.table(Table.aligned(columns, rows, records))


def chapter_title(number: str) -> str:
    """Return a chapter's number and title, or "" if the course lacks it."""
    return next((c.title for c in chapters(course_files()) if c.number == number), "")


@contextmanager
def open_runner(call: Call, drill: Drill, parent: str) -> Iterator[Runner]:
    """Start the lab if necessary, and yield a runner. Raises Conflict for another engine."""
    if working_directory() is None:
        raise Conflict("the working directory no longer exists", hint="cd ..")
    selection = call.selection
    if not selection.is_in_lesson:
        selection, _ = inherited.for_lesson(selection)
    client = Client.selected(selection)
    is_on_swarm = drill.is_incident and drill.scene.platform == "swarm"
    works_on_nodes = is_on_swarm or "nodes" in drill.needs
    if not (client.is_local_lab or (works_on_nodes and client.lab_node)):
        raise Conflict(
            "drills run on the lab host, but docker points at another engine",
            hint="unset DOCKER_HOST, or: %docker context use default",
        )
    call.client.json("GET", "/v1/status")
    with closing(Runner(drill, Path(parent), selection)) as runner:
        yield runner


@contextmanager
def removed_on_failure(runner: Runner) -> Iterator[None]:
    """Remove the drill if the block fails or is interrupted."""
    try:
        yield
    except BaseException:
        with suppress(LabkitError):  # the first error is the one to report
            runner.remove()
        raise


@contextmanager
def build_lock(paths: LabPaths, *, in_lab: bool = False) -> Iterator[None]:
    """Hold the right to build, so that a build in progress is not taken for an interrupted one.

    With `in_lab`, other labs may build meanwhile. The kernel releases the lock of a killed process.
    Raises Conflict if another process holds it.
    """
    home = paths.home if in_lab else paths.own.home
    home.mkdir(mode=0o700, parents=True, exist_ok=True)
    with (home / "drills.lock").open("a") as file:
        if not lock_file(file, timeout_s=0):
            raise Conflict(
                "another command is building a drill, or working on the exam",
                hint="wait until it ends, and run this command again",
            )
        yield


def with_build_lock(handler: Callable[[Call], _T]) -> Callable[[Call], _T]:
    """Return a command's handler that holds `build_lock`."""

    @wraps(handler)
    def run(call: Call) -> _T:
        with build_lock(call.selection.paths):
            return handler(call)

    return run


def is_gone(call: Call, runner: Runner) -> bool:
    """Return whether the lab has nothing of a drill, or on Kubernetes not its namespace.

    A stopped cluster is started, and the drill's pods get time to run again.
    """
    if runner.drill.scene.platform != "kubernetes":
        return not runner.has_docker_objects()
    state = call.client.json("GET", "/v1/kube")["state"]
    if state == "absent":
        return True
    if state == "stopped":
        call.client.json("POST", "/v1/kube", {"nodes": 0, "hollow": 0})
    phase = runner.namespace_phase(runner.drill.values["app"])
    if phase == "Active" and state == "stopped":
        wait_until(lambda: runner.drill.is_solved(runner.world), _RESTART_S, every_s=1.0)
    return phase != "Active"


def restore_faults(call: Call, runner: Runner, *, is_solved: bool) -> None:
    """Inject again the faults that a stop of the lab has removed, and tell the learner."""
    if not is_solved:
        upgrade_relapse_record(runner.relapses)
        if sentence := runner.restore_faults():
            say(call, sentence, "")


def show_checklist(call: Call, checklist: Checklist, *remarks: str) -> None:
    """Show the results of a check. Raises CannotJudge if they are neither success nor failure."""
    result = {"met": "Solved.", "unmet": "Not yet."}.get(checklist.outcome, "Not judged.")
    below = [Remark(text) for text in remarks if text and checklist.outcome != "not judged"]
    card = checklist.card(result, below)
    call.surface.rich(f"{card.text}\n", card.html)
    if checklist.outcome == "not judged":
        raise CannotJudge(
            "your work could not be judged, and nothing was recorded",
            hint=f"check again; if this stays: {program(call)} doctor",
        )


def working_directory() -> Path | None:
    """Return the working directory, or None if it was removed, as a drill's directory is."""
    try:
        return Path.cwd()
    except FileNotFoundError:
        return None


def fill_for_learner(drill: Drill, parent: str, text: str) -> str:
    """Return `text` with the drill's values, and the way to its files from where the learner is."""
    name = drill.values["directory"]
    directory = name if Path(parent) == working_directory() else shlex.quote(f"{parent}/{name}")
    return drill.fill(text.replace("<directory>", directory))


def describe(
    call: Call, drill: Drill, parent: str, observation: str = "", *, is_exam: bool = False
) -> str:
    """Return what the learner is told about a drill: the application, and only the symptoms.

    `observation` is what a visitor got when the drill was built. An exam sets the task's own
    requirements apart from the application's, which earn only one share of its points together.
    """
    drill, scene = drill.in_lab(call.selection.paths), drill.scene
    lines = [drill.description, ""]
    has_outage = any(fault.breaks is PAGE for fault in drill.faults)
    for fault in drill.faults:
        is_masked = has_outage and fault.breaks is not PAGE
        label = "Task" if drill.is_task else "Earlier report" if is_masked else "Report"
        if (line := f"{label}: {fault.statement}") not in lines:
            lines.append(line)
    if observation:
        lines += ["What a visitor got:", textwrap.indent(observation, "    ")]
    if scene.visit:
        subject = "it" if drill.incident and drill.incident.file else "the shop"
        lines += ["", f"To visit {subject}:", f"    {as_typed(call, from_outside(drill.visit))}"]
    if drill.is_by_hand:
        lines.append(
            "Its containers were started by hand, and there is no script for that. The image and "
            "the variables came from the files in <directory>."
        )
    elif scene.redeploy:
        lines += [
            "It was deployed from the files in <directory>. After you change them:",
            textwrap.indent(as_typed(call, from_outside(scene.redeploy)), "    "),
        ]
    titles = [goal.title for goal in drill.requirements]
    titles += [disturbance.title for disturbance in drill.disturbances]
    if is_exam:
        own = [goal.title for fault in drill.faults for goal in (fault.breaks, *fault.keeps)]
        lines += ["", "Goal: when you are done, this must hold:", *(f"  - {goal}" for goal in own)]
        if general := [title for title in titles if title not in own]:
            lines += ["", f"Do not break the rest of the application: {'; '.join(general)}."]
    else:
        lines += ["", "When you are done, all of this must hold:"]
        lines += [f"  - {title}" for title in titles]
    return fill_for_learner(drill, parent, "\n".join(lines))


def record_drill(drill: Drill, *, is_right: bool, needed_hints: bool = False) -> None:
    """Record the result of a drill for review, and update the start page."""
    for name in drill.names:
        card = ReviewCard(DRILL_KEY + name, topic_of_fault(name))
        record_result(card, is_right=is_right, now=time.time(), needed_hints=needed_hints)
    update_start_page()


def update_start_page() -> None:
    """Rewrite the start page of the course copy that the learner works in, if any."""
    if here := working_directory():
        for directory in (here, *here.parents[:2]):
            refresh_start_page(directory)
