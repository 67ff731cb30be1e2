"""Nodes, swarm and chaos without namespaces: everything decides, nothing is started."""

from __future__ import annotations

import asyncio
import json
import os
import signal
from collections.abc import AsyncIterator
from typing import Any

import pytest

from labkit.base.errors import Conflict, InvalidParameter, LabkitError, NotFound, Unavailable
from labkit.base.lab.paths import LabPaths
from labkit.daemon.common.machine import Machine
from labkit.daemon.controlplane.supervisor import ControlProcesses
from labkit.daemon.nodes.fleet import Fleet
from labkit.daemon.nodes.node import Node
from labkit.host.isolation.findings import Probe
from tests.unit.daemon.controlplane.member_group import until

pytestmark = pytest.mark.long

HOLLOW = Probe("hollow", "none", frozenset(), False, False, False, ())


@pytest.fixture
async def controls(lab_paths: LabPaths) -> AsyncIterator[ControlProcesses]:
    controls = ControlProcesses(lab_paths)
    yield controls
    await controls.stop()


@pytest.fixture
async def fleet(lab_paths: LabPaths, controls: ControlProcesses) -> AsyncIterator[Fleet]:
    fleet = Fleet(lab_paths, Machine("hollow", HOLLOW, None), controls)
    await fleet.open()
    yield fleet
    await fleet.close()


async def up(fleet: Fleet, managers: int = 3, workers: int = 2) -> None:
    await fleet.swarm_up(managers, workers, clock="fast", hollow=True)


async def write(fleet: Fleet, value: str = "v") -> int:
    """Write as `%lab raft propose` does, again while nobody leads; the revision."""
    async with asyncio.timeout(60):
        while True:
            try:
                return int((await fleet.steering().propose("", "k", value))["revision"])
            except Unavailable:
                await asyncio.sleep(0.02)


async def a_leader(fleet: Fleet, *, besides: str = "") -> str:
    async with asyncio.timeout(60):
        while (leader_name := (await fleet.steering().status())["leader"]) in ("", besides):  # noqa: ASYNC110
            await asyncio.sleep(0.02)
    return leader_name


async def row(fleet: Fleet, name: str) -> dict[str, Any]:
    return next(row for row in await fleet.steering().table() if row["name"] == name)


# -- nodes ---------------------------------------------------------------------------------------


async def test_a_thousand_hollow_nodes_are_added_listed_and_remembered(
    fleet: Fleet, lab_paths: LabPaths, controls: ControlProcesses
) -> None:
    added = await fleet.nodes.add([], 1000, hollow=True)
    assert [added[0].name, added[-1].name] == ["node-1", "node-1000"]
    addresses = {node.address for node in added}
    assert len(addresses) == 1000
    assert "192.168.99.1" not in addresses
    restarted = Fleet(lab_paths, Machine("hollow", HOLLOW, None), controls)
    await restarted.open()
    assert len(restarted.nodes.to_json()) == 1001
    await restarted.close()


async def test_the_address_of_a_removed_node_is_reused(fleet: Fleet) -> None:
    await fleet.nodes.add(["a", "b", "c"], hollow=True)
    address = fleet.nodes.get("b").address
    await fleet.remove_nodes(["b"])
    (node,) = await fleet.nodes.add(["d"], hollow=True)
    assert node.address == address


async def test_nodes_start_concurrently_and_one_failure_adds_none(
    fleet: Fleet, monkeypatch: pytest.MonkeyPatch
) -> None:
    starting = asyncio.Barrier(3)
    start = Node.start

    async def start_together(node: Node) -> None:
        async with asyncio.timeout(60), starting:
            if node.name == "ill":
                raise Unavailable("ill does not come up")
            await start(node)

    monkeypatch.setattr(Node, "start", start_together)
    await fleet.nodes.add(["a", "b", "c"])
    with pytest.raises(Unavailable, match="ill does not come up"):
        await fleet.nodes.add(["d", "ill", "e"])
    assert list(fleet.nodes.all) == ["a", "b", "c"]


