"""The earlier editions of an exercise, and the one that a notebook belongs to.

    exercises/NAME/                           the current edition
    exercises/earlier-editions/EDITION/NAME/  a copy from before its tasks were replaced
    exercises/earlier-editions/EDITION.zip    such copies in one file, as labkit ships its own
    exercises/earlier-editions.json           each notebook that was handed out

Two things are kept, because an exercise changes in two ways:

- An *edition* is a set of tasks with their checks. If the instructor replaces "start a web server"
  with "start a database", those who have the old notebook still need the old checks. Changing the
  list of an incident's variants makes a new edition too.
- A *handout* is one published text of an edition's notebook. If the instructor mends a typo in a
  given cell, the checks stay. But the grader must know the old text, or it would report everyone
  who has it for editing that cell.

An edition has a number from the start, and gets a name when it is replaced. Work records the
number: see `judged_by`.
"""

from __future__ import annotations

import json
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path

from labkit.base.errors import InvalidParameter, LabkitError
from labkit.records.course.edition_archive import (
    ORIGIN_LINK,
    packed_exercises,
    packed_names,
    read_packed,
    unpacked,
)
from labkit.records.course.exercise_source import (
    SOLUTION_FILE,
    exercise_file,
    read_exercise_notebook,
    without_answers,
)
from labkit.records.course.given_files import HANDOUT
from labkit.records.course.incident_files import parse_variant_lists
from labkit.records.course.judged_by import EDITION_LINE, recorded_edition
from labkit.records.course.notebook_file import (
    Notebook,
    as_notebook,
    parse_document,
    parse_notebook,
    read_notebook,
)

EDITIONS_DIRECTORY = "earlier-editions"
EDITIONS_FILE = "earlier-editions.json"


@dataclass(frozen=True)
class Handout:
    """An entry of EDITIONS_FILE. `files` has the digest of each given file."""

    exercise: str
    notebook: Notebook
    solution: Notebook
    files: dict[str, str]
    edition: str
    variants: dict[str, tuple[str, ...]] = field(default_factory=dict)
    """The variants that it listed, by incident."""
    values: dict[str, dict[str, str]] = field(default_factory=dict)
    """The digests of what the exercise's own incidents drew, by incident."""


class Editions:
    """The editions of the exercise in `folder`. The name of the current one is ""."""

    def __init__(self, folder: Path) -> None:
        if folder.parent.name == HANDOUT:
            folder = folder.parents[1]
        is_earlier = folder.parent.parent.name == EDITIONS_DIRECTORY
        self.own = folder.parent.name if is_earlier else ""
        """The edition that `folder` holds."""
        self.root = folder.parents[2] if is_earlier else folder.parent
        if is_earlier and (self.root / ORIGIN_LINK).is_symlink():
            self.root = (self.root / ORIGIN_LINK).readlink()
        self._name = folder.name

    @cached_property
    def earlier(self) -> dict[str, Path]:
        """Where each earlier edition is stored: in a directory, or else in an archive."""
        places = {}
        for path in self.root.glob(f"{EDITIONS_DIRECTORY}/*"):
            if (path / self._name / "checks.py").is_file():
                places[path.name] = path / self._name
            elif _is_archive(path) and self._name in packed_exercises(path):
                places.setdefault(path.stem, path)
        return dict(sorted(places.items()))

    def folder(self, edition: str) -> Path:
        """Return the directory of an earlier edition, unpacked if needed. Raises LabkitError."""
        place = self.earlier[edition]
        return place if place.is_dir() else unpacked(place, self._name)

    def number(self, edition: str) -> int:
        """Return the number by which work records an edition."""
        return recorded_edition(self._notebooks[edition]) or 1

    def of(self, notebook: Notebook) -> str:
        """Return the edition that a notebook records, or else the one that its texts suggest.

        Editions that were kept without `labkit exercise edition` share a number, so the texts
        decide among those too.
        """
        if not self.earlier:
            return ""
        editions, number = ["", *reversed(self.earlier)], recorded_edition(notebook)
        recorded = [edition for edition in editions if self.number(edition) == number]
        return recorded[0] if len(recorded) == 1 else self._inferred(notebook, recorded or editions)

    def _inferred(self, notebook: Notebook, editions: list[str]) -> str:
        """Return the one of `editions` whose cells the notebook has most of.

        They come newest first, and each is compared with the best so far. Only the texts and IDs
        in which the two differ count.
        """
        present, chosen = _features(notebook), editions[0]
        for edition in editions[1:]:
            only_older = self._features[edition] - self._features[chosen]
            only_newer = self._features[chosen] - self._features[edition]
            older, newer = len(present & only_older), len(present & only_newer)
            if older == newer:
                # A notebook of the later edition would have recorded that edition's number.
                is_older = self.number(edition) < self.number(chosen)
            else:
                # Old cells that were pasted into a newer notebook must not outvote its own.
                is_older = older > newer and 2 * newer <= len(only_newer)
            if is_older:
                chosen = edition
        return chosen

    def of_handout(self, handout: Handout) -> str:
        """Return a handout's edition. Its entry names none if it was current when recorded."""
        return handout.edition if handout.edition in self.earlier else self.of(handout.notebook)

    @cached_property
    def _notebooks(self) -> dict[str, Notebook]:
        notebooks = {}
        for edition, place in {"": self.root / self._name, **self.earlier}.items():
            if _is_archive(place):
                notebooks[edition] = _packed_notebook(place, self._name)
            elif exercise_file(place).exists():
                notebooks[edition] = read_exercise_notebook(place)
            else:
                notebooks[edition] = Notebook((), {})
        return notebooks

    @cached_property
    def _features(self) -> dict[str, set[str]]:
        features = {edition: _features(notebook) for edition, notebook in self._notebooks.items()}
        for handout in read_handouts(self.root, self._name):
            if handout.edition in self.earlier:
                features[handout.edition] |= _features(handout.notebook)
        return features


