"""The files that were dropped on the page. They stay on disk until their grading has finished."""

from __future__ import annotations

import json
import shutil
import time
from dataclasses import asdict, dataclass
from pathlib import Path

from labkit.base.errors import Conflict, InvalidParameter, NotFound
from labkit.base.files.git_ignore import hide_from_git
from labkit.base.files.stored_file import replace_file
from labkit.grading.reports.result import private_folder
from labkit.grading.submissions.file_kinds import ARCHIVE_SUFFIX

DOWNLOAD, SHEET = "download", "sheet"
_MAX_DOWNLOAD_BYTES = 2 << 30
MAX_BYTES = {DOWNLOAD: _MAX_DOWNLOAD_BYTES, SHEET: 16 << 20}
LIMITS = "Up to 2 GiB for the zip file, and 16 MiB for the sheet"
_ABANDONED_S = 3600


def kind_of(name: str) -> str:
    """Return whether a file is a `DOWNLOAD` or a `SHEET`. Raises InvalidParameter."""
    if ARCHIVE_SUFFIX.search(name):
        return DOWNLOAD
    if name.lower().endswith((".csv", ".tsv", ".txt")):
        return SHEET
    raise InvalidParameter(
        f"cannot use {name}: it is neither a zip or tar file nor a CSV file",
        hint="drop the files as your platform gave them, without unpacking or converting them",
    )


@dataclass(frozen=True)
class Order:
    """Which exercise a batch is graded as, and the arguments of `labkit grade` that say so."""

    exercise: str
    arguments: list[str]


@dataclass(frozen=True)
class Batch:
    """A directory with at most one download and one sheet. It is graded once it has an `order`."""

    path: Path

    @property
    def download(self) -> Path | None:
        return next((self.path / DOWNLOAD).glob("*"), None)

    @property
    def sheet(self) -> Path | None:
        return next((self.path / SHEET).glob("*"), None)

    @property
    def exercise(self) -> str:
        """The exercise that its download was recognized as, or ""."""
        path = self.path / "exercise"
        return path.read_text("utf-8") if path.exists() else ""

    @property
    def log(self) -> Path:
        """What `labkit grade` has written to stderr: its progress, and why it stopped."""
        return self.path / "log"

    @property
    def order(self) -> Order | None:
        try:
            return Order(**json.loads((self.path / "order.json").read_bytes()))
        except (FileNotFoundError, ValueError, TypeError):
            return None

    @property
    def is_stopped(self) -> bool:
        """Whether its run has failed or was stopped, so that it waits for the instructor."""
        return (self.path / "stopped").exists()

    def put(self, file: Path) -> None:
        """Move a whole file here, in place of any other of its kind."""
        folder = self.path / kind_of(file.name)
        shutil.rmtree(folder, ignore_errors=True)
        file.rename(private_folder(folder) / file.name)

    def recognize_as(self, exercise: str) -> None:
        replace_file(self.path / "exercise", exercise)

    def absorb(self, other: Batch) -> None:
        """Take the files of a later drop. Raises Conflict once this one is being graded."""
        if self.order:
            raise Conflict("these files are being graded already", hint="drop the new one again")
        if other.download:
            self.recognize_as(other.exercise)
        for file in filter(None, (other.download, other.sheet)):
            self.put(file)
        other.remove()

    def queue(self, order: Order) -> None:
        self.log.unlink(missing_ok=True)
        replace_file(self.path / "order.json", json.dumps(asdict(order)))
        (self.path / "stopped").unlink(missing_ok=True)

    def stop(self) -> None:
        (self.path / "stopped").touch()

    def remove(self) -> None:
        (self.path / "order.json").unlink(missing_ok=True)
        shutil.rmtree(self.path, ignore_errors=True)


class Inbox:
    """The batches below a directory of grades. Methods raise OSError."""

    def __init__(self, grades: Path) -> None:
        self._folder = grades / ".incoming"

    def batches(self) -> list[Batch]:
        """Return the batches, the oldest first."""
        return [Batch(path) for path in sorted(self._folder.glob("[0-9]*"))]

    def waiting(self) -> list[Batch]:
        """Return the batches that have files, and wait for the instructor's order."""
        return [b for b in self.batches() if not b.order and (b.download or b.sheet)]

    def find(self, name: str) -> Batch:
        """Return a batch by the name of its directory. Raises NotFound."""
        for batch in self.batches():
            if batch.path.name == name:
                return batch
        raise NotFound("these files have been graded or discarded")

    def create(self) -> Batch:
        hide_from_git(private_folder(self._folder))
        for batch in self.batches():
            is_old = batch.path.stat().st_mtime < time.time() - _ABANDONED_S
            if is_old and not (batch.download or batch.sheet):
                batch.remove()  # a kill has left a part of a file
        return Batch(private_folder(self._folder / str(time.time_ns())))
