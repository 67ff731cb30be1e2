"""The record of a chapter's run, and the file that keeps it for the next build of the site."""

from __future__ import annotations

import gzip
import hashlib
import json
from dataclasses import asdict, dataclass, field
from pathlib import Path

from labkit.base.files.stored_file import replace_file
from labkit.base.types import JsonDict
from labkit.base.version import __version__
from labkit.records.course.markup import source_of
from labkit.records.course.notebook_file import read_document
from labkit.records.course.recorded_base import checks_file

_FORMAT = "3"
"""Runs of the first format have the names of the machine that made them."""


@dataclass(frozen=True, slots=True)
class Moment:
    """A snapshot of a view after a cell, with the messages that it sent since the previous one.

    Each message is paired with its time of arrival, in seconds.
    """

    cell: str
    snapshot: JsonDict
    messages: list[tuple[float, JsonDict]]


@dataclass(slots=True)
class Run:
    """What a notebook showed. `outputs` and `commands` are by cell ID, `views` by widget ID.

    An output is a MIME bundle under `data`, with its `metadata`, or a stream's `text`.
    """

    date: str
    outputs: dict[str, list[JsonDict]] = field(default_factory=dict)
    commands: dict[str, list[str]] = field(default_factory=dict)
    views: dict[str, list[Moment]] = field(default_factory=dict)


def has_changed(before: JsonDict, after: JsonDict) -> bool:
    """Return whether a view shows something new, apart from gauges, clocks and the host's load."""
    old, new = before["layouts"][-1]["state"], after["layouts"][-1]["state"]
    if "change" in new:  # the view itself says what has changed
        return bool(new["change"] != old.get("change"))
    return bool(before["text"] != after["text"])


def _code_digest(notebook: Path) -> str:
    """Return a digest of what decides a run. A chapter's text can change without a new one."""
    cells = read_document(notebook)["cells"]
    code = [[cell.get("id"), source_of(cell)] for cell in cells if cell["cell_type"] == "code"]
    checks = checks_file(notebook)
    code.append([__version__, _FORMAT, checks.read_text("utf-8") if checks.exists() else ""])
    return hashlib.sha256(json.dumps(code).encode()).hexdigest()


def keep_run(run: Run, notebook: Path, directory: Path) -> None:
    """Store a notebook's run in `directory`. Raises OSError."""
    record = json.dumps({"digest": _code_digest(notebook), **asdict(run)})
    directory.mkdir(parents=True, exist_ok=True)
    replace_file(directory / f"{notebook.stem}.json.gz", gzip.compress(record.encode(), 3))


def kept_run(notebook: Path, directory: Path) -> Run | None:
    """Return a notebook's stored run, unless its code, its checks or labkit's version differ."""
    try:
        record = json.loads(gzip.decompress((directory / f"{notebook.stem}.json.gz").read_bytes()))
    except (OSError, EOFError, ValueError):
        return None
    if record.pop("digest") != _code_digest(notebook):
        return None
    views = {}
    for widget, moments in record.pop("views").items():
        views[widget] = [Moment(**moment) for moment in moments]
    return Run(**record, views=views)
