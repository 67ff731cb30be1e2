"""Run a command on the lab host, where docker0 and /var/lib/docker are (`labkit host`, `%host`)."""

from __future__ import annotations

import json
import os
import sys
import threading
from collections.abc import Sequence
from typing import IO, TYPE_CHECKING

from labkit.base.errors import InvalidParameter
from labkit.base.paths import LabPaths
from labkit.commands.surface import Surface

if TYPE_CHECKING:
    from labkit.client import LabClient
    from labkit.client.streams import HijackedStream

__all__ = ["execute", "main", "run_in_terminal", "run_on_host", "split_node"]

_RESULT = 3  # the stream number of the last frame, which holds the exit status
_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
_CHUNK = 1 << 16


def execute(
    lab: LabClient, argv: Sequence[str], surface: Surface, *, stdin: IO[bytes] | None = None
) -> int:
    """Run `argv` on the lab host, streaming its output, and return its exit code.

    If `argv` begins with `--node NAME`, the rest runs on that node. Closing the connection stops
    the command, so an interrupt does too.
    """
    node, argv = split_node(argv)
    environment = {"PATH": _PATH, "TERM": "dumb", "LANG": os.environ.get("LANG", "C.UTF-8")}
    body = {
        "argv": list(argv),
        "env": environment,
        "cwd": "/",
        "tty": False,
        "stdin": stdin is not None,
        **({"node": node} if node else {}),
    }
    code = 1
    with lab.hijack("/v1/host/exec", json=body) as stream:
        if stdin is not None:
            threading.Thread(target=_feed, args=(stdin, stream), daemon=True).start()
        for number, data in stream.frames():
            if number == _RESULT:
                result = json.loads(data)
                code = int(result["exit_code"])
                if result.get("error"):
                    surface.err(f"{result['error']}\n")
            elif number == 2:
                surface.err_bytes(data)
            else:
                surface.out_bytes(data)
    return code


def split_node(argv: Sequence[str]) -> tuple[str, Sequence[str]]:
    """Return the name in a leading `--node NAME`, or "", and the remaining arguments."""
    flag, _, name = "".join(argv[:1]).partition("=")
    if flag != "--node":
        return "", argv
    rest = argv[1:]
    if not name:
        name, rest = "".join(rest[:1]), rest[1:]
    if not name:
        raise InvalidParameter("--node needs the name of a node", hint="labkit nodes ls")
    return name, rest


def _feed(source: IO[bytes], stream: HijackedStream) -> None:
    """Forward stdin to the command, which may exit before the input ends."""
    try:
        # Read from the descriptor if there is one: a thread still reading at interpreter exit would
        # hold the buffer's lock, which makes Python abort.
        try:
            descriptor = source.fileno()
        except (OSError, AttributeError, ValueError):
            descriptor = -1
        read = getattr(source, "read1", source.read)
        while data := os.read(descriptor, _CHUNK) if descriptor >= 0 else read(_CHUNK):
            stream.write(data)
        stream.close_stdin()
    except (OSError, ValueError):
        return


def main(argv: Sequence[str]) -> int:
    """Run `labkit host COMMAND` with this process's output, and its stdin unless that is a
    terminal.
    """
    from labkit.commands.terminal import TerminalSurface

    if not argv or argv[0] in ("-h", "--help"):  # any other arguments belong to the command
        usage = (
            "Usage:  labkit host [--node NAME] COMMAND [ARG...]\n\n"
            "Run a command on the lab host, or on a node.\n"
        )
        TerminalSurface().out(usage)
        return 0 if argv else 1
    return run_on_host(LabPaths.from_environment(), argv)


def run_on_host(paths: LabPaths, argv: Sequence[str]) -> int:
    """Run a command on the lab host with this process's streams and return its exit code."""
    from labkit.client import LabClient, ensure_daemon

    lab = LabClient(f"unix://{paths.lab_socket}")
    lab.wake = lambda: ensure_daemon(paths)
    return run_in_terminal(lab, argv)


def run_in_terminal(lab: LabClient, argv: Sequence[str]) -> int:
    """Run a command on the host of `lab` with this process's streams and return its exit code."""
    from labkit.commands.terminal import TerminalSurface

    stdin = None if sys.stdin is None or sys.stdin.isatty() else sys.stdin.buffer
    return execute(lab, argv, TerminalSurface(), stdin=stdin)
