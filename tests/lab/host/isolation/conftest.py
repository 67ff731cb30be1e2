"""Containers without an engine: see isolation_kit and isolation_fixtures beside this file."""

from __future__ import annotations

from pathlib import Path

import pytest

HERE = Path(__file__).parent

from tests.lab.host.isolation.isolation_fixtures import *  # noqa: E402, F403


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    for item in items:
        if item.path.parent == HERE:
            item.add_marker(pytest.mark.root)
