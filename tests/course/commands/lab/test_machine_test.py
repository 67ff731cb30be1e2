"""`labkit doctor --course` passes here, and leaves nothing but its report."""

import os
import signal
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import pytest

from labkit.base.polling import wait_until

pytestmark = [pytest.mark.namespaces, pytest.mark.slow]


@pytest.mark.timeout(1200)
def test_the_whole_run_passes_and_leaves_only_its_report(tmp_path):
    with tempfile.TemporaryDirectory() as directory:  # short enough for sockets
        places = {"HOME": tmp_path, "LABKIT_HOME": tmp_path / "lab", "TMPDIR": directory}
        process = subprocess.run(
            [sys.executable, "-m", "labkit.cli", "doctor", "--course", "-o", "report"],
            cwd=tmp_path,
            env=os.environ | {name: str(path) for name, path in places.items()},
            capture_output=True,
            text=True,
            check=False,
        )
        assert process.returncode == 0, process.stdout + process.stderr
        assert not list(Path(directory).iterdir())
    assert [path.name for path in tmp_path.glob("[!.]*")] == ["report"]
    report = (tmp_path / "report").read_text()
    assert " 0 failed" in report
    assert "untouched exercise: 0 of" in report
    assert "alpine" in report.partition("Real images:")[2].partition("==")[0]
    assert directory not in report
    assert socket.gethostname() not in report.split()


@pytest.mark.parametrize(("number", "status"), [(signal.SIGINT, 130), (signal.SIGKILL, -9)])
def test_a_run_that_is_stopped_while_it_fetches_images_leaves_no_lab(tmp_path, number, status):
    with tempfile.TemporaryDirectory() as directory:
        with subprocess.Popen(
            [sys.executable, "-m", "labkit.cli", "doctor", "--course", "04.1"],
            cwd=tmp_path,
            env=os.environ | {"TMPDIR": directory, "LABKIT_HOME": str(tmp_path / "lab")},
            # A background job inherits an ignored SIGINT.
            preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),
        ) as process:
            hosts = "*/home/lessons/*/hosts/*/anchor.json"
            has_begun = wait_until(lambda: any(Path(directory).glob(hosts)), 120, every_s=0.2)
            time.sleep(2)
            process.send_signal(number)
        assert has_begun
        assert process.returncode == status
        assert wait_until(lambda: not any(Path(directory).iterdir()), 60, every_s=0.2)
