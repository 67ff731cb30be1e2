"""A daemon that is slow to answer is not reported as stopped."""

from __future__ import annotations

import json
import signal
import subprocess
import sys

import pytest

from tests.lab.conftest import private_lab


def test_status_waits_for_a_busy_daemon() -> None:
    command = [sys.executable, "-m", "labkit.cli", "status", "--json"]
    with private_lab() as lab:
        lab.process.send_signal(signal.SIGSTOP)
        with subprocess.Popen(command, env=lab.env, stdout=subprocess.PIPE) as status:
            try:
                with pytest.raises(subprocess.TimeoutExpired):
                    status.wait(4)
            finally:
                lab.process.send_signal(signal.SIGCONT)
            assert json.load(status.stdout)["running"]
