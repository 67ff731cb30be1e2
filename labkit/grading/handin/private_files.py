"""The secrets in a student's private files: those of variables, and those that Git ignores.

Every value in a file of variables is a secret, whatever its name. A file that Git ignores is one as
a whole. Only a value that hides nothing stays: a port, a switch, or a plain value that also stands
elsewhere in the work, as `db` does in DB_HOST=db and in compose.yaml.
"""

from __future__ import annotations

import os
import re
import tomllib
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from pathlib import PurePosixPath

import yaml

from labkit.base.files.text_files import SETTINGS_BYTES_MAX
from labkit.lessons.recording.redaction import (
    MIN_LENGTH,
    URL_PASSWORD,
    Secret,
    Secrets,
    assignment_pattern,
    strings_in,
)
from labkit.lessons.recording.variable_file import VariableFile, is_variable_file
from labkit.load.application import FILE
from labkit.records.course.notebook_file import Attachment

_DUMMY_FILE = b"dummy\n"
_MAX_SEARCHED_BYTES = 64 << 10
_MAX_SEARCHED_FILES = 50
"""An ignored directory with more files holds what a tool has made, and counts as one secret."""
_HARMLESS = re.compile(
    r"\d{1,5}|(?i:true|false|yes|no|on|off|null)|\W+"
    r"|\$\{\w+\}|\$[A-Z_][A-Z0-9_]*"  # a reference
    r"|SWM(TKN|KEY)-.*"  # the lab's swarm has drawn it
)
_PLAIN = re.compile(
    r".{,7}|[a-z_.-]{,15}|[A-Z_]{,15}|\d+(\.\d+)+"  # a word, a version or an address
    r"|(?=.*[:/])([a-z0-9]{,15}[._:/-])*[a-z0-9]{,15}"  # a path, a URL or an image
)
_SCHEME = re.compile(r"(?i)(?:bearer|basic|token) +(?=\S{8})")
_FLAG = re.compile(r"""(?:env-(?:from-)?file[= ]+["']?|(?:-H|--header)[= ]*["']?@)([^\s"']+)""")
_YAML_KEYS = ("env_file", "envs")


def is_plain(value: str) -> bool:
    """Return whether a value looks like a setting, and may mean something else in another place."""
    return _PLAIN.fullmatch(value) is not None


