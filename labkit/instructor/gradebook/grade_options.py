"""The options of `labkit grade`."""

from __future__ import annotations

import re
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path

from labkit.client.selection import Selection


@dataclass(frozen=True, slots=True, kw_only=True)
class Options:
    """The parsed options of `labkit grade`."""

    selection: Selection
    """The instructor's own lab."""
    exercise: Path
    submissions: Path
    out: Path
    jobs: int
    resume: bool
    timeout_s: float
    seed: int | None
    """The seed, or None to use each notebook's own."""
    seeds_differ: bool
    in_own_kernel: bool
    force: bool
    roster: Path | None = None
    due: str = ""
    scheduler: str = ""
    adapts_jobs: bool = False
    """Whether more than `jobs` notebooks may run while the machine has room."""
    is_sample: bool = False
    kernel: str = ""


def parse_due(text: str) -> str:
    """Return a deadline in ISO format. It includes the whole day or minute that it names."""
    if re.fullmatch(r"\d{4}-\d\d-\d\d([ T]\d\d:\d\d(:\d\d)?)?", text):
        with suppress(ValueError):
            return str(datetime.fromisoformat(text + "0000-00-00 23:59:59"[len(text) :]))
    raise ValueError("expected a time such as 2026-11-03 23:59")
