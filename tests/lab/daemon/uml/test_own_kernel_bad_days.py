"""A kernel of the lab's own is killed, runs out of room, gets a neighbour: nothing is lost."""

from __future__ import annotations

import contextlib
import hashlib
import os
import random
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path

import pytest

from labkit.base.polling import wait_until
from tests.lab.conftest import Lab, private_lab

from .pod_kit import HOME, lab_for_pods, need_kernel, pod

pytestmark = pytest.mark.slow

LABKIT = (sys.executable, "-P", "-m", "labkit.cli")


@pytest.fixture(scope="module")
def lab():
    with private_lab(LABKIT_KERNEL="own", LABKIT_LINUX=str(need_kernel())) as instance:
        instance.ok("pull", "-q", "busybox")
        yield instance


def labkit(lab, *args):
    return subprocess.run([*LABKIT, *args], env=lab.env, capture_output=True, text=True)


def kernel_of(lab):
    return int((lab.paths.run / "kernel" / "pid").read_text())


def kill_kernel(lab):
    os.kill(kernel_of(lab), signal.SIGKILL)
    assert lab.process.wait(60)
    assert wait_until(lambda: not lab.leftovers(), 30), lab.leftovers()
    lab.start()


def test_acknowledged_writes_survive_a_killed_kernel(lab):
    lab.ok("run", "--name=maker", "busybox", "sh", "-c", "seq 50000 > /numbers")
    lab.ok("commit", "maker", "numbers")
    lab.ok("run", "--rm", "-v", "kept:/v", "busybox", "sh", "-c", "echo here > /v/file")
    lab.ok("network", "create", "last")
    kill_kernel(lab)
    args = ("run", "--rm", "--network=last", "-v", "kept:/v", "numbers")
    assert lab.ok(*args, "tail", "-qn1", "/numbers", "/v/file") == "50000\nhere\n"


@pytest.mark.slow
def test_a_kernel_killed_during_commits_needs_no_repair(lab):
    container = lab.ok("create", "busybox").strip()
    acknowledged = []

    def rename_until_killed():
        with socket.socket(socket.AF_UNIX) as client, contextlib.suppress(OSError):
            client.connect(str(lab.paths.docker_socket))
            while True:
                number = time.monotonic_ns()
                line = f"POST /containers/{container}/rename?name={number} HTTP/1.1"
                client.sendall(f"{line}\r\nHost: lab\r\n\r\n".encode())
                if not client.recv(4096).startswith(b"HTTP/1.1 204"):
                    return
                acknowledged.append(number)

    for _ in range(5):
        acknowledged.clear()
        writer = threading.Thread(target=rename_until_killed, daemon=True)
        writer.start()
        assert wait_until(lambda: len(acknowledged) >= 5, 60, every_s=0.05)
        kill_kernel(lab)
        writer.join()
        name = lab.ok("inspect", "-f", "{{.Name}}", container)
        assert int(name.lstrip("/")) >= acknowledged[-1]


@pytest.mark.slow
def test_a_kernel_killed_during_a_build_and_a_load_keeps_intact_layers(lab, tmp_path):
    data = random.Random(1).randbytes(1 << 20)
    (tmp_path / "data").write_bytes(data)
    steps = "FROM busybox\nCOPY data /\nRUN cp /data /copy\n"
    (tmp_path / "Dockerfile").write_text(steps + "RUN echo $((6 * 7))nd; sleep 600\n")
    build = ("docker", "build", "-t", "built", str(tmp_path))
    with (
        socket.socket(socket.AF_UNIX) as load,
        subprocess.Popen(
            [*LABKIT, *build], env=lab.env, stdout=subprocess.PIPE, stderr=subprocess.STDOUT
        ) as building,
    ):
        load.connect(str(lab.paths.docker_socket))
        load.sendall(b"POST /images/load HTTP/1.1\r\nHost: lab\r\nContent-Length: 9999\r\n\r\n")
        assert any(b"42nd" in line for line in building.stdout)
        kill_kernel(lab)
        assert building.wait(60)
        assert b"unexpected EOF" in building.stdout.read()
    (tmp_path / "Dockerfile").write_text(steps)
    repeated = labkit(lab, *build)
    assert "cache" in (repeated.stdout + repeated.stderr).lower()
    sums = lab.ok("run", "--rm", "built", "sha256sum", "/data", "/copy").split()[::2]
    assert sums == [hashlib.sha256(data).hexdigest()] * 2


def test_a_daemon_killed_inside_the_kernel_is_restarted_and_containers_survive(lab):
    lab.ok("run", "-d", "--name=stays", "busybox", "sleep", "600")
    lab.docker("run", "--pid=host", "--privileged", "busybox", "killall", "-9", "labkitd")
    assert lab.ok("exec", "stays", "echo", "still") == "still\n"
    lab.ok("rm", "-f", "stays")


def test_killing_the_daemon_with_unread_output_also_ends_its_kernel(lab):
    args = ("docker", "run", "busybox", "sh", "-c", "while :; do echo on; sleep 0.05; done")
    with subprocess.Popen(args, env=lab.env, stdout=subprocess.PIPE) as talking:
        talking.stdout.readline()
        lab.process.send_signal(signal.SIGSTOP)
        time.sleep(0.5)
        lab.kill()
        talking.kill()
    lab.start()
    assert not lab.ok("ps", "-q")


