"""The file of a record: a line with the format's version, and then a line for each change.

A line holds all the facts of one change, and counts once its newline is written. So a kill or a
full disk leaves a change whole or absent, and any other line that cannot be read is damage.
"""

from __future__ import annotations

import gc
import json
import os
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, nullcontext
from datetime import datetime
from pathlib import Path

from labkit.base.errors import Conflict, InvalidParameter
from labkit.base.files.format_version import format_version
from labkit.grading.reports.result import private_opener
from labkit.instructor.gradebook.record.facts import Fact, fact_from_json, fact_to_json
from labkit.instructor.gradebook.record.record import Record

RECORD_FILE = "record.jsonl"
_VERSION = 2
_LARGE_BYTES = 2 << 20


@contextmanager
def _unseen_by_collector() -> Iterator[None]:
    """A large record is millions of objects and no garbage. Scanning it costs more than reading."""
    gc.disable()
    try:
        yield
    finally:
        gc.freeze()
        gc.enable()


class RecordFile:
    """A record on disk. Writers must exclude each other, and readers need no lock."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self.record = Record()
        self._read_bytes = self._read_lines = 0
        self._version = _VERSION

    def refresh(self) -> None:
        """Read what was added since the last call. Raises LabkitError and OSError."""
        size = self.path.stat().st_size if self.path.exists() else 0
        if size < self._read_bytes:
            raise Conflict(
                f"{self.path} was removed or replaced while it was in use",
                hint="run the command again",
            )
        if size == self._read_bytes:
            return
        is_large = size - self._read_bytes > _LARGE_BYTES
        with self.path.open("rb") as file, _unseen_by_collector() if is_large else nullcontext():
            file.seek(self._read_bytes)
            for line in file:
                if line.endswith(b"\n"):
                    for fact in self._parse(line):
                        self.record.add(fact)
                    self._read_bytes += len(line)
                    self._read_lines += 1

    def _parse(self, line: bytes) -> list[Fact]:
        try:
            entry = json.loads(line)
            if not self._read_lines and (version := format_version(entry, _VERSION, self.path)):
                self._version = version
                return []
            facts = [fact_from_json(fields) for fields in entry]
            if facts[0].number == len(self.record.facts) + 1:
                return facts
        except (ValueError, TypeError, LookupError):
            pass
        raise InvalidParameter(
            f"cannot read the grades: line {self._read_lines + 1} of {self.path} is damaged",
            hint="restore the file from a backup, or copy it and delete all from that line on",
        )

    def append(self, facts: Sequence[Fact]) -> None:
        """Add facts as one change, after a `refresh`. Raises OSError."""
        if not facts:
            return
        now = datetime.now().astimezone().isoformat(timespec="seconds")
        numbered = list(map(fact_to_json, self.record.numbered(facts, now)))
        lines = [numbered] if self._read_bytes else [{"version": _VERSION}, numbered]
        data = "".join(json.dumps(line) + "\n" for line in lines).encode()
        if self._version < _VERSION:
            # A reader of the file's version would take the newer kinds of facts for damage.
            with self.path.open("r+b") as file:
                header = file.readline().replace(b"%d" % self._version, b"%d" % _VERSION)
                os.pwrite(file.fileno(), header, 0)
            self._version = _VERSION
        with open(self.path, "ab", buffering=0, opener=private_opener) as file:
            file.truncate(self._read_bytes)  # the rest is a line that was never finished
            try:
                while data:
                    data = data[file.write(data) :]
                os.fsync(file.fileno())
            except OSError:
                file.truncate(
                    self._read_bytes
                )  # a change that is reported as failed must not count
                raise
        self.refresh()