async def test_a_node_can_be_stopped_paused_killed_and_removed(fleet: Fleet) -> None:
    await fleet.nodes.add(["a", "b"])
    for action, status in (
        ("stop", "stopped"),
        ("start", "running"),
        ("pause", "paused"),
        ("unpause", "running"),
        ("kill", "dead"),
    ):
        assert (await fleet.change_node("a", action)).status == status
    await fleet.remove_nodes(["a"])
    with pytest.raises(NotFound, match="no node 'a'"):
        fleet.nodes.get("a")


@pytest.mark.parametrize(
    ("names", "count", "message"),
    [
        (["default"], 0, "invalid node name"),
        (["leader"], 0, "invalid node name"),
        (["../x"], 0, "invalid node name"),
        (["x" * 33], 0, "invalid node name"),
        (["x", "x"], 0, "given twice"),
        ([], 5000, "1 to 3000"),
        ([], -1, "cannot add -1"),
    ],
)
async def test_invalid_node_names_and_counts_are_refused(
    fleet: Fleet, names: list[str], count: int, message: str
) -> None:
    with pytest.raises(InvalidParameter, match=message):
        await fleet.nodes.add(names, count)
    assert not fleet.nodes.all


async def test_a_windows_node_is_hollow_or_refused(fleet: Fleet) -> None:
    with pytest.raises(InvalidParameter, match="cannot run processes here"):
        await fleet.nodes.add(["w"], platform="windows/amd64")
    (node,) = await fleet.nodes.add(["w"], platform="windows/amd64", hollow=True)
    assert node.to_json()["platform"] == "windows/amd64"
    with pytest.raises(InvalidParameter, match="is not a platform"):
        await fleet.nodes.add(["v"], platform="amiga")


# -- swarm ---------------------------------------------------------------------------------------


async def test_swarm_up_elects_a_leader_and_registers_its_nodes(fleet: Fleet) -> None:
    await up(fleet)
    status = await fleet.steering().status()
    assert (status["managers"], status["quorum"], status["may_fail"]) == (3, 2, 1)
    assert status["leader"] == await a_leader(fleet)
    assert status["revision"] == 1, "every node, in one batch"
    assert fleet.swarm_nodes()[3:] == ["worker-1", "worker-2"]
    with pytest.raises(Conflict, match="up already"):
        await up(fleet)
    with pytest.raises(Conflict, match="belongs to the swarm"):
        await fleet.remove_nodes(["worker-1"])


async def test_a_new_swarm_has_its_first_manager_as_leader_at_docker_speed_too(
    fleet: Fleet,
) -> None:
    await fleet.swarm_up(3, 0, clock="docker", hollow=True)
    assert (await fleet.steering().status())["leader"] == "manager-1"
    assert (await row(fleet, "manager-1"))["term"] == 1


async def test_invalid_swarm_options_leave_no_nodes(fleet: Fleet) -> None:
    for managers, workers in ((0, 1), (10, 0), (3, -1)):
        with pytest.raises(InvalidParameter):
            await up(fleet, managers, workers)
    with pytest.raises(InvalidParameter, match="no clock"):
        await fleet.swarm_up(1, 0, clock="quick", hollow=True)
    assert not fleet.nodes.all
    assert not fleet.has_swarm


async def test_managers_outlive_labkitd_and_are_found_by_the_next(
    fleet: Fleet, lab_paths: LabPaths, controls: ControlProcesses
) -> None:
    await up(fleet)
    revision = await write(fleet)
    pid = controls.get("managers").pid
    await fleet.close()
    await controls.close()
    next_controls = ControlProcesses(lab_paths)
    await next_controls.open()
    restarted = Fleet(lab_paths, Machine("hollow", HOLLOW, None), next_controls)
    await restarted.open()
    try:
        assert next_controls.get("managers").pid == pid
        assert await write(restarted) == revision + 1
        assert (await restarted.steering().status())["clock"] == "fast"
    finally:
        await restarted.close()
        await next_controls.stop()


