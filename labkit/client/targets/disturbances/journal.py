"""The changes that a run has yet to undo, in a file that outlives the run."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Callable
from contextlib import suppress
from typing import NamedTuple, Self

from labkit.base.errors import Conflict, LabkitError, SystemFailure
from labkit.base.files.stored_file import lock_file, replace_file
from labkit.base.lab.paths import LabPaths
from labkit.base.types import JsonDict


class Origin(NamedTuple):
    """The arguments of `open_workload` for a workload in the lab."""

    service: str
    namespace: str
    sender: str


def origins_in(paths: LabPaths) -> list[Origin]:
    """Return a workload for each of the lab's own clusters that has changes to undo."""
    origins = []
    for path in sorted(paths.home.glob("disturbances/*.json")):
        # The next run explains a damaged journal, and restores a cluster outside the lab.
        with suppress(OSError, ValueError, LookupError, TypeError):
            origins.append(Origin(*json.loads(path.read_bytes())[-1]["origin"]))
    return origins


class DisturbanceJournal:
    """The journal of one cluster. Entering it excludes other runs, which would spoil this one."""

    def __init__(self, cluster: str, paths: LabPaths) -> None:
        key = hashlib.sha256(cluster.encode()).hexdigest()[:16]
        self.path = paths.home / "disturbances" / f"{key}.json"
        self.origin: Origin | None = None

    def __enter__(self) -> Self:
        try:
            self.path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            self.lock = self.path.with_suffix(".lock").open("a")
        except OSError as error:
            raise self._failure(error) from None
        if not lock_file(self.lock, timeout_s=0):
            self.lock.close()
            raise Conflict(
                "cannot disturb this cluster: another run is disturbing or restoring it",
                hint="wait until that has ended",
            )
        return self

    def __exit__(self, *_: object) -> None:
        self.lock.close()

    def entries(self) -> list[JsonDict]:
        """Return the changes in the order in which they were made. Each has a `what` for people."""
        try:
            return list(json.loads(self.path.read_bytes()))
        except FileNotFoundError:
            return []
        except (OSError, ValueError, TypeError) as error:
            raise SystemFailure(
                f"cannot read what an earlier run changed from {self.path}: {error}",
                hint="check the nodes and the number of replicas, and delete that file",
            ) from None

    def add(self, kind: str, what: str, **fields: object) -> None:
        """Record a change that is about to be made. Raises SystemFailure."""
        self._write(
            [*self.entries(), {"kind": kind, "what": what, "origin": self.origin, **fields}]
        )

    def restore(self, undo: Callable[[JsonDict], None], keep: int = 0) -> None:
        """Undo all but the first `keep` changes, the latest first.

        Raises Conflict; what is left stays recorded.
        """
        entries = self.entries()
        while len(entries) > keep:
            entry = entries.pop()
            try:
                undo(entry)
            except LabkitError as error:
                raise Conflict(
                    f"cannot restore {entry['what']}: {error.message}",
                    hint=("the lab's next start, or " if entry.get("origin") else "")
                    + "the next run with --disturb tries again",
                ) from None
            self._write(entries)

    def _write(self, entries: list[JsonDict]) -> None:
        try:
            if entries:
                replace_file(self.path, json.dumps(entries))
            else:
                self.path.unlink(missing_ok=True)
        except OSError as error:
            raise self._failure(error) from None

    def _failure(self, error: OSError) -> SystemFailure:
        return SystemFailure(
            f"cannot record what to restore in {self.path.parent}: {error.strerror}",
            hint="check the disk's free space",
        )
