"""What the docker client asks for beside the usual is found in the container."""

from __future__ import annotations

import os

import pytest

from tests.lab.conftest import Lab

_SETTING = "com.docker.network.endpoint.sysctls=net.ipv4.conf.IFNAME.log_martians=1"


@pytest.mark.parametrize(
    ("message", "script", "shows"),
    [
        ("--link-local-ip 169.254.3.3", "ip -4 addr show eth0", "inet 169.254.3.3/16"),
        (
            f"--network name=bridge,driver-opt={_SETTING}",
            "cat /proc/sys/net/ipv4/conf/eth0/log_martians",
            "1",
        ),
        ("--network host", "hostname", os.uname().nodename),
        ("--tmpfs /t:noatime,nodiratime,sync", "grep ' /t ' /proc/mounts", "noatime,nodiratime"),
    ],
)
def test_requested_features_exist(clean_lab: Lab, message: str, script: str, shows: str) -> None:
    assert shows in clean_lab.ok("run", "--rm", *message.split(), "busybox", "sh", "-c", script)


def test_mounts_below_a_read_only_one_stay_writable_when_asked(clean_lab: Lab) -> None:
    memory = ("--opt", "type=tmpfs", "--opt", "device=tmpfs")
    clean_lab.ok("volume", "create", *memory, "below")
    clean_lab.ok("run", "-d", "--name", "holds", "-v", "below:/v", "busybox", "sleep", "1d")
    bind = "type=bind,src=/var/lib/docker/volumes/below,dst=/d,ro"

    def touch(mount: str) -> str:
        script = "touch /d/_data/x && echo written"
        return clean_lab.docker(
            "run", "--rm", "--mount", mount, "busybox", "sh", "-c", script
        ).stdout

    assert touch(bind) == ""
    assert touch(f"{bind},bind-recursive=writable") == "written\n"
    clean_lab.ok("rm", "-f", "holds")
    clean_lab.ok("volume", "rm", "below")


def test_a_network_is_found_in_its_own_scope(clean_lab: Lab) -> None:
    for scope, status in (("local", 200), ("swarm", 404), ("global", 404)):
        assert clean_lab.request("GET", f"/networks/bridge?scope={scope}")[0] == status


@pytest.mark.parametrize(
    ("path", "body", "message"),
    [
        ("/volumes/create", {"Name": "v", "ClusterVolumeSpec": {"Group": "g"}}, "cluster volume"),
        ("/build?outputs=x", None, "build outputs require BuildKit"),
    ],
)
def test_unsupported_features_are_refused(
    clean_lab: Lab, path: str, body: dict[str, object] | None, message: str
) -> None:
    status, answer = clean_lab.request("POST", path, body)
    assert (status // 100 > 3, message in str(answer)) == (True, True)
