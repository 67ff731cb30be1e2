"""The record of what judged a piece of work, and how the work keeps its mark when things change.

    {"edition": 2, "checks": "9f2c41d07be3a655", "labkit": "1.0.0"}

Check saves this record with its output, and Hand in writes it into the receipt. A student can edit
it, so it never earns points by itself. Suppose that Ada hands in with this record, and something
changes before she is graded. Each field answers one kind of change:

- `edition`: the instructor replaces the tasks. Her work is still judged by the checks of edition 2,
  which were kept (`editions`).
- `checks`: the instructor corrects a check. The new check judges her. If her mark differs from the
  one that she saw, the correction is named as the cause (`labkit.grading.seen_marks`).
- `labkit`: release 1.1.0 adds a requirement, declared with `added_after="1.0.0"`. The code of
  incidents and milestones is part of labkit, so no edition keeps it. If her repair of an incident
  fails only that goal, the instructor is offered her mark without it. A milestone skips it for her.

In work without such a record, the edition is inferred from the texts, and the release by
`labkit.grading.submissions.upgrade`.
"""

from __future__ import annotations

import re
from dataclasses import asdict, dataclass
from typing import Any

from labkit.records.course.notebook_file import (
    Notebook,
    output_records,
    parse_document,
    saved_bundles,
    serialize,
)

CHECK_MIME_TYPE = "application/vnd.labkit.check+json"
EDITION_LINE = re.compile(r"(?m)^# Edition (\d{1,6})[ \t\r]*$")
"""The comment that `labkit exercise edition` writes into a notebook. The first edition has none."""
_RELEASE = re.compile(r"\d{1,6}\.\d{1,6}\.\d{1,6}", re.ASCII)
_IDENTITY = re.compile(r"[0-9a-f]{16}")


@dataclass(frozen=True, slots=True)
class JudgedBy:
    """What gave a mark. A field is 0 or "" if the work does not record it."""

    edition: int = 0
    """The number of the exercise's edition, from 1."""
    checks: str = ""
    """The identity of the visible checks: see `lessons/checks/fingerprint.py`."""
    labkit: str = ""

    def to_json(self) -> dict[str, Any]:
        return asdict(self)

    @classmethod
    def parse(cls, fields: object) -> JudgedBy:
        """Read an untrusted record. A field that is missing or damaged counts as not recorded."""
        if not isinstance(fields, dict):
            return cls()
        edition, checks, labkit = (fields.get(key) for key in ("edition", "checks", "labkit"))
        return cls(
            edition if type(edition) is int and edition > 0 else 0,
            checks if isinstance(checks, str) and _IDENTITY.fullmatch(checks) else "",
            labkit if isinstance(labkit, str) and _RELEASE.fullmatch(labkit) else "",
        )

    def has_other_checks(self, other: JudgedBy) -> bool:
        """Return whether both name their checks, and those differ."""
        return bool(self.checks and other.checks) and self.checks != other.checks


def release_numbers(release: str) -> tuple[int, ...]:
    """Return a version in the form in which 1.10.0 comes after 1.9.0."""
    return tuple(int(number) for number in release.split("."))


def is_added_since(release: str, added_after: str) -> bool:
    """Return whether work done with `release` predates a requirement with this `added_after`.

    An empty `release` is the running one, and an empty `added_after` means from the start.
    """
    if not (release and added_after):
        return False
    return release_numbers(release) <= release_numbers(added_after)


def notebook_records(notebook: Notebook) -> list[JudgedBy]:
    """Return the records that Check, an incident's cell and Hand in have left in a notebook."""
    holders: list[object] = [*output_records(notebook), *saved_bundles(notebook, CHECK_MIME_TYPE)]
    if isinstance(metadata := notebook.document.get("metadata"), dict):
        holders.append(metadata.get("labkit"))
    return [
        JudgedBy.parse(h["judged_by"]) for h in holders if isinstance(h, dict) and "judged_by" in h
    ]


def recorded_edition(notebook: Notebook) -> int:
    """Return the number of the edition that a notebook records, or 0.

    The highest counts, because a student may paste cells of an older edition into the new one.
    """
    numbers = [record.edition for record in notebook_records(notebook)]
    for cell in notebook.code:
        numbers += map(int, EDITION_LINE.findall(cell.source))
    return max(numbers, default=0)


def with_record(notebook: bytes, record: JudgedBy) -> bytes:
    """Return a notebook's file with the record in its metadata. Raises InvalidParameter."""
    document = parse_document(notebook)
    metadata = document.setdefault("metadata", {})
    if not isinstance(metadata.get("labkit"), dict):
        metadata["labkit"] = {}
    metadata["labkit"]["judged_by"] = record.to_json()
    return serialize(document).encode(errors="backslashreplace")
