"""A learner's disk space: what takes it, and how it is freed. Nothing here needs a daemon."""

from __future__ import annotations

import json
import os
import shutil
import sys
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import IO, Any, NamedTuple

from labkit.base.dockerapi.quantities import format_size
from labkit.base.errors import Conflict, InvalidParameter, LabkitError, NotFound, SystemFailure
from labkit.base.files.stored_file import lock_file
from labkit.base.lab.lab_state import DISK
from labkit.base.lab.paths import LabPaths
from labkit.base.output.listing import abbreviate
from labkit.base.output.sanitize import for_terminal
from labkit.client.lab_trash import LabTrash
from labkit.client.shutdown import remove_lab, take_down
from labkit.client.spawn import run_module
from labkit.client.trash.files import FileTrash, remove_tree
from labkit.records.course.course_copy import STATE, current_copy
from labkit.records.exam_journal import running_exam
from labkit.records.labs.disk_usage import (
    CACHE,
    HAND_INS,
    OWN,
    TRASH,
    UNUSED_CACHE,
    grader_store,
    measure_home,
    package_directories,
    project_store,
)
from labkit.records.labs.labs import LessonLab, all_labs, exclusive
from labkit.records.labs.trash import TrashDirectory, files_in, volume_trash_path

_ANONYMOUS_NAME_LENGTH = 64
_IN_USE = "in-use.lock"


class Part(NamedTuple):
    """A lab, the cache or the trash: its size, and what its removal frees and loses."""

    name: str
    size_bytes: int
    freed_bytes: int
    loss: str


def run_action(paths: LabPaths, action: str) -> Any:
    """Run an action of `daemon/repair/storage.py`, and return its result. Raises SystemFailure."""
    try:
        return json.loads(run_module(paths.own, "labkit.daemon.repair.storage", action))
    except SystemFailure as error:
        raise SystemFailure(
            f"cannot {action} the files in {paths.own.home}: {error.message}", hint="labkit doctor"
        ) from None


def free_bytes(paths: LabPaths) -> int:
    """Return the free space of the home's disk."""
    return shutil.disk_usage(next(filter(os.path.exists, (paths.home, *paths.home.parents)))).free


def list_parts(paths: LabPaths) -> list[Part]:
    """Return the labs, largest first, and then the shared parts. Raises LabkitError."""
    own = paths.own
    expire_trash(own)
    is_readable = os.geteuid() == 0 or sys.platform != "linux" or not own.home.exists()
    sizes = Counter(measure_home(own) if is_readable else run_action(own, "measure"))
    items = []
    for trash in _trash_directories(own):
        for item in trash.items():
            items.append(item)
            if not trash.path.is_relative_to(own.home):
                sizes[TRASH] += item.size
    parts = [Part(lab.name, sizes[lab.name], sizes[lab.name], _loss(lab)) for lab in all_labs(own)]
    parts.sort(key=lambda part: -part.size_bytes)
    parts.append(Part(OWN, sizes[OWN], 0, "not removed this way: use docker system prune there"))
    unused = sizes[UNUSED_CACHE]
    downloads = f"{format_size(unused, digits=3)} of downloads that no lab uses; the rest stays"
    parts.append(Part(CACHE, sizes[CACHE] + unused, unused, downloads))
    if size := sizes[HAND_INS]:
        loss = "the images and builds of hand-ins and project checks, which are made again"
        parts.append(Part(HAND_INS, size, size, loss))
    titles = [item.title for item in sorted(items, key=lambda item: -item.size)]
    loss = for_terminal(abbreviate(titles, 2)) or "nothing"
    return [*parts, Part(TRASH, sizes[TRASH], sizes[TRASH] if titles else 0, loss)]


def _loss(lab: LessonLab) -> str:
    home = lab.paths.home
    losses = []
    if not lab.name.startswith("chapter") and any(home.glob("transcripts/*.jsonl")):
        losses.append("the transcript for Hand in")
    if (home / DISK).exists():
        return "; ".join([*losses, "its containers, images, volumes and clusters"])
    if volumes := sorted(
        path.name[:12] if len(path.name) == _ANONYMOUS_NAME_LENGTH else path.name
        for path in home.glob("hosts/*/docker/volumes/*/")
    ):
        losses.append(f"volume{'s' * (len(volumes) > 1)} {abbreviate(volumes)}")
    if count := len(list(home.glob("hosts/default/docker/containers/*"))):
        losses.append(f"{count} container{'s' if count > 1 else ''}")
    if any(home.glob("*/control.json")):
        losses.append("its cluster, with its data")
    elif len(list(home.glob("hosts/*"))) > 1:
        losses.append("its nodes")
    if any(volume_trash_path(lab.paths).glob("*")):
        losses.append("its trashed volumes")
    return for_terminal("; ".join([*losses, "images built there"]))


