"""What a node does when its overlays change; the kernel is a set of VXLAN numbers here."""

import asyncio
from types import SimpleNamespace

import pytest

from labkit.base.errors import Conflict, SystemFailure
from labkit.cluster.swarm.overlays import MTU_OPTION
from labkit.daemon.swarm.network import overlays as module
from labkit.daemon.swarm.network.overlays import Overlays
from labkit.host.network.firewall.services import ServiceTable


def overlay(name, vni, **more):
    return {
        "name": name, "vni": vni, "subnet": "10.0.1.0/24", "address": "10.0.1.2", "peers": {},
        "keys": {}, "options": {}, "labels": {}, "names": {}, "services": {}, "ports": [],
        "internal": False, "attachable": True, "ingress": False,
        "tasks": {"10.0.1.9": ["task", 0]}, **more,
    }  # fmt: skip


class Networks:
    """Of two networks with one name, a host has one."""

    def __init__(self):
        self.names = {}
        self.removing = asyncio.Event()

    def list(self, _filters):
        return [{"Id": identifier} for identifier in self.names.values()]

    async def adopt(self, network):
        if self.names.setdefault(network.name, network.id) != network.id:
            raise Conflict(f"network with name {network.name} already exists")

    async def remove(self, identifier):
        self.removing.set()
        await asyncio.sleep(0)
        self.names = {name: target for name, target in self.names.items() if target != identifier}

    def set_service(self, identifier, name, addresses):
        pass


@pytest.mark.parametrize(
    ("options", "keys", "mtu"),
    [
        ({}, {}, 1450),
        ({}, {"7": "key"}, 1390),
        ({MTU_OPTION: "1200"}, {}, 1150),
        ({MTU_OPTION: "9000"}, {}, 1450),
        ({MTU_OPTION: "0"}, {}, 1450),
        ({MTU_OPTION: "100"}, {"7": "key"}, 68),
    ],
)
def test_the_overlay_mtu_leaves_room_for_encapsulation(options, keys, mtu):
    network = module._network("net", overlay("shop", 4097, options=options, keys=keys))
    assert network.mtu == mtu


@pytest.fixture
def numbers(monkeypatch):
    """By device, as the kernel has them: a number is taken once."""
    taken = {}

    def sync(device, vni, *_):
        if taken.setdefault(device, vni) == vni and list(taken.values()).count(vni) > 1:
            del taken[device]
            raise SystemFailure("a VXLAN device with this number exists")

    monkeypatch.setattr(module, "sync_tunnel", sync)
    monkeypatch.setattr(module, "remove_tunnel", lambda device: taken.pop(device, None))
    monkeypatch.setattr(module, "sync_bridge_addresses", lambda *_: None)
    monkeypatch.setattr(ServiceTable, "replace", lambda *_: None)
    monkeypatch.setattr(module, "_RETRY_DELAY_S", 0.01)
    return taken


@pytest.fixture
def node(numbers):
    settled = asyncio.Event()

    async def hold(*_):
        settled.set()

    host = SimpleNamespace(
        node="worker-1",
        engine=SimpleNamespace(plumbing=None, networks=Networks()),
        namespaces=SimpleNamespace(net=None),
    )
    instance = Overlays(host, "192.168.99.2", SimpleNamespace(hold=hold))
    instance.settled, instance.networks = settled, host.engine.networks
    return instance


def attachment(identifier):
    return {
        "Network": {"ID": identifier, "Spec": {"Name": identifier}},
        "Addresses": ["10.0.1.9/24"],
        "Aliases": [],
    }


async def test_a_new_network_can_reuse_the_name_and_vni_of_a_removed_one(node, numbers):
    """Managers give both again at once, and a node that was away hears of both changes together."""
    node.hold({"a" * 25: overlay("shop", 4097)})
    await node.settled.wait()
    node.hold({"b" * 25: overlay("shop", 4097)})
    async with asyncio.timeout(60):
        assert await node.endpoints([attachment("b" * 25)])
    assert numbers == {"vx-" + "b" * 12: 4097}
    await node.close()


async def test_one_network_that_fails_keeps_no_other_from_coming_up(node):
    node.hold({"a" * 25: overlay("one", 4097), "b" * 25: overlay("one", 4098),
               "c" * 25: overlay("two", 4099)})  # fmt: skip
    async with asyncio.timeout(60):
        assert await node.endpoints([attachment("c" * 25)])
    await node.close()


async def test_an_endpoint_on_a_network_being_removed_waits_for_its_recreation(node):
    """The last container leaves and another comes: managers know it before this node does."""
    name = "a" * 25
    node.hold({name: overlay("back", 4097)})
    await node.settled.wait()
    late = {**attachment(name), "Addresses": ["10.0.1.7/24"]}
    waiting = asyncio.create_task(node.endpoints([late]))
    node.hold({})
    async with asyncio.timeout(60):
        await node.networks.removing.wait()
        assert not waiting.done()
        node.hold({name: overlay("back", 4097, tasks={"10.0.1.7": ["another", 0]})})
        assert name in await waiting
    assert node.networks.names == {"back": name}
    await node.close()


async def test_unused_networks_of_an_earlier_process_are_removed(node):
    node.networks.names = {"back": "a" * 25}
    node.hold({"b" * 25: overlay("back", 4097)})
    async with asyncio.timeout(60):
        assert await node.endpoints([attachment("b" * 25)])
    await node.close()
