"""Worked solutions, for drills and for the exam's debrief."""

from __future__ import annotations

import difflib
import textwrap

from labkit.commands.grammar.tree import Call
from labkit.practice.drills import session
from labkit.practice.drills.drill import Drill
from labkit.practice.drills.model import Variant
from labkit.practice.drills.runner import Runner, replacement_script
from labkit.practice.drills.session import say

_OUTPUT_LINES = 14


def lesson(drill: Drill, fault: Variant) -> str:
    """Return a fault's cause, and the chapter that teaches it."""
    cause = "" if fault.is_task else f"Cause: {drill.fill(fault.cause)}\n"
    source = drill.incident or fault
    chapter = session.chapter_title(source.chapter)
    return f"{cause}Taught in chapter {chapter}." if chapter else cause.strip()


def command(call: Call, drill: Drill, parent: str, script: str) -> str:
    """Return a script as the learner would type it outside the drill's directory."""
    script = session.from_outside(script)
    return session.as_typed(call, session.fill_for_learner(drill, parent, script))


def show_solution(
    call: Call, runner: Runner, parent: str, diagnosis: str, result: str = ""
) -> None:
    """Print the solution of a drill of one kind, with the output of its diagnosis and repair."""

    def show(heading: str, script: str, output: str) -> None:
        typed = runner.fill(command(call, drill, parent, script))
        lines = [typed, *output.rstrip().splitlines()[-_OUTPUT_LINES:]]
        say(call, heading, textwrap.indent("\n".join(lines), "    "))

    drill = runner.drill
    [fault] = drill.faults
    say(call, lesson(drill, fault))
    if diagnosis:
        show("Diagnosis:", fault.diagnose, diagnosis)
    script = fault.repair or (replacement_script(drill) if drill.is_by_hand else "")
    if not script or (fault.is_task and fault.healthy):
        say(call, "Change:", textwrap.indent(difference(drill), "    "))
    show("Solution:" if drill.is_task else "Repair:", script or drill.scene.redeploy, result)
    say(call, "")


def replay(call: Call, runner: Runner, parent: str) -> None:
    """Build a drill of one kind, solve it, remove it, and print what happened."""
    show_solution(call, runner, parent, *solve(runner))


def solve(runner: Runner) -> tuple[str, str]:
    """Build, solve and remove a drill of one kind. Return the output of diagnosis and repair."""
    runner.ensure_unused()
    try:
        runner.build()
        return run_diagnosis(runner), runner.repair()
    finally:
        runner.remove()


def run_diagnosis(runner: Runner) -> str:
    """Return the output of a drill's diagnosis. A build-it task has none."""
    return "".join(runner.run(fault.diagnose, check=False) for fault in runner.drill.faults)


def difference(drill: Drill) -> str:
    """Return the lines of the files that the repair removes and adds."""
    broken, healthy = drill.files(broken=True), drill.files(broken=False)
    return "\n".join(
        f"{name}: {line}"
        for name in broken
        for line in difflib.ndiff(broken[name].splitlines(), healthy[name].splitlines())
        if line[0] in "+-"
    )
