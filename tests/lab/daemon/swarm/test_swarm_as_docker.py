"""Swarm behaviour that other clients rely on, as Docker Engine shows it."""

from __future__ import annotations

import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.lab.conftest import Lab, private_lab

from .test_docker_services import FAST, create, until

pytestmark = pytest.mark.slow
SLEEP = ("busybox", "sleep", "1d")


@pytest.fixture(scope="module")
def swarm() -> Iterator[Lab]:
    with private_lab() as lab:
        lab.ok("pull", "-q", "busybox")
        lab.ok("swarm", "init", "--data-path-port", "4790", "--snapshot-interval", "20")
        yield lab


def in_task(lab: Lab, service: str, *command: str) -> str:
    return lab.ok("exec", lab.ok("ps", "-q", "-f", f"name=^{service}.1.").strip(), *command)


def labkit(lab: Lab, *args: str) -> str:
    command = [sys.executable, "-m", "labkit.cli", *args]
    result = subprocess.run(command, env=lab.env, capture_output=True, text=True)
    assert result.returncode == 0, result.stderr + lab.log()
    return result.stdout


def test_dockers_client_sees_a_job_complete(swarm: Lab) -> None:
    for options in (("--replicas", "2"), ("--restart-max-attempts", "1")):
        swarm.ok("service", "create", "-q", "--mode", "replicated-job", *options, "busybox", "true")


def test_service_events_are_emitted_and_is_task_filters_containers(swarm: Lab) -> None:
    swarm.ok("run", "--name", "plain", "--network", "none", "busybox", "true")
    create(swarm, "noted", "-e", 'N={{join "-" .Service.Name .Task.Slot}}', *SLEEP)
    assert in_task(swarm, "noted", "sh", "-c", "echo $N") == "noted-1\n"
    assert "noted.1." in swarm.ok("ps", "-f", "is-task=true")
    assert swarm.ok("ps", "-af", "is-task=false", "--format", "{{.Names}}") == "plain\n"
    swarm.ok("service", "scale", "-d", "noted=0")

    def events() -> str:
        return swarm.ok("events", "--since", "1", "--until", str(time.time()), "-f", "scope=swarm")

    until(lambda: "name=noted, replicas.new=0, replicas.old=1" in events())
    assert "service create" in events()


def test_services_run_on_host_and_swarm_scoped_bridge_networks(swarm: Lab) -> None:
    create(swarm, "onhost", "--network", "host", *SLEEP)
    assert "docker0" in in_task(swarm, "onhost", "ip", "link")
    swarm.ok("network", "create", "--config-only", "--subnet", "10.62.0.0/24", "plan")
    swarm.ok(
        "network", "create", "--scope", "swarm", "--config-from", "plan", "-d", "bridge", "lan"
    )
    create(swarm, "placed", "--network", "lan", *SLEEP)
    assert "10.62.0." in in_task(swarm, "placed", "ip", "-o", "-4", "addr")
    swarm.ok("service", "rm", "placed", "onhost")
    swarm.ok("network", "rm", "lan")
    until(lambda: not swarm.ok("network", "ls", "-qf", "name=^lan$"))


def test_a_static_overlay_address_is_honoured_and_prune_keeps_used_networks(swarm: Lab) -> None:
    swarm.ok("network", "create", "-d", "overlay", "--attachable", "--subnet=10.61.0.0/24", "back")
    swarm.ok("network", "create", "-d", "overlay", "idle")
    run = ("run", "-d", "--stop-timeout", "0", "--network", "back", "--ip")
    first = swarm.ok(*run, "10.61.0.77", *SLEEP).strip()
    assert "10.61.0.77/" in swarm.ok("exec", first, "ip", "-o", "-4", "addr")
    assert "in use" in swarm.docker(*run, "10.61.0.77", *SLEEP).stderr
    assert "not a host address" in swarm.docker(*run, "10.60.0.77", *SLEEP).stderr
    assert ":12B6 " in labkit(swarm, "host", "cat", "/proc/net/udp")  # the data path port, 4790
    pruned = swarm.ok("network", "prune", "-f").split()
    assert ("idle" in pruned, "back" in pruned, "ingress" in pruned) == (True, False, False)
    swarm.ok("rm", "-f", first)


