"""Starting the daemon on demand: once, detached, and with its last words when it fails."""

from __future__ import annotations

import contextlib
import errno
import os
import signal
import sys
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from labkit.base.errors import SystemFailure, Unavailable
from labkit.base.lab.paths import LabPaths
from labkit.client import ensure_daemon, is_daemon_running
from labkit.client.spawn import run_module

pytestmark = pytest.mark.long

PYTHON = sys.executable  # the tests put something else in its place
# A stand-in for `python -m labkit.daemon`: notes its pid, then answers every ping.
SERVING = """
import os, socket, sys
run = os.environ["LABKIT_RUN"]
with open(run + "/pids", "a") as file:
    file.write(f"{os.getpid()} {os.getsid(0)} {sys.argv[4:]}\\n")
listener = socket.socket(socket.AF_UNIX)
listener.bind(run + "/docker.sock")
listener.listen()
while True:
    connection, _ = listener.accept()
    connection.recv(4096)
    connection.sendall(b"HTTP/1.1 200 OK\\r\\nApi-Version: 1.50\\r\\nContent-Length: 0\\r\\n\\r\\n")
    connection.close()
"""


@pytest.fixture
def stand_in(short_tmp: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """A program in Python's place; what it started is ended afterwards."""
    program = short_tmp / "python"
    monkeypatch.setattr("labkit.client.spawn.sys.executable", str(program))
    yield program
    pids = short_tmp / "run" / "pids"
    for line in pids.read_text().splitlines() if pids.exists() else ():
        with contextlib.suppress(ProcessLookupError):
            os.kill(int(line.split()[0]), signal.SIGKILL)


def _write(program: Path, text: str) -> None:
    program.write_text(f"#!{PYTHON}\n{text}")
    program.chmod(0o755)


def test_two_callers_start_one_daemon(stand_in: Path, lab_paths: LabPaths) -> None:
    _write(stand_in, SERVING)
    assert not is_daemon_running(lab_paths)
    callers = [
        threading.Thread(
            target=ensure_daemon, args=(lab_paths,), kwargs={"wait_s": 20, "options": ["--x"]}
        )
        for _ in range(4)
    ]
    for caller in callers:
        caller.start()
    for caller in callers:
        caller.join()
    assert is_daemon_running(lab_paths)
    (line,) = (lab_paths.run / "pids").read_text().splitlines()
    pid, session, options = line.split(maxsplit=2)
    assert pid == session, "the daemon must not hear its starter's terminal"
    assert options == "['--x']"


def test_the_output_of_a_daemon_that_exits_at_startup_is_shown(
    stand_in: Path, lab_paths: LabPaths
) -> None:
    _write(stand_in, "raise SystemExit('no namespaces for you')")
    with pytest.raises(Unavailable, match="ended while starting:\n  no namespaces for you"):
        ensure_daemon(lab_paths, wait_s=20)


def test_a_full_disk_is_named_although_the_daemon_could_not_write_that_down(
    stand_in: Path, lab_paths: LabPaths, monkeypatch: pytest.MonkeyPatch
) -> None:
    _write(stand_in, "raise SystemExit(1)")
    lab_paths.daemon_log.write_text("yesterday's trouble\n")

    def exceed_quota(*_: int) -> None:
        raise OSError(errno.EDQUOT, os.strerror(errno.EDQUOT))

    monkeypatch.setattr(os, "posix_fallocate", exceed_quota)
    with pytest.raises(Unavailable, match=r"the disk is full \(no space left"):
        ensure_daemon(lab_paths, wait_s=20)


def test_waiting_for_an_unresponsive_daemon_times_out(stand_in: Path, lab_paths: LabPaths) -> None:
    _write(
        stand_in,
        "import os, time\n"
        "open(os.environ['LABKIT_RUN'] + '/pids', 'w').write(f'{os.getpid()} 0 x')\n"
        "time.sleep(60)",
    )
    with pytest.raises(Unavailable, match=r"did not answer within 0\.5 s"):
        ensure_daemon(lab_paths, wait_s=0.5)


def test_the_wait_is_extended_and_reported_while_the_daemon_copies_its_disk(
    stand_in: Path, lab_paths: LabPaths, capsys: pytest.CaptureFixture[str]
) -> None:
    copying = (
        "import fcntl, os, time\n"
        "with open(os.environ['LABKIT_RUN'] + '/copying', 'w') as file:\n"
        "    print('copying', end='', file=file, flush=True)\n"
        "    fcntl.flock(file, fcntl.LOCK_EX)\n"
        "    time.sleep(3)\n"
    )
    _write(stand_in, copying + SERVING)
    ensure_daemon(lab_paths, wait_s=2)
    assert capsys.readouterr().err == "labkit: copying …\n"


def test_a_finished_copy_is_reported_and_an_earlier_one_is_not(
    stand_in: Path, lab_paths: LabPaths, capsys: pytest.CaptureFixture[str]
) -> None:
    (lab_paths.run / "copying").write_text("yesterday")
    script = (
        "import os, pathlib\npathlib.Path(os.environ['LABKIT_RUN'], 'copying').write_text('now')"
    )
    _write(stand_in, script + SERVING)
    ensure_daemon(lab_paths, wait_s=20)
    assert capsys.readouterr().err == "labkit: now …\n"


def test_a_stale_socket_does_not_count_as_a_running_daemon(lab_paths: LabPaths) -> None:
    lab_paths.docker_socket.touch()
    assert not is_daemon_running(lab_paths)


def test_a_module_that_is_killed_fails_with_a_reason(stand_in: Path, short_tmp: Path) -> None:
    stand_in.write_text("#!/bin/sh\nkill -9 $$\n")
    stand_in.chmod(0o755)
    with pytest.raises(SystemFailure, match="example ended with status -9"):
        run_module(LabPaths(short_tmp / "home", short_tmp / "run"), "example")
