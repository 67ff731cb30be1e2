"""`labkit exercise edition`: keep an exercise for those who have it, and begin its next edition."""

from __future__ import annotations

import json
import re
import shutil
import tempfile
import tomllib
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from labkit.base.errors import Conflict, InvalidParameter
from labkit.base.files.stored_file import replace_file
from labkit.base.files.text_files import read_text
from labkit.instructor.authoring.exercise.editions import label_handouts
from labkit.instructor.authoring.exercise.incident_mistakes import incident_mistakes, offers_of
from labkit.instructor.authoring.exercise.upgrade import upgrade_exercise_directory
from labkit.lessons.checks.exercise import Exercise
from labkit.lessons.recording.incident_lines import INCIDENT_LINE
from labkit.practice.drills.incident_solution import worked_variants
from labkit.records.course.course_directory import builtin_course
from labkit.records.course.edition_archive import pack
from labkit.records.course.editions import EDITIONS_DIRECTORY, Editions
from labkit.records.course.exercise_mark import BEGIN_LINE
from labkit.records.course.exercise_source import BEFORE_CONVERSION
from labkit.records.course.incident_files import INCIDENTS_FILE, VARIANTS_TABLE
from labkit.records.course.judged_by import EDITION_LINE
from labkit.records.course.markup import source_of
from labkit.records.course.notebook_file import parse_document, serialize

_WORKED = (
    "The two cells above run the commands for this notebook's seed. "
    "These are the commands of each variant, with the names and values of one seed."
)


def begin_edition(
    exercise: Exercise, name: str, added: Sequence[str], retired: Sequence[str]
) -> Path:
    """Keep the exercise as the edition `name`, and return where. Raises LabkitError and OSError."""
    _refuse_unfit(exercise, name)
    upgrade_exercise_directory(exercise.folder)
    lists = _new_lists(exercise, added, retired)
    settings = exercise.folder / "exercise.toml"
    text = _with_lists(read_text(settings) if settings.exists() else "", lists)
    editions = Editions(exercise.folder)
    number = 1 + max(map(editions.number, ["", *editions.earlier]))
    document = _stamped(parse_document(exercise.solution_path.read_bytes()), number)
    # In this order, work on the earlier edition keeps its variants wherever the command is killed.
    place = keep_edition(exercise, name)
    replace_file(exercise.solution_path, serialize(document))
    if lists:
        replace_file(settings, text, mode=0o644)
        replace_file(exercise.solution_path, serialize(with_worked_variants(exercise)))
    label_handouts(exercise, name)
    return place


def variants_table(lists: dict[str, list[str]]) -> str:
    """Return the [variants] table of exercise.toml, after a blank line."""
    lines = ["\n[variants]\n"]
    for incident, names in lists.items():
        lines += [f"{incident} = [\n", *(f"    {json.dumps(name)},\n" for name in names), "]\n"]
    return "".join(lines)


def with_worked_variants(exercise: Exercise) -> dict[str, Any]:
    """Return the solution, with today's text in each generated cell `INCIDENT-variants`."""
    document = parse_document(exercise.solution_path.read_bytes())
    for offer in offers_of(exercise):
        for cell in document["cells"]:
            is_generated = source_of(cell).startswith(_WORKED)
            if is_generated and cell.get("id") == f"{offer.incident.name}-variants":
                text = "\n\n".join([_WORKED, *worked_variants(offer)])
                cell["source"] = text.splitlines(keepends=True)
    return document


def _refuse_unfit(exercise: Exercise, name: str) -> None:
    prefix, editions = f"cannot begin an edition of {exercise.name}", Editions(exercise.folder)
    if editions.own or not exercise.solution_path.is_file():
        raise InvalidParameter(
            f"{prefix}: {exercise.folder} is a release or an earlier edition",
            hint="name the directory in which you write the exercise",
        )
    if not re.fullmatch(r"\w[\w.-]*", name, re.ASCII):
        raise InvalidParameter(
            f"{prefix}: the present one cannot be named {name!r}",
            hint="use letters, digits, dots and hyphens, such as 2027-spring",
        )
    if name in editions.earlier:
        raise Conflict(f"{prefix}: it has an edition {name} already", hint="choose another name")
    for mistake in incident_mistakes(exercise):
        raise InvalidParameter(f"{prefix}: {mistake}")


