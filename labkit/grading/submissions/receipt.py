"""The receipt in a handed-in archive: the marks that the student was shown.

A student can forge it, so it never earns points. A difference from it is a reason for review.
"""

from __future__ import annotations

import json
import unicodedata
from dataclasses import asdict, dataclass, field
from datetime import UTC, datetime

from labkit.base.errors import InvalidParameter
from labkit.base.version import __version__
from labkit.grading.submissions.variants import parse_variants
from labkit.records.course.judged_by import JudgedBy
from labkit.records.labs.incident_records import VariantRecord

RECEIPT_FILE = "labkit-receipt.json"
PROGRESS_FILE = "labkit-progress.json"
MAX_RECORD_BYTES = 1 << 20
_MAX_POINTS = 1e9


@dataclass(frozen=True)
class Receipt:
    """The points of the visible checks. `score` is None if the archive could not be graded."""

    score: float | None = None
    max: float = 0.0
    executables: tuple[str, ...] | None = field(default=None, repr=False, compare=False)
    """The packed files that were executable, or None if the receipt does not list them."""
    last_check: dict[str, float] = field(default_factory=dict, repr=False, compare=False)
    """The points of each check in the student's own lab, by name."""
    hints: dict[str, int] | None = field(default=None, repr=False, compare=False)
    """The number of hints that the student has read, by check. They cost no points."""
    variants: dict[str, VariantRecord] = field(default_factory=dict, repr=False, compare=False)
    """The variant of each incident in the student's lab."""
    drawn_seed: int | None = field(default=None, repr=False, compare=False)
    """The seed that the student's copy of the course drew, if it drew one."""
    judged_by: JudgedBy = field(default=JudgedBy(labkit=__version__), repr=False, compare=False)
    """What gave `score`."""
    replayed: str = field(default="notebook", repr=False, compare=False)
    """Which file the grader replays: the "notebook", or the "transcript" beside it."""

    def encode(self) -> bytes:
        packed_at = datetime.now(UTC).isoformat(timespec="seconds")
        fields = {**asdict(self), "packed_at": packed_at}
        fields |= fields.pop("judged_by")
        return json.dumps(fields, indent=1).encode()

    @classmethod
    def parse(cls, data: bytes) -> Receipt:
        """Parse an untrusted receipt. Raises InvalidParameter."""
        try:
            fields = json.loads(data)
            score = None if fields["score"] is None else _points(fields["score"])
            paths = fields.get("executables")
            if paths is not None:
                paths = tuple(unicodedata.normalize("NFC", path) for path in paths)
            checked = dict(fields.get("last_check", {}))
            last_check = {name: _points(points) for name, points in checked.items()}
            hints = fields.get("hints")
            if hints is not None:
                hints = {name: int(_points(count)) for name, count in dict(hints).items()}
            variants = parse_variants(fields.get("variants", {}))
            seed = fields.get("drawn_seed")
            seed = None if seed is None else int(seed)
            maximum, judged_by = _points(fields["max"]), JudgedBy.parse(fields)
            replayed = "transcript" if fields.get("replayed") == "transcript" else "notebook"
            return cls(
                score, maximum, paths, last_check, hints, variants, seed, judged_by, replayed
            )
        except (ValueError, LookupError, TypeError, OverflowError, RecursionError):
            raise InvalidParameter(f"{RECEIPT_FILE} is damaged") from None


def _points(value: float) -> float:
    if not 0 <= value < _MAX_POINTS:
        raise ValueError(value)
    return float(value)
