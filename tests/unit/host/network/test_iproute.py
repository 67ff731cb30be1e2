"""What learners are told when the kernel refuses a request of pyroute2's."""

import errno

import pyroute2
import pytest

from labkit.base.errors import InvalidParameter
from labkit.host.network.netlink.iproute import NetlinkRefusal, call_iproute


class Refusing:
    """A kernel that has none of it."""

    def __enter__(self):
        return self

    def __exit__(self, *_):
        pass

    def link(self, *args, **named):
        raise pyroute2.NetlinkError(errno.EOPNOTSUPP, "Operation not supported")


def test_a_missing_kind_of_link_is_named_with_the_kernel_that_has_it(monkeypatch):
    monkeypatch.setattr("pyroute2.IPRoute", Refusing)
    with pytest.raises(NetlinkRefusal, match="no wireguard; the lab's own kernel has it"):
        call_iproute("link", ["add"], {"ifname": "wg0", "kind": "wireguard"})


def test_an_invalid_method_is_refused_before_the_system_call():
    with pytest.raises(InvalidParameter, match="no close"):
        call_iproute("close", [], {})
    with pytest.raises(InvalidParameter, match='"set"'):
        call_iproute("wireguard", ["close"], {})
