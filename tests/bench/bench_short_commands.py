"""What a short command in a terminal costs, divided by Docker's client. It asserts nothing.

    python -m tests.bench.bench_short_commands [--rounds 21] [--other BIN]

Each figure is the least CPU time of the client in the rounds, in which the commands take turns.
`--other` is the `bin` directory of another installation, such as the last release, for a second
column. The `floor` rows run Python with only the standard modules named. Needs root.
"""

from __future__ import annotations

import argparse
import contextlib
import os
import shlex
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

from tests.bench.peers import dockerd

_LINES = (
    *("labkit docker volume ls", "labkit docker ps", "labkit docker exec web true"),
    "labkit kubectl get pods",
    *("labkit completion next 'docker ru'", "labkit completion next 'docker stop '"),
    *("labkit completion next 'kubectl ge'", "labkit completion next 'kubectl get pod '"),
)
_FLOORS = (
    "sys",
    "typing, pathlib, json, socket",
    "typing, pathlib, json, dataclasses, http.client",
)


def cpu_seconds(line: str, environment: dict[str, str]) -> float:
    """Run a line, and return its CPU time. Raises RuntimeError if it fails."""
    quiet = subprocess.DEVNULL
    process = subprocess.Popen(shlex.split(line), env=environment, stdout=quiet, stderr=quiet)
    _, process.returncode, usage = os.wait4(process.pid, 0)
    if process.returncode:
        raise RuntimeError(f"{line} failed")
    return usage.ru_utime + usage.ru_stime


@contextlib.contextmanager
def lab_of(programs: Path) -> Iterator[dict[str, str]]:
    """Yield the environment of an installation's own lab, with a container and a cluster."""
    with tempfile.TemporaryDirectory(prefix="lkb") as folder:
        environment = {
            **os.environ,
            "PATH": f"{programs}{os.pathsep}{os.environ['PATH']}",
            "LABKIT_HOME": f"{folder}/home",
            "LABKIT_RUN": f"{folder}/run",
        }
        try:
            cpu_seconds("labkit docker run -d --name web busybox sleep 9999", environment)
            cpu_seconds("labkit kube start", environment)
            yield environment
        finally:
            cpu_seconds("labkit down", environment)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=21)
    parser.add_argument("--other", type=Path)
    options = parser.parse_args()
    with contextlib.ExitStack() as stack:
        installations = filter(None, (Path(sys.executable).parent, options.other))
        labs = [stack.enter_context(lab_of(programs)) for programs in installations]
        peer = f"docker -H unix://{stack.enter_context(dockerd()).api.path} volume ls"
        floors = [f"python -c 'import {modules}'" for modules in _FLOORS]
        rows = dict.fromkeys((peer, *floors), labs[:1]) | dict.fromkeys(_LINES, labs)
        rounds = [
            {line: [cpu_seconds(line, lab) for lab in rows[line]] for line in rows}
            for _ in range(options.rounds)
        ]
    least = {line: list(map(min, zip(*(r[line] for r in rounds), strict=True))) for line in rows}
    (docker_s,) = least.pop(peer)
    print(f"Docker's client takes {docker_s * 1e3:.0f} ms")
    for line, times in least.items():
        label = f"floor: {line}" if line in floors else line
        print(*(f"{seconds / docker_s:5.1f}" for seconds in times), label)


if __name__ == "__main__":
    main()
