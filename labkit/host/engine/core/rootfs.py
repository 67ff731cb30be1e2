"""Access to a container's root file system, and Docker's exit codes for failed starts."""

from __future__ import annotations

import asyncio
import os
from typing import TYPE_CHECKING

from labkit.base.errors import Conflict, SystemFailure

if TYPE_CHECKING:
    from labkit.host.engine.model.container import Container
    from labkit.host.engine.model.ports import ShimPort
    from labkit.host.image.store.snapshots import Snapshotter
    from labkit.host.isolation.spec import RootSpec


_CANNOT_INVOKE_MESSAGES = ("unable to find user", "unable to find group")


async def root_of(snapshots: Snapshotter, container: Container) -> RootSpec:
    """Return the container's RootSpec, after any unmount in progress has finished."""
    if container.unmounting is not None:
        await asyncio.wait({container.unmounting})
        container.unmounting = None
    if container.root is None:
        container.root = await asyncio.to_thread(snapshots.root_spec, container.id)
    return container.root


def exit_code_of_failure(message: str) -> int:
    """Return the exit code that Docker records for a process that failed to start."""
    # 127 and 126 are the shell's codes for "not found" and "cannot be run". dockerd too derives
    # them from the error's text (daemon/errors.go).
    lowered = message.lower()
    if "executable file not found" in lowered or "no such file or directory" in lowered:
        return 127
    if any(phrase in lowered for phrase in _CANNOT_INVOKE_MESSAGES):
        return 126
    if "permission denied" in lowered or "is a directory" in lowered:
        return 126
    return 128


def root_of_process(shim: ShimPort) -> int:
    """Return an O_PATH descriptor of the root directory of a container's main process."""
    pid = shim.init_pid
    try:
        # An open /proc/PID directory stays bound to this process even if the PID is reused.
        process = os.open(f"/proc/{pid}", os.O_PATH | os.O_DIRECTORY | os.O_CLOEXEC)
        try:
            # Checked after the open: the PID may already have belonged to another process then.
            if pid not in shim.pids():
                raise ProcessLookupError
            flags = os.O_PATH | os.O_DIRECTORY | os.O_CLOEXEC
            return os.open("root", flags, dir_fd=process)
        finally:
            os.close(process)
    except (FileNotFoundError, ProcessLookupError):
        raise Conflict("the container has just exited: try again") from None
    except OSError as error:
        raise SystemFailure(f"cannot open the container's files: {error.strerror}") from error
