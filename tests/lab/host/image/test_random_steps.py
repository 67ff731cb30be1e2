"""No file vanishes from an image, whatever its steps did to the folders."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.seed import SEED

HERE = Path(__file__).parent
SEEDS = 250 if os.environ.get("HYPOTHESIS_PROFILE") == "explores" else 15
FIRST = (SEED - 1) * SEEDS
pytestmark = [
    pytest.mark.root,
    pytest.mark.skipif(shutil.which("unshare") is None, reason="unshare is not installed"),
]


def test_the_layers_of_random_steps_hold_what_the_containers_saw():
    """A folder that was made anew, and changed again later, keeps its other files."""
    result = subprocess.run(
        ["unshare", "-m", sys.executable, HERE / "random_steps.py", str(FIRST), str(FIRST + SEEDS)],
        env=os.environ | {"PYTHONPATH": str(HERE.parents[3])},
        capture_output=True, text=True, check=False,
    )  # fmt: skip
    assert result.returncode == 0, result.stderr[-3000:]
