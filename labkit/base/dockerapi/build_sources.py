"""What the builder shares with its clients: the record of source files, and a few texts."""

from __future__ import annotations

import re
from collections.abc import Sequence

FILES_MAX = 5000
"""The number of files that are recorded for one step."""
CONTEXT_DOCKERFILE = b"# check=skip=all\nFROM scratch\nCOPY . /\n"
"""The Dockerfile that turns the files of a `--build-context` into an image."""
_LISTED_MAX = 3


def rule_url(rule: str) -> str:
    """Return the page of Docker's manual for a build check, such as JSONArgsRecommended."""
    page = re.sub(r"(?<=[a-z])(?=[A-Z])|(?<=JSON)", "-", rule).lower()
    return f"https://docs.docker.com/go/dockerfile/rule/{page}/"


def list_changes(changes: Sequence[str]) -> str:
    """Return the first changes, and the number of the others."""
    listed = ", ".join(changes[:_LISTED_MAX])
    return f"{listed}, and {len(changes) - _LISTED_MAX} more" if changes[_LISTED_MAX:] else listed
