"""The lab's address ranges overlap neither each other nor what learners and their machines use."""

import itertools
import re
from ipaddress import IPv4Network as Net
from pathlib import Path

import pytest

from labkit.base.network import address_ranges as ranges
from labkit.cluster.swarm.overlays import subnet_from_pools
from labkit.host.network.ipam import choose_subnet

ROOT = Path(__file__).parents[4]
LINKS = [
    ranges.TUNNELS,
    *ranges.MACHINE_LINKS,
    *ranges.USERSPACE_UPLINKS,
    ranges.SIMULATED_INTERNET,
    ranges.PACKAGE_INDEX,
]


def nets(text):
    return [Net(word) for word in text.split()]


def test_no_two_ranges_overlap():
    for first, second in itertools.combinations(ranges.RESERVED, 2):
        assert not first.overlaps(second)


def test_the_links_are_neither_in_private_networks_nor_on_the_internet():
    for link in LINKS:
        assert link in ranges.RESERVED
        assert not link.is_global
        assert not any(map(link.overlaps, nets("10.0.0.0/8 172.16.0.0/12 192.168.0.0/16")))


def test_the_subnets_of_the_course_are_free():
    paths = [*ROOT.glob("notebooks/*.ipynb"), *ROOT.glob("exercises/*/*.ipynb")]
    text = "".join(path.read_text(encoding="utf-8") for path in paths)
    subnets = re.findall(r"subnet[ =:]+([\d.]+/\d+)", text)
    assert subnets
    for subnet in subnets:
        assert not any(map(Net(subnet).overlaps, ranges.RESERVED)), subnet


def test_the_manual_lists_every_range():
    manual = (ROOT / "docs/networking.md").read_text(encoding="utf-8")
    assert not [subnet for subnet in ranges.RESERVED if str(subnet) not in manual]


@pytest.mark.parametrize(
    ("routes", "link", "userspace"),
    [
        ("", "198.19.127.252/30", "198.19.128.0/24"),
        ("198.19.127.252/30 198.19.128.9/32", "198.19.0.0/30", "198.19.129.0/24"),
        ("198.18.0.0/15", "100.127.127.252/30", "100.127.128.0/24"),
        ("198.18.0.0/15 100.64.0.0/10 100.127.127.252/30", "100.127.0.0/30", "100.127.128.0/24"),
    ],
)
def test_uplinks_avoid_routes(routes, link, userspace):
    assert ranges.machine_link(nets(routes), 8191) == Net(link)
    assert ranges.userspace_subnet(nets(routes)) == Net(userspace)


@pytest.mark.parametrize(
    ("routes", "bridge", "overlay"),
    [
        ("192.168.1.0/24", "172.17.0.0/16", "10.0.0.0/24"),
        ("172.17.0.0/16 10.0.0.0/24", "172.18.0.0/16", "10.0.1.0/24"),
        ("172.16.0.0/12 192.168.1.0/24 10.0.0.0/16", "192.168.16.0/20", "10.1.0.0/24"),
        (
            "10.0.0.0/8 172.16.0.0/12 192.168.0.0/16 172.17.4.0/24 10.0.0.0/24",
            "172.18.0.0/16",
            "10.0.1.0/24",
        ),
    ],
)
def test_networks_avoid_routes_as_far_as_a_vpn_leaves_room(routes, bridge, overlay):
    assert choose_subnet([], routes=nets(routes)) == Net(bridge)
    assert subnet_from_pools([ranges.OVERLAY_POOL], 24, [], nets(routes)) == Net(overlay)


def test_overlays_avoid_kubernetes():
    assert subnet_from_pools(nets("10.96.0.0/11"), 16, [], []) == Net("10.112.0.0/16")
