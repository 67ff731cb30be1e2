"""The status of a store and of its members, as `swarm status` and `raft` show it."""

from __future__ import annotations

from collections.abc import Mapping

from labkit.base.types import JsonDict
from labkit.cluster.raft.quorum import majority
from labkit.daemon.controlplane.members.member import Member
from labkit.daemon.controlplane.members.settings import (
    MemberSettings,
)


def status_of(
    record: JsonDict, settings: MemberSettings, members: Mapping[int, Member], leader: Member | None
) -> JsonDict:
    """Return the store's size, clock, quorum, leader and the status of each member."""
    up = [m for m in members.values() if m.up and not m.paused]
    needed = majority(len(members))
    options = settings.options
    return {
        "id": record["id"],
        "clock": record["clock"],
        "tick_s": settings.tick_s,
        "election_ticks": options.election_ticks,
        "heartbeat_ticks": options.heartbeat_ticks,
        "managers": len(members),
        "up": len(up),
        "quorum": needed,
        "may_fail": len(members) - needed,
        "leader": leader.name if leader is not None else "",
        "revision": leader.keyspace.revision if leader is not None else None,
        "nodes": [_manager(member, leader) for member in members.values()],
    }


def _manager(member: Member, leader: Member | None) -> JsonDict:
    is_up = member.up and not member.paused
    reachability = "Reachable" if is_up else "Unreachable"
    if is_up and leader is not None:
        reachability = leader.reachability_of(member.number).title()
    failure = member.failure.message if member.failure is not None else ""
    return {
        "name": member.name,
        "role": "manager",
        "manager": reachability,
        "up": is_up,
        "failure": failure,
        "refusals": member.gate.refusals[-3:],
    }


def _by_name(member: Member) -> tuple[int, str]:
    return len(member.name), member.name


def rows_of(members: Mapping[int, Member]) -> list[JsonDict]:
    """Return the rows of `%lab raft`, by name: an ID depends on the order of joining."""
    rows = []
    for number, member in sorted(members.items(), key=lambda item: _by_name(item[1])):
        row: JsonDict = {"id": number, "name": member.name, "up": member.up}
        if hasattr(member, "node"):
            node = member.node
            row |= member.state()
            row |= {"last": node.log.last_index, "last_term": node.log.last_term}
            row["bad_messages"] = member.bad_messages
            row["speed"] = member.speed
        rows.append(row)
    return rows
