"""nodes, swarm, chaos, raft and clock: what is typed, what is asked of the lab, what is shown."""

from __future__ import annotations

from typing import Any

import pytest

from labkit.base.errors import InvalidParameter
from labkit.base.lab.node_platform import DEFAULT_PLATFORM
from labkit.commands.surface import BufferSurface
from labkit.commands.swarm import run
from tests.support.fake_lab import FakeLab

STATUS = {
    "id": "abc",
    "clock": "docker",
    "tick_s": 1.0,
    "election_ticks": 10,
    "heartbeat_ticks": 1,
    "managers": 3,
    "up": 1,
    "quorum": 2,
    "may_fail": 1,
    "leader": "",
    "revision": None,
    "nodes": [
        {
            "name": "manager-1",
            "role": "manager",
            "status": "running",
            "manager": "Reachable",
            "address": "192.168.99.101",
            "kind": "hollow",
            "failure": "a full disk",
            "refusals": [],
        }
    ],
}
NODE = {
    "name": "node-1",
    "kind": "hollow",
    "status": "running",
    "address": "192.168.99.101",
    "platform": "windows/amd64",
    "docker_socket": "",
}
MANAGER = {
    "id": 1,
    "name": "manager-1",
    "up": True,
    "paused": False,
    "role": "pre_candidate",
    "term": 3,
    "vote": 0,
    "leader": 0,
    "commit": 4,
    "applied": 4,
    "first": 1,
    "last": 5,
    "last_term": 3,
}


def ran(group: str, line: str, **responses: Any) -> tuple[FakeLab, BufferSurface]:
    """Run a command on a lab that has one response for each method."""
    lab = FakeLab({f"{method} /v1/.+": response for method, response in responses.items()})
    surface = BufferSurface()
    assert run(group, line.split(), lab.lab_client(), surface) == 0
    return lab, surface


@pytest.mark.parametrize(
    ("line", "body"),
    [
        ("add", {"names": [], "count": 0}),
        ("add 3", {"names": [], "count": 3}),
        ("add a b", {"names": ["a", "b"], "count": 0}),
        ("add --hollow 1000", {"names": [], "count": 1000, "hollow": True}),
        (
            "add w --hollow --platform windows/amd64",
            {"names": ["w"], "count": 0, "hollow": True, "platform": "windows/amd64"},
        ),
    ],
)
def test_nodes_are_added_by_name_or_by_number(line: str, body: dict[str, Any]) -> None:
    lab, surface = ran("nodes", line, POST=[NODE])
    full = {"hollow": False, "platform": DEFAULT_PLATFORM, **body}
    assert lab.calls == [("POST", "/v1/nodes", full)]
    assert surface.stdout == "node-1\n"


def test_nodes_ls_prints_a_table_and_truncates_long_lists() -> None:
    _, surface = ran("nodes", "", GET=[NODE])
    assert surface.stdout.splitlines() == [
        "NAME     KIND     STATUS    ADDRESS          PLATFORM        DOCKER SOCKET",
        "node-1   hollow   running   192.168.99.101   windows/amd64   -",
    ]
    _, surface = ran("nodes", "ls", GET=[NODE] * 50)
    assert surface.stdout.endswith("… and 10 more (nodes ls --all)\n")


def test_several_nodes_are_changed_one_after_the_other() -> None:
    lab, surface = ran("nodes", "stop a b", POST={})
    assert [path for _, path, _ in lab.calls] == ["/v1/nodes/a/stop", "/v1/nodes/b/stop"]
    assert surface.stdout == "a\nb\n"
    lab, _ = ran("nodes", "rm a b", DELETE={})
    assert lab.calls == [("DELETE", "/v1/nodes", {"names": ["a", "b"]})]


def test_swarm_up_reports_the_clock_speed_and_manager_problems() -> None:
    lab, surface = ran("swarm", "up --managers 3 --workers 2 --clock fast", POST=STATUS)
    body = {"managers": 3, "workers": 2, "clock": "fast", "hollow": False}
    assert lab.calls == [("POST", "/v1/swarm", body)]
    text = surface.stdout
    assert "docker: a tick is 1 s" in text
    assert "10 to 20 s" in text
    assert "too few managers are up" in text
    assert "manager-1: a full disk" in text


def test_the_raft_table_shows_what_each_manager_believes() -> None:
    down = {**MANAGER, "id": 2, "name": "manager-2", "up": False}
    lost = {"id": 3, "name": "manager-3", "up": False}
    _, surface = ran("raft", "", GET=[MANAGER, down, lost])
    lines = surface.stdout.splitlines()
    assert lines[1].split() == [
        "manager-1", "pre-vote", "3", "-", "-", "1..5", "4", "4", "3",
    ]  # fmt: skip
    assert lines[2].split()[1] == "down"
    assert "did not come up" in lines[3]


