"""A `kubectl port-forward` in the background, for `%lab open service/web:80`."""

from __future__ import annotations

import atexit
import os
import re
import subprocess
import sys
import tempfile
from collections.abc import Sequence

from labkit.base.errors import CommandError
from labkit.base.polling import wait_until

_START_S = 30.0
_forwards: dict[tuple[str, ...], subprocess.Popen[bytes]] = {}


def forward_port(resource: str, port: str, options: Sequence[str]) -> int:
    """Return a loopback port that leads to `port` of TYPE/NAME. Raises CommandError."""
    args = ("port-forward", *options, resource, f":{port}")
    # A forward stays with one pod, which may have been replaced since.
    if earlier := _forwards.pop(args, None):
        _stop(earlier)
    with tempfile.TemporaryFile() as log:
        argv = [sys.executable, "-P", "-u", "-m", "labkit.cli", "kubectl", *args]
        process = subprocess.Popen(argv, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        atexit.register(_stop, process)

        def output() -> str:
            return os.pread(log.fileno(), 4096, 0).decode(errors="replace")

        wait_until(lambda: process.poll() is not None or " -> " in output(), _START_S, every_s=0.05)
        match = re.search(r"Forwarding from \S+:(\d+) -> ", output())
        if match is None:
            _stop(process)
            raise CommandError(
                f"cannot open {resource}: {output().strip() or 'the cluster does not answer'}",
                hint="`%kubectl get services,pods` lists the names and ports; for a swarm's "
                "service, open its published port: `%lab open localhost:8080`",
            )
    _forwards[args] = process
    return int(match[1])


def _stop(process: subprocess.Popen[bytes]) -> None:
    process.kill()
    process.wait()
