"""The lines of a cell that build an incident, the broken application that a student repairs."""

from __future__ import annotations

import re
from shlex import quote

INCIDENT_LINE = re.compile(r"(?m)^\s*(?:%lab|!labkit) drill incident\b(?P<arguments>.*)")


def restart_line(incident: str, program: str = "%lab") -> str:
    """Return the command that starts an incident again."""
    return f"{program} drill incident {quote(incident)} --again"


def starts_again(source: str) -> bool:
    """Return whether a cell starts an incident again."""
    return any("--again" in line["arguments"].split() for line in INCIDENT_LINE.finditer(source))
