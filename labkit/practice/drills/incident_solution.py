"""The model answer of an incident: run by an exercise's solution, or written out as cells."""

from __future__ import annotations

import re
import sys
import textwrap
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

import yaml

from labkit.base.errors import LabkitError
from labkit.base.polling import wait_until
from labkit.client.selection import Selection
from labkit.client.targets.selection import is_lab_selected
from labkit.practice.drills import session
from labkit.practice.drills.drill import Drill
from labkit.practice.drills.incident import evidence_key, evidence_of, own_drill
from labkit.practice.drills.runner import Runner
from labkit.practice.drills.scripts import command_lines
from labkit.practice.drills.variants import Offer

_SETTLE_S = 60.0


def find_evidence(name: str, seed: int) -> str:
    """Run and print the diagnosis of a seed's variant. Return the evidence in its output."""
    selection = Selection.from_environment()  # noqa: TID251 - an entrance
    if not is_lab_selected(selection):
        return ""
    drill = own_drill(name, seed, selection.paths)
    evidence = evidence_of(drill)
    with _runner(drill, selection) as runner:
        # After an earlier run, and in a hand-in, the files are already repaired.
        if drill.scene.redeploy and runner.has_edited_files():
            runner.write(drill.given_files(broken=True))  # edited files go to the trash
        for script in (drill.fill(drill.variant.diagnose), evidence.command):
            output = runner.run(script, check=False)
            _print(script_cells(drill, script), output)
            if evidence.answer in output:
                return evidence.answer
        print("The incident does not show its evidence now. Run its line with --again.")
    return ""


def repair(name: str, seed: int) -> None:
    """Run and print the repair of a seed's variant, and wait for its effect."""
    selection = Selection.from_environment()  # noqa: TID251 - an entrance
    if not is_lab_selected(selection):
        return
    drill = own_drill(name, seed, selection.paths)
    with _runner(drill, selection) as runner:
        _print(repair_cells(drill), runner.repair())
        wait_until(lambda: drill.is_solved(runner.world), _SETTLE_S, every_s=0.5)


def evidence_cells(drill: Drill) -> list[str]:
    """Return the cells with which a student finds the cause, and records the evidence."""
    evidence = evidence_of(drill)
    diagnose = drill.fill(drill.variant.diagnose)
    cells = script_cells(drill, diagnose)
    if not set(command_lines(evidence.command)) <= set(command_lines(diagnose)):
        cells += script_cells(drill, evidence.command)
    return [*cells, f'answer("{evidence_key(drill)}", "{evidence.answer}")']


def repair_cells(drill: Drill) -> list[str]:
    """Return the cells with which a student repairs a variant."""
    fault = drill.variant
    cells = []
    if drill.scene.redeploy:
        given = drill.given_files(broken=True)
        for file, text in drill.given_files(broken=False).items():
            if text != given[file]:
                cells.append(f"%%writefile {drill.values['directory']}/{file}\n{text.rstrip()}")
    return cells + script_cells(drill, fault.repair or drill.scene.redeploy)


def model_explanation(drill: Drill) -> str:
    """Return, in Markdown, what a student with this variant was told, and should have found."""
    fault = drill.variant
    paragraphs = [
        drill.fill(f"**Report:** {fault.report}"),
        drill.fill(f"**Cause:** {fault.cause}"),
        f"**Diagnosis.** {evidence_of(drill).question}",
        _fenced("\n".join(evidence_cells(drill))),
        "**Repair.**",
        *map(_fenced, repair_cells(drill)),
    ]
    return "\n\n".join(paragraphs)


def worked_variants(offer: Offer) -> list[str]:
    """Return a Markdown section on each variant of an edition, with a seed that selects it."""
    sections = []
    for name in offer.available:
        seed = offer.seed_of(name)
        sections.append(f"### {name} (seed {seed})\n\n{model_explanation(offer.drill(seed))}")
    return sections


def script_cells(drill: Drill, script: str) -> list[str]:
    """Return a script as cells. A command with a here-document needs a cell of its own."""
    cells: list[str] = []
    for line, stdin in command_lines(drill.fill(session.from_outside(script))):
        line = re.sub(" {2,}", " ", line)
        if stdin and line.startswith("kubectl") and line.endswith("-f -"):
            manifest = yaml.safe_dump_all(yaml.safe_load_all(stdin), sort_keys=False)
            file = f"repair-{len(cells) + 1}.yaml"
            cells.append(f"%%writefile {file} && {line[:-1]}{file}\n{manifest.rstrip()}")
        elif stdin:
            cells.append(f"%%{line}\n{stdin.rstrip()}")
        elif cells and not cells[-1].startswith("%%"):
            cells[-1] += f"\n{session.as_magics(line)}"
        else:
            cells.append(session.as_magics(line))
    return cells


def _fenced(code: str) -> str:
    return f"```\n{code}\n```"


def _print(cells: list[str], output: str) -> None:
    print(*cells, textwrap.indent(output.rstrip(), "    "), sep="\n")


@contextmanager
def _runner(drill: Drill, selection: Selection) -> Iterator[Runner]:
    """Yield a runner. As with a magic, a failure is printed, so that Check can say more."""
    with closing(Runner(drill, Path.cwd(), selection)) as runner:
        try:
            yield runner
        except LabkitError as error:
            print(error.message, file=sys.stderr)