def test_the_clock_is_shown_or_changed() -> None:
    lab, surface = ran("clock", "fast", POST={**STATUS, "clock": "fast", "tick_s": 0.05})
    assert lab.calls == [("POST", "/v1/swarm/clock", {"clock": "fast"})]
    assert surface.stdout.startswith("fast: a tick is 0.05 s")
    with pytest.raises(InvalidParameter):
        ran("clock", "slow")


@pytest.mark.parametrize(
    ("line", "action", "nodes", "amount"),
    [
        ("partition a b", "partition", ["a", "b"], ""),
        ("partition a,b c,d", "partition", ["a,b", "c,d"], ""),
        ("heal", "heal", [], ""),
        ("kill leader", "kill", ["leader"], ""),
        ("slow a b 200ms", "slow", ["a", "b"], "200ms"),
        ("lose a b 30%", "lose", ["a", "b"], "30%"),
        ("clock-skew a 10%", "clock-skew", ["a"], "10%"),
        ("monkey --every 5s", "monkey", [], "5s"),
        ("monkey stop", "monkey", ["stop"], ""),
    ],
)
def test_chaos_arguments_become_the_request_body(
    line: str, action: str, nodes: list[str], amount: str
) -> None:
    result = {"action": action, "nodes": nodes, "amount": amount, "notes": ["be told"]}
    lab, surface = ran("chaos", line, POST=result)
    assert lab.calls == [
        ("POST", "/v1/chaos", {"action": action, "nodes": nodes, "amount": amount})
    ]
    assert surface.stdout == " ".join([action, *nodes, amount]).strip() + "\n"
    assert surface.stderr == "note: be told\n"


def test_the_chaos_record_shows_actors_actions_and_active_faults() -> None:
    entry = {
        "at": 0,
        "by": "monkey",
        "action": "kill",
        "nodes": ["a"],
        "amount": "",
        "error": "it was down",
        "notes": [],
    }
    wires = [
        {"from": "a", "to": "b", "cut": True, "loss": 0, "delay_ms": 0},
        {"from": "b", "to": "a", "cut": False, "loss": 0.3, "delay_ms": 200},
    ]
    _, surface = ran("chaos", "ls", GET={"log": [entry], "wires": wires, "monkey": "every 5 s"})
    assert "monkey   kill     a       -        it was down" in surface.stdout
    assert "a → b: cut" in surface.stdout
    assert "b → a: loses 30%, 200 ms slower" in surface.stdout
    assert "the chaos monkey is running: every 5 s" in surface.stdout


@pytest.mark.parametrize("group", ["chaos", "clock", "nodes", "raft", "swarm"])
def test_help_sends_no_request(group: str) -> None:
    lab, surface = ran(group, "--help")
    assert not lab.calls
    assert surface.stdout.startswith(f"Usage:  labkit {group}")


@pytest.mark.parametrize(
    ("group", "line"),
    [
        ("nodes", "frob"),
        ("nodes", "add 0"),
        ("nodes", "rm"),
        ("swarm", "up --managers many"),
        ("chaos", "explode"),
        ("raft", "now"),
    ],
)
def test_unreadable_input_is_refused_with_a_hint(group: str, line: str) -> None:
    with pytest.raises(InvalidParameter) as refused:
        ran(group, line)
    assert refused.value.hint


@pytest.mark.parametrize(
    ("group", "line"), [("nodes", "ls now"), ("swarm", "down now"), ("swarm", "up now")]
)
def test_an_extra_argument_is_refused_before_any_request(group: str, line: str) -> None:
    lab = FakeLab()
    with pytest.raises(InvalidParameter) as refused:
        run(group, line.split(), lab.lab_client(), BufferSurface())
    assert "'now'" in refused.value.message
    assert not lab.calls


def test_a_flag_can_be_abbreviated() -> None:
    lab, _ = ran("swarm", "up --man 1 --w=2 --hol", POST=STATUS)
    body = {"managers": 1, "workers": 2, "clock": "docker", "hollow": True}
    assert lab.calls == [("POST", "/v1/swarm", body)]


def test_an_argument_after_two_dashes_is_a_name() -> None:
    lab, _ = ran("nodes", "rm -- --all", DELETE={})
    assert lab.calls == [("DELETE", "/v1/nodes", {"names": ["--all"]})]


@pytest.mark.parametrize("program", ["labkit", "%lab", ""])
def test_usage_shows_the_program_name_as_typed(program: str) -> None:
    surface = BufferSurface()
    lab = FakeLab()
    assert run("nodes", ["add", "-h"], lab.lab_client(), surface, prog=program) == 0
    typed = f"{program} nodes" if program else "%nodes"
    assert surface.stdout.startswith(f"Usage:  {typed} add [OPTIONS]")
    assert f'(default "{DEFAULT_PLATFORM}")' in " ".join(surface.stdout.split())
    assert not lab.calls
