"""An exercise's model answers, cut into the steps that a student takes one at a time."""

import re
from dataclasses import dataclass

import nbformat

from labkit.practice.drills.drill import Drill
from labkit.practice.drills.incident import drill_of
from labkit.practice.drills.incident_solution import evidence_cells, repair_cells
from tests.support.exercises import solution_text

_PROGRAMS = {"compose": "docker compose", "host": "labkit host", "lab": "labkit"}
_INCIDENT = re.compile(r"%lab drill incident (\S+)")
_WRITEFILE = re.compile(r"%%writefile (-a )?(\S+)(.*)\n((?s:.*))")


@dataclass(frozen=True)
class Step:
    """One command, one piece of Python or one file, or else a whole given cell.

    `cell_id` is where the exercise expects it. `incident` is set on the steps that repair one.
    """

    cell_id: str
    source: str
    is_given: bool = False
    incident: Drill | None = None

    @property
    def file(self):
        """The name of the file that this step writes, or ""."""
        match = _WRITEFILE.fullmatch(self.source)
        return match[2] if match and not self.is_given else ""

    def text_after(self, text):
        """Return the file's text after this step, given the one before."""
        appends, _, _, body = _WRITEFILE.fullmatch(self.source).groups()
        return (text if appends else "") + body.rstrip("\n") + "\n"


def as_command(source):
    """Return a magic or a shell escape as it is typed in a terminal, or "" for other code."""
    if source.startswith("!"):
        return source[1:]
    match = re.fullmatch(r"(%%?)(docker|kubectl|compose|host|lab) ((?s:.*))", source)
    if match is None:
        return ""
    command = f"{_PROGRAMS.get(match[2], match[2])} {match[3]}"
    if match[1] == "%%":
        line, _, stdin = command.partition("\n")
        return f"{line} <<'END'\n{stdin}\nEND"
    return command


def steps_of(folder, seed):
    """Return the steps from the top of an exercise down to its last Check."""
    steps, drill = [], None
    for cell in nbformat.reads(solution_text(folder), 4).cells:
        if cell.cell_type != "code" or cell.source.startswith(("%check", "%hint", "%handin")):
            continue
        if not cell.metadata.get("nbgrader", {}).get("solution"):
            steps.append(Step(cell.id, cell.source, is_given=True))
            if match := _INCIDENT.match(cell.source):
                drill = drill_of(match[1], seed, folder=folder)
        elif "find_evidence(" in cell.source:
            steps += [Step(cell.id, source) for source in split(*evidence_cells(drill))]
        elif cell.source.startswith("repair("):
            steps += [Step(cell.id, s, incident=drill) for s in split(*repair_cells(drill))]
        else:
            steps += [Step(cell.id, source) for source in split(cell.source)]
    return steps


def split(*cells):
    """Yield the pieces of cells that can run on their own."""
    for source in cells:
        if match := _WRITEFILE.fullmatch(source):
            yield f"%%writefile {match[1] or ''}{match[2]}\n{match[4]}"
            yield from (f"%{command}" for command in match[3].split(" && ")[1:])
        elif source.startswith("%%") or re.search(r"(?m):$", source):
            yield source
        else:
            lines = re.sub(r"\\\n *", "", source).splitlines()
            yield from (line for line in lines if line and not line.startswith("#"))
