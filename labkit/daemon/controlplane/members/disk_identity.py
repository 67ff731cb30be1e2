"""Disk identities, which detect a member restored from an old copy of its disk.

Raft relies on a member persisting its vote and acknowledged entries. A restored disk has lost some,
and could help elect a leader that lacks committed entries. So each disk has a random name and a
start counter. Members record their peers' values and reject a lower counter or a different name.
"""

from __future__ import annotations

import json
import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any, NamedTuple

from labkit.base.errors import Conflict, InvalidParameter, SystemFailure
from labkit.daemon.controlplane.json_file import write_json


class OldDisk(Conflict):
    """The member's disk was restored from an older copy."""


class ForeignDisk(Conflict):
    """The member's disk differs from the one it had before."""


class DiskIdentity(NamedTuple):
    """A disk's random name and its start counter."""

    name: str
    starts: int


def record_disk_start(folder: Path) -> DiskIdentity:
    """Increment the disk's start counter, naming the disk if it is new. Raises SystemFailure."""
    path = folder / "disk.json"
    try:
        stored = json.loads(path.read_text())
        identity = DiskIdentity(str(stored["name"]), int(stored["starts"]) + 1)
    except FileNotFoundError:
        identity = DiskIdentity(os.urandom(8).hex(), 1)
    except (OSError, ValueError, KeyError, TypeError) as error:
        raise SystemFailure(f"cannot read {path}: {error}") from None
    write_json(path, identity._asdict())
    return identity


class PeerDisks:
    """One member's persistent record of its peers' disk identities."""

    def __init__(self, path: Path) -> None:
        """Load the record. Raises SystemFailure if the file is unreadable."""
        self._path = path
        self._seen: dict[int, DiskIdentity] = {}
        if path.exists():
            try:
                for node, (name, starts) in json.loads(path.read_text()).items():
                    self._seen[int(node)] = DiskIdentity(str(name), int(starts))
            except (OSError, ValueError, TypeError) as error:
                raise SystemFailure(f"cannot read {path}: {error}") from None

    def check(self, node: int, name: str, hello: Mapping[str, Any]) -> None:
        """Check a peer's handshake. Raises OldDisk, ForeignDisk or InvalidParameter."""
        disk, starts = hello.get("disk"), hello.get("starts")
        if not isinstance(disk, str) or type(starts) is not int or starts < 1:
            raise InvalidParameter(f"{name} does not say which disk it has")
        recorded = self._seen.get(node)
        if recorded is not None and recorded.name != disk:
            raise ForeignDisk(
                f"{name} has come with another disk: what it had promised is lost",
                hint=f"remove {name} and add a new node",
            )
        if recorded is not None and starts < recorded.starts:
            raise OldDisk(
                f"{name} says that its disk starts for the {starts}. time, after it had started "
                f"{recorded.starts} times: an old copy was restored",
                hint=f"remove {name} and add a new node",
            )
        current = DiskIdentity(disk, starts)
        if current != recorded:
            self._seen[node] = current
            write_json(self._path, {str(n): list(identity) for n, identity in self._seen.items()})

    def forget(self, node: int) -> None:
        """Discard the disk identity of a removed member."""
        if self._seen.pop(node, None) is not None:
            write_json(self._path, {str(n): list(identity) for n, identity in self._seen.items()})
