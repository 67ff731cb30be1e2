"""Which networks `docker network ls --filter` shows."""

import pytest

from labkit.host.engine.networks.model import Network
from labkit.host.engine.networks.presentation import matches


@pytest.mark.parametrize(
    ("pattern", "expected"),
    [("lan", ["lan", "lan2", "vlan"]), ("^lan$", ["lan"]), ("^lan", ["lan", "lan2"]), ("(", [])],
)
def test_a_name_is_found_by_a_part_or_a_pattern(pattern: str, expected: list[str]) -> None:
    networks = [Network(name * 3, name, "bridge", 0) for name in ("lan", "lan2", "vlan", "shop")]
    names = [
        network.name for network in networks if matches(network, {"name": [pattern]}, is_used=False)
    ]
    assert names == expected
