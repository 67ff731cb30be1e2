"""The secrets in work that is handed in, and the dummies that replace them.

`docker run -e GITHUB_TOKEN` puts a value into the record that nobody typed, and `!env` prints it.
Yet the grader must be able to repeat the work. So a secret is first found in one place, and then
replaced in every place by the same dummy of the same length. A password in .env then still matches
the one in a command.

Homework has a replay that shows which values its mark needs, so it `add`s every value of a private
file (`labkit.grading.handin.secret_values`). A variable's name decides only where that is not
possible: in an exam, and in a process's environment, most of which is paths and settings.

What the exercise has supplied is no secret, and its checks may expect it.
"""

from __future__ import annotations

import html
import json
import re
from base64 import b64encode
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple
from urllib.parse import quote

from labkit.lessons.recording.variable_file import VariableFile, is_variable_file

MIN_LENGTH = 8
"""A shorter value may mean something else in another place."""
URL_PASSWORD = re.compile(r"://[^\s/:@]*:([^\s/@]+)@")
_CREDENTIAL_NAME = re.compile(
    r"(?i)(pass(word|wd|phrase)?|pwd|secret|token|credentials?|(^|[_-]|api)key|_pat|_auth)$"
)
_RANDOM_VALUE = re.compile(r"(?=.*\d)(?=.*[a-z])(?=.*[A-Z])[\w+=-]{20,}|[0-9a-f]{32}")
_NOT_SECRET = re.compile(
    r"[/$~{<]|\.\.?/"  # a path or a reference
    r"|SWM(TKN|KEY)-|[0-9a-f]{12}$"  # a token that the lab's swarm or an incident has drawn
    r"|[a-z_.-]{,15}$|[A-Z_]{,15}$"  # a word, which may mean something else in another place
)
_ISSUED_TOKEN = re.compile(
    r"(?<![\w-])((?:gh[pousr]_|github_pat_|glpat-|dckr_[po]at_|xox[abprs]-|sk-|[sr]k_live_"
    r"|hf_|npm_|pypi-|AIza)(?=[\w-]*[A-Z])(?=[\w-]*\d)[\w-]{20,}|A[KS]IA[A-Z0-9]{16}\b)"
)
_KEY_MATERIAL = (
    re.compile(r"(?s)-----BEGIN [A-Z0-9 ]{,30}PRIVATE KEY[A-Z ]{,6}-----(.{,20000}?)(?:-----|\Z)"),
    re.compile(r"Private-Lines: \d+\s+([\w+/=\s]+?)\s+Private-MAC"),
    re.compile(r"""(?:client-key-data|"auth"|_authToken)"?[:=] ?"?([\w+/=-]{12,})"""),
)
_KEY_LINE = re.compile(r"(?m)(?:^|\\n)[ \t]*([\w+/=-]{8,})(?=[ \t\r]*$|\\n)")
_KEY_RUN = re.compile(r"[A-Za-z0-9+/=]{40,}")
"""A line of a key after a log's prefix, or in a key that was joined into one line."""
_LOGIN = re.compile(r"(?m)^.*(?:(?:docker|registry) login|--docker-password).*")
_LAB_REGISTRY = re.compile(r"localhost|\b\d+(\.\d+){3}\b|\{\w+\}|\.test\b|\bregistry:")
_LOGIN_PASSWORD = re.compile(r"""(?: -p|-password|\becho(?: -n)?)[ =]["']?([^\s"'$|{-][^\s"']*)""")
_TYPED_ASSIGNMENT = re.compile(
    r"""(?:\b([A-Z][A-Z0-9_]+)|--from-literal[= ]["']?([\w.-]+))=["']?([^\s"'(]+)(?![^\s"'])"""
)
"""Not any NAME=VALUE: `key=value:NoSchedule` is a taint, and `secret=db-login` a reference."""


@dataclass(eq=False)
class Secret:
    """What is replaced or kept as a whole. `label` is what a message calls it."""

    label: str
    values: list[str] = field(default_factory=list, repr=False)