def _new_lists(
    exercise: Exercise, added: Sequence[str], retired: Sequence[str]
) -> dict[str, list[str]]:
    offers = offers_of(exercise)
    lists = {offer.incident.name: list(offer.names) for offer in offers}
    listed = [name for offer in offers for name in offer.names]
    for name in retired:
        if name not in listed or name in added:
            raise InvalidParameter(
                f"cannot retire {name}: {exercise.name} does not list it, or it is also added",
                hint=f"its variants: {', '.join(listed) or 'none'}",
            )
    for name in dict.fromkeys(added):
        owners = [offer for offer in offers if name in offer.incident.variants]
        if not owners or name in listed:
            raise InvalidParameter(
                f"cannot add {name}: it is listed already, or none of the incidents has it",
                hint=f"declare it in {INCIDENTS_FILE} first; `labkit exercise variants` lists all",
            )
        for offer in owners:
            lists[offer.incident.name].append(name)
    for incident, names in lists.items():
        names[:] = [name for name in names if name not in retired]
        if not names:
            raise InvalidParameter(
                f"cannot retire every variant of {incident}", hint="--add another"
            )
    return lists


def _with_lists(text: str, lists: dict[str, list[str]]) -> str:
    """Return exercise.toml with other lists. Raises InvalidParameter if that could change more."""
    if not lists:
        return text
    comments = re.findall("#.*", "".join(VARIANTS_TABLE.findall(text)))
    changed = VARIANTS_TABLE.sub("", text).rstrip("\n") + "\n" + variants_table(lists)
    changed += "".join(f"{comment}\n" for comment in comments)
    try:
        is_right = tomllib.loads(changed) == {**tomllib.loads(text), "variants": lists}
    except tomllib.TOMLDecodeError:
        is_right = False
    if not is_right:
        raise InvalidParameter(
            "cannot change the variants in exercise.toml: they are not in a table of their own",
            hint="write them at its end, below a line [variants]",
        )
    return changed


def _stamped(document: dict[str, Any], number: int) -> dict[str, Any]:
    """Write the edition's number into the cells that begin the exercise and its incidents."""
    cells = []
    for cell in document["cells"]:
        source = source_of(cell)
        if cell["cell_type"] == "code" and any(
            line.search(source) for line in (BEGIN_LINE, INCIDENT_LINE)
        ):
            cells.append(cell)
    if not cells:
        raise InvalidParameter(
            "cannot mark the new edition: solution.ipynb has no cell that begins the exercise",
            hint="add `%lab begin NAME` below `%load_ext labkit`",
        )
    for cell in cells:
        source = f"{EDITION_LINE.sub('', source_of(cell)).rstrip()}\n# Edition {number}"
        cell["source"] = source.splitlines(keepends=True)
    return document


def keep_edition(exercise: Exercise, name: str) -> Path:
    """Copy an exercise to its earlier editions, and return where. Raises OSError."""
    parent = exercise.folder.parent / EDITIONS_DIRECTORY
    parent.mkdir(exist_ok=True)
    if exercise.folder.is_relative_to(builtin_course() / "exercises"):  # as its others are shipped
        pack(parent / f"{name}.zip", [exercise.folder])
        return parent / f"{name}.zip"
    (parent / name).mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory(dir=parent / name, prefix=".copying-") as staging:
        caches = shutil.ignore_patterns(
            "__pycache__", ".ipynb_checkpoints", ".git", BEFORE_CONVERSION
        )
        copy = shutil.copytree(exercise.folder, Path(staging, exercise.name), ignore=caches)
        return copy.rename(parent / name / exercise.name)
