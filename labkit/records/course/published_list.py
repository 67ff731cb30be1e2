"""The list of a published course's files, against which a student's labkit verifies them.

It detects damage on the way. It is no signature: it comes from the same place as the files.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from unicodedata import normalize

from labkit.base.errors import InvalidParameter
from labkit.base.files.text_files import read_settings
from labkit.base.files.written_files import content_hash
from labkit.base.output.listing import abbreviate
from labkit.base.output.sanitize import for_terminal
from labkit.base.version import __version__

LIST_FILE = "published.json"
"""In .course."""
PUBLISHED_RECORD = ".labkit-published.json"
"""Beside .course: the hash of each file that publishing wrote, and may therefore replace."""
_FORMAT = 1
_MAX_NAMED = 5
_REPUBLISH = "ask the instructor to publish again, and to follow what that command says about git"


def list_text(files: Mapping[str, Path]) -> str:
    """Return the list of these files."""
    hashes = {name: content_hash(path.read_bytes()) for name, path in files.items()}
    scripts = [name for name, path in files.items() if path.stat().st_mode & 0o100]
    record = {"format": _FORMAT, "labkit": __version__, "files": hashes, "executable": scripts}
    return json.dumps(record, indent=1) + "\n"


def written_hashes(folder: Path) -> dict[str, str]:
    """Return the hashes of what publishing wrote in `folder`, or in the original of that clone."""
    record = folder / PUBLISHED_RECORD
    return read_settings(record.read_bytes(), str(record)) if record.exists() else {}


def minor_version(version: str) -> list[int]:
    """Return the first two numbers of a version of labkit."""
    return [int(number) for number in re.findall(r"\d+", version)[:2]]


def read_list(path: Path) -> tuple[dict[str, str], set[str]]:
    """Return the files' hashes and the executable files.

    Raises InvalidParameter if the list is damaged, or the course needs a newer labkit.
    """
    try:
        record = json.loads(path.read_bytes())
        version = record["labkit"]
        if record["format"] <= _FORMAT and minor_version(version) <= minor_version(__version__):
            return dict(record["files"].items()), set(record["executable"])
    except (ValueError, KeyError, TypeError, AttributeError, RecursionError):
        raise InvalidParameter(f"the course's {LIST_FILE} is damaged", hint=_REPUBLISH) from None
    raise InvalidParameter(
        f"the course needs a newer labkit: it was published with {str(version)[:20]!r}, "
        f"and this is {__version__}",
        hint="upgrade labkit, and open the course again",
    )


def verified_files(files: Mapping[str, Path]) -> Iterator[tuple[str, bytes, int]]:
    """Yield the name, content and mode of each listed file, and of the list, as published.

    That undoes a conversion of line endings, and a zip file's loss of modes. Raises
    InvalidParameter at the end if a file is missing or otherwise changed.
    """
    hashes, scripts = read_list(files[LIST_FILE])
    arrived = {normalize("NFC", name): path for name, path in files.items()}  # macOS decomposes
    problems = []
    for name, expected in hashes.items():
        path = arrived.get(normalize("NFC", name))
        if path is None:
            problems.append(f"{name} is missing")
            continue
        for data in _line_ending_variants(path.read_bytes()):
            if content_hash(data) == expected:
                yield name, data, 0o755 if name in scripts else 0o644
                break
        else:
            problems.append(f"{name} was changed")
    if problems:
        details = for_terminal(abbreviate(problems, _MAX_NAMED))
        raise InvalidParameter(f"the course is not as it was published: {details}", hint=_REPUBLISH)
    yield LIST_FILE, files[LIST_FILE].read_bytes(), 0o644


def _line_ending_variants(data: bytes) -> Iterator[bytes]:
    yield data
    unix = data.replace(b"\r\n", b"\n")
    yield unix
    yield unix.replace(b"\n", b"\r\n")