def find_parts(paths: LabPaths, names: list[str]) -> list[Part]:
    """Return the parts with these names, if all can be removed. Raises LabkitError."""
    if OWN in names:
        raise InvalidParameter(
            "cannot reset your own lab alone: it holds the lessons' labs",
            hint="`docker system prune --all --volumes` there; `labkit reset` erases all labs",
        )
    parts = {part.name: part for part in list_parts(paths) if part.name != OWN}
    for name in names:
        if name not in parts:
            raise NotFound(
                f"cannot reset {name!r}: there is no such lab", hint=f"one of: {', '.join(parts)}"
            )
    for lab in all_labs(paths):
        if (
            lab.name in names
            and lab.owner.startswith("exam:")
            and lab.directory == running_exam(paths)
        ):
            raise Conflict(
                f"cannot reset {lab.name}: its exam is running", hint="reset another lesson's lab"
            )
    return [parts[name] for name in dict.fromkeys(names)]


def remove_parts(paths: LabPaths, parts: list[Part]) -> None:
    """Delete parts permanently. Raises LabkitError."""
    own, names = paths.own, {part.name for part in parts}
    try:
        for lab in all_labs(own):
            if lab.name in names:
                with exclusive(lab):
                    take_down(lab.paths)
                    remove_lab(lab.paths)
        if TRASH in names:
            for trash in _trash_directories(own):
                for item in trash.items():
                    trash.delete(item)
        stores = (grader_store(own), project_store(own)) if HAND_INS in names else ()
        for store in filter(Path.exists, stores):
            with _unused(store):
                # The records go first, so that after a kill the rest counts as leftovers.
                records = [*store.glob("prepared"), *store.glob("image.db*")]
                for path in [*records, *store.glob("packages-*"), *store.iterdir()]:
                    if path.name != _IN_USE:
                        remove_tree(path)
        if CACHE in names:
            _remove_packages(own)
    except OSError as error:
        raise SystemFailure(
            f"cannot remove {error.filename}: {error.strerror}", hint="run the command again"
        ) from error
    if own.image_cache.exists():
        run_action(own, "prune" if CACHE in names else "collect")


def _remove_packages(own: LabPaths) -> None:
    for receipt in list(own.home.glob("fetched-packages/*")):
        receipt.unlink()
    for directory in package_directories(own):
        for name in files_in(directory):
            if not os.path.basename(name).startswith("."):  # a download in progress
                (directory / name).unlink(missing_ok=True)


# -- the trash -------------------------------------------------------------------------------------


def _trash_directories(own: LabPaths) -> list[TrashDirectory]:
    labs = all_labs(own)
    copies = {
        Path(lab.copy) for lab in labs if lab.copy_id and os.path.isdir(Path(lab.copy, STATE))
    }
    if copy := current_copy():
        copies.add(copy.resolve())
    volumes = [volume_trash_path(paths) for paths in (own, *(lab.paths for lab in labs))]
    return [
        LabTrash(own),
        FileTrash(None, own),
        *(FileTrash(copy, own) for copy in sorted(copies)),
        *(TrashDirectory(path, remove_tree) for path in volumes),
    ]


def expire_trash(paths: LabPaths) -> None:
    """Shrink all of a learner's trash if the disk is short, also that of stopped labs."""
    for trash in _trash_directories(paths.own):
        with suppress(OSError):  # the next call tries again
            trash.expire(time.time())


# -- the grader's images ---------------------------------------------------------------------------


def hold_grader_store(store: Path) -> IO[str]:
    """Keep an image store of the grader as it is, until the returned file is closed."""
    lock = (store / _IN_USE).open("a+")
    lock_file(lock, shared=True)
    return lock


@contextmanager
def _unused(store: Path) -> Iterator[None]:
    with (store / _IN_USE).open("a") as lock:
        if not lock_file(lock, timeout_s=0):
            raise Conflict(
                "cannot remove the grader's images: it is running", hint="wait until it has ended"
            )
        yield


@contextmanager
def shrinking_grader_store(paths: LabPaths) -> Iterator[None]:
    """Drop the grader's copies of images after the block, unless another grader uses them."""
    try:
        yield
    finally:
        with suppress(LabkitError, OSError), _unused(grader_store(paths)):  # it only costs space
            run_action(paths, "shrink-grader")