def edition_folder(folder: Path, notebook: Path) -> Path:
    """Return the directory of the edition that judges a saved notebook, or else `folder`."""
    editions = Editions(folder)
    if editions.earlier:
        with suppress(InvalidParameter):  # a console has no notebook
            if edition := editions.of(read_notebook(notebook.resolve())):
                return editions.folder(edition)
    return folder


def _packed_notebook(archive: Path, exercise: str) -> Notebook:
    if (handout := f"{exercise}/{exercise}.ipynb") in packed_names(archive):
        return parse_notebook(read_packed(archive, handout))
    source = parse_document(read_packed(archive, f"{exercise}/{SOLUTION_FILE}"))
    return as_notebook(without_answers(source))


def _is_archive(path: Path) -> bool:
    """Return whether a path is a packed edition. macOS leaves a `._NAME` beside a copied file."""
    return path.suffix == ".zip" and not path.name.startswith(".") and path.is_file()


def read_handouts(root: Path, exercise: str = "") -> list[Handout]:
    """Return the handouts recorded in `root`, of one exercise or all. Raises InvalidParameter."""
    path = root / EDITIONS_FILE
    if not path.is_file():
        return []
    handouts = []
    try:
        for name, entries in json.loads(path.read_bytes()).items():
            for entry in entries if exercise in ("", name) else ():
                notebook, solution = _parse(entry["notebook"]), _parse(entry["solution"])
                files, edition = entry.get("files", {}), str(entry.get("edition", ""))
                variants = parse_variant_lists(entry.get("variants", {}), name)
                values = {key: dict(item) for key, item in entry.get("values", {}).items()}
                handouts.append(Handout(name, notebook, solution, files, edition, variants, values))
    except (OSError, ValueError, LookupError, TypeError, AttributeError, LabkitError) as error:
        raise InvalidParameter(
            f"cannot read {path}: {error}",
            hint='expected {"NAME": [{"notebook": NOTEBOOK, "solution": NOTEBOOK}]}',
        ) from error
    return handouts


def _parse(document: object) -> Notebook:
    return parse_notebook(json.dumps(document).encode())


def _features(notebook: Notebook) -> set[str]:
    """Return a notebook's cell texts and grade IDs. Students delete texts, and editors drop IDs."""
    sources = (EDITION_LINE.sub("", cell.normal).rstrip() for cell in notebook.cells)
    texts = {f"text:{source}" for source in sources if source}
    return texts | {f"id:{cell.grade_id}" for cell in notebook.cells if cell.grade_id}
