"""Failures end as they did on a real Swarm, and the lab says what the swarm does not know."""

from __future__ import annotations

import re
import tempfile
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from tests.lab.conftest import private_lab
from tests.support.differential import recording
from tests.support.differential.swarm_failures import scenarios
from tests.support.differential.swarm_failures.__main__ import play_all
from tests.support.differential.swarm_failures.agreement import RECORDED, unexplained
from tests.support.differential.swarm_failures.runner import Run
from tests.support.differential.swarm_failures.swarms import NODES, LabSwarm

from .test_docker_services import until
from .test_swarm_as_docker import labkit

pytestmark = pytest.mark.namespaces


@pytest.fixture
def swarm() -> Iterator[LabSwarm]:
    with (
        tempfile.TemporaryDirectory(prefix="lk", ignore_cleanup_errors=True) as directory,
        closing(LabSwarm(Path(directory), clock="fast")) as swarm,
    ):
        yield swarm


@pytest.mark.alone
def test_a_manager_and_a_worker_behind_a_partition_lose_their_tasks(swarm: LabSwarm) -> None:
    name = "cut off a minority"
    expected = recording.read(RECORDED)[name]
    run = Run(swarm)
    run.set_up()
    actual = run.play(
        scenarios.written()[name],
        lambda step, look: not unexplained(name, {step: expected[step]}, {step: look}),
    )
    assert unexplained(name, expected, actual) == {}


@pytest.mark.slow
@pytest.mark.alone
@pytest.mark.timeout(1800)
def test_every_difference_from_the_recording_has_a_reason() -> None:
    expected = recording.read(RECORDED)
    actual = play_all(LabSwarm, scenarios.recorded(), jobs=8)
    differences = {name: unexplained(name, expected[name], actual[name]) for name in actual}
    assert {name: pairs for name, pairs in differences.items() if pairs} == {}


@pytest.mark.slow
def test_logs_do_not_cross_a_partition_and_the_status_names_it(swarm: LabSwarm) -> None:
    def logging_nodes(manager: str) -> set[str]:
        return set(re.findall(r"@(\S+)", swarm.docker(manager, "service", "logs", "talk").out))

    swarm.start()
    create = ["service", "create", "-d", "--name=talk", "--mode=global", "--stop-signal=KILL"]
    swarm.docker("manager-1", *create, "busybox", "sh", "-c", "echo hello; sleep 1d")
    until(lambda: all(logging_nodes(manager) == set(NODES) for manager in NODES[:3]))
    swarm.chaos("partition", "manager-3")
    status = swarm.labkit("swarm", "status")
    assert "so 0 more may fail" in status
    assert "manager-3 is cut off from manager-1, manager-2" in status
    until(lambda: logging_nodes("manager-2") == set(NODES) - {"manager-3"})
    until(lambda: "and the swarm lists it as Down" in swarm.labkit("swarm", "status"))
    assert "manager, away, down, in fact cut off" in swarm.labkit("view", "cluster")


def manager_statuses(swarm: LabSwarm, manager: str) -> list[str]:
    return sorted(swarm.docker(manager, "node", "ls", "--format={{.ManagerStatus}}").out.split())


@pytest.mark.slow
def test_forcing_a_new_cluster_behind_a_partition_makes_two_swarms(swarm: LabSwarm) -> None:
    def networks(manager: str) -> set[str]:
        names = swarm.docker(manager, "network", "ls", "--format={{.Name}}").out.split()
        return set(names) & {"majority", "forced"}

    swarm.start()
    swarm.chaos("partition", "manager-3")
    assert swarm.docker("manager-3", "swarm", "init", "--force-new-cluster").code == 0
    swarm.docker("manager-1", "network", "create", "--driver=overlay", "majority")
    swarm.docker("manager-3", "network", "create", "--driver=overlay", "forced")
    assert (networks("manager-2"), networks("manager-3")) == ({"majority"}, {"forced"})
    assert "but leads a second swarm" in swarm.labkit("swarm", "status")
    assert "manager-1" in swarm.labkit("view", "raft")

    swarm.chaos("heal")
    states = ["node", "ls", "--format={{.Status}}"]
    until(lambda: "not a swarm manager" in swarm.docker("manager-1", *states).err)
    until(lambda: swarm.docker("manager-3", *states).out.split() == ["Ready"] * len(NODES))
    until(lambda: "removed" not in swarm.labkit("swarm", "status"))  # manager-2 hears it later
    swarm.docker("manager-3", "node", "promote", "manager-1", "manager-2")
    until(lambda: manager_statuses(swarm, "manager-2") == ["Leader", "Reachable", "Reachable"])
    assert networks("manager-2") == {"forced"}


