"""The options of a directory's last run, with which the review page grades a later download.

With another seed or time limit, the whole class would be replayed, and might get other marks.
"""

from __future__ import annotations

import json
from dataclasses import asdict, dataclass, field
from pathlib import Path

from labkit.base.errors import InvalidParameter
from labkit.base.files.stored_file import replace_file
from labkit.instructor.gradebook.grade_options import Options

_FILE = "grader/options.json"


@dataclass(frozen=True)
class LastOptions:
    """The directory of the exercise or exam, and the flags of `labkit grade` that decide marks."""

    exercise: str = ""
    flags: list[str] = field(default_factory=list)


def save_options(options: Options, exercise: Path) -> None:
    """Store a run's options with its grades. Raises OSError."""
    seed = "each" if options.seeds_differ else options.seed
    values = {"seed": seed, "timeout": options.timeout_s or None, "kernel": options.kernel or None}
    flags = [f"--{name}={value}" for name, value in values.items() if value is not None]
    replace_file(options.out / _FILE, json.dumps(asdict(LastOptions(str(exercise), flags))))


def load_options(out: Path) -> LastOptions:
    """Return the options that are stored with some grades, if any. Raises InvalidParameter."""
    try:
        return LastOptions(**json.loads((out / _FILE).read_bytes()))
    except FileNotFoundError:
        return LastOptions()
    except (ValueError, TypeError):
        raise InvalidParameter(
            f"{out / _FILE} is damaged", hint="run labkit grade once, which writes it again"
        ) from None