async def test_managers_killed_with_their_process_come_back_as_they_were(
    fleet: Fleet, controls: ControlProcesses
) -> None:
    await up(fleet, 3, 0)
    await fleet.chaos.do("kill", ["manager-3"])
    await fleet.chaos.do("lose", ["manager-1", "manager-2"], "10%")
    revision = await write(fleet)
    os.kill(controls.get("managers").pid, signal.SIGKILL)
    assert await write(fleet) == revision + 1
    assert not (await row(fleet, "manager-3"))["up"]
    await fleet.chaos.do("restart", ["manager-3"])
    await write(fleet)


async def test_writes_continue_while_leaders_are_killed(fleet: Fleet) -> None:
    await up(fleet, 3, 0)
    writing = asyncio.ensure_future(write_many(fleet))
    for _ in range(2):
        leader = await a_leader(fleet)
        await fleet.chaos.do("kill", [leader])
        await a_leader(fleet, besides=leader)
        await fleet.chaos.do("restart", [leader])
    async with asyncio.timeout(60):
        revisions = await writing
    assert revisions == sorted(set(revisions))


async def write_many(fleet: Fleet) -> list[int]:
    return [await write(fleet, str(number)) for number in range(40)]


async def test_swarm_down_removes_all_nodes_and_files(fleet: Fleet, lab_paths: LabPaths) -> None:
    await up(fleet)
    await fleet.swarm_down()
    assert not fleet.nodes.all
    assert not (lab_paths.home / "managers").exists()
    with pytest.raises(Conflict, match="no swarm is up"):
        fleet.steering()


async def test_the_clock_speed_changes_while_the_swarm_runs(fleet: Fleet) -> None:
    await fleet.swarm_up(1, 0, clock="fast", hollow=True)
    swarm = fleet.steering()
    assert (await swarm.status())["tick_s"] == 0.05
    await swarm.set_clock("docker")
    status = await swarm.status()
    assert (status["clock"], status["tick_s"], status["election_ticks"]) == ("docker", 1.0, 10)
    assert (await swarm.trace(-1, 10, 0))["meta"]["tick_ns"] == 1_000_000_000
    with pytest.raises(InvalidParameter, match="no clock"):
        await swarm.set_clock("slow")


# -- chaos ---------------------------------------------------------------------------------------


async def test_a_leader_cut_off_is_replaced_and_follows_after_healing(fleet: Fleet) -> None:
    await up(fleet, 3, 0)
    old = await a_leader(fleet)
    await fleet.chaos.do("partition", ["leader"])
    assert len(fleet.link_faults.bad()) == 4
    new = await a_leader(fleet, besides=old)
    await write(fleet)
    with pytest.raises(Unavailable):
        await fleet.steering().propose(old, "k", "lost")
    await fleet.chaos.do("heal", [])
    numbers = {row["name"]: row["id"] for row in await fleet.steering().table()}
    async with asyncio.timeout(60):
        while (await row(fleet, old))["leader"] != numbers[new]:  # noqa: ASYNC110
            await asyncio.sleep(0.02)
    kinds = {event["kind"] for event in (await fleet.steering().trace(-1, 2000, 0))["events"]}
    assert {"cut", "heal", "chaos"} <= kinds


async def test_writes_succeed_over_slow_and_lossy_links(fleet: Fleet) -> None:
    await up(fleet, 3, 0)
    leader = await a_leader(fleet)
    others = ",".join(name for name in fleet.names() if name != leader)
    await fleet.chaos.do("slow", [leader, others], "20ms")
    await fleet.chaos.do("lose", [leader, others], "20%")
    wires = fleet.link_faults.bad()
    assert {(wire["delay_ms"], wire["loss"]) for wire in wires} == {(20.0, 0.2)}
    await write(fleet)


async def test_writes_succeed_with_a_skewed_manager_clock(fleet: Fleet) -> None:
    await up(fleet, 3, 0)
    result = await fleet.chaos.do("clock-skew", ["manager-2"], "50%")
    assert (await row(fleet, "manager-2"))["speed"] == 1.5
    assert "1.5 times" in result["notes"][0]
    await write(fleet)


