"""Run a command on the lab host, where docker0 and /var/lib/docker are (`labkit host`, `%host`)."""

from __future__ import annotations

import contextlib
import json
import os
import struct
import sys
import threading
from collections.abc import Sequence
from typing import IO, TYPE_CHECKING

from labkit.base.errors import InvalidParameter
from labkit.client.selection import Selection
from labkit.commands.surface import Surface

if TYPE_CHECKING:
    from labkit.client import LabClient
    from labkit.client.streams import HijackedStream


_RESULT = 3  # the stream number of the last frame, which holds the exit status
_KEYS, _RESIZE = 0, 4  # the streams of a terminal's input
_SHELL = ("sh", "-c", "command -v bash >/dev/null && exec bash --norc; exec sh")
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
    environment = {"PATH": _PATH, "TERM": "dumb", "LANG": os.getenv("LANG", "C.UTF-8")}
    body = {
        "argv": list(argv),
        "env": environment,
        "cwd": "/",
        "tty": False,
        "stdin": stdin is not None,
        **({"node": node} if node else {}),
    }
    with lab.hijack("/v1/host/exec", json=body) as stream:
        if stdin is not None:
            threading.Thread(target=_feed, args=(stdin, stream), daemon=True).start()
        return _show_output(stream, surface)


def _show_output(stream: HijackedStream, surface: Surface) -> int:
    code = 1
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


def is_interactive(argv: Sequence[str]) -> bool:
    """Return whether the arguments name no command, a shell or a full-screen program."""
    from labkit.commands.docker.interactive import needs_keyboard

    command = split_node(argv)[1]
    return not command or needs_keyboard(command)


def _run_with_tty(lab: LabClient, argv: Sequence[str], surface: Surface) -> int:
    """Run a command, or a shell, connected to this process's terminal."""
    node, command = split_node(argv)
    environment = {
        "TERM": os.getenv("TERM", "xterm"),
        "LANG": os.getenv("LANG", "C.UTF-8"),
        "PS1": f"root@{node or 'lab-host'}:$PWD# ",
        "HISTFILE": "",  # the lab host's /root is the machine's
    }
    body = {"argv": list(command or _SHELL), "env": environment, "tty": True, "node": node}
    lock = threading.RLock()

    def send(number: int, data: bytes) -> None:
        with lock, contextlib.suppress(OSError):  # the command has exited
            stream.write(struct.pack(">B3xI", number, len(data)) + data)

    def send_keys() -> None:
        with contextlib.suppress(OSError):
            while keys := os.read(0, _CHUNK):
                send(_KEYS, keys)

    with (
        lab.hijack("/v1/host/exec", json=body) as stream,
        surface.raw_mode(lambda *size: send(_RESIZE, struct.pack(">HH", *size))),
    ):
        threading.Thread(target=send_keys, daemon=True).start()
        return _show_output(stream, surface)


def split_node(argv: Sequence[str]) -> tuple[str, Sequence[str]]:
    """Return the name in a leading `--node NAME`, or "", and the remaining arguments."""
    if not argv:
        return "", argv
    flag, _, name = argv[0].partition("=")
    if flag != "--node":
        return "", argv
    rest = argv[1:]
    if not name and rest:
        name, rest = rest[0], rest[1:]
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


def main(argv: Sequence[str], selection: Selection) -> int:
    """Run `labkit host COMMAND` with this process's output, and its stdin unless that is a
    terminal.
    """
    from labkit.client import LabClient, ensure_daemon
    from labkit.commands.terminal import TerminalSurface

    if not argv or argv[0] in ("-h", "--help"):  # any other arguments belong to the command
        usage = (
            "Usage:  labkit host [--node NAME] [COMMAND [ARG...]]\n\n"
            "Run a command on the lab host, or on a node.\n"
            "With --node and no command, open a shell on that node.\n"
        )
        TerminalSurface().out(usage)
        return 0 if argv else 1
    lab = LabClient(selection)
    lab.wake = lambda: ensure_daemon(selection.paths)
    return run_in_terminal(lab, argv)


def run_in_terminal(lab: LabClient, argv: Sequence[str]) -> int:
    """Run a command on the host of `lab` with this process's streams and return its exit code."""
    from labkit.commands.terminal import TerminalSurface

    surface = TerminalSurface()
    if surface.is_terminal and surface.stdout_is_terminal and is_interactive(argv):
        return _run_with_tty(lab, argv, surface)
    stdin = None if sys.stdin is None or sys.stdin.isatty() else sys.stdin.buffer
    node, command = split_node(argv)
    if not command:
        raise InvalidParameter(
            "a shell needs a terminal",
            hint=f"name a command, or open one with `%host --node {node}`",
        )
    return execute(lab, argv, surface, stdin=stdin)
