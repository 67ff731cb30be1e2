"""What an examination finds, in the form that `%explain`, advice and views share."""

from __future__ import annotations

import re
import time
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime
from enum import Enum, StrEnum, auto
from typing import TYPE_CHECKING, Any, TypedDict, Unpack

from labkit.base.output.sanitize import strip_ansi

if TYPE_CHECKING:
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


class Kind(StrEnum):
    """The base of the enums that name what a rule has found, such as `DockerKind`."""


class Severity(Enum):
    """What a finding means for the verdict on its subject."""

    FAULT = auto()
    UNSETTLED = auto()
    """No fault so far, but still starting or changing."""
    DOUBT = auto()
    """A fault unless the user intends it, which no state shows. It rules out an all-clear."""
    NOTE = auto()
    """A fact that may be intended, or may be what the user is looking for."""


@dataclass(frozen=True, kw_only=True)
class Evidence:
    """A sentence, and the command that shows the same fact on any engine or cluster."""

    text: str
    command: str
    output: tuple[str, ...] = ()
    """The lines of the command's output that hold the program's complaint."""


@dataclass(frozen=True)
class Subject:
    """The object that a finding is about. `kind` is Docker's word for it, or Kubernetes' kind."""

    kind: str
    name: str
    namespace: str = ""

    def finding(
        self,
        severity: Severity,
        kind: Kind,
        text: str,
        command: str,
        *,
        output: tuple[str, ...] = (),
        next_command: str = "",
    ) -> Finding:
        """Return a finding on this object."""
        evidence = Evidence(text=text, command=command, output=output)
        return Finding(
            kind=kind, subject=self, evidence=evidence, severity=severity, next_command=next_command
        )

    def fault(self, kind: Kind, text: str, command: str, **details: Unpack[_Details]) -> Finding:
        return self.finding(Severity.FAULT, kind, text, command, **details)

    def doubt(self, kind: Kind, text: str, command: str, **details: Unpack[_Details]) -> Finding:
        return self.finding(Severity.DOUBT, kind, text, command, **details)

    def note(self, kind: Kind, text: str, command: str, **details: Unpack[_Details]) -> Finding:
        return self.finding(Severity.NOTE, kind, text, command, **details)


class _Details(TypedDict, total=False):
    output: tuple[str, ...]
    next_command: str


@dataclass(frozen=True, kw_only=True)
class Finding:
    """What one rule has found out about one object."""

    kind: Kind
    subject: Subject
    evidence: Evidence
    severity: Severity
    next_command: str = ""
    """The command that repairs it, if one is certain to. The sentence does not repeat it."""

    @property
    def text(self) -> str:
        return self.evidence.text

    @property
    def is_fault(self) -> bool:
        return self.severity is Severity.FAULT

    def with_evidence(self, **changes: Any) -> Finding:
        """Return the finding with other values for these fields of its evidence."""
        return replace(self, evidence=replace(self.evidence, **changes))


def try_next(finding: Finding) -> str:
    """Return a finding as one line of advice, with its commands spelt as magics."""
    text = finding.text
    if finding.next_command:
        text += f": `{finding.next_command}`"
    elif finding.evidence.output:
        text += f": see `{finding.evidence.command}`"
    text = text.replace("`docker compose ", "`%compose ")
    return re.sub(r"`(?=(?:docker|kubectl) )", "`%", text)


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
        return any(finding.severity is Severity.UNSETTLED for finding in self.findings)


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


def is_secret_name(name: str) -> bool:
    """Return whether a variable is named like one that holds a secret."""
    return bool(_SECRET_NAME.search(name)) and not name.endswith(("_FILE", "_PATH"))


def secret_values(variables: Mapping[str, str]) -> set[str]:
    """Return the values of the variables that are named like secrets."""
    return {value for name, value in variables.items() if is_secret_name(name)}


def conceal(text: str, secrets: Collection[str]) -> str:
    """Mask secrets in a text's quotations. A mask in our own sentences would reveal them."""

    def mask(match: re.Match[str]) -> str:
        is_command = re.match(r"`%?(kubectl|docker|compose) ", match[0])
        return match[0] if is_command else mask_secrets(match[0], secrets)

    return _QUOTATION.sub(mask, text)


def concealed(finding: Finding, secrets: Collection[str]) -> Finding:
    """Return a finding without secrets in what it quotes."""
    output = tuple(mask_secrets(line, secrets) for line in finding.evidence.output)
    return finding.with_evidence(text=conceal(finding.text, secrets), output=output)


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