def test_the_other_kernel_is_refused_while_the_lab_is_up(lab):
    result = labkit(lab, "up", "--kernel", "machine")
    assert result.returncode == 1
    assert "labkit down && labkit up --kernel machine" in result.stderr


@pytest.mark.namespaces
@pytest.mark.slow
def test_a_second_lab_with_an_odd_path_reports_the_state_of_its_other_kernel(lab, short_tmp):
    second = Lab(short_tmp / "a b,c:ü", settings={"LABKIT_LINUX": lab.env["LABKIT_LINUX"]})

    def up(kernel):
        labkit(second, "down")
        result = labkit(second, "up", "--kernel", kernel)
        assert result.returncode == 0, result.stderr
        return result.stdout

    try:
        assert "kept apart" not in up("machine")
        second.ok("pull", "-q", "busybox")
        assert "kept apart" not in up("own"), "its disk has begun as a copy"
        for instance in (lab, second):
            assert instance.ok("run", "--rm", "busybox", "echo", "runs") == "runs\n"
        assert "labkit up --kernel own" in up("machine")
        assert second.ok("images", "-q")
        assert "labkit up --kernel machine" in up("own")
    finally:
        labkit(second, "reset", "--force")
    assert not second.leftovers()


@pytest.mark.slow
def test_memory_is_taken_as_needed_and_given_back(lab):
    def held_mib():
        files = Path(f"/proc/{kernel_of(lab)}/fd").iterdir()
        return max(file.stat().st_blocks for file in files if "deleted" in os.readlink(file)) >> 11

    # The second time, the kernel's free pages begin with those that it has already returned.
    for _ in range(2):
        lab.ok("run", "-d", "--name=hungry", "--tmpfs=/m", "busybox", "sleep", "600")
        lab.ok("exec", "hungry", "dd", "if=/dev/zero", "of=/m/file", "bs=1M", "count=600")
        full = held_mib()
        assert 600 < full < 1000
        lab.ok("rm", "-f", "hungry")
        assert wait_until(lambda full=full: held_mib() < full - 500, 120, every_s=1), held_mib()


@pytest.mark.slow
def test_a_lab_lives_through_a_sleep(lab):
    lab.ok("run", "-d", "--name=sleeper", "busybox", "sleep", "600")
    for number in (lab.process.pid, kernel_of(lab)):
        os.kill(number, signal.SIGSTOP)
    time.sleep(25)  # longer than any of their timers
    for number in (lab.process.pid, kernel_of(lab)):
        os.kill(number, signal.SIGCONT)
    assert abs(int(lab.ok("exec", "sleeper", "date", "+%s")) - time.time()) < 20
    lab.ok("rm", "-f", "sleeper")


@pytest.mark.slow
@pytest.mark.parametrize("filler", ["a container", "somebody else"])
def test_a_full_disk_loses_nothing(filler):
    small = f"--tmpfs={HOME}:size=700m,uid=1000"
    with lab_for_pods() as outer, pod(outer, "small", small) as visitor:
        shell = (*LABKIT, "docker", "run", "--rm", "-v", "kept:/v", "busybox", "sh", "-c")
        visitor.ok(*shell, "echo here > /v/file")
        if filler == "somebody else":
            # The console is a file on the same disk, so its buffer fills up too.
            noisy = ("run", "-d", "--privileged", "--pid=host", "busybox", "sh", "-c")
            noise = "while sleep 0.2; do seq 2000; done > /proc/1/fd/2"
            visitor.ok(*LABKIT, "docker", *noisy, noise)
            find_noise = ("grep", "-q", "^2000", ".local/share/labkit/kernel.log")
            assert wait_until(lambda: visitor.run(*find_noise).returncode == 0, 60, every_s=1)
            visitor.run("sh", "-c", "cat /dev/zero > filler")
        # Where the lab ends over it, it is the next command that says why.
        fill = (*shell, "dd if=/dev/zero of=/filler bs=1M")
        assert wait_until(lambda: "o space left" in visitor.run(*fill).stderr, 60, every_s=1), (
            visitor.run(*fill)
        )
        visitor.ok("sh", "-c", "rm -f filler; sleep 3")
        assert visitor.ok(*shell, "cat /v/file") == "here\n"
        visitor.ok(*LABKIT, "down")
        assert visitor.ok(*shell, "cat /v/file") == "here\n"
        visitor.ok(*LABKIT, "down")
        visitor.run("/sbin/e2fsck", "-p", "-Ejournal_only", ".local/share/labkit/disk")
        visitor.ok("/sbin/e2fsck", "-fn", ".local/share/labkit/disk")


def test_a_daemon_that_fails_inside_the_kernel_is_reported_with_its_reason():
    with tempfile.TemporaryDirectory(prefix="lkw", dir="/tmp") as directory:
        broken = Lab(Path(directory))
        broken.paths.prepare()
        broken.paths.daemon_log.mkdir()  # only the daemon inside opens it
        process = subprocess.run(
            [*LABKIT, "up", "--kernel=own"],
            env={**broken.env, "LABKIT_LINUX": str(need_kernel())},
            capture_output=True,
            text=True,
        )
    assert "the daemon ended while starting" in process.stderr
    assert "Is a directory" in process.stderr
