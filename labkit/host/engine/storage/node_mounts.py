"""Mounts on a node: tmpfs directories, whose contents never reach a disk, and bind mounts."""

from __future__ import annotations

import asyncio
import contextlib
import os
from pathlib import Path
from typing import Any
from weakref import WeakValueDictionary

from labkit.base.errors import LabkitError, SystemFailure
from labkit.host.image.confined_fs import ConfinedRoot, path_in_process_root
from labkit.host.isolation.box.box import BoxProcess
from labkit.host.isolation.node_root import NodeMount, attach
from labkit.host.isolation.spec import HostNamespaces

_MOUNT_LOCKS: WeakValueDictionary[Path, asyncio.Lock] = WeakValueDictionary()


def path_on_node(host: HostNamespaces, path: str) -> Path:
    """Return the path through which this process can open a path on the node."""
    return Path(path_in_process_root(host.anchor_pid, path))


async def ensure_tmpfs(
    host: HostNamespaces, path: str, mode: int = 0o755, size: int | None = None
) -> None:
    """Mount a tmpfs of `size` bytes at `path` on the node, unless one is mounted there.

    Raises SystemFailure.
    """
    directory = path_on_node(host, path)
    # Workloads start together, and a second mount would hide the files written to the first.
    async with _MOUNT_LOCKS.setdefault(directory, asyncio.Lock()):
        ConfinedRoot(path_on_node(host, "/")).make_directories(path)
        if directory.is_mount():
            return
        size_option = "" if size is None else f",size={size}"
        await _on_node(
            host,
            "mount",
            target=path,
            source="tmpfs",
            fstype="tmpfs",
            flags=["nosuid", "nodev"],
            data=f"mode={mode:04o}{size_option}",
        )


async def unmount_tmpfs(host: HostNamespaces, path: str) -> None:
    """Unmount a tmpfs, discarding its contents. Raises SystemFailure."""
    await _on_node(host, "umount", target=path, detach=True)


async def bind_directory(host: HostNamespaces, source: Path, path: str) -> None:
    """Bind-mount a directory of the machine at `path` on the node, unless it is there already.

    Raises SystemFailure.
    """
    await asyncio.to_thread(source.mkdir, mode=0o755, parents=True, exist_ok=True)
    target = path_on_node(host, path)
    if target.exists() and target.samefile(source):
        return
    errors = await asyncio.to_thread(attach, host, [NodeMount(str(source), path)])
    for error in errors.values():
        raise SystemFailure(f"cannot mount {source} at {path}: {error.strerror}")


async def _on_node(host: HostNamespaces, operation: str, *, target: str, **options: Any) -> None:
    box = await BoxProcess.start(host, identifier="memory")
    try:
        reply = await box.call(operation, target=target, **options)
    finally:
        with contextlib.suppress(LabkitError):
            await box.close()
    if not reply.ok:
        source = options.get("source", "tmpfs")
        raise SystemFailure(f"cannot {operation} {source} at {target}: {os.strerror(reply.errno)}")
