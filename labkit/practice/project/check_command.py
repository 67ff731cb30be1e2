"""`project check` without a number: its flags, its lines as the results come, and its report."""

from __future__ import annotations

import json
import shutil
import sys
from html import escape
from pathlib import Path
from textwrap import fill

from labkit.base.errors import InvalidParameter, SystemFailure, Unsupported
from labkit.base.output.sanitize import for_terminal
from labkit.commands.grammar.tree import Call
from labkit.commands.output_file import validate_output_path, write_output
from labkit.practice.project.assessment.report import by_reason, headline, html_of, totals
from labkit.practice.project.assessment.results import Assessment, Result
from labkit.practice.project.results import report_path

FLAGS = """\
--json          | Print the results as JSON, and the progress to stderr
--report string | File for the HTML report; by default, one in the lab's directory
--over string   | Commit to release the project over; by default, the last one that differs"""
_EXIT_CODES = {"passed": 0, "failed": 1, "undecided": 3}
_SIGNS = {"passed": "✓", "failed": "✗", "undecided": "?", "untested": "·"}
_SUFFIXES = {"failed": ": not met", "undecided": ": undecided", "untested": ": not tested"}
_FRAME = (
    '<iframe sandbox title="The report" srcdoc="{}" '
    'style="width:100%;height:70vh;border:1px solid #8886;border-radius:6px"></iframe>'
)


def refuse_flags(call: Call) -> None:
    """Raise InvalidParameter if a milestone's check has a flag that only the whole check takes."""
    for name in filter(call.flags.given, ("json", "report", "over")):
        raise InvalidParameter(
            f"--{name} is for the check of everything, and not of one milestone",
            hint="leave out the number",
        )


def run(call: Call, directory: Path) -> int:
    """Judge everything that applies to a project, write the report, and return the exit status."""
    if sys.platform != "linux":
        raise Unsupported("a disposable lab needs Linux", hint="use labkit's container image")
    from labkit.practice.project.assessment.labs import assess  # it needs the C core

    selection, as_json = call.client.selection, call.flags["json"]
    write = call.surface.err if as_json else call.surface.out
    if call.flags["report"]:
        path = call.cwd / Path(call.flags["report"]).expanduser()
        validate_output_path(path)  # now, and not after some minutes
    else:
        path = report_path(directory)

    def notify(text: str) -> None:
        write(_wrapped(text))

    def on_result(result: Result) -> None:
        suffix = _SUFFIXES.get(result.outcome, "")
        notify(f"  {_SIGNS[result.outcome]} {result.area}: {result.title}{suffix}")

    notify(f"Checking {directory}. That takes some minutes.")
    assessment = assess(selection, directory, on_result, notify, call.flags["over"])
    html, text = html_of(assessment), _summary(assessment)
    if as_json:
        call.surface.out(f"{json.dumps(assessment.to_json(), indent=2)}\n")
        write(text)
    else:
        call.surface.rich(text, _FRAME.format(escape(html)))
    _save(path, html)
    write(f"The report is in {for_terminal(str(path))}\n")
    return _EXIT_CODES[assessment.verdict]


def _save(path: Path, html: str) -> None:
    try:
        path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    except OSError as error:
        raise SystemFailure(
            f"cannot write the report to {path}: {error.strerror}", hint="name a file with --report"
        ) from error
    write_output(path, html)


def _summary(assessment: Assessment) -> str:
    """Return all but the passes, worst first, for a reader who has only a pipeline's log."""
    lines = []
    for number, result in enumerate(assessment.with_outcome("failed"), 1):
        lines += ["", f"{number}. It {result.harm}. {result.area}, not met: {result.title}"]
        for item in result.observations[:1]:
            lines += [f"      expected: {item.expected}"] if item.expected != result.title else []
            lines += [f"      observed: {line}" for line in item.observed.splitlines()[:3]]
        lines += [f"      remedy: {hint}" for hint in result.hints[:1]]
        lines += [f"      where: {place}" for place in result.places]
    for reason in by_reason(assessment.with_outcome("undecided")):
        lines += ["", f"Undecided: {reason}"]
    for reason, results in by_reason(assessment.with_outcome("untested")).items():
        more = f", and {len(results) - 1} more" if results[1:] else ""
        lines += ["", f"Not tested: {results[0].title}{more}", f"      {reason}"]
    lines += ["", f"{headline(assessment)}. {totals(assessment)}."]
    return "".join(map(_wrapped, lines))


def _wrapped(text: str) -> str:
    width = shutil.get_terminal_size((100, 24)).columns - 1
    return fill(for_terminal(text), width, subsequent_indent=" " * 6, break_on_hyphens=False) + "\n"
