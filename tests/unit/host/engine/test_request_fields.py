"""What a request asks for is done, in whichever place clients of some version say it."""

import ipaddress
import os

import pytest

from labkit.base.errors import InvalidParameter, NotFound
from labkit.daemon.api.docker.versions import with_old_defaults
from labkit.host.engine.logs.log_files import LogFiles
from labkit.host.engine.networks.links import with_link_variables
from labkit.host.engine.networks.model import EndpointAllocation
from labkit.host.image.platforms import check_platform
from tests.unit.host.engine.engine_fakes import World


async def test_a_container_namespace_mode_is_stored_by_id(world: World):
    lender = await world.create("lender", HostConfig={"IpcMode": "shareable"})
    modes = dict.fromkeys(("NetworkMode", "IpcMode", "PidMode"), "container:lender")
    await world.create("guest", HostConfig=modes)
    await world.engine.containers.rename("lender", "other")
    host = (await world.engine.containers.inspect("guest"))["HostConfig"]
    assert {host[key] for key in modes} == {f"container:{lender}"}


async def test_agents_and_inspect_see_the_same_state(world: World):
    await world.create(Labels={"a": "b"}, ExposedPorts={"80/tcp": {}})
    full, observed = await world.engine.containers.inspect("c1"), world.engine.containers.look("c1")
    assert observed["Config"]["Labels"] == full["Config"]["Labels"] == {"a": "b"}
    assert {name: full[name] for name in ("Id", "Name", "State")}.items() <= observed.items()
    assert observed["NetworkSettings"]["Ports"] == full["NetworkSettings"]["Ports"]


async def test_the_legacy_mac_address_field_is_honoured(world: World):
    await world.create(MacAddress="02:42:ac:11:00:0a")
    details = await world.engine.containers.inspect("c1")
    assert details["NetworkSettings"]["Networks"]["bridge"]["MacAddress"] == "02:42:ac:11:00:0a"
    with pytest.raises(InvalidParameter, match="invalid MAC address"):
        await world.create("c2", MacAddress="02:42")


async def test_link_variables_are_overridden_by_the_containers_own(world: World):
    await world.create("store", Env=["FOO=1", "PATH=/x"], ExposedPorts={"81/udp": {}, "80": {}})
    await world.create("web", Env=["DB_PORT=mine"], HostConfig={"Links": ["store:db"]})
    containers, networks = world.engine.table, world.engine.network_table
    address = ipaddress.IPv4Address("172.17.0.9")
    endpoint = networks.endpoints_of(containers.find("store").id)["bridge"]
    endpoint.live = EndpointAllocation("e", address, None, "02:42:ac:11:00:09", "eth0", "veth")
    definition = with_link_variables(containers, networks, containers.find("web").definition)
    env = dict(entry.split("=", 1) for entry in definition.config.env)
    assert env == {
        "PATH": "/bin",  # the image's
        "DB_ENV_FOO": "1",
        "DB_NAME": "/web/db",
        "DB_PORT": "mine",
        "DB_PORT_80_TCP": "tcp://172.17.0.9:80",
        "DB_PORT_80_TCP_ADDR": "172.17.0.9",
        "DB_PORT_80_TCP_PORT": "80",
        "DB_PORT_80_TCP_PROTO": "tcp",
        "DB_PORT_81_UDP": "udp://172.17.0.9:81",
        "DB_PORT_81_UDP_ADDR": "172.17.0.9",
        "DB_PORT_81_UDP_PORT": "81",
        "DB_PORT_81_UDP_PROTO": "udp",
    }


async def test_an_unknown_volume_driver_fails_only_if_a_volume_is_used(world: World):
    await world.create(HostConfig={"VolumeDriver": "elsewhere"})
    with pytest.raises(NotFound, match='plugin "elsewhere" not found'):
        await world.create("c2", HostConfig={"VolumeDriver": "elsewhere", "Binds": ["a:/a"]})


def test_old_clients_share_memory_unless_they_say_otherwise():
    assert with_old_defaults({}, (1, 39))["HostConfig"] == {"IpcMode": "shareable"}
    assert with_old_defaults({"hostConfig": {"ipcmode": "none"}}, (1, 39)) == {
        "hostConfig": {"ipcmode": "none"}
    }
    assert with_old_defaults({}, (1, 40)) == {}


@pytest.mark.parametrize("text", ["", "linux", "arm64", "linux/arm64", "linux/arm/v7"])
def test_a_valid_platform_is_accepted(text):
    assert check_platform(text) == text


@pytest.mark.parametrize("text", ["foo", "a/b/c/d", "linux/", "li nux/arm"])
def test_an_invalid_platform_is_refused(text):
    with pytest.raises(InvalidParameter, match=r"unknown operating system|cannot parse"):
        check_platform(text)


@pytest.mark.parametrize("rotation", ["replaced", "emptied"])
def test_a_single_file_log_is_followed_across_rotation(tmp_path, rotation):
    path = tmp_path / "log"
    path.write_bytes(b"1\n2\n")
    reader = LogFiles(path)
    reader.open(None)
    assert reader.read() == b"1\n2\n"
    if rotation == "replaced":
        with open(path, "ab") as file:
            file.write(b"3\n")
        path.unlink()
        path.write_bytes(b"4\n")
        assert [reader.read(), reader.read()] == [b"3\n", b"4\n"]
    else:
        os.truncate(path, 0)
        with open(path, "ab") as file:
            file.write(b"4\n")
        assert reader.read() == b"4\n"
    assert reader.read() == b""
    reader.close()


async def test_unset_address_fields_stay_unset(world: World):
    await world.engine.networks.create({"Name": "n", "IPAM": {"Options": None}})
    assert world.engine.networks.inspect("n")["IPAM"]["Options"] is None


async def test_the_runtime_field_of_docker_py_is_read(world: World):
    with pytest.raises(InvalidParameter, match="nosuch"):
        await world.create(Runtime="nosuch")


async def test_docker_gwbridge_can_be_pruned_outside_a_swarm(world: World):
    await world.engine.networks.create({"Name": "docker_gwbridge"})
    assert await world.engine.networks.prune() == {"NetworksDeleted": ["docker_gwbridge"]}
