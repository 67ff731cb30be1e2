"""Recording each handout, so that the grader takes an older one for what it is, not for an edit."""

from __future__ import annotations

import json
from collections.abc import Iterable
from pathlib import Path
from typing import Any

from labkit.base.files.stored_file import locked, replace_file
from labkit.base.files.text_files import read_settings
from labkit.instructor.authoring.exercise.drawn_values import drawn_values
from labkit.instructor.authoring.exercise.incident_mistakes import offers_of
from labkit.lessons.checks.exercise import Exercise, lines_digest
from labkit.records.course.editions import EDITIONS_FILE, Editions, read_handouts
from labkit.records.course.incident_files import read_variant_lists
from labkit.records.course.markup import source_of
from labkit.records.course.notebook_file import parse_notebook, read_document
from labkit.records.course.private_content import is_for_instructors, public_document


def record_edition(exercise: Exercise, directory: Path) -> None:
    """Add the exercise as it is now to the editions that are kept in `directory`."""
    with locked(directory / EDITIONS_FILE):
        record, edition = _read(directory), _edition(exercise)
        editions = record.setdefault(exercise.name, [])
        if edition not in editions:
            editions.append(edition)
            replace_file(directory / EDITIONS_FILE, editions_text(record))


def label_handouts(exercise: Exercise, edition: str) -> None:
    """Record which handouts belong to an edition that has just become an earlier one."""
    directory, editions = exercise.folder.parent, Editions(exercise.folder)
    if not read_handouts(directory, exercise.name):
        return
    with locked(directory / EDITIONS_FILE):
        record, handouts = _read(directory), read_handouts(directory, exercise.name)
        for entry, handout in zip(record[exercise.name], handouts, strict=True):
            if editions.of_handout(handout) in ("", edition):
                entry["edition"] = edition
        replace_file(directory / EDITIONS_FILE, editions_text(record))


def handed_out_editions(exercise: Exercise, directory: Path) -> list[Exercise]:
    """Return the earlier editions of which `directory` has recorded a handout."""
    names = set(map(Editions(exercise.folder).of_handout, read_handouts(directory, exercise.name)))
    return [earlier for name, earlier in exercise.earlier_editions.items() if name in names]


def public_editions(exercises: Iterable[Path], directory: Path) -> str:
    """Return the file of these exercises' earlier editions without solutions, for rehearsals."""
    record, public = _read(directory), {}
    for folder in exercises:
        exercise = Exercise.load(folder)
        current = _edition(exercise)
        earlier = [edition for edition in record.get(folder.name, ()) if edition != current]
        public[folder.name] = [_public(edition, exercise) for edition in earlier]
    return json.dumps(public, indent=1) + "\n"


def _public(edition: dict[str, Any], exercise: Exercise) -> dict[str, Any]:
    """Return an edition without its solution, and without what the author has hidden since."""
    exercise = exercise.for_notebook(parse_notebook(json.dumps(edition["notebook"]).encode()))
    if exercise.edition:
        edition = {**edition, "edition": exercise.edition}
    private = filter(is_for_instructors, read_document(exercise.notebook_path)["cells"])
    texts = set(map(source_of, private))
    cells = [cell for cell in edition["notebook"]["cells"] if source_of(cell) not in texts]
    notebook = _cells(public_document({"cells": cells}))
    edition = {key: value for key, value in edition.items() if key != "values"}
    return {**edition, "notebook": notebook, "solution": {"cells": []}}


def _read(directory: Path) -> dict[str, list[dict[str, Any]]]:
    path = directory / EDITIONS_FILE
    return read_settings(path.read_bytes(), str(path)) if path.exists() else {}


def editions_text(record: dict[str, list[dict[str, Any]]]) -> str:
    """Return the file's JSON with a line for each cell, so that its diffs can be read."""
    exercises = []
    for name, entries in record.items():
        handouts = ", ".join(map(_entry_text, entries))
        exercises.append(f" {_compact(name)}: [{handouts}]")
    return "{\n" + ",\n".join(exercises) + "\n}\n"


def _entry_text(entry: dict[str, Any]) -> str:
    lines = []
    for key in sorted(entry, key=lambda key: key != "edition"):
        text = _compact(entry[key])
        if key in ("notebook", "solution") and list(entry[key]) == ["cells"]:
            cells = ",".join(f"\n   {_compact(cell)}" for cell in entry[key]["cells"])
            text = f'{{"cells": [{cells}\n  ]}}'
        lines.append(f"  {_compact(key)}: {text}")
    return "{\n" + ",\n".join(lines) + "\n }"


def _compact(value: object) -> str:
    return json.dumps(value, ensure_ascii=False)


def _edition(exercise: Exercise) -> dict[str, Any]:
    files = {}
    for path in exercise.given_files:
        files[path.relative_to(exercise.folder).as_posix()] = lines_digest(path.read_bytes())
    has_solution = exercise.solution_path.exists()
    solution = _cells(exercise.solution().document if has_solution else {})
    entry = {"notebook": _cells(exercise.notebook.document), "solution": solution, "files": files}
    if lists := read_variant_lists(exercise.folder):
        entry["variants"] = {incident: list(names) for incident, names in lists.items()}
        values = {offer.incident.name: drawn_values(offer) for offer in offers_of(exercise)}
        if any(values.values()):
            entry["values"] = values
    return entry


def _cells(document: dict[str, Any]) -> dict[str, Any]:
    cells = document.get("cells", ())
    keys = ("cell_type", "metadata", "source")
    return {"cells": [{key: cell.get(key) for key in keys} for cell in cells]}
