"""Workloads that start together share one tmpfs on their node."""

import asyncio
from pathlib import Path

from labkit.host.engine.storage import node_mounts


async def test_concurrent_requests_mount_one_tmpfs(tmp_path, monkeypatch):
    mounts = []

    async def mount(_host, _operation, *, target, **_options):
        await asyncio.sleep(0)
        mounts.append(tmp_path / target)

    monkeypatch.setattr(
        node_mounts, "path_on_node", lambda _host, path: tmp_path / path.lstrip("/")
    )
    monkeypatch.setattr(node_mounts, "_on_node", mount)
    monkeypatch.setattr(Path, "is_mount", lambda path: path in mounts)
    await asyncio.gather(*(node_mounts.ensure_tmpfs(None, "files") for _ in range(3)))
    assert mounts == [tmp_path / "files"]