def test_invalid_services_get_dockers_errors(swarm: Lab) -> None:
    create(swarm, "direct", "-p", "mode=host,published=23141,target=80", *SLEEP, replicas=0)
    for options, message in {
        ("--network", "ingress"): "cannot be explicitly attached to the ingress network",
        ("-e", "N={{.Node.Name}}"): "expanding a template failed",
        ("-p", "23141:80"): "as a host-published port",
    }.items():
        assert message in swarm.docker("service", "create", "-d", *FAST, *options, *SLEEP).stderr


def test_service_logs_work_after_a_ca_rotation_and_the_store_takes_snapshots(swarm: Lab) -> None:
    create(swarm, "talk", "busybox", "sh", "-c", "echo said; exec sleep 1d")
    swarm.ok("swarm", "ca", "--rotate", "-q")
    until(lambda: "said" in swarm.ok("service", "logs", "talk"))
    for number in range(20):
        swarm.request("POST", "/configs/create", {"Name": f"entry{number}", "Data": "eA=="})
    until(lambda: any((swarm.paths.home / "swarm" / "store").glob("*/**/*snap*")))


def test_leaving_disconnects_containers_from_overlays_and_removes_those() -> None:
    with private_lab() as lab:
        lab.ok("swarm", "init")
        lab.ok("network", "create", "-d", "overlay", "--attachable", "back")
        lab.ok("run", "-d", "--name", "only", "--stop-timeout", "0", "--network", "back", *SLEEP)
        lab.ok("run", "-d", "--name", "both", "--stop-timeout", "0", *SLEEP)
        lab.ok("network", "connect", "back", "both")
        lab.ok("swarm", "leave", "--force")
        assert lab.ok("network", "ls", "-qf", "driver=overlay") == ""
        listed = lab.ok("ps", "--format", "{{.Names}}:{{.Networks}}").split()
        assert listed == ["both:bridge", "only:"]
        lab.ok("restart", "both")
        lab.ok("rm", "-f", "only", "both")


def test_a_hand_made_swarm_locks_on_restart_and_is_taken_down() -> None:
    with private_lab() as lab:
        labkit(lab, "nodes", "add", "alpha")
        alpha = ("-H", f"unix://{lab.paths.run}/nodes/alpha/docker.sock")

        def state() -> str:
            return lab.ok(*alpha, "info", "-f", "{{.Swarm.LocalNodeState}}").strip()

        lab.ok(*alpha, "swarm", "init", "--autolock")
        key = lab.ok(*alpha, "swarm", "unlock-key", "-q")
        assert "alpha" in labkit(lab, "raft")
        assert "alpha" in labkit(lab, "swarm", "status")
        labkit(lab, "chaos", "restart", "alpha")
        until(lambda: state() == "locked")
        lab.ok(*alpha, "swarm", "unlock", given=key)
        until(lambda: "Leader" in lab.ok(*alpha, "node", "ls"))
        assert "alpha" in labkit(lab, "swarm", "down")
        assert state() == "inactive"


def test_compose_on_a_hand_joined_worker_uses_an_overlay(tmp_path: Path) -> None:
    file = tmp_path / "compose.yaml"
    file.write_text(
        "services: {a: {image: busybox, command: echo attached, networks: [back]}}\n"
        "networks: {back: {external: true}}\n"
    )
    with private_lab() as lab:
        request = {"managers": 1, "workers": 0, "clock": "fast"}
        assert lab.request("POST", "/v1/swarm", request, lab=True)[0] == 200
        labkit(lab, "nodes", "add", "spare")
        manager, spare = (
            ("-H", f"unix://{lab.paths.run}/nodes/{name}/docker.sock")
            for name in ("manager-1", "spare")
        )
        lab.ok(*manager, "network", "create", "-d", "overlay", "--attachable", "back")
        lab.ok(*spare, *lab.ok(*manager, "swarm", "join-token", "worker").split()[-5:])
        run = ("compose", "-f", str(file), "run", "--rm", "-T", "a")
        assert "attached" in labkit(lab, "docker", *spare, *run)
        labkit(lab, "swarm", "down")
        assert lab.ok(*spare, "info", "-f", "{{.Swarm.LocalNodeState}}") == "inactive\n"
        labkit(lab, "nodes", "rm", "spare")
