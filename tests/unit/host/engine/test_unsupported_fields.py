"""Every field that the engine reads does something, or the answer says that it does not."""

import ast
from dataclasses import fields, is_dataclass
from pathlib import Path

import pytest

import labkit.host.engine
from labkit.base.errors import InvalidParameter
from labkit.host.engine.containers.unsupported import UNSUPPORTED, unchanged
from labkit.host.engine.model import host_config
from labkit.host.engine.model.config import ContainerConfig
from labkit.host.engine.model.host_config import (
    BlkioWeight,
    EndpointConfig,
    HostConfig,
    MountPoint,
    UpdateConfig,
)
from labkit.host.engine.networks.networks import bridge_spec
from tests.unit.host.engine.engine_fakes import World

pytestmark = pytest.mark.long

SHOWN = {
    "ArgsEscaped": "of images for Windows",
    "OnBuild": "for builds on the image",
    "ContainerIDFile": "written by the client",
    "Annotations": "for whoever inspects it",
    "DeviceIDs": "of a request that is refused whole",
    "ImageOptions": "of a mount that is refused whole",
    **dict.fromkeys(
        ("IPPrefixLen", "IPv6Gateway", "GlobalIPv6Address", "GlobalIPv6PrefixLen"),
        "an answer that clients send back",
    ),
}
"""Fields that are there to be shown."""


RESOURCES = """
BlkioDeviceReadBps BlkioDeviceReadIOps BlkioDeviceWriteBps BlkioDeviceWriteIOps BlkioWeight
BlkioWeightDevice CgroupParent CpuCount CpuPercent CpuPeriod CpuQuota CpuRealtimePeriod
CpuRealtimeRuntime CpuShares CpusetCpus CpusetMems DeviceCgroupRules DeviceRequests Devices
IOMaximumBandwidth IOMaximumIOps Init KernelMemoryTCP Memory MemoryReservation MemorySwap
MemorySwappiness NanoCpus OomKillDisable PidsLimit Ulimits
"""
API_1_50 = {
    HostConfig: f"""
{RESOURCES} Annotations AutoRemove Binds CapAdd CapDrop Cgroup CgroupnsMode ConsoleSize
ContainerIDFile Dns DnsOptions DnsSearch ExtraHosts GroupAdd IpcMode Isolation Links LogConfig
MaskedPaths Mounts NetworkMode OomScoreAdj PidMode PortBindings Privileged PublishAllPorts
ReadonlyPaths ReadonlyRootfs RestartPolicy Runtime SecurityOpt ShmSize StorageOpt Sysctls Tmpfs
UTSMode UsernsMode VolumeDriver VolumesFrom
""",
    ContainerConfig: """
ArgsEscaped AttachStderr AttachStdin AttachStdout Cmd Domainname Entrypoint Env ExposedPorts
Healthcheck Hostname Image Labels MacAddress NetworkDisabled OnBuild OpenStdin Shell StdinOnce
StopSignal StopTimeout Tty User Volumes WorkingDir
""",
    EndpointConfig: """
Aliases DNSNames DriverOpts EndpointID Gateway GlobalIPv6Address GlobalIPv6PrefixLen GwPriority
IPAMConfig IPAddress IPPrefixLen IPv6Gateway Links MacAddress NetworkID
""",
    MountPoint: """
BindOptions Consistency ImageOptions ReadOnly Source Target TmpfsOptions Type VolumeOptions
""",
}
WITHIN = """
CreateMountpoint DriverConfig IPv4Address IPv6Address Labels LinkLocalIPs Mode NoCopy NonRecursive
Options Propagation ReadOnlyForceRecursive ReadOnlyNonRecursive SizeBytes Subpath
"""
"""Fields of IPAMConfig and of the options of mounts, which are read where they matter."""


@pytest.mark.parametrize("kind", API_1_50)
def test_every_field_of_the_api_is_known(kind):
    keys = {field.metadata["key"] for field in fields(kind)}
    assert not set(API_1_50[kind].split()) - keys


