"""Python wrappers for the functions of the C core (native/core.h)."""

from __future__ import annotations

import importlib
import os
from collections.abc import Mapping, Sequence
from functools import cache
from pathlib import Path
from typing import Any

from labkit.base.errors import SystemFailure, Unsupported
from labkit.host.isolation.shim_file import shim_path


@cache
def _core() -> Any:
    try:
        return importlib.import_module("labkit.host.isolation._core")
    except ImportError as error:
        raise Unsupported(
            f"labkit's native core is not built: {error}",
            hint="run `make lab` in the source tree, or `pip install .`",
        ) from error


def log_frames(
    block: bytes, *, stdout: bool, stderr: bool, raw: bool, timestamps: bool
) -> tuple[bytes, int]:
    """Convert complete lines of a json-file log to Docker's log stream, with the GIL released.

    Returns the stream and the number of bytes of `block` consumed. Conversion stops at the first
    line that is not in the exact format that our shim writes.
    """
    core = _core()
    # The flag bits are defined in core.h.
    flags = stdout * 1 | stderr * 2 | raw * 4 | timestamps * 8
    buffer = bytearray(len(block))
    consumed = core.ffi.new("size_t *")
    size = core.lib.lk_log_frames(
        core.ffi.from_buffer(block), len(block), core.ffi.from_buffer(buffer), flags, consumed
    )
    return bytes(memoryview(buffer)[:size]), int(consumed[0])


def become_subreaper() -> None:
    """Make this process a subreaper, which adopts its orphaned descendants (prctl(2))."""
    status = int(_core().lib.lk_become_subreaper())
    if status < 0:
        raise SystemFailure(f"cannot become a sub-reaper: {os.strerror(-status)}")


class SealedExecutable:
    """A copy of the labkit-shim executable in a sealed memfd.

    Shims, and the code that runs in a container before its own program, are executed from this
    copy. No process, however privileged, can write to the file behind /proc/PID/exe
    (CVE-2019-5736), and a package upgrade does not affect running processes. All shims share the
    pages of one copy.
    """

    def __init__(self, path: Path | None = None) -> None:
        source = path or shim_path()
        fd = int(_core().lib.lk_sealed_copy(os.fsencode(source)))
        if fd < 0:
            raise SystemFailure(
                f"cannot load {source}: {os.strerror(-fd)}",
                hint="reinstall labkit; its native core must be installed next to its Python files",
            )
        self.fd = fd

    def close(self) -> None:
        if self.fd >= 0:
            os.close(self.fd)
            self.fd = -1


def spawn(
    program: SealedExecutable,
    argv: Sequence[str],
    fds: Sequence[int],
    env: Mapping[str, str] | None = None,
) -> int:
    """Start a labkit-shim subcommand and return its PID. fds[i] becomes its descriptor 3+i.

    The caller is suspended until the exec (vfork), which takes a fraction of a millisecond
    regardless of the caller's size.
    """
    core = _core()
    ffi = core.ffi
    c_args = [ffi.new("char[]", os.fsencode(arg)) for arg in argv]
    c_env = [ffi.new("char[]", os.fsencode(f"{k}={v}")) for k, v in (env or {}).items()]
    pid = ffi.new("int *")
    status = int(
        core.lib.lk_spawn(
            program.fd,
            ffi.new("char *[]", [*c_args, ffi.NULL]),
            ffi.new("char *[]", [*c_env, ffi.NULL]),
            ffi.new("int[]", list(fds)),
            len(fds),
            pid,
        )
    )
    if status < 0:
        raise SystemFailure(f"cannot start a shim: {os.strerror(-status)}")
    return int(pid[0])
