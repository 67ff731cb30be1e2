"""What the lab needs of its file system, tried out. A network home often lacks some of it."""

from __future__ import annotations

import os
import tempfile
from contextlib import suppress
from functools import cache
from pathlib import Path

from labkit.base.errors import LabkitError
from labkit.base.files.directories import open_directory
from labkit.base.files.disk_space import has_room
from labkit.base.lab.paths import LabPaths
from labkit.host.image.layers.whiteouts import is_opaque, is_whiteout, make_whiteout, set_opaque
from labkit.host.isolation.findings import Finding
from labkit.host.isolation.single_id import refuses_owners

_LOCAL_DIRECTORIES = ("/var/tmp", "/scratch", "/tmp")  # noqa: S108 - only suggested


def _marks_deletions(fd: int) -> bool:
    set_opaque(fd)
    make_whiteout(fd, "deleted")
    return is_opaque(fd, ".") and is_whiteout(os.lstat("deleted", dir_fd=fd), fd, "deleted")


def _has_links(fd: int) -> bool:
    os.symlink("file", "symbolic", dir_fd=fd)
    os.link("file", "hard", src_dir_fd=fd, dst_dir_fd=fd)
    return True


def _runs_programs(fd: int) -> bool:
    return os.access("file", os.X_OK, dir_fd=fd)


def _tells_case(fd: int) -> bool:
    return not os.access("FILE", os.F_OK, dir_fd=fd)


_FEATURES = (
    ("markers for deleted files", _marks_deletions, "an image's layers cannot delete files"),
    ("links", _has_links, "most images cannot be unpacked"),
    ("executable files", _runs_programs, "a container's programs may not start"),
    ("case-sensitive names", _tells_case, "some files of an image replace each other"),
)


def _missing_features(directory: Path) -> dict[str, str]:
    """Return the effect of each feature that a directory lacks. Raises OSError."""
    missing = {}
    if refuses_owners(directory):
        missing["file owners"] = "programs with a user of their own, such as nginx, fail"
    with tempfile.TemporaryDirectory(prefix=".tmp-", dir=directory) as scratch:
        Path(scratch, "file").touch(0o700)
        fd = open_directory(scratch)
        for name, works, effect in _FEATURES:
            with suppress(OSError, LabkitError):
                if works(fd):
                    continue
            missing[name] = effect
        os.close(fd)
    return missing


def _fix() -> str:
    for directory in map(Path, _LOCAL_DIRECTORIES):
        with suppress(OSError):
            if has_room(directory) and not _missing_features(directory):
                return (
                    f"run `labkit down`, add `export LABKIT_HOME={directory}/labkit-$USER` to "
                    "your shell's profile, and start again from a new shell"
                )
    return "ask an administrator for a directory on a local disk, and set LABKIT_HOME to it"


@cache
def examine_file_system(paths: LabPaths) -> Finding | None:
    """Return the finding on a running lab's storage, or None if it is too full to try. Blocking."""
    try:
        missing = _missing_features(paths.host_data())
    except OSError:
        return None
    if not missing:
        return Finding("file system", True, f"{paths.own.home} has what images need")
    if not has_room(paths.home):
        return None
    problem = f"{paths.own.home} does not support {', '.join(missing)}"
    return Finding("file system", False, problem, "; ".join(missing.values()), _fix())
