"""Tests of the system calls that labkit wraps because some builds of Python lack them."""

from __future__ import annotations

import errno
import os
import signal
import subprocess
from pathlib import Path

import pytest

from labkit.base.linux.syscalls import copy_file_range, memfd_create, pidfd_open, pidfd_send_signal


@pytest.mark.pidfd
def test_a_pidfd_signals_its_process_until_that_is_reaped() -> None:
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as process:
        pidfd = pidfd_open(process.pid)
        try:
            assert not os.get_inheritable(pidfd)
            pidfd_send_signal(pidfd, signal.SIGKILL)
            assert process.wait() == -signal.SIGKILL
            with pytest.raises(ProcessLookupError):
                pidfd_send_signal(pidfd, 0)
        finally:
            os.close(pidfd)


@pytest.mark.pidfd
def test_a_huge_pid_is_not_truncated_to_another_process() -> None:
    with pytest.raises(OSError, match="pidfd_open") as raised:
        pidfd_open((1 << 32) + os.getpid())
    assert raised.value.errno == errno.EINVAL


def test_a_memfd_holds_data_and_is_not_inherited() -> None:
    with open(memfd_create("test"), "r+b", buffering=0) as file:
        file.write(b"data")
        assert os.pread(file.fileno(), 9, 0) == b"data"
        assert not os.get_inheritable(file.fileno())


def test_copy_file_range_advances_both_files(tmp_path: Path) -> None:
    (tmp_path / "source").write_bytes(b"12345")
    with open(tmp_path / "source", "rb") as source, open(tmp_path / "target", "wb") as target:
        counts = [copy_file_range(source.fileno(), target.fileno(), 3) for _ in range(3)]
    assert counts == [3, 2, 0]
    assert (tmp_path / "target").read_bytes() == b"12345"
