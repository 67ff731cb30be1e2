"""What each test file used and how long it took, when it was last run with `--record`.

`make verify` selects tests by this record, and every run starts its longest files first.
"""

from __future__ import annotations

import gzip
import json
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import NamedTuple

from labkit.base.files.stored_file import replace_file

RECORD = "tests/support/record.json.gz"


class Group(NamedTuple):
    """The tests of a file that have one tier, and are about one lesson or about none."""

    tier: str
    lesson: str
    tests: int
    seconds: float | None
    """None if these tests were never recorded."""


@dataclass
class Entry:
    groups: list[Group] = field(default_factory=list)
    used: list[str] = field(default_factory=list)
    """Files and patterns such as `notebooks/*.ipynb`, without the files that those import."""

    def seconds(self, tiers: list[str] | None) -> float:
        return sum(group.seconds or 0 for group in self.groups if not tiers or group.tier in tiers)


def read_record(root: Path) -> dict[str, Entry]:
    if not (root / RECORD).exists():
        return {}
    record = {}
    for file, entry in json.loads(gzip.decompress((root / RECORD).read_bytes())).items():
        record[file] = Entry([Group(*group) for group in entry["groups"]], entry["used"])
    return record


def write_record(root: Path, record: dict[str, Entry]) -> None:
    entries = {file: asdict(entry) for file, entry in record.items() if (root / file).exists()}
    text = json.dumps(entries, sort_keys=True, indent=1)
    replace_file(root / RECORD, gzip.compress(text.encode(), mtime=0), mode=0o644)
