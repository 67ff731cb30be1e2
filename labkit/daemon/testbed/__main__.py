"""Set up a testbed, and answer requests: `[OPERATION, ARGUMENT…]`, one line of JSON each."""

from __future__ import annotations

import json
import os
import shlex
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

from labkit.base.linux import syscalls as sc
from labkit.base.types import JsonDict
from labkit.base.variables import ENVIRONMENT
from labkit.daemon.testbed import inspection
from labkit.daemon.testbed.jobs import Job
from labkit.daemon.testbed.registry import LocalRegistry
from labkit.host.isolation.capabilities import ALL_CAPABILITIES
from labkit.host.network.netlink import rtnetlink
from labkit.host.network.netlink.sockets import NetlinkError, NetlinkSocket

_BRIDGE, _GATEWAY = "bridge0", "10.77.0.1/24"
_COMMANDS = Path("/run/bin")
_LIFETIME_S = 15 * 60
_USUAL_IMPORTS_S = 0.5
"""The CPU time of this module's imports on a machine for which the jobs' limits are meant."""


class Supervisor:
    """The owner of a testbed's jobs, which they can neither disturb nor speak for."""

    def __init__(self, file: Path) -> None:
        self._directory = str(file.parent)
        self._slowdown = max(1.0, time.process_time() / _USUAL_IMPORTS_S)
        self._jobs: dict[int, Job] = {}
        self._environment = _install_command(file)
        # As systemd does, so that the learner's code is right on an ordinary machine too.
        sc.mount("none", "/", flags=sc.MS_REC | sc.MS_SHARED)
        self._mounts = os.open("/proc/self/ns/mnt", os.O_RDONLY)
        self.host = subprocess.Popen(
            ["labkit-testbed"],
            executable="sh",
            env=self._environment,
            stdin=subprocess.PIPE,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
        )
        """A shell that waits for input, whose surroundings are those of the testbed itself."""
        # A pivot_root in the testbed's mount namespace would take this process's files away.
        sc.unshare(sc.CLONE_NEWNS)
        sc.mount("none", "/", flags=sc.MS_REC | sc.MS_PRIVATE)
        # With these two, no job can open this process's memory or output (ptrace(2)).
        sc.set_dumpable(False)
        sc.drop_bounding(ALL_CAPABILITIES.index("CAP_SYS_PTRACE"))

    def start(self, argv: list[str]) -> int:
        start_job = partial(Job, argv, self._directory, self._environment, self._slowdown)
        job = inspection.inside([self._mounts], start_job)
        self._jobs[job.pid] = job
        return job.pid

    def wait(self, pid: int, limit_s: float, idle_s: float, command: str) -> JsonDict:
        return self._jobs[pid].wait(limit_s, idle_s, command)


def _install_command(file: Path) -> dict[str, str]:
    """Return an environment whose PATH has the learner's file, without its suffix."""
    _COMMANDS.mkdir()
    command = _COMMANDS / file.stem
    command.write_text(f'#!/bin/sh\nexec {shlex.join([sys.executable, "-u", str(file)])} "$@"\n')
    command.chmod(0o755)
    return {
        **ENVIRONMENT,
        "PATH": f"{_COMMANDS}:{ENVIRONMENT['PATH']}",
        "LABKIT_TESTBED": "1",  # the given file refuses to run anywhere else
    }


def _create_bridge() -> str:
    """Create the bridge, and return why containers cannot be connected to it, or ""."""
    try:
        with NetlinkSocket() as netlink:
            # Without an address of its own, a bridge changes it as ports come and go.
            netlink.send([rtnetlink.add_bridge(_BRIDGE, mac="02:42:0a:4d:00:01")])
            netlink.send([rtnetlink.add_address(rtnetlink.index_of(_BRIDGE), _GATEWAY)])
            netlink.send([rtnetlink.add_veth("probe0", "probe1")])
            netlink.send([rtnetlink.delete_link(rtnetlink.index_of("probe0"))])
    except NetlinkError as error:
        return f"this machine's kernel gives the lab no bridge or no veth pair: {error.message}"
    return ""


def _overlay_problem() -> str:
    with tempfile.TemporaryDirectory() as directory:
        options = ["userxattr"]
        for name in ("lowerdir", "upperdir", "workdir"):
            os.mkdir(f"{directory}/{name}")
            options.append(f"{name}={directory}/{name}")
        try:
            sc.mount("overlay", directory, "overlay", data=",".join(options))
        except OSError as error:
            return f"this machine's kernel gives a user namespace no overlayfs: {error.strerror}"
        sc.umount(directory)
    return ""


def _cgroup_problem() -> str:
    if inspection.has_controllers():
        return ""
    return "this lab has no cgroups for memory and processes; `labkit doctor` says how to get them"


def main() -> None:
    if os.getpid() != 1:
        sys.exit("a testbed changes mounts and interfaces, so it runs only on a throwaway host")
    # Jobs would inherit ignored signals. No default action applies to PID 1 itself.
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.SIG_DFL)
    signal.signal(signal.SIGALRM, lambda *_: os._exit(0))
    signal.alarm(_LIFETIME_S)
    supervisor = Supervisor(Path(sys.argv[1]).absolute())
    problems = {
        "overlay": _overlay_problem(),
        "cgroups": _cgroup_problem(),
        "network": _create_bridge(),
    }
    operations: dict[str, Callable[..., object]] = {
        "push": LocalRegistry().push,
        "start": supervisor.start,
        "wait": supervisor.wait,
        "kill": os.kill,
        "inspect": inspection.inspect,
        "cgroups": inspection.cgroups,
        "is_reachable": inspection.is_reachable,
    }
    print(json.dumps({"host_pid": supervisor.host.pid, "problems": problems}), flush=True)
    for line in sys.stdin:
        operation, *arguments = json.loads(line)
        try:
            response = {"result": operations[operation](*arguments)}
        except OSError as error:
            response = {"error": str(error)}
        print(json.dumps(response), flush=True)


if __name__ == "__main__":
    main()