class _Replacements(NamedTuple):
    anywhere: list[tuple[str, str]]
    """Each spelling of a secret with that of its dummy, the longest first."""
    assigned: list[tuple[str, re.Pattern[str], str]]
    """Each short secret, the pattern of its assignments, and its dummy."""

    def apply(self, text: str) -> str:
        for spelling, dummy in self.anywhere:
            text = text.replace(spelling, dummy)
        return self.apply_to_assignments(text)

    def apply_to_assignments(self, text: str) -> str:
        for value, pattern, dummy in self.assigned:
            if value in text:
                text = pattern.sub(rf"\g<1>{dummy}", text)
        return text


class Secrets:
    """The secrets of one hand-in. `supplied` is the text of everything that the exercise gave.

    Call the `find` methods for all parts of the work, and then `replace` for each part.
    """

    def __init__(self, supplied: str) -> None:
        self._supplied = supplied
        self.by_value: dict[str, Secret] = {}
        self._names: dict[str, Collection[str]] = {}
        self._cache: dict[frozenset[Secret], _Replacements] = {}

    def add(self, value: str, secret: Secret, names: Collection[str] = ()) -> Secret:
        """Add a value to `secret` unless another has it, and return the one that has it.

        A short value is replaced only where it is assigned to one of `names`, or is in a URL.
        """
        if value not in self.by_value:
            self.by_value[value], self._names[value] = secret, names
            secret.values.append(value)
            self._cache.clear()
        return self.by_value[value]

    def _add(self, value: str, label: str) -> None:
        if len(value) >= MIN_LENGTH and value not in self._supplied:
            self.add(value, Secret(label))

    def find_in_variables(self, variables: Mapping[str, str]) -> None:
        """Find the values whose names say that they are secret, and the passwords in URLs."""
        for name, value in variables.items():
            candidates = URL_PASSWORD.findall(value)
            if not candidates and _CREDENTIAL_NAME.search(name):
                candidates = [value]
            for candidate in candidates:
                if not _NOT_SECRET.match(candidate):
                    self._add(candidate, f"the value of {name}")

    def find_in_inherited(self, variables: Mapping[str, str]) -> None:
        """Find secrets among the variables that a command inherited, also under other names."""
        self.find_in_variables(variables)
        for name, value in variables.items():
            if _RANDOM_VALUE.fullmatch(value) and not _NOT_SECRET.match(value):
                self._add(value, f"the value of {name}")

    def find_in_command(self, text: str) -> None:
        """Find the secrets that a command assigns to a variable, or to the key of a Secret."""
        for variable, key, value in _TYPED_ASSIGNMENT.findall(text):
            self.find_in_variables({variable or key: value})

    def find_in_text(self, text: str) -> None:
        """Find tokens and keys by their format, and the passwords for outside registries."""
        for token in _ISSUED_TOKEN.findall(text):
            self._add(token, "an access token")
        for pattern in _KEY_MATERIAL:
            for material in pattern.findall(text):
                for line in _KEY_LINE.findall(material) + _KEY_RUN.findall(material):
                    self._add(line, "a private key or a login")
        for line in _LOGIN.findall(text):
            for password in _LOGIN_PASSWORD.findall(line) if is_outside_login(line) else ():
                self.add_password(password)

    def add_password(self, password: str) -> None:
        """Add the password for a registry."""
        self._add(password, "a registry's password")

    def find_in_file(self, name: str, data: bytes) -> None:
        """Find the secrets in a file by their format, and by their names in a file of variables."""
        if is_variable_file(name):
            for variable, spellings in VariableFile(data).values():
                for value in spellings:
                    self.find_in_variables({variable: value})
        # Not `decode`: PowerShell's `>>` adds UTF-16 to any file.
        self.find_in_text(data.replace(b"\0", b"").decode(errors="replace"))

    def replace(self, text: str, kept: Collection[Secret] = ()) -> str:
        """Return a text with a dummy for each secret that is not `kept`."""
        return self._replacements(kept).apply(text)

    def replace_in_bytes(self, data: bytes, kept: Collection[Secret] = ()) -> bytes:
        """Return a file's content with a dummy for each secret."""
        replacements = self._replacements(kept)
        for encoding in ("utf-8", "utf-16-le") if b"\0" in data else ("utf-8",):
            for spelling, dummy in replacements.anywhere:
                data = data.replace(spelling.encode(encoding, "replace"), dummy.encode(encoding))
        if not replacements.assigned:
            return data
        text = replacements.apply_to_assignments(data.decode(errors="surrogateescape"))
        return text.encode(errors="surrogateescape")

    def replace_in_json(self, value: Any, kept: Collection[Secret] = ()) -> Any:
        """Return a copy of a JSON value with a dummy for each secret in its strings."""
        return map_strings(self._replacements(kept).apply, value)

    def _replacements(self, kept: Collection[Secret]) -> _Replacements:
        key = frozenset(kept)
        if key not in self._cache:
            pairs: dict[str, str] = {}
            assigned = []
            for number, (value, secret) in enumerate(self.by_value.items(), 1):
                if secret in key:
                    continue
                dummy = _dummy(value, number)
                if len(value) >= MIN_LENGTH:
                    pairs |= zip(_spellings(value), _spellings(dummy), strict=True)
                else:
                    assigned.append((value, assignment_pattern(self._names[value], value), dummy))
            anywhere = sorted(pairs.items(), key=lambda pair: -len(pair[0]))
            self._cache[key] = _Replacements(anywhere, assigned)
        return self._cache[key]


