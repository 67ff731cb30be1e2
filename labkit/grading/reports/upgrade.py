"""Reading what 0.9.0 and earlier stored in a directory of grades."""

from __future__ import annotations

import json
import re
from collections.abc import Callable
from pathlib import Path
from typing import Any

from labkit.base.files.written_files import WrittenFiles, content_hash

UNNAMED_RELEASE = "0.9.0 or earlier"
"""The release of a stored result that names none."""
_OUTPUTS = ("*.csv", "*.xlsx", "reports/*", "notebooks/*")
_KINDS_BY_PHRASE = {
    "earns less than with labkit": "earlier_mark",
    "the same code, character for character": "same_code",
    "has the code of the exercise's own solution": "solution",
    "the receipt shows": "mismatch",
    "the saved %check shows": "mismatch",
}
_FALL = re.compile(r"earns less than with labkit 0.8.0, which gave (\S+) to the same files")


def upgraded_result(stored: dict[str, Any]) -> dict[str, Any]:
    """Return the fields of a stored `Result` as today's labkit would have written them."""
    fields = dict(stored)
    if "review_kinds" not in fields:
        fields["review_kinds"] = [_kind_of(reason) for reason in fields.get("review", ())]
    old, new = fields.pop("earlier_score", None), fields.get("score")
    if None not in (old, new) and old != new:
        fields["changes"] = [{"old": old, "new": new, "cause": "labkit was upgraded from 0.8.0"}]
    return fields


def _kind_of(reason: str) -> str:
    kinds = (kind for phrase, kind in _KINDS_BY_PHRASE.items() if phrase in reason)
    return next(kinds, "other")


def upgraded_reason(reviewed: str) -> str:
    """Return a reason that marks.json settles in today's words, so that it stays settled."""
    return _FALL.sub(r"the same files got \1 before", reviewed)


def upgrade_ledger(files: WrittenFiles, out: Path, has_results: Callable[[], bool]) -> None:
    """Record in a new ledger what written.json lists. The first release kept no such list."""
    try:
        stored = json.loads((out / "grader" / "written.json").read_text("utf-8"))
        digests = {str(name): str(digest) for name, digest in stored.items()}
    except (OSError, ValueError, AttributeError):
        digests = _adopt_outputs(out) if has_results() else {}
    for name, digest in digests.items():
        files.record(name, digest)


def _adopt_outputs(out: Path) -> dict[str, str]:
    """Return the digests of unrecorded outputs, after a backup: any may have been edited."""
    backups, digests = WrittenFiles(out / "grader" / "earlier"), {}
    for pattern in _OUTPUTS:
        for path in filter(Path.is_file, out.glob(pattern)):
            name, data = path.relative_to(out).as_posix(), path.read_bytes()
            if backups.write(name, data, mode=0o600):
                digests[name] = content_hash(data)
    return digests
