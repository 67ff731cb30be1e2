"""Where the space of a learner's home goes, read from its files without a daemon."""

from __future__ import annotations

import json
import os
import stat
from collections import Counter, defaultdict
from contextlib import suppress
from pathlib import Path

from labkit.base.lab.paths import LabPaths
from labkit.records.labs.labs import all_labs
from labkit.records.labs.trash import volume_trash_path

OWN, CACHE, HAND_INS, TRASH = "own", "cache", "hand-ins", "trash"
UNUSED_CACHE = "unused cache"
"""What removing the cache would free; CACHE is the rest of it, which labs use."""


def grader_store(paths: LabPaths) -> Path:
    """Return the image store of the grader's sandboxes."""
    return paths.own.home / "grading" / "images"


def project_store(paths: LabPaths) -> Path:
    """Return the image store of the sandboxes in which a learner checks their project."""
    return grader_store(paths).with_name("project")


def package_directories(own: LabPaths) -> list[Path]:
    """Return the directories with downloaded packages, whose files may be deleted at any time."""
    from labkit.base.lab.package_index import KINDS

    parents = (own.home / "catalog", own.image_cache / "packages")
    return [parent / kind for parent in parents for kind in KINDS]


def pulled_names(cache: Path) -> set[str]:
    """Return the file names of the blobs and layers that the cache keeps even without a user."""
    digests = set()
    for path in cache.glob("names/[!.]*"):
        with suppress(OSError, ValueError, LookupError, TypeError):
            image = json.loads(path.read_bytes())
            digests |= {blob[0] for blob in image["blobs"]}
            digests |= {layer["diff_id"] for layer in image["layers"]}
    return {str(digest).removeprefix("sha256:") for digest in digests}


def measure_home(own: LabPaths) -> Counter[str]:
    """Return the bytes of each lab by its name, and of the other parts. No file counts twice.

    What only one lab has built or loaded is that lab's, wherever it is stored.
    """
    cache, labs = own.image_cache, all_labs(own)
    parts = {own.home: OWN, cache: CACHE, own.home / "catalog": CACHE, own.home / "bytecode": CACHE}
    parts |= dict.fromkeys(package_directories(own), UNUSED_CACHE)
    parts |= {grader_store(own): HAND_INS, project_store(own): HAND_INS}
    parts |= {own.home / "trash": TRASH, own.lessons / ".trash": TRASH}
    parts |= {lab.paths.home: lab.name for lab in labs}
    parts |= {volume_trash_path(paths): TRASH for paths in (own, *(lab.paths for lab in labs))}
    entries = [*cache.glob("layers/*"), *cache.glob("blobs/sha256/*")]
    walk = _Walk({str(path) for path in (*parts, *entries)})
    for path, part in parts.items():
        walk.add(path, part)
    pulled = pulled_names(cache)
    for path in entries:
        # Each store that uses a layer has a hard link to its entry in links/.
        counted = cache / "links" / path.name if path.parent.name == "layers" else path
        users: set[str] = set()
        with suppress(OSError):
            users = walk.users.get(counted.lstat().st_ino, set()) - {CACHE}
        if len(users) == 1 and path.name not in pulled:
            walk.add(path, users.pop())
        else:
            walk.add(path, CACHE if users else UNUSED_CACHE)
    for inode, users in walk.users.items():
        holders = users - {TRASH} or users
        walk.sizes[min(holders) if len(holders) == 1 else CACHE] += walk.linked_sizes[inode]
    return walk.sizes


class _Walk:
    """The sizes of trees. Files with several links are set aside until all users are known."""

    def __init__(self, roots: set[str]) -> None:
        self._roots = roots
        self.sizes: Counter[str] = Counter()
        self.linked_sizes: dict[int, int] = {}
        self.users: defaultdict[int, set[str]] = defaultdict(set)

    def add(self, root: Path, part: str) -> None:
        pending = [str(root)]
        while pending:
            path = pending.pop()
            try:
                status = os.lstat(path)
                if stat.S_ISDIR(status.st_mode):
                    pending += {f"{path}/{name}" for name in os.listdir(path)} - self._roots
                elif status.st_nlink > 1:
                    self.users[status.st_ino].add(part)
                    self.linked_sizes[status.st_ino] = status.st_blocks * 512
                    continue
            except OSError:
                continue  # a running lab has just removed it
            self.sizes[part] += status.st_blocks * 512