def _dummy(value: str, number: int) -> str:
    """Return a text as long as `value`: dummy7xxxx, or xxx7 if that does not fit."""
    dummy = f"dummy{number}".ljust(len(value), "x" if value.lower() == value else "X")
    return dummy if len(dummy) == len(value) else f"xxxxxxxx{number}"[-len(value) :]


def assignment_pattern(names: Iterable[str], value: str) -> re.Pattern[str]:
    """Return the pattern for NAME=value, `NAME: "value"` and ://user:value@.

    Its group is what precedes the value.
    """
    literal = re.escape(value)
    starts = [rf"""{re.escape(name)}[\\"']*[ \t]*[=:][ \t]*[\\"']*""" for name in sorted(names)]
    starts += [rf"://[^\s/:@]*:(?={literal}@)"]
    return re.compile(rf"({'|'.join(starts)}){literal}(?![^\W_])")


def _spellings(value: str) -> list[str]:
    """Return a value as it appears in text, JSON, HTML, a URL and a Kubernetes Secret."""
    data = value.encode(errors="replace")
    encoded = [b64encode(data).decode(), b64encode(data + b"\n").decode()]
    return [value, json.dumps(value)[1:-1], html.escape(value), quote(data, safe=""), *encoded]


def is_issued_token(value: str) -> bool:
    """Return whether a value has the format of a service's token, which no check can need."""
    return bool(_ISSUED_TOKEN.fullmatch(value))


def is_outside_login(line: str) -> bool:
    """Return whether a command line logs in to a registry that is not in the lab."""
    return bool(_LOGIN.search(line)) and not _LAB_REGISTRY.search(line)


def map_strings(function: Callable[[str], str], value: Any) -> Any:
    """Return a copy of a JSON value with `function` applied to each string that is no key."""
    if isinstance(value, dict):
        return {key: map_strings(function, item) for key, item in value.items()}
    if isinstance(value, list):
        return [map_strings(function, item) for item in value]
    return function(value) if isinstance(value, str) else value


def strings_in(value: Any) -> Iterable[str]:
    """Yield the texts in a JSON value. A list of lines, as notebooks store them, is one text."""
    if isinstance(value, str):
        yield value
    elif isinstance(value, list) and all(isinstance(item, str) for item in value):
        yield "\n".join(line.removesuffix("\n") for line in value)
    elif isinstance(value, list | dict):
        for item in value.values() if isinstance(value, dict) else value:
            yield from strings_in(item)