def test_every_nested_api_field_is_read():
    assert not set(WITHIN.split()) - set(used())


def test_an_update_changes_a_limit_or_warns():
    changeable = {field.metadata["key"] for field in fields(UpdateConfig)}
    assert changeable - set(RESOURCES.split()) == {"RestartPolicy"}
    requested = HostConfig(cgroup_parent="/x", blkio_weight_device=(BlkioWeight("/dev/x", 5),))
    warnings = unchanged(HostConfig(), requested)
    assert [text.split()[0] for text in warnings] == ["CgroupParent", "BlkioWeightDevice"]
    assert unchanged(requested, requested) == []  # a client that sends back what it was told


def used():
    """Every attribute that some room of the engine looks at, and the names in its tables."""
    top = Path(labkit.host.engine.__file__).parent
    for path in top.rglob("*.py"):
        if path.parent.name != "model" and path.name != "unsupported.py":
            for node in ast.walk(ast.parse(path.read_text())):
                if isinstance(node, ast.Attribute):
                    yield node.attr
                elif isinstance(node, ast.Constant) and isinstance(node.value, str):
                    yield node.value


def test_no_field_is_accepted_and_ignored():
    observed = set(used())
    documented = {**UNSUPPORTED, **SHOWN}
    silent = {
        field.metadata["key"]
        for cls in (ContainerConfig, *vars(host_config).values())
        if is_dataclass(cls) and isinstance(cls, type)
        for field in fields(cls)
        if field.name not in observed and field.metadata["key"] not in documented
    }
    assert not silent, f"these do nothing, and nobody is told: {silent}"


@pytest.mark.parametrize("key", sorted(UNSUPPORTED))
async def test_a_field_without_effect_is_warned_about_by_name(world: World, key):
    kind = {field.metadata["key"]: field.metadata["kind"].go for field in fields(HostConfig)}[key]
    body = {"Image": "busybox", "HostConfig": {key: "/mine" if kind == "string" else 1}}
    created = await world.engine.containers.create(body, name="c1")
    assert [text for text in created["Warnings"] if text.startswith(f"{key} ")]


async def test_network_disabled_attaches_the_container_to_none(world: World):
    await world.create(NetworkDisabled=True)
    details = await world.engine.containers.inspect("c1")
    assert list(details["NetworkSettings"]["Networks"]) == ["none"]


async def test_an_unknown_network_option_is_warned_about(world: World):
    mode = "com.docker.network.bridge.gateway_mode_ipv4"
    body = {"Options": {mode: "routed", "colour": "red"}, "IPAM": {"Options": {"order": "last"}}}
    created = await world.engine.networks.create({"Name": "n", **body})
    assert [word in created["Warning"] for word in (mode, "colour", "order")] == [True] * 3
    created = await world.engine.networks.create({"Name": "m", "Options": {mode: "nat"}})
    assert created["Warning"] == ""
    with pytest.raises(InvalidParameter, match="can only be used for an internal network"):
        await world.engine.networks.create({"Name": "o", "Options": {mode: "isolated"}})


async def test_the_interface_prefix_and_inhibit_ipv4_options_are_applied(world: World):
    options = {
        "com.docker.network.container_iface_prefix": "lan",
        "com.docker.network.bridge.inhibit_ipv4": "true",
    }
    await world.engine.networks.create({"Name": "n", "Options": options})
    network = world.engine.network_table.get("n")
    assert bridge_spec(network).addresses == ()
    assert network.interface_prefix == "lan"


async def test_an_unknown_interface_option_is_warned_about(world: World):
    networking = {"EndpointsConfig": {"bridge": {"DriverOpts": {"colour": "red"}}}}
    body = {"Image": "busybox", "NetworkingConfig": networking}
    created = await world.engine.containers.create(body, name="c1")
    assert created["Warnings"] == ["the option colour has no effect in a lab"]
