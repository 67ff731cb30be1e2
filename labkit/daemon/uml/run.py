"""`python -m labkit.daemon.uml.run [--writable DIR] COMMAND…`: run a command in a UML kernel.

The command runs as root and sees the host's files as the user does, but can change only those in
--writable directories. This program exits with the command's exit code.

With `--serve DIR`, the command is a server. Its stdin and stdout are our stdin, a socket,
and clients of a lab's sockets in DIR reach those of the same names in its LABKIT_RUN. It finds the
host's socket of `--share-socket PATH` there too.
"""

from __future__ import annotations

import argparse
import contextlib
import itertools
import os
import socket
import sys
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from labkit.base.errors import LabkitError
from labkit.base.files.stored_file import lock_file
from labkit.base.lab.paths import LabPaths
from labkit.daemon.common.sockets import listen_unix
from labkit.daemon.uml.supervisor import start


def main(argv: Sequence[str] | None = None) -> int:
    """Run the command in a UML kernel and return its exit code."""
    parser = argparse.ArgumentParser(prog="python -m labkit.daemon.uml.run")
    parser.add_argument("--writable", action="append", default=[], metavar="DIR")
    parser.add_argument("--serve", type=Path, metavar="DIR")
    parser.add_argument("--share-socket", action="append", default=[], type=Path, metavar="PATH")
    parser.add_argument("command", nargs=argparse.REMAINDER)
    options = parser.parse_args(argv)
    work = {
        "command": options.command,
        "folder": os.getcwd(),
        "writable": [os.path.abspath(directory) for directory in options.writable],
    }
    try:
        if options.serve:
            return _serve(work, options.serve, options.share_socket)
        with tempfile.TemporaryDirectory(prefix="labkit-") as run, _free_home(Path(run)) as paths:
            return start(paths, work, "it runs one command", read_only=True).finish()
    except LabkitError as error:
        print(f"labkit: {error}", file=sys.stderr)
        if error.hint:
            print(f"  next: {error.hint}", file=sys.stderr)
        return error.exit_code


def _serve(work: Mapping[str, object], run: Path, shared: Sequence[Path]) -> int:
    work = {**work, "stream": True, "host_sockets": [path.name for path in shared]}
    with _free_home(run) as paths:
        guest = start(paths, work, "it runs one command", read_only=True)
        sockets = paths.docker_socket, paths.lab_socket
        guest.share_sockets({path.name: listen_unix(path) for path in sockets}, shared)
        return guest.finish(stream=socket.socket(fileno=os.dup(sys.stdin.fileno())))


@contextlib.contextmanager
def _free_home(run: Path) -> Iterator[LabPaths]:
    """Lock and yield an unused home directory, which keeps images between runs."""
    lab = LabPaths.from_environment()  # noqa: TID251 - an entrance
    lab.home.mkdir(mode=0o700, parents=True, exist_ok=True)
    for number in itertools.count(1):
        paths = LabPaths(lab.home / ("commands" if number == 1 else f"commands-{number}"), run)
        paths.prepare()
        with open(paths.home / "command.lock", "w") as lock:
            if lock_file(lock, timeout_s=0):
                yield paths
                return


if __name__ == "__main__":
    sys.exit(main())