class PrivateFiles:
    """The private ones among a work's `files`, whose secrets it adds to `secrets`.

    `ignored` has the result of `IgnoreRules.ignored_as` for each path. `code` is the work's cells
    and commands, and `outputs` what they have printed.
    """

    def __init__(
        self,
        files: Sequence[Attachment],
        ignored: Mapping[str, str],
        secrets: Secrets,
        *,
        supplied: str,
        code: str,
        outputs: str,
    ) -> None:
        self._secrets, self._supplied, self._code, self._outputs = secrets, supplied, code, outputs
        self.found: dict[Secret, None] = {}
        """The secrets of the private files, in their order."""
        self.staying: set[str] = set()
        """The labels of the plain values that stay, because they also stand elsewhere."""
        self._comments: dict[Attachment, Secret] = {}
        self._whole: dict[Attachment, Secret] = {}
        named = _named_files(files, code)
        for link in (file for file in files if file.is_link):
            if is_variable_file(link.path) or PurePosixPath(link.path).name in named:
                named.add(PurePosixPath(os.fsdecode(link.data)).name)
        files = [file for file in files if not file.is_link]
        self._variable_paths = {
            file.path
            for file in files
            if is_variable_file(file.path) or PurePosixPath(file.path).name in named
        }
        others = [file for file in files if file.path not in self._variable_paths]
        self._public = [file.data for file in others if not ignored[file.path]]
        self._add_variables(file for file in files if file.path in self._variable_paths)
        self._add_ignored([file for file in others if ignored[file.path]], ignored)

    def redacted(self, file: Attachment, kept: Collection[Secret]) -> bytes:
        """Return the content of any of the work's files, with a dummy for each secret."""
        if file in self._whole and self._whole[file] not in kept:
            return _DUMMY_FILE
        if file.path not in self._variable_paths:
            return self._secrets.replace_in_bytes(file.data, kept)
        has_comments = file not in self._comments or self._comments[file] in kept
        edit = partial(self._secrets.replace, kept=kept)
        return VariableFile(file.data).edited(edit, has_comments=has_comments)

    def _add_variables(self, files: Iterable[Attachment]) -> None:
        secrets: dict[str, Secret] = {}
        names: dict[str, set[str]] = {}
        passwords: dict[str, Secret] = {}
        for file in files:
            variables = VariableFile(file.data)
            if variables.text in self._supplied:
                continue
            if variables.without_comments() != variables.text:
                self._comments[file] = Secret(f"the comments in {file.path}")
                self.found[self._comments[file]] = None
            for name, spellings in variables.values():
                secret = Secret(f"the value of {name}" if name else f"a line of {file.path}")
                for spelling in spellings if name or len(spellings[0]) >= MIN_LENGTH else ():
                    # A header's token gets the dummy that the server's variable gets.
                    scheme = _SCHEME.match(spelling)
                    value = spelling[scheme.end() :] if scheme else spelling
                    secrets.setdefault(value, secret)
                    names.setdefault(value, set()).update(filter(None, [name]))
                    # The mark may need the address, but not the password in it.
                    for password in URL_PASSWORD.findall(value):
                        passwords.setdefault(password, Secret(f"the password in {name or 'a URL'}"))
        for value, secret in (passwords | secrets).items():
            if self._is_secret(value, secret.label, names.get(value, ())):
                self.found[self._secrets.add(value, secret, names.get(value, ()))] = None

    def _add_ignored(self, files: Sequence[Attachment], ignored: Mapping[str, str]) -> None:
        counts = Counter(ignored[file.path] for file in files)
        large = {
            name: Secret(f"the files in {name}")
            for name, count in counts.items()
            if count > _MAX_SEARCHED_FILES
        }
        for file in files:
            secret = large.get(ignored[file.path]) or Secret(f"the file {file.path}")
            is_searched = ignored[file.path] not in large and len(file.data) <= _MAX_SEARCHED_BYTES
            if not is_searched or self._add_content(VariableFile(file.data), secret):
                self._whole[file] = secret
                self.found[secret] = None

    def _add_content(self, file: VariableFile, secret: Secret) -> bool:
        """Add what an ignored file shares with the rest. Return whether a dummy replaces it all."""
        text = file.text.strip()
        if not text or (len(text) >= MIN_LENGTH and text in self._supplied):
            return False
        if "\n" not in text and text.isprintable():  # such as a password
            if not self._is_secret(text, secret.label, ()):
                return False
            if len(text) < MIN_LENGTH:
                return True
            self.found[self._secrets.add(text, secret)] = None
            return False
        # A cell may have written or printed it.
        values = [value for _, spellings in file.values() for value in spellings]
        for value in (*map(str.strip, text.split("\n")), *values):
            is_shared = not is_plain(value) and (value in self._code or value in self._outputs)
            if is_shared and value not in self._supplied and not self._is_in_public_file(value):
                self.found[self._secrets.add(value, secret)] = None
        return True

    def _is_secret(self, value: str, label: str, names: Iterable[str]) -> bool:
        """Return whether a value gets a dummy. Note one that stays although it might be secret."""
        is_short = len(value) < MIN_LENGTH
        word = re.compile(_as_word(value))
        is_supplied = word.search(self._supplied) if is_short else value in self._supplied
        if is_supplied or _HARMLESS.fullmatch(value):
            return False
        if not is_plain(value):
            return True
        # In an output, a value that is not short is replaced too.
        text = f"{self._code}\n{self._outputs}" if is_short else self._code
        unassigned = assignment_pattern(names, value).sub("", text) if value in text else ""
        if word.search(unassigned) or self._is_in_public_file(value):
            self.staying.add(label)
            return False
        return True

    def _is_in_public_file(self, value: str) -> bool:
        return any(map(re.compile(_as_word(value).encode(errors="replace")).search, self._public))


def _as_word(value: str) -> str:
    """Return the pattern for a value that is no part of a longer word."""
    # The value comes first, because a pattern that begins with a literal is found much faster.
    literal = re.escape(value)
    return rf"{literal}(?![A-Za-z0-9])(?<!(?<!\\)[A-Za-z0-9]{literal})"


def _named_files(files: Iterable[Attachment], code: str) -> set[str]:
    """Return the names of the files that the work uses for variables or headers."""
    paths = _FLAG.findall(code)
    for file in files:
        name = PurePosixPath(file.path).name
        if len(file.data) > SETTINGS_BYTES_MAX or not name.endswith((".yaml", ".yml", ".sh", FILE)):
            continue
        text = VariableFile(file.data).text
        paths += _FLAG.findall(text)
        with suppress(yaml.YAMLError, tomllib.TOMLDecodeError, RecursionError):  # nothing reads it
            if name == FILE:
                table = tomllib.loads(text)
                lines = "\n".join(strings_in(table.get("headers"))).split("\n")
                paths += [line[1:] for line in lines if line.startswith("@")]
                paths += strings_in(table.get("secrets"))
            elif any(f"{key}:" in text for key in _YAML_KEYS):
                paths += _yaml_paths(text)
    return {PurePosixPath(path.replace("\\", "/")).name for path in paths}


def _yaml_paths(text: str) -> Iterator[str]:
    """Yield the scalars below Compose's `env_file` and Kustomize's `envs`."""
    # Nodes, because Compose has tags of its own, such as !override.
    pending = [(node, False) for node in yaml.compose_all(text, yaml.SafeLoader)]
    visited = set()
    while pending:
        item = node, is_below = pending.pop()
        if item in visited:  # through an alias
            continue
        visited.add(item)
        if isinstance(node, yaml.MappingNode):
            pending += [(child, is_below or key.value in _YAML_KEYS) for key, child in node.value]
        elif isinstance(node, yaml.SequenceNode):
            pending += [(child, is_below) for child in node.value]
        elif is_below:
            yield node.value
