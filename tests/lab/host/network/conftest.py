"""A fresh host for each test, over one busybox; it must leave nothing behind."""

from __future__ import annotations

import contextlib
import os
import socket
import subprocess
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import pytest

from labkit.base.lab.paths import LabPaths
from labkit.host.image.store.image_store import ImageStore
from labkit.host.isolation.anchor import stop_anchor
from labkit.host.network.namespaces import open_namespace
from labkit.host.offline.pull import pull
from tests.lab.host.network.network_lab import NetworkLab, open_network_lab

BUSYBOX = Path("/bin/busybox")


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    for item in items:
        if Path(__file__).parent in item.path.parents:
            item.add_marker(pytest.mark.root)


@pytest.fixture(scope="session")
def network_image_store(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A store that holds busybox."""
    import asyncio

    if not BUSYBOX.exists():
        pytest.skip("busybox is missing (Debian package busybox-static)")
    root = tmp_path_factory.mktemp("images")

    async def fetch() -> None:
        store = ImageStore(root)
        async for _ in pull(store, "busybox"):
            pass
        store.close()

    asyncio.run(fetch())
    return root


@pytest.fixture
async def lab(lab_paths: LabPaths, network_image_store: Path) -> AsyncIterator[NetworkLab]:
    """A host in namespaces of its own."""
    before = set(os.listdir("/proc/self/fd"))
    opened = await open_network_lab(lab_paths, network_image_store)
    try:
        yield opened
        await opened.remove_all()
        links = await opened.host_links()
        assert sorted(links) == ["docker0", "eth0", "lo"] or sorted(links) == ["docker0", "lo"]
        assert opened.engine.plumbing is not None
        await opened.engine.way_out.teardown()
    finally:
        await opened.close()
        stop_anchor(lab_paths)
        opened.close_namespaces()
    assert f"lk-{lab_paths.instance}" not in dict(socket.if_nameindex()).values()
    after = set(os.listdir("/proc/self/fd"))
    assert len(after) <= len(before) + 1


@pytest.fixture
def spaces() -> Iterator[list[tuple[int, int]]]:
    """Four network namespaces: (pid, descriptor). The first is where the bridge lies."""
    with contextlib.ExitStack() as stack:
        descriptors = []
        for _ in range(4):
            process = subprocess.Popen(
                ["unshare", "-n", "sh", "-c", "echo up; exec sleep 600"], stdout=subprocess.PIPE
            )
            stack.callback(process.wait)
            stack.callback(process.kill)
            assert process.stdout is not None
            stack.callback(process.stdout.close)
            assert process.stdout.readline() == b"up\n"
            descriptor = open_namespace(process.pid)
            stack.callback(os.close, descriptor)
            descriptors.append((process.pid, descriptor))
        yield descriptors