@pytest.mark.slow
def test_a_demotion_reaches_a_manager_only_after_the_partition(swarm: LabSwarm) -> None:
    swarm.start()
    swarm.chaos("partition", "manager-3")
    until(lambda: swarm.docker("manager-1", "node", "demote", "manager-3").code == 0)
    until(lambda: "manager-3 was removed as a manager, but" in swarm.labkit("swarm", "status"))
    assert "does not have a leader" in swarm.docker("manager-3", "node", "ls").err
    swarm.chaos("heal")
    until(lambda: "not a swarm manager" in swarm.docker("manager-3", "node", "ls").err)
    until(lambda: "removed" not in swarm.labkit("swarm", "status"))


@pytest.mark.slow
def test_each_manager_is_unlocked_by_itself_with_the_key_that_it_knows(swarm: LabSwarm) -> None:
    def is_locked(manager: str) -> bool:
        return "needs to be unlocked" in swarm.docker(manager, "node", "ls").err

    def unlock(manager: str, key: str) -> int:
        return swarm.docker(manager, "swarm", "unlock", given=key.encode()).code

    swarm.start()
    swarm.docker("manager-1", "swarm", "update", "--autolock")
    old_key = swarm.docker("manager-3", "swarm", "unlock-key", "-q").out
    swarm.chaos("partition", "manager-3")
    until(lambda: "Unreachable" in manager_statuses(swarm, "manager-1"))
    new_key = swarm.docker("manager-1", "swarm", "unlock-key", "--rotate", "-q").out
    swarm.chaos("kill", "manager-3")
    swarm.chaos("heal")
    swarm.chaos("restart", "manager-3")
    until(lambda: is_locked("manager-3"))
    assert (unlock("manager-3", new_key), unlock("manager-3", old_key)) == (1, 0)

    swarm.labkit("down")
    swarm.labkit("up")
    until(lambda: is_locked("manager-1"))
    assert unlock("manager-1", new_key) == 0
    assert is_locked("manager-2")
    assert unlock("manager-2", new_key) == 0
    until(lambda: manager_statuses(swarm, "manager-1") == ["Leader", "Reachable", "Unreachable"])
    assert is_locked("manager-3")


@pytest.mark.slow
def test_a_swarm_of_the_lab_host_notes_unpushed_images_and_can_be_cut() -> None:
    with private_lab() as lab:

        def unpushed(*images: str) -> list[str]:
            body = {"cluster": "swarm", "images": images}
            return lab.request("POST", "/v1/unpushed-images", body, lab=True)[1]

        labkit(lab, "nodes", "add", "alpha")
        lab.ok("swarm", "init", "--dispatcher-heartbeat", "1s")
        lab.ok("build", "-t", "own:1", "-t", "own:2", "-", given="FROM busybox\nENV A=1\n")
        assert unpushed("own:1") == []
        join = lab.ok("swarm", "join-token", "worker").split()[-5:]
        labkit(lab, "docker", "--context", "alpha", *join)
        assert unpushed("busybox", "missing", "NO NAME", "own:1", "own:2") == ["own:1"]
        for fault, repair in (("partition", ["heal"]), ("pause", ["resume", "alpha"])):
            labkit(lab, "chaos", fault, "alpha")
            until(lambda: "Down" in lab.ok("node", "ls"))
            labkit(lab, "chaos", *repair)
            until(lambda: "Down" not in lab.ok("node", "ls"))
        labkit(lab, "swarm", "down")
