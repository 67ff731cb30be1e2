"""The UML kernel's host process, which is unprivileged and leaves no child processes behind.

Each UML process is a host process whose system calls the kernel intercepts with ptrace. If the
tracer died, they would be detached and a container's code would run on the host. So the kernel
leads a session with a terminal: however it exits, they first receive SIGHUP (_exit(2)), which UML
processes cannot catch.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import resource
import signal
import subprocess
import termios
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import IO

from labkit.base.errors import Unsupported
from labkit.base.linux.syscalls import (
    die_with_parent,
    disable_aslr,
    drop_all_capabilities,
    install_seccomp_filter,
    set_no_new_privs,
)

# Classic BPF opcodes, offsets in struct seccomp_data, and the call's number on x86-64.
_LOAD, _IF_EQUAL, _RETURN = 0x20, 0x15, 0x06
_NUMBER, _FIRST_ARGUMENT = 0, 16
_RT_SIGACTION = 13
# SECCOMP_RET_ERRNO with errno 0 skips the call and reports success.
_SKIPPED, _ALLOWED = 0x00050000, 0x7FFF0000
_KEEP_SIGHUP = (
    (_LOAD, 0, 0, _NUMBER),
    (_IF_EQUAL, 0, 3, _RT_SIGACTION),
    (_LOAD, 0, 0, _FIRST_ARGUMENT),
    (_IF_EQUAL, 0, 1, int(signal.SIGHUP)),
    (_RETURN, 0, 0, _SKIPPED),
    (_RETURN, 0, 0, _ALLOWED),
)
"""A seccomp filter that turns UML's call to ignore SIGHUP into a no-op.

Unlike a patch, it also works for Debian's kernel. System calls of UML processes never reach it.
"""


def spawn(
    words: Sequence[str],
    *,
    folder: Path,
    environment: Mapping[str, str],
    output: IO[bytes],
    descriptors: Sequence[int],
) -> subprocess.Popen[bytes]:
    """Start the kernel process in `folder`. Raises Unsupported if it cannot be confined."""
    try:
        pty_fds = os.openpty()
    except OSError as error:
        raise Unsupported(
            f"no terminal for the kernel's session: {error.strerror}", hint="mount /dev/pts"
        ) from error
    try:
        return subprocess.Popen(
            words,
            cwd=folder,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=subprocess.STDOUT,
            env=dict(environment),
            # Both ends, or closing ours would hang up the terminal.
            pass_fds=(*descriptors, *pty_fds),
            start_new_session=True,
            preexec_fn=lambda: _prepare(pty_fds[1]),
        )
    except subprocess.SubprocessError as error:
        raise Unsupported(
            "cannot confine the kernel: the system denied it a terminal or a seccomp filter",
            hint="in a container, Docker's default profile allows both",
        ) from error
    finally:
        for fd in pty_fds:
            os.close(fd)


def kill(kernel: subprocess.Popen[bytes]) -> int:
    """Kill the kernel and its remaining processes, and return its exit status."""
    with contextlib.suppress(ProcessLookupError):
        os.killpg(kernel.pid, signal.SIGKILL)
    return kernel.wait()


def _prepare(terminal: int) -> None:
    fcntl.ioctl(terminal, termios.TIOCSCTTY, 0)
    signal.signal(signal.SIGHUP, signal.SIG_DFL)
    signal.pthread_sigmask(signal.SIG_SETMASK, ())
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))  # a panic would write out all its memory
    # UML keeps metadata for every page below its heap: 16 MB if the heap's address is high.
    with contextlib.suppress(OSError):  # Docker's default profile refuses
        disable_aslr()
    set_no_new_privs()
    install_seccomp_filter(_KEEP_SIGHUP)
    if os.geteuid() == 0:
        # Root with reduced capabilities may lack the one needed for this.
        with contextlib.suppress(OSError):
            drop_all_capabilities()
    die_with_parent()  # otherwise its disk would stay locked for the next lab
