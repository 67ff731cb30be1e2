"""`labkit doctor`, which examines the machine, and with --course runs lessons on it."""

from __future__ import annotations

import json
from collections.abc import Sequence

from labkit.cli.subcommands import MACHINE_TEST, load_handler
from labkit.client import LabClient
from labkit.client.selection import Selection
from labkit.commands.grammar.dispatch import CommandLineError, dispatch
from labkit.commands.grammar.tree import Call, Command, Tree
from labkit.commands.terminal import TerminalSurface

TABLE = Tree(
    program="labkit",
    description="A teaching lab in which the containers are real",
    commands=(
        Command(
            "doctor",
            "[OPTIONS] [PART...]",
            "Check which features this machine supports and how to fix what is missing\n\nWith "
            "--course, it runs the workshop's model answers and grades an exercise, in a temporary "
            "lab in TMPDIR. Your labs and your progress are not touched. That takes about ten "
            "minutes; a PART, such as 04, 04.1 or exercise, selects less. Exits with 1 if a part "
            "fails, or if none can run.",
            "doctor:doctor",
            operands=(0, None),
            flags="""
--course            | Run lessons on this machine, and write a report without personal data
--json              | Print JSON for use in scripts
-o, --output string | With --course: write to this file instead of labkit-report-DATE-TIME.txt
""",
        ),
    ),
    groups=(),
)


def main(words: Sequence[str], selection: Selection) -> int:
    """Run `labkit WORDS`. Raises LabkitError."""
    return dispatch(
        TABLE,
        words,
        LabClient(selection),
        TerminalSurface(),
        package=__package__,
        misuse=2,
    )


def doctor(call: Call) -> int:
    """Run `labkit doctor`. Return 1 if a required feature is missing."""
    from labkit.commands.lab.doctor import diagnose, format_findings

    if call.flags["course"]:
        test_machine, _ = load_handler("labkit", MACHINE_TEST)
        return test_machine(call)
    if call.args or call.flags["output"]:
        argument = repr(call.args[0]) if call.args else "--output"
        raise CommandLineError(f"{argument} needs --course", hint="labkit doctor --help", code=2)
    findings = diagnose(call.selection.paths)
    if call.flags["json"]:
        call.surface.out(json.dumps(findings, indent=2) + "\n")
    else:
        call.surface.out(format_findings(findings))
    return 0 if all(finding["ok"] or not finding.get("required") for finding in findings) else 1
