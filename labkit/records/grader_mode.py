"""The one place that decides whether this process runs for a grader or for a learner.

labkit's own grader replays each notebook in a sandbox, and sets `VARIABLE` for every process in it.
nbgrader uses ordinary kernels, and sets a variable of its own.
"""

from __future__ import annotations

import os

VARIABLE = "LABKIT_GRADING"


def is_grading() -> bool:
    """Return whether this process runs in the sandbox of labkit's grader."""
    return bool(os.getenv(VARIABLE))


def is_nbgrader_running() -> bool:
    """Return whether nbgrader started this kernel, to grade or to validate."""
    return bool(os.getenv("NBGRADER_EXECUTION"))
