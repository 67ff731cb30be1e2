"""Whether files can be given to other users, which depends on the process and the file system."""

from __future__ import annotations

import errno
import os
import tempfile
from contextlib import suppress
from pathlib import Path


def can_set_owners(directory: Path) -> bool | None:
    """Try it in a directory. Return None if that says nothing, as on a full disk."""
    with suppress(OSError), tempfile.TemporaryFile(dir=directory) as file:
        try:
            os.fchown(file.fileno(), 1, 1)
        except OSError as error:
            return None if error.errno in (errno.ENOSPC, errno.EDQUOT) else False
        return os.fstat(file.fileno()).st_uid == 1  # a shared folder may only pretend
    return None
