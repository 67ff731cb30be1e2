"""`world.start`: a learner's file runs on a throwaway host, and leaves nothing behind."""

from __future__ import annotations

from functools import partial
from pathlib import Path

import pytest

from labkit import isolation
from labkit.base.polling import wait_until
from labkit.checks import Missing, World
from labkit.host.isolation.cgroups import CgroupDriver
from labkit.host.isolation.cgroups.processes import descendants
from labkit.lessons.checks.state.bounded_http import BoundedHttpClient, connect_unix
from tests.lab.conftest import Lab

SURROUNDINGS = """
import json, os, socket, sys
from labkit import isolation

other_file = json.loads(input())
try:
    isolation.mount("none", isolation.__file__.rpartition("/")[0], flags=["remount", "bind"])
except PermissionError:
    pass
mounts = [line.split() for line in open("/proc/mounts")]
print(json.dumps({
    "namespaces": isolation.namespaces(),
    "interfaces": [name for _, name in socket.if_nameindex()],
    "files": os.listdir(),
    "sees_other_file": os.path.exists(other_file),
    "writable": [row[1:3] for row in mounts if row[3].startswith("rw")],
    "capabilities": isolation.capabilities()["effective"],
}))
"""


def world_of(lab: Lab, directory: Path) -> World:
    docker = BoundedHttpClient(partial(connect_unix, lab.paths.docker_socket))
    api = BoundedHttpClient(partial(connect_unix, lab.paths.lab_socket))
    return World(docker, api, directory=directory)


def program_cgroups(lab: Lab) -> list[str]:
    return [name for name in CgroupDriver(lab.paths.instance).names() if "program" in name]


@pytest.mark.parametrize("privileged", [False, True])
def test_a_program_can_change_nothing_of_the_machine(
    lab: Lab, tmp_path: Path, privileged: bool
) -> None:
    (tmp_path / "mine.py").write_text(SURROUNDINGS, encoding="utf-16", newline="\r\n")
    (tmp_path / "notes.txt").touch()
    world = world_of(lab, tmp_path)
    with world.start("mine.py", privileged=privileged) as program:
        program.send(str(tmp_path / "notes.txt"))
        inside = program.receive(30)
    outside = {*world.host_namespaces().values(), *isolation.namespaces().values()}
    assert outside.isdisjoint(inside["namespaces"].values())
    assert inside["interfaces"] == ["lo"]
    assert inside["files"] == ["mine.py"]
    assert not inside["sees_other_file"]
    writable = [row for row in inside["writable"] if not row[0].startswith(("/proc", "/sys/fs/cg"))]
    assert writable == [["/", "tmpfs"]]
    assert bool(inside["capabilities"]) == privileged


@pytest.mark.parametrize(
    ("source", "timeout_s", "observed"),
    [
        (None, 30, "no such file"),
        ("1 / 0", 30, "ZeroDivisionError"),
        ("while True: print('text')", 30, "text"),
        ("import os, time\nif not os.fork(): os.setsid()\ntime.sleep(99)", 0.5, "none within"),
    ],
)
def test_a_broken_program_fails_the_check_and_is_removed(
    lab: Lab, tmp_path: Path, source: str | None, timeout_s: float, observed: str
) -> None:
    if source:
        (tmp_path / "mine.py").write_text(source)
    with (
        pytest.raises(Missing, match=observed),
        world_of(lab, tmp_path).start("mine.py") as program,
    ):
        program.receive(timeout_s)
    assert wait_until(lambda: not program_cgroups(lab), 30)


@pytest.mark.slow
@pytest.mark.parametrize("ending", ["kill", "down"])
def test_a_program_ends_with_the_daemon(lab: Lab, tmp_path: Path, ending: str) -> None:
    (tmp_path / "mine.py").write_text("import time; time.sleep(99)")
    assert lab.process is not None
    before = set(descendants(lab.process.pid))
    with world_of(lab, tmp_path).start("mine.py"):
        pids = set(descendants(lab.process.pid)) - before
        assert pids
        getattr(lab, ending)()
        assert wait_until(lambda: not any(map(descendants, pids)), 30)
    lab.start()
    assert not program_cgroups(lab)
