"""A container's mounts, processes and some of its paths, as the lab has read them."""

from __future__ import annotations

import posixpath
import stat
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from labkit.base.types import Json

READ, WRITE, SEARCH = 4, 2, 1


class FileMetadata(NamedTuple):
    """A file's metadata, and the first names in it if it is a directory."""

    mode: int
    uid: int
    gid: int
    names: Sequence[str]

    @property
    def is_directory(self) -> bool:
        return stat.S_ISDIR(self.mode)

    def __str__(self) -> str:
        return f"owner {self.uid}:{self.gid}, mode {stat.S_IMODE(self.mode):03o}"


class User(NamedTuple):
    """A process's identity. `is_exempt` means CAP_DAC_OVERRIDE, which root normally has."""

    uid: int
    groups: Sequence[int]
    is_exempt: bool

    def may(self, access: int, entry: FileMetadata) -> bool:
        shift = 3 if entry.gid in self.groups else 0
        if entry.uid == self.uid:
            shift = 6
        return self.is_exempt or bool(entry.mode >> shift & access)


class Mount(NamedTuple):
    """A mount. `kind` is Docker's, or `pod` for a Pod's volume, which `source` then describes."""

    kind: str
    source: str
    target: str
    is_writable: bool
    is_anonymous: bool = False
    is_replaced: bool = False
    """True if the source's path now leads to another file, with other content."""
    outdated: Sequence[str] = ()
    """The image's files that this volume lacks, or has in an older version."""
    changed: Mapping[str, float] = {}
    """The Unix times of the files that were modified after the container's start."""

    def __str__(self) -> str:
        titles = {
            "bind": f"the bind mount of {self.source}",
            "volume": "the anonymous volume" if self.is_anonymous else f"the volume {self.source}",
            "pod": f"the mount of {self.source}",
        }
        return f"{titles.get(self.kind, f'the {self.kind} mount')} at {self.target}"


class Files(NamedTuple):
    """The facts of one container. A path is None if it is missing, and absent if it is unknown."""

    entries: Mapping[str, FileMetadata | None] = {}
    image: Mapping[str, FileMetadata | None] = {}
    mounts: Sequence[Mount] = ()
    processes: Sequence[Json] = ()
    users: Sequence[User] = ()
    unread_sites: Sequence[str] = ()
    """The files with a `server` block that the configuration of a running nginx leaves out."""
    unserved_pages: Sequence[str] = ()
    """The index files outside its document roots."""

    def mount_at(self, path: str) -> Mount | None:
        above = [mount for mount in self.mounts if f"{path}/".startswith(f"{mount.target}/")]
        return max(above, key=lambda mount: len(mount.target), default=None)

    def has_mount(self, path: str) -> bool:
        """Return whether a path is a mount point, or a directory above one."""
        return any(f"{mount.target}/".startswith(f"{path}/") for mount in self.mounts)

    def empty_mounts(self) -> list[Mount]:
        """Return the writable mounts of directories that have nothing in them."""
        empty = []
        for mount in self.mounts:
            entry = self.entries.get(mount.target)
            if mount.is_writable and entry and entry.is_directory and not entry.names:
                empty.append(mount)
        return empty

    def nearest(self, path: str) -> str:
        """Return the path, or its closest parent that is not known to be missing."""
        while path != "/" and self.entries.get(path, True) is None:
            path = posixpath.dirname(path)
        return path


def parse_files(response: Json) -> Files:
    """Return the facts in a response of GET /v1/diagnosis/files."""
    entries, image = {}, {}
    for path, (own, built) in response["entries"].items():
        entries[path], image[path] = own and FileMetadata(**own), built and FileMetadata(**built)
    mounts = [Mount(**row) for row in response["mounts"]]
    users = [User(*row) for row in response["users"]]
    sites, pages = response.get("unread_sites", ()), response.get("unserved_pages", ())
    return Files(entries, image, mounts, response["processes"], users, sites, pages)
