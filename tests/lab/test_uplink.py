"""The tests' own network has a default route, and leads only to the package registries."""

import contextlib
import os
import socket

import pytest

from labkit.host.network.uplink import address_of_machine
from tests.support.plugins.uplink import own_network
from tests.support.uplink_router import ADDRESS


@pytest.mark.root
def test_the_network_ends_at_its_router():
    outside = os.readlink("/proc/thread-self/ns/net")
    with contextlib.ExitStack() as stack:
        try:
            stack.enter_context(own_network())
        except OSError as error:
            pytest.skip(f"the tests have no network of their own: {error}")
        assert os.readlink("/proc/thread-self/ns/net") != outside
        assert str(address_of_machine()) == ADDRESS
        with pytest.raises(socket.gaierror):
            socket.gethostbyname("registry.test")
        with pytest.raises(OSError, match="unreachable"):
            socket.create_connection(("203.0.113.1", 80), 30)
    assert os.readlink("/proc/thread-self/ns/net") == outside
