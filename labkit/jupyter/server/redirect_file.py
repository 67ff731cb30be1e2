"""The location of the page that logs the browser in, which keeps the token out of its argv.

Ubuntu's browsers are snaps, which can read neither /tmp nor the home's hidden directories. The
page is therefore a private file in the home itself, not in a course that may be synced or pushed.
"""

from __future__ import annotations

import os
import sys
import tempfile
from contextlib import suppress
from pathlib import Path
from typing import Any

_PREFIX = "labkit-login-"


def move_redirect_file(serverapp: Any) -> None:
    """Let a server that will open a browser write its page where a snap can read it."""
    if sys.platform != "linux" or not (serverapp.open_browser and serverapp.use_redirect_file):
        return
    runtime = Path(serverapp.runtime_dir)
    try:
        _remove_abandoned(runtime)
        # Jupyter keeps the mode of an existing file, and removes the file when it stops.
        descriptor, page = tempfile.mkstemp(".html", _PREFIX, Path.home())
        os.close(descriptor)
        if os.stat(page).st_mode & 0o077:
            os.unlink(page)
            raise PermissionError(f"{Path.home()} cannot hold private files")
        (runtime / f"{_PREFIX}{os.getpid()}").symlink_to(page)
    except OSError as error:
        serverapp.log.warning("labkit: if the browser shows an error, use a URL below: %s", error)
        return
    if serverapp.file_to_run:
        serverapp.browser_open_file_to_run = page
    else:
        serverapp.browser_open_file = page


def _remove_abandoned(runtime: Path) -> None:
    """Remove the pages of servers that were killed. A link named by its PID records each."""
    for link in runtime.glob(f"{_PREFIX}*"):
        pid = link.name.removeprefix(_PREFIX)
        if pid == str(os.getpid()) or not Path("/proc", pid).exists():
            with suppress(FileNotFoundError):  # another server is starting too
                link.readlink().unlink(missing_ok=True)
                link.unlink()
