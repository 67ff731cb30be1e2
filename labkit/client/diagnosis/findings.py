"""What an examination finds, in the form that `%explain`, advice and views share."""

from __future__ import annotations

import re
import time
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from datetime import datetime
from typing import NamedTuple

from labkit.base.output.sanitize import strip_ansi
from labkit.client.diagnosis.model import Diagnosis

_SECRET_WORD = r"(?:pass(?:word|wd|phrase)?|secret|token|credentials?|(?:api|[_-])key|[_-]pwd?)"  # noqa: S105
_SECRET_NAME = re.compile(rf"(?i){_SECRET_WORD}|auth|private")
_SECRET_VALUE = re.compile(
    rf"(?i)({_SECRET_WORD}['\"]?(?:=|: )['\"]?|--[\w-]{{0,30}}{_SECRET_WORD} |bearer |basic "
    r"|://[^\s:/@]*:(?=[^\s/]*@)|redis-cli .*?-a |mysql.*? -p)[^\s'\"@`”]+"
)
_QUOTATION = re.compile(r"“[^”]*”|`[^`]*`")
_NO_VALUE = re.compile(
    r"(unbound|parameter|variable|not|no|is|must|missing|invalid|required|undefined|unset|auth"
    r"|Permission|No|YES|NO)\W?"
)
"""The words with which a complaint goes on after a secret's name: `API_KEY: unbound variable`."""
_EXCERPT_MAX = 300


class Finding(NamedTuple):
    """A sentence on one object. `command` shows the same fact on any engine or cluster."""

    text: str
    command: str
    is_fault: bool = True
    is_unsettled: bool = False
    """True for what is no fault so far, but is still starting or changing."""
    is_doubt: bool = False
    """True for what rules out an all-clear, although only the user can tell if it is a fault."""
    output: tuple[str, ...] = ()
    """The lines of the command's output that hold the program's complaint."""


def note(text: str, command: str) -> Finding:
    """Return a finding that may be intended, or may be what the user is looking for."""
    return Finding(text, command, is_fault=False)


def doubt(text: str, command: str) -> Finding:
    """Return a finding that is a fault unless the user intends it, which no state shows."""
    return Finding(text, command, is_fault=False, is_doubt=True)


def unsettled(text: str, command: str) -> Finding:
    """Return a finding on something that is still starting or changing."""
    return Finding(text, command, is_fault=False, is_unsettled=True)


@dataclass
class Section:
    """One examined object. Replicas have the same `group`."""

    title: str
    findings: list[Finding] = field(default_factory=list)
    needs: list[str] = field(default_factory=list)
    """The keys of the objects that it consists of or depends on."""
    aspects: list[str] = field(default_factory=list)
    """What was examined."""
    group: str = ""
    alike: int = 0
    """The number of other replicas that have the same findings."""
    unexamined: list[str] = field(default_factory=list)
    """What could not be seen, each with the reason."""


@dataclass
class Report:
    """The answer to one question. In `sections`, an object follows those that it depends on."""

    subject: str
    sections: list[Section] = field(default_factory=list)
    connection: Diagnosis | None = None
    unexamined: list[str] = field(default_factory=list)

    @property
    def findings(self) -> list[Finding]:
        return [finding for section in self.sections for finding in section.findings]

    @property
    def has_fault(self) -> bool:
        is_broken = self.connection is not None and self.connection.failure is not None
        return is_broken or any(finding.is_fault for finding in self.findings)

    @property
    def is_unsettled(self) -> bool:
        return any(finding.is_unsettled for finding in self.findings)


def unix_time(timestamp: str) -> float:
    return datetime.fromisoformat(timestamp).timestamp()


def ago(at_s: float) -> str:
    age_s = max(1, round(time.time() - at_s))
    return f"{age_s} s ago" if age_s < 120 else f"{age_s // 60} min ago"


def shortened(line: str) -> str:
    """Return a line without its colours, and cut if it is very long."""
    line = strip_ansi(line)
    if len(line) > _EXCERPT_MAX:  # a word that is cut could be a secret that `conceal` misses
        end = max(line.rfind(" ", 0, _EXCERPT_MAX), line.rfind('","', 0, _EXCERPT_MAX) + 1)
        line = f"{line[:end]} …"
    return line


def quoted(text: str) -> str:
    """Return a program's or a controller's words in one line, and in quotation marks."""
    return f"“{shortened(' '.join(re.sub('[“”`]', '', text).split()))}”"


def secret_values(variables: Mapping[str, str]) -> set[str]:
    """Return the values of the variables that are named like secrets."""
    names = [name for name in variables if _SECRET_NAME.search(name)]
    return {variables[name] for name in names if not name.endswith(("_FILE", "_PATH"))}


def conceal(text: str, secrets: Collection[str]) -> str:
    """Mask secrets in a text's quotations. A mask in our own sentences would reveal them."""

    def mask(match: re.Match[str]) -> str:
        is_command = re.match(r"`%?(kubectl|docker|compose) ", match[0])
        return match[0] if is_command else mask_secrets(match[0], secrets)

    return _QUOTATION.sub(mask, text)


def mask_secrets(words: str, secrets: Collection[str]) -> str:
    """Mask these secrets in a program's words, and whatever follows a name such as `password=`."""
    values = {line.strip() for secret in secrets for line in secret.splitlines()}
    values |= {" ".join(value.split()) for value in values}
    for value in sorted(values, key=len, reverse=True):
        if len(value) > 2:
            words = words.replace(value, "***")

    def mask(match: re.Match[str]) -> str:
        is_prose = match[1].endswith(" ") and _NO_VALUE.fullmatch(match[0], len(match[1]))
        return match[0] if is_prose else f"{match[1]}***"

    return _SECRET_VALUE.sub(mask, words)
