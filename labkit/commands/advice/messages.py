"""Advice on the error message of a line for which no other rule has any."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable

from labkit.client.diagnosis.docker_messages import advise
from labkit.records.help_policy import Help, HelpPolicy

# The messages that are about a line's own words, or about the lab itself.
_ABOUT_THE_LINE = re.compile(
    r"No such (container|object)|no such volume|multiple IDs found|is already in use by container"
    r"|container is running|invalid (characters|field|mode|size|signal|IP address|\w+Port)"
    r"|Invalid container name|name is too short|cannot specify both|unable to prepare context"
    r"|unknown instruction|requires (at least two|either one)|annot connect to the Docker daemon"
    r"|no space left on device"
)


def advise_unasked(
    text: str,
    names: Callable[[str], Iterable[str]],
    policy: HelpPolicy,
) -> str | None:
    """Return `advise` for a failed command. During an incident, it is only about typing."""
    is_allowed = policy.allows(Help.GENERAL if _ABOUT_THE_LINE.search(text) else Help.DIAGNOSIS)
    return advise(text, names) if is_allowed else None
