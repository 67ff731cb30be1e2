"""`python -m labkit.daemon.repair.teardown`: stop a lab whose daemon cannot start.

It reads no database, only the records that the lab's processes keep of themselves.
"""

from __future__ import annotations

import os
import signal
import sys
from contextlib import suppress
from pathlib import Path

from labkit.base.errors import LabkitError
from labkit.base.lab.paths import LabPaths
from labkit.base.linux.privileges import is_administrator
from labkit.base.polling import wait_until
from labkit.daemon.common.daemonize import take_lock
from labkit.daemon.controlplane.directory import ClusterDirectory
from labkit.daemon.controlplane.spawn import end_process
from labkit.daemon.repair.damage import host_directories
from labkit.daemon.repair.integrity import read_object
from labkit.host.engine.process.apparmor import AppArmorProfiles
from labkit.host.isolation.anchor import stop_anchor
from labkit.host.isolation.cgroups import CgroupDriver
from labkit.host.isolation.cgroups.processes import kill_all, process_start_time
from labkit.host.isolation.process_record import read_process_record
from labkit.host.network.uplink import remove_uplink

_GRACE_S = 10.0  # Docker's default; a container's own is in the database


def _container_pids(hosts: list[Path]) -> list[int]:
    pids = []
    for host in hosts:
        for path in host.glob("docker/containers/*/shim/shim.json"):
            with suppress(OSError, KeyError):
                shim = read_object(path)
                if process_start_time(shim["init_pid"]) == shim["init_start_ticks"]:
                    pids.append(shim["init_pid"])
    return pids


def _tear_down(paths: LabPaths) -> None:
    for lock in paths.home.glob("*/control.lock"):
        end_process(ClusterDirectory(paths, lock.parent.name))
    hosts = host_directories(paths.home)
    # In a copy of a running lab's home, the records name the original's containers.
    running = [host for host in hosts if read_process_record(host / "anchor.json")]
    for number in (signal.SIGTERM, signal.SIGKILL):
        kill_all(_container_pids(running), lambda: _container_pids(running), number)
        wait_until(lambda: not _container_pids(running), _GRACE_S, every_s=0.05)
    if is_administrator():
        remove_uplink(paths.instance)
    for host in reversed(hosts):
        instance = paths.instance if host.name == "default" else f"{paths.instance}.{host.name}"
        groups = CgroupDriver(instance)
        groups.clean()
        stop_anchor(paths, host.name)
        groups.close()
        AppArmorProfiles(instance, rootful=is_administrator()).teardown()


def main() -> int:
    """Stop the processes of the lab that the environment names, and return the exit status."""
    paths = LabPaths.from_environment()  # noqa: TID251 - an entrance
    try:
        lock = take_lock(paths)
        _tear_down(paths)
        os.close(lock)
    except (LabkitError, OSError) as error:
        print(error, file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
