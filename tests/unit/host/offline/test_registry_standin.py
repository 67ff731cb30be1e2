"""The stand-in for registry that labkit's own server lives in."""

import subprocess
import sys
from pathlib import Path

import pytest

import labkit
from labkit.host.offline.standins.tools import registry_modules

pytestmark = pytest.mark.long

ASK = """
import sys, labkit.daemon.api.registry.__main__
print(*(found.__file__ for name, found in sys.modules.items() if name.split(".")[0] == "labkit"))
"""


def test_the_server_finds_everything_that_it_imports() -> None:
    result = subprocess.run([sys.executable, "-c", ASK], capture_output=True, text=True, check=True)
    home = Path(labkit.__file__).parents[1]
    needed = {str(Path(path).relative_to(home)) for path in result.stdout.split()}
    assert needed <= set(registry_modules())
    assert "labkit/daemon/api/registry/app.py" in needed
