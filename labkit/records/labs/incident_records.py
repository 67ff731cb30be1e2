"""The incidents that exercises have built in the selected lab, and how far each one is."""

from __future__ import annotations

import json
from dataclasses import asdict, dataclass
from pathlib import Path

from labkit.base.files.format_version import format_version
from labkit.base.files.stored_file import replace_file
from labkit.base.lab.paths import LabPaths

INCIDENT_VERSION = 1


@dataclass(frozen=True)
class VariantRecord:
    """The variant of an incident that a student's `seed` selected when it was first built."""

    seed: int
    name: str = ""
    """The name of its fault, or "" if it was not recorded."""
    values_seed: int = 0
    """The seed from which its names, paths and numbers are drawn."""


@dataclass(frozen=True)
class IncidentRecord:
    """One incident in a lab. `parent` is where the directory of its files is."""

    name: str
    seed: int
    exercise: str
    parent: str
    subjects: list[str]
    """The texts by which a diagnosis of it is recognized, such as the start of its names."""
    where_to_look: str
    observation: str = ""
    """What a visitor got when it was built."""
    is_built: bool = False
    is_solved: bool = False
    was_explained: bool = False
    """Whether Explain has said where to look."""
    variant_name: str = ""
    values_seed: int = 0
    folder: str = ""
    """The directory of the edition that lists its variants, if one does."""
    version: int = INCIDENT_VERSION
    """An older one stays until the incident's cell runs: its upgrade needs the catalog."""

    @property
    def variant(self) -> VariantRecord:
        return VariantRecord(self.seed, self.variant_name, self.values_seed)

    def is_named_in(self, *texts: str) -> bool:
        return any(subject in text for subject in self.subjects for text in texts)


def _directory(paths: LabPaths) -> Path:
    return paths.home / "incidents"


def read_incident(name: str, paths: LabPaths) -> IncidentRecord | None:
    """Return an incident's record, or None if it is missing or damaged. Raises Conflict."""
    path = _directory(paths) / f"{name}.json"
    try:
        stored = json.loads(path.read_bytes())
        version = format_version(stored, INCIDENT_VERSION, path)
        return IncidentRecord(**{**stored, "version": version})
    except (OSError, ValueError, TypeError):
        return None


def save_incident(record: IncidentRecord, paths: LabPaths) -> None:
    """Store a record. Raises OSError."""
    _directory(paths).mkdir(parents=True, exist_ok=True)
    replace_file(_directory(paths) / f"{record.name}.json", json.dumps(asdict(record)))


def recorded_variants(paths: LabPaths) -> dict[str, VariantRecord]:
    """Return the variant of each incident in the lab, by the incident's name."""
    return {record.name: record.variant for record in _records(paths)}


def unsolved_incidents(paths: LabPaths) -> list[IncidentRecord]:
    """Return the incidents that no Check has found repaired."""
    return [record for record in _records(paths) if not record.is_solved]


def built_incidents(paths: LabPaths) -> list[IncidentRecord]:
    """Return the incidents that have been started in a lab, whether repaired or not."""
    return [record for record in _records(paths) if record.is_built]


def saved_at(record: IncidentRecord, paths: LabPaths) -> float:
    """Return the Unix time at which a record was last stored. Raises OSError."""
    return (_directory(paths) / f"{record.name}.json").stat().st_mtime


def _records(paths: LabPaths) -> list[IncidentRecord]:
    files = sorted(_directory(paths).glob("*.json"))
    records = (read_incident(file.stem, paths) for file in files)
    return [record for record in records if record]
