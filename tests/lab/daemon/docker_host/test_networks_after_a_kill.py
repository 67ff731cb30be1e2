"""kill -9 of the daemon while containers join and leave networks: links and records agree after."""

from __future__ import annotations

import json
import os
import random
import subprocess
import threading
import time
from collections.abc import Iterator

import pytest

from labkit.host.isolation.anchor import find_anchor
from tests.lab.conftest import Lab, private_lab

KILLS = 4


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    with private_lab() as instance:
        status, text = instance.request("POST", "/images/create?fromImage=busybox&tag=latest")
        assert status == 200, text
        yield instance


def start(lab: Lab, name: str, network: str) -> None:
    body = {
        "Image": "busybox",
        "Cmd": ["sleep", "1000"],
        "StopSignal": "SIGKILL",
        "HostConfig": {"NetworkMode": network},
    }
    status, response = lab.request("POST", f"/containers/create?name={name}", body)
    assert status == 201, response
    status, response = lab.request("POST", f"/containers/{name}/start")
    assert status == 204, response


def churn(lab: Lab, ended: threading.Event) -> None:
    """Connect, disconnect, make and remove until the daemon is gone."""
    number = 0
    while not ended.is_set():
        number += 1
        try:
            body = {"Container": "mover"}
            lab.request("POST", "/networks/blue/connect", body)
            lab.request("POST", "/networks/create", {"Name": f"n{number}"})
            lab.request("POST", "/networks/blue/disconnect", body)
            lab.request("DELETE", f"/networks/n{number}")
        except (OSError, ValueError):
            return
        except Exception:  # noqa: BLE001 - half an answer of a daemon that is dying
            return


def inside(pid: int) -> dict[str, str]:
    """Interfaces of a process's network namespace, name to MAC address; an ordinary user gets
    there through the user namespace that owns it."""
    user = () if os.geteuid() == 0 else ("-U", "--preserve-credentials")
    result = subprocess.run(
        ["nsenter", "-t", str(pid), *user, "-n", "ip", "-json", "link"],
        capture_output=True, text=True, check=False,
    )  # fmt: skip
    return {load["ifname"]: load["address"] for load in json.loads(result.stdout or "[]")}


def check(lab: Lab) -> None:
    """What the engine says is what the kernel has, and nothing else is there."""
    veths = 0
    for name in ("mover", "stayer"):
        _, details = lab.request("GET", f"/containers/{name}/json")
        expected = {
            endpoint["MacAddress"] for endpoint in details["NetworkSettings"]["Networks"].values()
        }
        output = inside(details["State"]["Pid"])
        del output["lo"]
        assert set(output.values()) == expected, (name, details["NetworkSettings"], lab.log())
        veths += len(output)
    host = find_anchor(lab.paths)
    assert host is not None
    names = list(inside(host.anchor_pid))
    assert len([name for name in names if name.startswith("veth")]) == veths, names
    _, networks = lab.request("GET", "/networks")
    bridges = {f"br-{row['Id'][:12]}" for row in networks if row["Driver"] == "bridge"}
    actual_bridges = {name for name in names if name.startswith("br-")}
    assert actual_bridges == {name for name in bridges if name in actual_bridges}
    assert len(actual_bridges) == len(bridges) - 1, (names, json.dumps(networks))


def test_links_and_records_agree_whenever_the_daemon_dies(lab: Lab) -> None:
    rng = random.Random(6)
    for network in ("red", "blue"):
        assert lab.request("POST", "/networks/create", {"Name": network})[0] == 201
    start(lab, "stayer", "red")
    start(lab, "mover", "red")
    for _ in range(KILLS):
        ended = threading.Event()
        worker = threading.Thread(target=churn, args=(lab, ended))
        worker.start()
        time.sleep(rng.uniform(0.005, 0.12))
        lab.kill()
        ended.set()
        worker.join(20)
        lab.start()
        check(lab)
    for name in ("stayer", "mover"):
        lab.request("DELETE", f"/containers/{name}?force=1")
