"""A kernel without the nftables socket expression is reported."""

import errno
from ipaddress import IPv4Address
from unittest.mock import AsyncMock, Mock

from labkit.host.engine.networks.connectivity import ExternalConnectivity
from labkit.host.network.netlink.sockets import NetlinkError


async def test_a_missing_socket_expression_is_named_with_the_alternative() -> None:
    plumbing = Mock(forward_to_machine=AsyncMock(side_effect=NetlinkError("add", errno.ENOENT)))
    way_out = ExternalConnectivity(Mock(), None, plumbing)
    way_out.uplink = Mock(machine_address=IPv4Address("192.0.2.1"))
    await way_out._route_to_machine()
    assert "CONFIG_NFT_SOCKET" in way_out.machine_problem
    assert "use 192.0.2.1 instead" in way_out.machine_problem
    assert not way_out.problem