async def test_a_paused_node_is_unreachable_and_comes_back(fleet: Fleet) -> None:
    await up(fleet, 3, 0)
    leader = await a_leader(fleet)
    follower = next(name for name in fleet.names() if name != leader)
    await fleet.chaos.do("pause", [follower])
    nodes = (await fleet.steering().status())["nodes"]
    assert next(n for n in nodes if n["name"] == follower)["manager"] == "Unreachable"
    with pytest.raises(Conflict, match="paused already"):
        await fleet.chaos.do("pause", [follower])
    await fleet.chaos.do("resume", [follower])
    await write(fleet)


async def test_the_chaos_log_records_successful_and_failed_actions(
    fleet: Fleet, lab_paths: LabPaths
) -> None:
    await up(fleet, 3, 0)
    await fleet.chaos.do("kill", ["manager-1"])
    with pytest.raises(Conflict, match="is down already"):
        await fleet.chaos.do("kill", ["manager-1"])
    lines = (lab_paths.home / "chaos.jsonl").read_text().splitlines()
    entries = [json.loads(line) for line in lines]
    assert [(entry["action"], entry["nodes"]) for entry in entries] == [("kill", ["manager-1"])] * 2
    assert entries[0]["error"] == ""
    assert "down already" in entries[1]["error"]
    assert entries[0]["at"] <= entries[1]["at"]


@pytest.mark.parametrize(
    ("action", "nodes", "amount", "message"),
    [
        ("explode", [], "", "unknown chaos action"),
        ("kill", [], "", "takes 1 node"),
        ("kill", ["nobody"], "", "no node 'nobody'"),
        ("partition", ["a", "a"], "", "without a node in common"),
        ("partition", ["a", "nobody"], "", "no node 'nobody'"),
        ("slow", ["a", "b"], "", "needs an amount"),
        ("slow", ["a", "b"], "soon", "is not a duration"),
        ("slow", ["a", "b"], "2m", "more than 60 s"),
        ("lose", ["a", "b"], "120%", "not between"),
        ("clock-skew", ["a"], "10%", "no swarm is up"),
        ("kill", ["leader"], "", "no leader"),
        ("monkey", ["go"], "5s", "unknown argument 'go'"),
        ("monkey", [], "1ms", "at least 100 ms"),
        ("monkey", ["stop"], "", "no monkey"),
    ],
)
async def test_an_invalid_chaos_action_is_refused_and_injects_no_fault(
    fleet: Fleet, action: str, nodes: list[str], amount: str, message: str
) -> None:
    await fleet.nodes.add(["a", "b"], hollow=True)
    with pytest.raises(LabkitError, match=message):
        await fleet.chaos.do(action, nodes, amount)
    assert not fleet.link_faults.bad()
    assert all(node.alive for node in fleet.nodes.all.values())


async def test_the_chaos_monkey_injects_faults_until_it_is_stopped(fleet: Fleet) -> None:
    await up(fleet, 3, 0)
    await fleet.chaos.do("monkey", [], "100ms")
    await until(lambda: sum(entry["by"] == "monkey" for entry in fleet.chaos.log) >= 12)
    await fleet.chaos.do("monkey", ["stop"])
    count = len(fleet.chaos.log)
    assert fleet.chaos.status()["monkey"] == ""
    await fleet.chaos.do("heal", [])
    for name in fleet.names():
        status = fleet.nodes.get(name).status
        if status == "paused":
            await fleet.chaos.do("resume", [name])
        elif status == "dead":
            await fleet.chaos.do("restart", [name])
    await write(fleet)
    assert sum(entry["by"] == "monkey" for entry in fleet.chaos.log[count:]) == 0


async def test_a_damaged_record_is_named_not_overwritten(
    lab_paths: LabPaths, controls: ControlProcesses
) -> None:
    (lab_paths.home / "nodes.json").write_text("{")
    fleet = Fleet(lab_paths, Machine("hollow", HOLLOW, None), controls)
    with pytest.raises(Conflict, match=r"cannot read .*nodes\.json"):
        await fleet.open()
    assert (lab_paths.home / "nodes.json").read_text() == "{"
