"""What a chapter's cell can do to the lab, according to its commands' flag tables."""

from __future__ import annotations

import re
import shlex
from typing import TYPE_CHECKING

from labkit.lessons.outline.lesson import Step
from labkit.records.course.action_marks import logical_lines

if TYPE_CHECKING:
    from labkit.lessons.recording.command_line import CommandLine


_VIEW = re.compile(r"^%lab view .*", re.MULTILINE)
_MAY_WRITE = re.compile(r"[>;&]|\|(?! *(grep|head|tail|wc|sort|cut)\b)")
"""A redirection, a second command, a background job, or a pipe into more than a filter."""
_LAB_LISTINGS = ("view", "raft", "source", "status")
_CLIENTS = ("docker", "compose", "kubectl", "helm", "swarm")
_LINE_MAGIC = re.compile(r"(?:\w+ = )?%(\w.*)", re.DOTALL)


def without_views(source: str) -> str:
    """Return a cell without the lines that open a view."""
    return _VIEW.sub("", source)


def only_looks(step: Step) -> bool:
    """Return whether a step only reads the lab, so that no later step can depend on it.

    `%docker ps` does. Python code and unknown commands are assumed to change something.
    """
    for line in logical_lines(step.source):
        is_code = line.strip() and not line.startswith("#")
        if is_code and not (line.startswith(("%", "!")) and command_only_looks(line[1:])):
            return False
    return True


def command_only_looks(command: str) -> bool:
    """Return whether a command, written as in a cell but without `%` or `!`, changes nothing."""
    from labkit.lessons.recording.command_line import is_reader

    if _MAY_WRITE.search(command):
        return False
    words = _words(command)
    if words[:1] == ["lab"]:
        return "".join(words[1:2]) in _LAB_LISTINGS
    if line := _client_line(words):
        return line.only_prints or is_reader(line.executed)
    return is_reader(words[1:] if words[:1] == ["host"] else words)


def waits_for_lab(step: Step) -> bool:
    """Return whether a step would stall if the lab were not as it assumes."""
    if step.waits or (step.gap is not None and step.gap.takes_time):
        return True
    for text in logical_lines(step.source):
        magic = _LINE_MAGIC.match(text)
        words = _words(magic[1]) if magic else []
        line = _client_line(words)
        if words[:2] == ["lab", "until"] or (line is not None and line.is_wait):
            return True
    return False


def _words(command: str) -> list[str]:
    try:
        return shlex.split(command.replace("\\\n", " "), comments=True)
    except ValueError:
        return []


def _client_line(words: list[str]) -> CommandLine | None:
    from labkit.lessons.recording.command_line import CommandLine

    return CommandLine(words) if words[1:] and words[0] in _CLIENTS else None
