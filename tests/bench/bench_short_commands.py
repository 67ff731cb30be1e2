"""What a short command in a terminal costs, divided by Docker's client. It asserts nothing.

    python -m tests.bench.bench_short_commands [--rounds 21] [--other BIN]

Each figure is the least CPU time of the client in the rounds, in which the commands take turns.
`--other` is the `bin` directory of another installation, such as the last release, for a second
column. The rows with `python` are the floor. In an exercise's terminal, a command is also recorded
and gets advice. Needs root.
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
from typing import NamedTuple

from labkit.base.lab.paths import LabPaths
from labkit.client.ownership.history import open_exercise
from labkit.records.labs.labs import lab_of
from tests.bench.peers import dockerd

_LINES = (
    *("labkit docker volume ls", "labkit docker ps", "labkit docker exec web true"),
    "labkit kubectl get pods",
    *("labkit completion next 'docker ru'", "labkit completion next 'docker stop '"),
    *("labkit completion next 'kubectl ge'", "labkit completion next 'kubectl get pod '"),
)
_TYPED_LINES = (
    *("docker volume ls", "docker ps", "docker logs web", "docker exec web true"),
    *("labkit kubectl get pods", "kubectl get pods"),  # the latter runs an installed kubectl
)
_FLOORS = (
    "sys",
    "json, socket",
    "typing, pathlib, json, socket",
    "typing, pathlib, json, http.client",
    "typing, pathlib, json, dataclasses, http.client",
)
_EXERCISE = "02-running-containers"


class Shell(NamedTuple):
    """Where lines run. Only in a `terminal` do they get advice."""

    environment: dict[str, str]
    directory: Path
    terminal: int = subprocess.DEVNULL

    def cpu_seconds(self, line: str) -> float:
        """Run a line, and return its CPU time. Raises RuntimeError if it fails."""
        streams = dict.fromkeys(("stdin", "stdout", "stderr"), self.terminal)
        argv = shlex.split(line)
        process = subprocess.Popen(argv, env=self.environment, cwd=self.directory, **streams)
        _, process.returncode, usage = os.wait4(process.pid, 0)
        if process.returncode:
            raise RuntimeError(f"{line} failed")
        return usage.ru_utime + usage.ru_stime


@contextlib.contextmanager
def unread_terminal() -> Iterator[int]:
    """Yield a terminal whose output is discarded."""
    screen, terminal = os.openpty()
    with subprocess.Popen(["cat"], stdin=screen, stdout=subprocess.DEVNULL) as reader:
        try:
            yield terminal
        finally:
            reader.kill()
            os.close(terminal)
            os.close(screen)


def in_exercise(shell: Shell) -> Shell:
    """Open an exercise, and return a shell in its lab, as JupyterLab's terminal has it."""
    directory = shell.directory / _EXERCISE
    directory.mkdir()
    lab = lab_of(f"exercise:{_EXERCISE}", directory, LabPaths.from_environment(shell.environment))
    open_exercise(_EXERCISE, directory, paths=lab.paths)
    script = f'eval "$(labkit env --builtin {lab.name})" && env -0'
    listing = subprocess.check_output(["sh", "-c", script], env=shell.environment, text=True)
    return Shell(dict(entry.split("=", 1) for entry in listing.split("\0") if entry), directory)


@contextlib.contextmanager
def shell_of(programs: Path, *, is_lesson: bool) -> Iterator[Shell]:
    """Yield a shell in a lab of an installation, with a container and a cluster."""
    with tempfile.TemporaryDirectory(prefix="lkb") as folder, unread_terminal() as terminal:
        environment = {
            **os.environ,
            "PATH": f"{programs}{os.pathsep}{os.environ['PATH']}",
            "LABKIT_HOME": f"{folder}/home",
            "LABKIT_RUN": f"{folder}/run",
            "KUBECACHEDIR": f"{folder}/kube",
        }
        shell = Shell(environment, Path(folder))
        if is_lesson:
            shell = in_exercise(shell)._replace(terminal=terminal)
        try:
            shell.cpu_seconds("labkit docker run -d --name web busybox sleep 9999")
            shell.cpu_seconds("labkit kube start")
            yield shell
        finally:
            shell.cpu_seconds("labkit down")


def print_ratios(peer: str, rows: dict[str, list[Shell]], rounds: int) -> None:
    """Print the time of each line in each of its shells, divided by that of the line `peer`."""
    rows = {peer: [Shell(dict(os.environ), Path())], **rows}
    samples = [
        {line: [shell.cpu_seconds(line) for shell in rows[line]] for line in rows}
        for _ in range(rounds)
    ]
    least = {line: list(map(min, zip(*(s[line] for s in samples), strict=True))) for line in rows}
    (docker_s,) = least.pop(peer)
    print(f"Docker's client takes {docker_s * 1e3:.1f} ms")
    for line, times in least.items():
        print(*(f"{seconds / docker_s:5.1f}" for seconds in times), line)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=21)
    parser.add_argument("--other", type=Path)
    options = parser.parse_args()
    installations = list(filter(None, (Path(sys.executable).parent, options.other)))
    floors = [f"python -c 'import {modules}'" for modules in _FLOORS]
    with dockerd() as engine:
        peer = f"docker -H unix://{engine.api.path} volume ls"
        for is_lesson in (False, True):
            print("In an exercise's terminal" if is_lesson else "In a script")
            with contextlib.ExitStack() as stack:
                shells = [
                    stack.enter_context(shell_of(programs, is_lesson=is_lesson))
                    for programs in installations
                ]
                rows = {} if is_lesson else dict.fromkeys(floors, shells[:1])
                rows |= dict.fromkeys(_TYPED_LINES if is_lesson else _LINES, shells)
                print_ratios(peer, rows, options.rounds)


if __name__ == "__main__":
    main()
