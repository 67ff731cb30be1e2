"""A lab on a machine whose own networks lie where the lab's would."""

import json
import os
import re
import select
import shutil
import signal
import socket
import subprocess

import pytest

from labkit.base.lab.paths import LabPaths
from labkit.base.linux.syscalls import pidfd_open
from labkit.host.isolation.outbound import TOOLS
from tests.support.online.internet import GATEWAY, mock_internet
from tests.tools.rootless.as_user import link_programs

pytestmark = [pytest.mark.root, pytest.mark.mounted_root, pytest.mark.busybox]

# Beside a real docker0, two home routers, and in the range of some VPN clients.
SERVERS = ("172.17.0.9", "10.0.0.1", "192.168.100.1", "198.19.128.2")


@pytest.fixture
def net():
    with mock_internet([]) as net:
        net.env["LABKIT_OFFLINE"] = "images"
        yield net


def subnets(net, *names):
    networks = json.loads(net.labkit("docker", "network", "inspect", *names))
    return [network["IPAM"]["Config"][0]["Subnet"] for network in networks]


def assert_reaches(net, addresses, *command):
    script = f"for a in {' '.join(addresses)}; do nc -w 5 $a 8000 -e true; done"
    net.labkit("docker", *command, "--rm", "busybox", "sh", "-exc", script)


def replace_daemon(net):
    pid_file = LabPaths(net.directory / "home", net.directory / "run").pid_file
    pid = json.loads(pid_file.read_text())["pid"]
    with open(pidfd_open(pid), "rb") as process:
        os.kill(pid, signal.SIGKILL)
        select.select([process], [], [])
    net.labkit("up")


def use_uplink(net, tool):
    """Leave the lab no way out but this program."""
    if not shutil.which(tool):
        pytest.skip(f"{tool} is not installed")
    net.env["PATH"] = str(link_programs(net.directory / "bin", without=set(TOOLS) - {tool}))
    net.run("sh", "-c", "echo 0 > /proc/sys/net/ipv4/ip_forward")


@pytest.mark.parametrize(
    "uplink",
    ["slirp4netns", *(pytest.param(name, marks=pytest.mark.slow) for name in ("pasta", "veth"))],
)
def test_the_lab_hides_no_network_of_the_machine(net, uplink):
    if uplink in TOOLS:
        use_uplink(net, uplink)
    for route in ("172.17.0.0/16", "10.0.0.0/24", "198.18.0.0/15 table 52"):
        net.run("ip", "route", "add", *route.split(), "via", GATEWAY)
    script = "".join(f"address add {address}/32 dev lo\n" for address in SERVERS).encode()
    net.on_internet(lambda: subprocess.run(["ip", "-batch", "-"], input=script, check=True))
    with net.on_internet(lambda: socket.create_server(("0.0.0.0", 8000))):
        net.labkit("nodes", "add", "one")
        net.labkit("docker", "swarm", "init")
        net.labkit("docker", "network", "create", "-d", "overlay", "--attachable", "shop")
        expected = ["172.18.0.0/16", "10.0.1.0/24", "10.0.2.0/24"]
        assert subnets(net, "bridge", "ingress", "shop") == expected
        service = ["-q", "--init", "--name=web", "--network=shop", "busybox", "httpd", "-fp8000"]
        net.labkit("docker", "service", "create", *service)
        assert_reaches(net, ["web", *SERVERS], "run", "--network=shop")
        assert_reaches(net, SERVERS, "--context=one", "run")


def test_stored_networks_keep_their_addresses_and_the_doctor_names_overlaps(net):
    net.labkit("docker", "network", "create", "shop")
    net.labkit("docker", "network", "create", "--subnet=192.168.99.0/25", "mine")
    net.labkit("down")
    for route in ("172.18.0.0/15", "10.100.0.0/16"):
        net.run("ip", "route", "add", route, "via", GATEWAY)
    net.labkit("docker", "network", "create", "--subnet=0.0.0.0/24", "new")
    assert subnets(net, "shop", "new") == ["172.18.0.0/16", "172.20.0.0/24"]
    assert sorted(re.findall("addresses: (.*)", net.labkit("doctor"))) == [
        "10.96.0.0/12, for Kubernetes Services, overlaps this machine's route to 10.100.0.0/16",
        "172.18.0.0/16 of network shop overlaps this machine's route to 172.18.0.0/15",
        "192.168.99.0/25 of network mine overlaps 192.168.99.0/24, which is for nodes",
    ]


@pytest.mark.slow
def test_a_new_daemon_replaces_only_the_uplink_of_an_earlier_release(net):
    use_uplink(net, "slirp4netns")
    net.labkit("up")
    [path] = net.directory.glob("home/hosts/*/outbound.json")
    record = json.loads(path.read_text())
    replace_daemon(net)
    assert json.loads(path.read_text()) == record
    del record["format"]
    path.write_text(json.dumps(record))
    replace_daemon(net)
    assert json.loads(path.read_text())["pid"] != record["pid"]


@pytest.mark.slow
def test_nodes_beyond_the_first_subnet_are_neighbours_of_the_others(net):
    net.labkit("nodes", "add", "first")
    net.labkit("nodes", "add", "--hollow", *(f"hollow-{number}" for number in range(160)))
    net.labkit("nodes", "add", "last")
    ping = ["run", "--rm", "--network=host", "busybox", "ping", "-c1", "-t1", "192.168.100.6"]
    for _ in ("new", "restored"):
        net.labkit("docker", *ping)
        net.labkit("docker", "--context=first", *ping)
        net.labkit("down")
