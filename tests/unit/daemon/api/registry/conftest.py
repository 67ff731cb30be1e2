"""A registry in the test's own loop."""

from __future__ import annotations

from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest
from aiohttp.test_utils import TestClient, TestServer

from labkit.daemon.api.registry.app import build_registry_app
from labkit.daemon.api.registry.storage import Storage
from tests.unit.daemon.api.registry.registry_kit import Pusher


@pytest.fixture
async def client(tmp_path: Path) -> AsyncIterator[TestClient[Any, Any]]:
    app = build_registry_app(Storage(tmp_path / "registry"))
    async with TestClient(TestServer(app)) as client:
        yield client


@pytest.fixture
async def pusher(client: TestClient[Any, Any]) -> Pusher:
    return Pusher(client)
