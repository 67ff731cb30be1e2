"""Atomic output files for commands such as `docker save -o`.

Data goes to a temporary file next to the target, which is renamed when complete. Only a regular
file may be replaced: otherwise `-o /dev/null`, run as root, would destroy the null device.
`output_file` refuses anything else, as Docker does, and `write_output` writes to it, as `>` does.
"""

from __future__ import annotations

import contextlib
import os
import stat
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import IO

from labkit.base.errors import CommandError
from labkit.base.files.stored_file import replace_file, replacing

_KINDS = (
    (stat.S_ISDIR, "a directory"),
    (stat.S_ISLNK, "a symbolic link directly"),
    (stat.S_ISFIFO, "a named pipe (FIFO)"),
    (stat.S_ISSOCK, "a socket"),
    (stat.S_ISCHR, "a character device file"),
    (stat.S_ISBLK, "a block device file"),
)


def validate_output_path(target: Path) -> None:
    """Raise CommandError, worded as in the Docker CLI, unless `target` is a regular file or
    absent.
    """
    try:
        parent = os.stat(target.parent).st_mode
    except OSError as error:
        reason = (error.strerror or "").lower()
        raise CommandError(f"invalid output path: stat {target.parent}: {reason}") from None
    if not stat.S_ISDIR(parent):
        raise CommandError(f"invalid output path: stat {target.parent}: not a directory")
    with contextlib.suppress(FileNotFoundError):
        mode = os.lstat(target).st_mode
        for is_kind, description in _KINDS:
            if is_kind(mode):
                raise CommandError(f"cannot write to {description}")


@contextlib.contextmanager
def output_file(target: Path) -> Iterator[IO[bytes]]:
    """Yield a temporary file that replaces `target` if the block does not raise.

    Raises CommandError if `validate_output_path` does, or if the disk is full.
    """
    validate_output_path(target)
    try:
        with replacing(target, durable=False, follow_symlinks=False) as file:
            yield file
    except ConnectionError:  # from the source of the content, not from the file
        raise
    except OSError as error:
        raise CommandError(f"open {target}: {(error.strerror or '').lower()}") from None


def write_output(target: Path, content: str | bytes, *, mode: int = 0o600) -> None:
    """Write the file that `--output` names; a new one gets `mode`. Raises CommandError.

    A symbolic link is written through, because it may lead to a file that is open, as /dev/stdout
    does when the output is redirected.
    """
    data = content.encode(errors="replace") if isinstance(content, str) else content
    try:
        if target.is_symlink():
            with open(target, "wb", opener=partial(os.open, mode=mode)) as file:
                file.write(data)
        else:
            replace_file(target, data, mode=mode)
    except OSError as error:
        raise CommandError(f"cannot write {target}: {(error.strerror or '').lower()}") from None
