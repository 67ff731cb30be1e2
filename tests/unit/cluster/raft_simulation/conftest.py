"""Options of the simulation's tests."""

from __future__ import annotations

import pytest


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--rewrite",
        action="store_true",
        help="write what happens now into tests/unit/cluster/raft_simulation/transcripts",
    )
