"""The seed of the tests' random choices. It is fixed, so that a pass means the same every day."""

import os

from labkit.lessons.copy.copy_seed import SEED_FILE

SEED = int(os.environ.get("LABKIT_TEST_SEED", "1"))
COPY_SEED = 1_000_692_000
"""A seed that a copy could draw. In the levels before an incident, it selects the names of 0."""


def with_copy_seed(folder):
    """Return the directory for a new course copy, which then has COPY_SEED and draws none."""
    (folder / SEED_FILE).parent.mkdir(parents=True, exist_ok=True)
    (folder / SEED_FILE).write_text(f"{COPY_SEED}\n")
    return folder
