"""Run a command as root on an ordinary user's lab host: `python -m tests.tools.vm.in_lab COMMAND…`.

Most people have no root: their containers are started by a daemon that is root of a user namespace
and no more, in a scope that systemd delegated to it. Here tests that need root stand in its place.
"""

from __future__ import annotations

import os
import sys
import tempfile
from pathlib import Path

from labkit.base.lab.paths import LabPaths
from labkit.host.isolation.anchor import start_anchor, stop_anchor
from labkit.host.isolation.cgroups.delegation import enter_delegated_scope
from labkit.host.isolation.outbound import start_outbound
from labkit.host.isolation.probe import probe
from tests.support.lab_host import run_on_host


def main() -> int:
    with tempfile.TemporaryDirectory(prefix="lk", ignore_cleanup_errors=True) as name:
        paths = LabPaths(Path(name) / "home", Path(name) / "run")
        paths.prepare()
        enter_delegated_scope(paths.instance)
        capabilities = probe(paths)
        host = start_anchor(paths, probe=capabilities)
        try:
            out = start_outbound(paths, "default", host.anchor_pid)
            print(
                f"mode {capabilities.mode}, cgroup {capabilities.cgroup}, outside {out.found}",
                flush=True,
            )
            return run_on_host(host, sys.argv[1:], cwd=os.getcwd()).wait()
        finally:
            stop_anchor(paths)


if __name__ == "__main__":
    sys.exit(main())
