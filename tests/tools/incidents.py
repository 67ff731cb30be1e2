"""The exercises' incidents as concrete cells, and the worked variants in their solutions.

    python -m tests.tools.incidents [NN...]

rewrites the Markdown cell `NAME-variants` of each solution, after a correction of a variant.
"""

import functools
import itertools
import json
import re
import sys
from pathlib import Path

from labkit.instructor.authoring.exercise import new_edition
from labkit.lessons.checks.exercise import Exercise
from labkit.practice.drills.incident_solution import evidence_cells, repair_cells
from labkit.practice.drills.variants import find_offer
from labkit.records.course.incident_files import read_variant_lists
from labkit.records.course.notebook_file import serialize

ROOT = Path(__file__).resolve().parents[2]
EXERCISES = sorted((ROOT / "exercises").glob("[0-9]*"))
LINE = re.compile(r"(?m)^%lab drill incident (\S+) --seed \{seed\}$")
SOLVER = re.compile(r'\b(find_evidence|repair)\("([\w-]+)", seed\)')


def read_solution(folder):
    return json.loads((folder / "solution.ipynb").read_text())


def source(cell):
    return "".join(cell["source"])


def incidents_of(folder):
    """Return the names of an exercise's incidents."""
    return LINE.findall("\n".join(map(source, read_solution(folder)["cells"])))


@functools.cache
def offer_of(name):
    """Return an incident as the present edition of its exercise offers it."""
    [folder] = [folder for folder in EXERCISES if name in read_variant_lists(folder)]
    return find_offer(name, folder)


def drill_of(name, seed):
    return offer_of(name).drill(seed)


def seeds_of_variants(names):
    """Return seeds such that the nth selects the nth variant of each of these incidents."""
    kinds = {name: offer_of(name).names for name in names}

    def selects(seed, number):
        wanted = {name: kinds[name][number % len(kinds[name])] for name in names}
        return all(drill_of(name, seed).names == (wanted[name],) for name in names)

    return [
        next(seed for seed in itertools.count(1) if selects(seed, number))
        for number in range(max(map(len, kinds.values())))
    ]


def concrete_cells(text, seed):
    """Return what a student with this seed types in place of a solution's cell."""
    solver = SOLVER.search(text)
    if solver is None:
        return [text]
    drill = drill_of(solver[2], seed)
    return repair_cells(drill) if solver[1] == "repair" else evidence_cells(drill)


def concrete_solution(folder, seed, *, answers_of=None):
    """Return a solution in which the incidents are solved by the commands for one seed.

    With `answers_of`, those are a classmate's, in which only the applications' names are corrected.
    """
    document, cells = read_solution(folder), []
    classmate = seed if answers_of is None else answers_of
    for cell in document["cells"]:
        if "parameters" in cell["metadata"].get("tags", ()):
            cell["source"] = source(cell).replace("seed = 0", f"seed = {seed}")
        texts = concrete_cells(source(cell), classmate) if cell["cell_type"] == "code" else []
        if solver := SOLVER.search(source(cell)):
            theirs, own = (drill_of(solver[2], s).values["app"] for s in (classmate, seed))
            first, *others = (text.replace(theirs, own) for text in texts)
            cells.append({**cell, "source": first})
            for number, text in enumerate(others):
                cells.append(
                    {**cell, "id": f"{cell['id']}-{number}", "metadata": {}, "source": text}
                )
        else:
            cells.append(cell)
    return {**document, "cells": cells}


def without_levels(document):
    """Return a solution with only its opening cells, and everything from its first incident on."""
    cells = document["cells"]
    marks = [cell["metadata"].get("nbgrader", {}) for cell in cells]
    first_answer = next(n for n, mark in enumerate(marks) if mark.get("solution"))
    first_incident = next(n for n, cell in enumerate(cells) if LINE.search(source(cell)))
    return {
        **document,
        "cells": cells[: min(first_answer, first_incident)] + cells[first_incident:],
    }


def with_worked_variants(folder):
    return new_edition.with_worked_variants(Exercise.load(folder))


if __name__ == "__main__":
    for exercise in EXERCISES:
        if exercise.name[:2] in sys.argv[1:] or not sys.argv[1:]:
            (exercise / "solution.ipynb").write_text(serialize(with_worked_variants(exercise)))
