"""The time of a submission that is a git clone."""

from __future__ import annotations

import os
import re
import subprocess
import time
from pathlib import Path

_COMMITTER = re.compile(rb"^committer .*> (\d{1,10}) [+-]\d{4}$", re.MULTILINE)
_TIMEOUT_S = 10


def last_commit_time(directory: Path) -> str:
    """Return the local time of a clone's last commit in ISO format, or "" if it is unknown."""
    repository = directory / ".git"
    if not os.path.isdir(repository):
        return ""
    # The configuration may be the student's. `git log` would run the programs that it names, and
    # so would the fetch of a missing object, for which no protocol is allowed.
    command = ["git", f"--git-dir={repository}", "cat-file", "commit", "HEAD"]
    environment = {"PATH": os.getenv("PATH", os.defpath), "GIT_ALLOW_PROTOCOL": ""}
    try:
        process = subprocess.run(
            command, env=environment, capture_output=True, timeout=_TIMEOUT_S, check=True
        )
    except (OSError, subprocess.SubprocessError):
        return ""
    match = _COMMITTER.search(process.stdout)
    return time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(int(match[1]))) if match else ""
