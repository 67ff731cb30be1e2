"""The proof of one variant, which `labkit exercise validate` runs in the grader's sandbox."""

from __future__ import annotations

import re
import time
from contextlib import closing
from pathlib import Path

from labkit.base.errors import CommandError, LabkitError
from labkit.base.polling import wait_until
from labkit.client.selection import Selection
from labkit.lessons.checks.checks import Verdict
from labkit.practice.drills.assignment import judge_drill
from labkit.practice.drills.incident import evidence_of, own_drill
from labkit.practice.drills.runner import Runner
from labkit.records.course.answers import record

PROBLEM = "problem"
"""The key of the answer with which the result leaves the sandbox."""
_SETTLE_S = 30.0
_OUTPUT_LINES = 8


def prove(name: str, seed: int, cell_s: float) -> None:
    """Build, judge and repair a seed's variant. Record what is wrong, or "", as PROBLEM."""
    selection = Selection.from_environment()  # the sandbox's cell calls this  # noqa: TID251 - an entrance
    try:
        drill = own_drill(name, seed, selection.paths)
        with closing(Runner(drill, Path.cwd(), selection)) as runner:
            _build(runner, cell_s)
            _require_secret_evidence(runner)
            _repair(runner)
    except LabkitError as error:
        record(PROBLEM, error.message)
    else:
        record(PROBLEM, "")


def _build(runner: Runner, cell_s: float) -> None:
    runner.ensure_unused()
    started = time.monotonic()
    try:
        runner.build()
    except CommandError as error:
        cause = _describe_absence(runner) if error.message == runner.NO_EFFECT else error.message
        raise CommandError(cause + _quoted("deploy printed", runner.deploy_output)) from error
    if (seconds := time.monotonic() - started) > cell_s:
        raise CommandError(f"it took {seconds:.0f} s to build: raise cell_s in exercise.toml")


def _describe_absence(runner: Runner) -> str:
    drill, variant = runner.drill, runner.drill.variant
    if drill.judge(variant.breaks, runner.world).passed:
        return f"it shows no symptom: “{drill.fill(variant.breaks.title)}” is still met"
    output = runner.run(variant.diagnose, check=False)
    problem = f"the output of diagnose does not match {drill.fill(variant.shows)}"
    return problem + _quoted("It printed", output or "nothing")


def _require_secret_evidence(runner: Runner) -> None:
    evidence, verdict = evidence_of(runner.drill), _verdict(runner)
    answer = re.compile(rf"(?:(?<!\w)|(?=\W)){re.escape(evidence.answer)}(?!\w)")
    if verdict.passed:
        raise CommandError("it passes without a repair: its fault does not last")
    if answer.search(shown := f"{verdict.expected}: {verdict.found}"):
        raise CommandError(f"Check gives the evidence away{_quoted('It shows', shown)}")
    if not answer.search(output := runner.run(evidence.command, check=False)):
        problem = f"the evidence's command does not print {evidence.answer}"
        raise CommandError(problem + _quoted("It printed", output or "nothing"))


def _repair(runner: Runner) -> None:
    try:
        output = runner.repair()
    except CommandError as error:
        raise CommandError(f"the repair does not run: {error.message}") from error
    wait_until(lambda: runner.drill.is_solved(runner.world), _SETTLE_S, every_s=0.5)
    if not (verdict := _verdict(runner)).passed:
        details = f"expected: {verdict.expected}\nobserved: {verdict.found}"
        raise CommandError(
            f"it fails after its repair\n{details}" + _quoted("The repair printed", output)
        )


def _verdict(runner: Runner) -> Verdict:
    [verdict] = judge_drill(runner.world, runner.drill)
    return verdict


def _quoted(heading: str, output: str) -> str:
    lines = output.strip().splitlines()[-_OUTPUT_LINES:]
    return "".join([f"\n{heading}:", *(f"\n    {line}" for line in lines)]) if lines else ""
