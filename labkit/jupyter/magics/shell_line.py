"""Running a `!docker` line on a pseudoterminal, with the output and the interrupt of a magic.

IPython keeps all output in memory and sends all of it to the browser. After an interrupt it kills
the client within 0.2 s, which leaves the container running, and goes on with the cell.
"""

from __future__ import annotations

import os
import select
import shutil
import signal
import subprocess
import termios
from contextlib import suppress

from labkit.client.selection import Selection
from labkit.jupyter.magics.line import Interrupted
from labkit.jupyter.magics.surface import NotebookSurface

_CHUNK_BYTES = 1 << 16
_POLL_S = 0.02
_BUFFERED_READS_MAX = 256
"""Enough reads for all that a terminal buffers, also while a background process goes on writing."""
_INTERRUPTS_MAX = 3
"""The press of the stop button that kills a command which has not ended by itself."""


def run_shell_line(command: str, selection: Selection) -> int:
    """Run a line and return its status as IPython does, which is negative for a signal.

    Raises Interrupted after an interrupted line has ended.
    """
    shell = shutil.which(os.getenv("SHELL", "sh")) or "/bin/sh"
    reader, terminal = os.openpty()
    surface, interrupts = NotebookSurface(selection), 0
    try:
        termios.tcsetwinsize(terminal, (24, 80))
        process = subprocess.Popen(
            [shell, "-c", command],
            stdin=terminal,
            stdout=terminal,
            stderr=terminal,
            start_new_session=True,
        )
        while True:
            try:
                _copy_output(process, reader, surface)
                break
            except KeyboardInterrupt:
                interrupts += 1
                _signal(process, signal.SIGINT if interrupts < _INTERRUPTS_MAX else signal.SIGKILL)
    finally:
        os.close(reader)
        os.close(terminal)
        surface.close()
    if interrupts:
        raise Interrupted
    return 128 - process.returncode if process.returncode > 128 else process.returncode


def _copy_output(process: subprocess.Popen[bytes], reader: int, surface: NotebookSurface) -> None:
    """Show the output until the shell has exited, and hang up on what it left running."""
    while process.poll() is None:
        if select.select([reader], [], [], _POLL_S)[0]:
            surface.out_bytes(os.read(reader, _CHUNK_BYTES))
    _signal(process, signal.SIGHUP)
    for _ in range(_BUFFERED_READS_MAX):
        if not select.select([reader], [], [], 0)[0]:
            break
        surface.out_bytes(os.read(reader, _CHUNK_BYTES))


def _signal(process: subprocess.Popen[bytes], number: signal.Signals) -> None:
    with suppress(ProcessLookupError, PermissionError):
        os.killpg(process.pid, number)
