"""`swarm up|status|down`: a cluster of managers and workers in this lab."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from labkit.base.output.cell_phase import phase
from labkit.commands.grammar.dispatch import CommandLineError, dispatch, one_of, whole_number
from labkit.commands.grammar.flags import Validators
from labkit.commands.grammar.tree import Call, Command, Tree
from labkit.commands.surface import Table
from labkit.commands.swarm.nodes import mounts_option

if TYPE_CHECKING:
    from labkit.client import LabClient
    from labkit.commands.surface import Surface


DOCKER_WORDS = (
    "init",
    "join-token",
    "node",
    "service",
    "stack",
    "secret",
    "config",
    "network",
    "run",
)
"""The forwarded commands that help and Tab offer. Docker's others are forwarded too."""
TABLE = Tree(
    program="swarm",
    description=f"""A cluster of managers and workers in this lab

Docker's own commands go to a manager, and start a swarm if there is none:
  {", ".join(DOCKER_WORDS)}, …""",
    commands=(
        Command(
            "up",
            "[OPTIONS]",
            "Create nodes and form a swarm from them",
            "swarm:up",
            operands=(0, 0),
            flags="""
--managers int | Number of managers, 1 to 9; an odd number is best (default 3)
--workers int  | Number of workers (default 0)
--clock string | Raft timing: docker, or fast for lessons (default "docker")
--hollow       | Use hollow nodes, which run no processes
--mount list   | Share a directory of this machine with the nodes: DIRECTORY[:TARGET]
""",
        ),
        Command(
            "status",
            "",
            "Show the nodes, the leader and how many managers may fail (the default command)",
            "swarm:status",
            operands=(0, 0),
        ),
        Command("down", "", "Stop the swarm and remove its nodes", "swarm:down", operands=(0, 0)),
    ),
    groups=(),
)
_VALIDATORS: Validators = {
    "managers": whole_number,
    "workers": whole_number,
    "clock": one_of("docker", "fast"),
}


def run(words: Sequence[str], lab: LabClient, surface: Surface, prog: str) -> int:
    """Run `swarm …`."""
    tree = replace(TABLE, program=prog)
    if words and words[0] not in tree.index and {"-h", "--help"}.isdisjoint(words):
        raise CommandLineError(
            f"unknown command '{words[0]}'; choose one of: down, status, up, or one of Docker's: "
            f"{', '.join(DOCKER_WORDS)}",
            hint=_suggestion(words[0], prog),
        )
    return dispatch(tree, words or ["status"], lab, surface, _VALIDATORS)


def _suggestion(word: str, prog: str) -> str:
    from labkit.client.diagnosis.patterns import closest
    from labkit.commands.docker.dispatch import COMMANDS

    if word in ("-c", "-H") or word.startswith(("--context", "--host")):
        return f"to choose the node yourself: {prog.replace('swarm', 'docker')} --context NODE …"
    for group in ("service", "stack", "node"):
        if f"{group} {word}" in COMMANDS.index:
            return f"{prog} {group} {word}"
    return f"{prog} {closest(word, [*TABLE.index, *DOCKER_WORDS]) or '--help'}"


def up(call: Call) -> None:
    """Run `swarm up`: create the nodes and form a swarm."""
    body = {name: call.flags[name] for name in ("managers", "workers", "clock", "hollow")}
    body |= mounts_option(call.flags["mount"])
    with phase("Starting the swarm's nodes"):
        swarm = call.client.json("POST", "/v1/swarm", body)
    _show(swarm, call.surface)


def status(call: Call) -> None:
    """Run `swarm status`: print the swarm's managers and nodes."""
    _show(call.client.json("GET", "/v1/swarm"), call.surface)


def down(call: Call) -> None:
    """Run `swarm down`: remove the swarm and its nodes."""
    kept = (call.client.json("DELETE", "/v1/swarm") or {}).get("kept")
    if kept:
        names = " ".join(kept)
        call.surface.out(f"The swarm is down. The nodes that you added have left it: {names}\n")
        call.surface.hint(f"labkit nodes rm {names} removes them")
        return
    call.surface.out("The swarm is down; its nodes and their data are gone.\n")


def describe_clock(status: dict[str, Any]) -> str:
    """Describe the current Raft timing in one sentence."""
    tick_s, ticks = status["tick_s"], status["election_ticks"]
    return (
        f"{status['clock']}: a tick is {tick_s:g} s; the leader sends a heartbeat every "
        f"{status['heartbeat_ticks'] * tick_s:g} s; after {ticks} to {2 * ticks} "
        f"ticks ({tick_s * ticks:g} to {tick_s * ticks * 2:g} s) without one, a follower "
        "starts an election"
    )


def _describe_fault(node: dict[str, Any]) -> str:
    """Describe a node's fault and the leader's belief about it; empty if both are fine."""
    fault, state = node.get("fault"), node.get("state", "").title()
    if not fault:
        is_missed = state in ("Down", "Unknown")
        return f"{node['name']} is running, but the swarm lists it as {state}" if is_missed else ""
    text = f"{node['name']} is {fault}"
    if state == "Ready":
        return f"{text}, but the swarm still lists it as Ready"
    return f"{text}, and the swarm lists it as {state}" if state else text


def _show(status: dict[str, Any], surface: Surface) -> None:
    leader = status["leader"] or "none"
    connected = status.get("connected", status["up"])
    managers = f"{status['managers']}, of which {status['up']} are up"
    if connected < status["up"]:
        managers += f" and {connected if connected > 1 else 'none'} are connected"
    more = " more" if connected < status["managers"] else ""
    tolerance = f"so {status['may_fail']}{more} may fail"
    if connected < status["quorum"]:
        tolerance = "which is lost"
    lines = [
        f"swarm {status['id']}",
        f"  clock      {describe_clock(status)}",
        f"  managers   {managers}",
        f"  majority   {status['quorum']}, {tolerance}",
        f"  leader     {leader}",
    ]
    if status["revision"] is not None:
        lines.append(f"  store      revision {status['revision']}")
    if status["up"] < status["quorum"]:
        lines.append("  note       too few managers are up: the swarm has no quorum")
    elif connected < status["quorum"]:
        lines.append("  note       too few managers are connected: the swarm has no quorum")
    for manager in status.get("removed", ()):
        belief = "leads a second swarm" if manager["leads"] else "still acts as one"
        lines.append(f"  note       {manager['name']} was removed as a manager, but {belief}")
    for node in status["nodes"]:
        if fault := _describe_fault(node):
            lines.append(f"  note       {fault}")
        if node.get("failure"):
            lines.append(f"  note       {node['name']}: {node['failure']}")
        lines += [f"  note       {node['name']}: {text}" for text in node.get("refusals", ())]
    surface.out("\n".join(lines) + "\n\n")
    rows = [
        (node["name"], node["role"], node["status"], node["manager"], node["address"], node["kind"])
        for node in status["nodes"]
    ]
    columns = ("NAME", "ROLE", "STATUS", "MANAGER STATUS", "ADDRESS", "KIND")
    surface.table(Table.aligned(columns, rows, list(status["nodes"])))
