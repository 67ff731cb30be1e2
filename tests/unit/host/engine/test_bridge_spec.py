"""The firewall rules that a network's options ask for."""

import pytest

from labkit.host.engine.networks.model import Network
from labkit.host.engine.networks.networks import bridge_spec


@pytest.mark.parametrize("internal", [False, True])
def test_only_an_internal_network_gets_the_rules_that_close_it(internal: bool) -> None:
    spec = bridge_spec(Network("0" * 64, "back", "bridge", created_ns=0, internal=internal))
    assert spec.rules.is_internal is internal
