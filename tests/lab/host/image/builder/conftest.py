"""A host of its own for each test, with busybox; a build must leave nothing but images."""

from __future__ import annotations

from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from labkit.base.lab.paths import LabPaths
from labkit.host.offline.pull import pull
from tests.lab.host.engine.engine_lab import open_lab
from tests.lab.host.image.builder.builder_site import Site

HAS_BUSYBOX = Path("/bin/busybox").exists()


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    for item in items:
        if Path(__file__).parent in item.path.parents:
            item.add_marker(pytest.mark.root)


@pytest.fixture
async def site(lab_paths: LabPaths) -> AsyncIterator[Site]:
    if not HAS_BUSYBOX:
        pytest.skip("busybox is missing (Debian package busybox-static)")
    lab = await open_lab(lab_paths, lab_paths.home / "none")
    async for _ in pull(lab.images, "busybox"):
        pass
    build_site = Site(lab, lab.engine.builds.ports)
    yield build_site
    await lab.remove_all()
    lab.images.layers.drain()
    assert not build_site.leftovers()
    await lab.close()
    assert lab.runtime.cgroups.close()
