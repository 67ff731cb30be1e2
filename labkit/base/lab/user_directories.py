"""The home and working directory that a client reports, so that new nodes can share them."""

from __future__ import annotations

import contextlib
import os

USER_DIRECTORIES_HEADER = "Labkit-User-Directories"
"""The request header of the lab API that holds them as a JSON list."""


def user_directories() -> list[str]:
    """Return the home and working directory of this process, with and without symbolic links."""
    home = os.path.expanduser("~")
    directories = [os.path.realpath(home), home]
    with contextlib.suppress(OSError):  # the working directory may have been removed
        directories.append(os.getcwd())
        if os.path.samefile(shell_directory := os.getenv("PWD", ""), "."):
            directories.append(shell_directory)
    return list(dict.fromkeys(directories))
