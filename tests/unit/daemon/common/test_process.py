from __future__ import annotations

import json
import os
import socket
import stat
import threading
from pathlib import Path

import pytest

from labkit.base.errors import InvalidParameter, SystemFailure
from labkit.base.lab.paths import LabPaths
from labkit.base.version import __version__
from labkit.client.version_skew import find_version_skew
from labkit.daemon.common import daemonize, sockets


def test_a_second_daemon_of_a_lab_names_the_running_one(lab_paths: LabPaths) -> None:
    lock = daemonize.take_lock(lab_paths)
    with (
        sockets.listen_unix(lab_paths.docker_socket),
        pytest.raises(daemonize.AlreadyRunning, match=f"pid {os.getpid()}") as caught,
    ):
        daemonize.take_lock(lab_paths)
    assert caught.value.exit_code == 0
    os.close(lock)
    os.close(daemonize.take_lock(lab_paths))


def test_a_daemon_that_is_ending_is_waited_for(lab_paths: LabPaths) -> None:
    lock = daemonize.take_lock(lab_paths)
    threading.Timer(0.05, os.close, (lock,)).start()
    os.close(daemonize.take_lock(lab_paths))


def test_the_pid_file_records_pid_start_time_and_version(lab_paths: LabPaths) -> None:
    daemonize.write_pid(lab_paths)
    record = json.loads(lab_paths.pid_file.read_text())
    assert record["pid"] == os.getpid()
    assert record["version"] == __version__
    assert find_version_skew(lab_paths) is None
    assert record["start_ticks"] == daemonize.process_start_ticks(os.getpid())
    daemonize.remove_runtime_files(lab_paths)
    assert not lab_paths.pid_file.exists()


def test_the_start_time_of_a_missing_process_raises() -> None:
    with pytest.raises(ProcessLookupError):
        daemonize.process_start_ticks(2**22 + 1)


def test_a_socket_is_created_with_mode_600(short_tmp: Path) -> None:
    path = short_tmp / "d.sock"
    with sockets.listen_unix(path):
        assert stat.S_IMODE(path.stat().st_mode) == 0o600
        assert sockets.is_listening(path)
        assert [entry.name for entry in short_tmp.iterdir()] == ["d.sock"]


def test_a_stale_socket_is_replaced_and_a_living_one_is_not(short_tmp: Path) -> None:
    path = short_tmp / "d.sock"
    sockets.listen_unix(path).close()
    assert path.exists()
    with sockets.listen_unix(path):
        inode = path.stat().st_ino
        with pytest.raises(SystemFailure, match="another program is listening there"):
            sockets.listen_unix(path)
        assert path.stat().st_ino == inode


@pytest.mark.chown
def test_a_socket_can_be_opened_to_a_group(short_tmp: Path) -> None:
    path = short_tmp / "d.sock"
    with sockets.listen_unix(path, gid=sockets.group_id("1")):
        file_stat = path.stat()
        assert stat.S_IMODE(file_stat.st_mode) == 0o660
        assert file_stat.st_gid == 1


def test_a_group_that_does_not_exist_is_refused() -> None:
    with pytest.raises(InvalidParameter, match="there is no group"):
        sockets.group_id("no-such-group-here")


def test_a_missing_directory_is_reported(short_tmp: Path) -> None:
    with pytest.raises(SystemFailure, match="cannot listen on"):
        sockets.listen_unix(short_tmp / "nowhere" / "d.sock")


def test_a_socket_with_a_full_backlog_counts_as_listening(short_tmp: Path) -> None:
    path = short_tmp / "d.sock"
    with socket.socket(socket.AF_UNIX) as busy, socket.socket(socket.AF_UNIX) as first:
        busy.bind(str(path))
        busy.listen(0)
        first.connect(str(path))
        assert sockets.is_listening(path)
