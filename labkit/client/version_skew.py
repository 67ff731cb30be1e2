"""The refusal to use a daemon that runs other code of labkit than this client.

The daemon outlives an update of the package, and keeps running the code that it started with.
Because `ensure_daemon` refuses it, the rest of the client knows only today's lab API. Stopping a
lab must work with any daemon, so the pid file, the ping and POST /v1/shutdown never change.
"""

from __future__ import annotations

import json
import sys

from labkit.base.errors import Conflict
from labkit.base.lab.paths import LabPaths
from labkit.base.source_identity import lab_identity
from labkit.base.version import __version__

_accepted: set[str] = set()
"""The identities that have matched the source. Computing one reads the status of every file."""


class VersionSkew(Conflict):
    """The running daemon has other code than this client."""

    def __init__(self, reason: str, *, is_newer: bool = False) -> None:
        down = "%lab down" if "IPython" in sys.modules else "labkit down"
        hint = f"run `{down}` and try again; it stops your containers, and deletes nothing"
        if is_newer:
            hint = f"restart this notebook's kernel, or upgrade this installation. Or {hint}"
        # The message names the command too, because a script or a pipe is shown no hint.
        super().__init__(f"cannot use the running lab before `{down}`: {reason}", hint=hint)
        self.is_newer = is_newer


def find_version_skew(paths: LabPaths) -> VersionSkew | None:
    """Return the error for a running daemon whose pid file names other code, or None."""
    try:
        record = json.loads(paths.pid_file.read_bytes())
    except (OSError, ValueError):
        return None  # it is stopping
    if not isinstance(record, dict):
        return None
    version, source = str(record.get("version", __version__)), str(record.get("source"))
    if version != __version__:
        return VersionSkew(
            f"labkit {version} started it, and this is {__version__}",
            is_newer=_numbers(version) > _numbers(__version__),
        )
    if source not in _accepted and source != lab_identity():
        return VersionSkew("labkit's code has changed since it started, or another labkit runs it")
    _accepted.add(source)
    return None


def _numbers(version: str) -> list[int]:
    return [int(number) for number in version.split(".") if number.isdecimal()]
