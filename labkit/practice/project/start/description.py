"""What is known of an application and what is not, and the labkit.toml that says both.

An unfinished file begins with a checksum of the rest. While that holds, nobody has edited the file,
and `project start` may replace it.
"""

from __future__ import annotations

import json
import re
from dataclasses import dataclass, field
from pathlib import Path
from textwrap import fill
from typing import Any

from labkit.base.errors import Conflict, SystemFailure
from labkit.base.files.written_files import WrittenFiles, content_hash
from labkit.base.output.sanitize import for_terminal
from labkit.load.application import EXAMPLES, FILE, parse_application

STAND_INS = {"image": "app", "service": "app", "port": 80, "health": "/"}
"""Values for the required keys, with which the others can be validated before these are known."""
_HEADING = "# What labkit's project checks and `labkit load` need to know of this application.\n"
_UNFINISHED = "# Unfinished ({}). Until you edit it, `labkit project start` writes it again.\n"
_CHECKSUM = re.compile(rb"# Unfinished \((\w{12})\)[^\n]*\n(.*)", re.DOTALL)
_COMMENTS = {
    "image": "the name of its image, in manifests and stack files",
    "service": "the service or workload that runs the image",
    "port": "the port on which that answers HTTP",
    "health": "a path that it answers with status 200",
    "entry": "the service that visitors reach",
    "store": "the services, or the directory, that keep its data",
    "setup": "the requests that come first",
    "write": "the request that writes. {{id}} is new each time",
    "read": "the request that shows that write",
}
_LINE_MAX = 90


@dataclass
class Description:
    """The keys of labkit.toml that were stated, answered or seen, and why others are missing."""

    facts: dict[str, Any] = field(default_factory=dict)
    gaps: list[tuple[str, str]] = field(default_factory=list)
    """Each key that is unknown or in doubt, with a sentence that says why."""

    def lacks(self, key: str, reason: str) -> None:
        if (key, reason) not in self.gaps:
            self.gaps.append((key, reason))

    @property
    def text(self) -> str:
        """The file, in which what is not known is a comment."""
        blocks = []
        for key in EXAMPLES:
            if key in self.facts:
                comment = f"# {_COMMENTS[key]}\n" if key in _COMMENTS else ""
                blocks.append(f"{comment}{key} = {_value(self.facts[key])}\n")
            reasons = [reason for name, reason in self.gaps if name == key]
            blocks += [_comment(f"Not known: {reason}") for reason in reasons]
            if reasons and key not in self.facts:
                example = EXAMPLES[key].partition(", [")[0]  # the first of several
                blocks.append(f"# {key} = {example}\n")
        text = f"{_HEADING}\n{''.join(blocks)}"
        if self.gaps and "write" not in self.facts:  # a recording is not made twice
            return _UNFINISHED.format(content_hash(text.encode())[:12]) + text
        return text


def _comment(text: str) -> str:
    line = for_terminal(" ".join(text.split()))
    return (
        fill(line, 100, initial_indent="# ", subsequent_indent="# ", break_on_hyphens=False) + "\n"
    )


def _value(value: object) -> str:
    """Return TOML with a line for each request. tomli-w would escape every quote of their JSON."""
    text = _inline(value)
    if isinstance(value, list) and len(text) > _LINE_MAX:
        return "[\n" + "".join(f"  {_inline(item)},\n" for item in value) + "]"
    return text


def _inline(value: object) -> str:
    if isinstance(value, list):
        return f"[{', '.join(map(_inline, value))}]"
    if isinstance(value, dict):
        pairs = (
            f"{key if re.fullmatch(r'[A-Za-z0-9_-]+', key) else _inline(key)} = {_inline(item)}"
            for key, item in value.items()
        )
        return f"{{{', '.join(pairs)}}}"
    is_literal = isinstance(value, str) and "'" not in value and value.isprintable()
    if is_literal and re.search(r'["\\]', str(value)):
        return f"'{value}'"
    return json.dumps(value, ensure_ascii=False).replace("\x7f", "\\u007f")


def unedited_text(directory: Path) -> bytes | None:
    """Return the file if it is an unfinished one of ours, as we wrote it."""
    path = directory / FILE
    try:
        if path.is_symlink() or not path.is_file():
            return None
        with path.open("rb") as file:
            data = file.read(1 << 20).replace(b"\r\n", b"\n")
    except OSError:
        return None
    match = _CHECKSUM.fullmatch(data)
    return data if match and content_hash(match[2])[:12] == match[1].decode() else None


def save(description: Description, directory: Path) -> None:
    """Write labkit.toml, unless the user has one by now. Raises LabkitError."""
    parse_application(STAND_INS | description.facts, directory)
    earlier = unedited_text(directory)
    files = WrittenFiles(directory, [(FILE, content_hash(earlier))] if earlier else [])
    data = description.text.encode(errors="replace")
    try:
        if not files.write(FILE, data):
            name = files.free_name(FILE)
            files.write(name, data)
            raise Conflict(
                f"{directory / FILE} was written meanwhile, and stays as it is",
                hint=f"compare it with {name}",
            )
    except OSError as error:
        raise SystemFailure(
            f"cannot write {directory / FILE}: {error.strerror}",
            hint="check its permissions, and the free space on the disk",
        ) from error
