"""A host over fakes, closed after each test."""

from __future__ import annotations

from collections.abc import AsyncIterator

import pytest

from labkit.base.lab.paths import LabPaths
from tests.unit.host.engine.engine_fakes import World, open_world


@pytest.fixture
async def world(lab_paths: LabPaths) -> AsyncIterator[World]:
    opened = await open_world(lab_paths)
    yield opened
    await opened.engine.close()
