"""What may be asked of a container's interface."""

import pytest

from labkit.base.errors import InvalidParameter
from labkit.host.engine.model.host_config import EndpointConfig
from labkit.host.engine.networks.interface_options import (
    check_interface,
    interface_sysctls,
    link_addresses,
)


def with_sysctls(text):
    return EndpointConfig(driver_opts={"com.docker.network.endpoint.sysctls": text})


def test_settings_of_an_interface_are_read_as_the_docker_client_writes_them():
    settings = with_sysctls("net.ipv4.conf.IFNAME.log_martians=1,net.ipv6.conf.ifname.accept_ra=-1")
    assert interface_sysctls(settings, "Front0") == (
        ("net/ipv4/conf/Front0/log_martians", "1"),
        ("net/ipv6/conf/Front0/accept_ra", "-1"),
    )


@pytest.mark.parametrize(
    "text", ["net.ipv4.conf.eth0.x=1", "kernel.hostname=x", "net.ipv4.conf.IFNAME.x", "/=1"]
)
def test_other_settings_are_refused(text):
    with pytest.raises(InvalidParameter, match="unrecognised network interface sysctl"):
        check_interface(with_sysctls(text))


def test_link_local_addresses_get_their_standard_prefix_length():
    settings = EndpointConfig(ipam_config={"LinkLocalIPs": ["169.254.3.3", "fe80::3"]})
    assert link_addresses(settings) == ("169.254.3.3/16", "fe80::3/64")
    for text in ("0.0.0.0", "here"):
        with pytest.raises(InvalidParameter, match=f"invalid link-local IP address: {text}"):
            check_interface(EndpointConfig(ipam_config={"LinkLocalIPs": [text]}))
