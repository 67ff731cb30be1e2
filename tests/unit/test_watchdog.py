"""A test that survives its timeout does not hold up the run."""

import subprocess
import sys

import pytest

HANGS = """
import threading

def test_cleanup():
    try:
        threading.Event().wait()
    finally:
        threading.Event().wait()

def test_thread():
    threading.Thread(target=threading.Event().wait).start()
"""


@pytest.mark.slow
@pytest.mark.parametrize("name", ["cleanup", "thread"])
def test_a_hang_ends_with_the_stacks(name, tmp_path, pytestconfig):
    (tmp_path / "test_hangs.py").write_text(HANGS)
    command = [
        sys.executable,
        "-m",
        "pytest",
        "-p",
        "tests.support.plugins.watchdog",
        "--timeout=2",
        "-k",
        name,
    ]
    process = subprocess.run(
        [*command, tmp_path], cwd=pytestconfig.rootpath, capture_output=True, text=True
    )
    assert process.returncode == 1
    assert "Timeout (0:00:03)!" in process.stderr
