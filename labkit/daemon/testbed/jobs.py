"""The commands that run on a testbed, and the limit on their time.

A busy machine must not turn a correct program into a late one. So the limit counts the CPU time of
the testbed's processes and the time in which all of them sleep, but not their waits for a CPU.
CPU time itself can be ten times longer, as in User-Mode Linux, so it is divided by a `slowdown`.
"""

from __future__ import annotations

import os
import subprocess
import time
from contextlib import suppress
from typing import NamedTuple

from labkit.base.types import JsonDict
from labkit.daemon.common.procfs import read_proc

_POLL_S = 0.02
_SETTLE_S = 0.5
_OUTPUT_BYTES_MAX = 1 << 14


class Activity(NamedTuple):
    """One sample of the testbed's processes. `pids` has those that run, by command line."""

    cpu_s: float
    is_idle: bool
    pids: dict[str, int]


def sample_activity() -> Activity:
    ticks, is_idle, pids = 0, True, {}
    for pid in map(int, filter(str.isdecimal, os.listdir("/proc"))):
        # From the state on, which is field 3 of proc_pid_stat(5).
        fields = read_proc(pid, "stat").rpartition(")")[2].split()
        if pid == os.getpid() or not fields:
            continue
        ticks += sum(map(int, fields[11:15]))
        is_idle = is_idle and fields[0] not in "RD"
        if command := read_proc(pid, "cmdline").replace("\0", " ").strip():
            pids[command] = pid
    return Activity(ticks / os.sysconf("SC_CLK_TCK"), is_idle, pids)


class Job:
    """A command, started in the namespaces of the calling thread, and the end of its output."""

    def __init__(
        self, argv: list[str], directory: str, environment: dict[str, str], slowdown: float
    ) -> None:
        self._slowdown = slowdown
        self._pipe, writer = os.pipe()
        os.set_blocking(self._pipe, False)
        self._output = b""
        with open(writer, "wb") as output:
            self._process = subprocess.Popen(
                argv,
                cwd=directory,
                env=environment,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                start_new_session=True,
            )
        self.pid = self._process.pid

    def wait(self, limit_s: float, idle_s: float, command: str) -> JsonDict:
        """Wait until the job exits, all have slept for `idle_s`, or a process runs `command`.

        The result's `state` is exited, started, sleeping or computing.
        """
        first = sample_activity()
        slept_s = used_s = 0.0
        has_started = False
        while True:
            time.sleep(_POLL_S)
            activity = sample_activity()
            status = self._process.poll()
            with suppress(BlockingIOError):
                self._output = (self._output + os.read(self._pipe, 1 << 20))[-_OUTPUT_BYTES_MAX:]
            if activity.is_idle:
                slept_s += _POLL_S
            used_s = max(used_s, (activity.cpu_s - first.cpu_s) / self._slowdown + slept_s)
            if command in activity.pids and not has_started:
                # The runtime may still be installing its signal handlers.
                has_started, limit_s = True, used_s + _SETTLE_S
            if status is not None:
                state = "exited"
            elif command in activity.pids and (activity.is_idle or used_s >= limit_s):
                state = "started"
            elif used_s >= limit_s or slept_s >= idle_s:
                state = "sleeping" if slept_s >= min(idle_s, used_s / 2) else "computing"
            else:
                continue
            return {
                "pid": self.pid,
                "state": state,
                "status": status,
                "output": self._output.decode(errors="replace"),
                "command_pid": activity.pids.get(command, 0),
            }
