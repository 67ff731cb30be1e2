"""Detection of a daemon that runs other code of labkit than this client.

The daemon outlives an upgrade of the package, and keeps running the code that it started with.
"""

from __future__ import annotations

import json
import sys
from functools import cache
from typing import Any

from labkit.base.paths import LabPaths
from labkit.base.source_identity import lab_identity
from labkit.base.version import __version__

_UNVERSIONED_RELEASE = "0.1.0"  # its pid file has no version


def _pid_record(paths: LabPaths) -> dict[str, Any] | None:
    try:
        record = json.loads(paths.pid_file.read_bytes())
    except (OSError, ValueError):
        return None
    return record if isinstance(record, dict) else None


def daemon_version(paths: LabPaths) -> str | None:
    """Return the release in the daemon's pid file, or None if that cannot be read."""
    record = _pid_record(paths)
    return None if record is None else str(record.get("version", _UNVERSIONED_RELEASE))


def warn_of_version_skew(paths: LabPaths) -> None:
    """Print a warning, once per process, if the running daemon is not of the installed source."""
    if (record := _pid_record(paths)) is None:
        return
    version = str(record.get("version", _UNVERSIONED_RELEASE))
    if version != __version__ or not _is_installed(str(record.get("source"))):
        _warn_once(version)


@cache
def _is_installed(identity: str) -> bool:
    return identity == lab_identity()


@cache
def _warn_once(version: str) -> None:
    restart = (
        "Restart it with `labkit down && labkit up` (in a notebook: %lab down, %lab up);"
        " containers stop, images and volumes stay"
    )
    skew = f"this is labkit {__version__}, and the running daemon ({version}) is"
    if version == __version__:
        text = f"the running daemon was started before an update, or by another labkit. {restart}"
    elif _release(version) < _release(__version__):
        text = f"{skew} older. {restart}"
    else:
        text = f"{skew} newer. Restart this notebook's kernel, or upgrade this installation"
    print(f"labkit: {text}.", file=sys.stderr)


def _release(version: str) -> list[int]:
    return [int(number) for number in version.split(".") if number.isdecimal()]
