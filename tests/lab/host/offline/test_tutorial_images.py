"""The stand-ins that tutorials use, and single-host behaviour that they rely on."""

from __future__ import annotations

import os
import stat
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.lab.conftest import Lab, private_lab
from tests.lab.daemon.swarm.test_docker_services import until

from .test_official_facts import pull

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def offline() -> Iterator[Lab]:
    with private_lab(LABKIT_OFFLINE="images") as lab:
        yield lab


@pytest.mark.parametrize(
    ("image", "script", "expected"),
    [
        ("perl:5.34", "perl -Mbignum=bpi -wle 'print bpi(1001)'", "2164201989\n"),
        ("debian:wheezy", "/bin/ping -c 1 127.0.0.1", "1 packets transmitted"),
        ("gcr.io/google-containers/busybox", "echo ran", "ran"),
        ("nicolaka/netshoot", "dig -v 2>&1; ip -V; curl -V", "DiG 9"),
    ],
)
def test_a_stand_in_runs(offline: Lab, image: str, script: str, expected: str) -> None:
    pull(offline, image)
    assert expected in offline.ok("run", "--rm", image, "sh", "-c", script)


def test_echoserver_runs_read_only_and_busybox_1_28_nslookup_resolves_it(offline: Lab) -> None:
    pull(offline, "registry.k8s.io/echoserver:1.10")
    offline.ok("network", "create", "shop")
    writable = ("--read-only", "--tmpfs", "/var/cache/nginx", "--tmpfs", "/var/run")
    offline.ok(
        "run",
        "-d",
        "--name",
        "echo.shop.test",
        "--network",
        "shop",
        *writable,
        "registry.k8s.io/echoserver:1.10",
    )
    client = (
        "run",
        "--rm",
        "--network",
        "shop",
        "--dns-search",
        "test",
        "--dns-option",
        "ndots:5",
        "busybox:1.28",
    )
    assert "Name:      echo.shop\nAddress 1: " in offline.ok(
        *client, "sh", "-c", "nslookup echo.shop"
    )
    until(lambda: "path=/a?b" in offline.ok(*client, "wget", "-qO-", "echo.shop.test:8080/a?b"))


def test_pause_exists_and_a_wrong_tag_does_not(offline: Lab) -> None:
    offline.ok("pull", "registry.k8s.io/pause:3.10")
    assert "manifest unknown" in offline.docker("pull", "nginx:1.91").stderr


def test_network_disabled_works_with_a_64_character_hostname(offline: Lab) -> None:
    pull(offline, "busybox")
    body = {"Image": "busybox", "NetworkDisabled": True, "Hostname": "h" * 64}
    offline.request(
        "POST",
        "/containers/create?name=alone",
        {**body, "Cmd": ["sh", "-c", "hostname; ls /sys/class/net"]},
    )
    output = offline.ok("start", "-a", "alone").split()
    assert (output[0], "eth0" in output) == ("h" * 64, False)


@pytest.mark.root
def test_a_device_keeps_its_owner(offline: Lab, short_tmp: Path) -> None:
    node = short_tmp / "null"
    os.mknod(node, stat.S_IFCHR | 0o660, os.makedev(1, 3))
    os.chown(node, 7, 20)
    command = ("busybox", "stat", "-c", "%u:%g", "/dev/serial")
    assert offline.ok("run", "--rm", "--device", f"{node}:/dev/serial", *command) == "7:20\n"
