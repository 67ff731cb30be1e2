"""Grading begins soon: what no notebook needs is not imported."""

import subprocess
import sys

import pytest

pytestmark = pytest.mark.long

_SCRIPT = """
import sys
from labkit.grading.papermill_engine import register
register()
import nbformat
nbformat.validate(nbformat.v4.new_notebook())
print("lark" in sys.modules, "rfc3987_syntax" in sys.modules)
"""


def test_notebooks_are_validated_without_parsers_of_addresses():
    result = subprocess.run(
        [sys.executable, "-c", _SCRIPT], capture_output=True, text=True, timeout=120, check=True
    )
    assert result.stdout == "False False\n"
