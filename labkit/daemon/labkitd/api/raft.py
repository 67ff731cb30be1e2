"""Raft traces: recorded scenarios, and the live activity of the swarm's managers."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

from aiohttp import web

from labkit.base.errors import InvalidParameter, Unsupported
from labkit.daemon.http.call import Call, json_response
from labkit.daemon.http.routing import Route, get, post
from labkit.host.isolation.anchor import host_name

if TYPE_CHECKING:
    from labkit.daemon.controlplane.members.admin import MemberAdmin
    from labkit.daemon.labkitd.lab import Lab


_TRACE_EVENTS_MAX = 2000
_WAIT_S_MAX = 30


def _number(call: Call[Lab], name: str, low: int, high: int) -> int | None:
    value = call.integer(name)
    if value is not None and not low <= value <= high:
        raise InvalidParameter(f"{name} must be a number from {low} to {high}, not {value}")
    return value


async def _member_admin(lab: Lab) -> MemberAdmin:
    """Return the admin interface of the lab's Raft members. Raises Conflict and Unsupported."""
    fleet = await lab.fleet()
    has_only_kubernetes = not fleet.has_members and "kube" in lab.controls.all
    if has_only_kubernetes and "upstream" in await (await lab.kubernetes()).status():
        raise Unsupported(
            "cannot show Raft: no swarm is up, and the upstream control plane has a single etcd "
            "member, which the lab does not trace",
            hint="labkit view raft tour, or labkit swarm up --managers 3",
        )
    return fleet.steering()


async def scenarios(call: Call[Lab]) -> web.Response:  # noqa: ARG001 - handler signature
    """GET /v1/raft/scenarios: list the simulation scenarios."""
    from labkit.cluster.raft_simulation.scenarios import SCENARIOS, SIZES

    return json_response(
        [
            {
                "name": name,
                "title": scenario.title,
                "servers": scenario.servers,
                "sizes": list(SIZES),
            }
            for name, scenario in SCENARIOS.items()
        ]
    )


async def scenario(call: Call[Lab]) -> web.Response:
    """GET /v1/raft/scenarios/NAME?servers=&seed=: simulate a scenario and return its trace."""
    from labkit.base.environment.trace_pages import recorded
    from labkit.cluster.raft_simulation.scenarios import play

    servers = _number(call, "servers", 1, 99)
    # JavaScript's numbers are exact only up to 2^53.
    seed = _number(call, "seed", 0, 2**53)
    trace = await asyncio.to_thread(play, call.params["name"], servers, seed)
    return json_response(recorded(trace))


async def tour(call: Call[Lab]) -> web.Response:
    """GET /v1/raft/tour?seed=&interventions=A,B: simulate the guided tour and return its trace."""
    from labkit.base.environment.trace_pages import recorded
    from labkit.cluster.raft_simulation.tour import play_tour

    interventions = [each for each in (call.text("interventions") or "").split(",") if each]
    seed = _number(call, "seed", 0, 2**53)
    trace = await asyncio.to_thread(play_tour, interventions, 1 if seed is None else seed)
    return json_response(recorded(trace))


async def elections(call: Call[Lab]) -> web.Response:
    """GET /v1/raft/elections?servers=&timeout_ms=&latency_ms=&runs=: time simulated elections."""
    from labkit.cluster.raft_simulation.election_times import measure_elections

    results = await asyncio.to_thread(
        measure_elections,
        _number(call, "servers", 3, 9) or 5,
        _number(call, "timeout_ms", 3, 60_000) or 150,
        _number(call, "latency_ms", 1, 1000) or 15,
        _number(call, "runs", 1, 1000) or 200,
    )
    return json_response([election._asdict() for election in results])


async def table(call: Call[Lab]) -> web.Response:
    """GET /v1/raft: return each manager's role, term, vote, commit index and log."""
    admin = await _member_admin(call.state)
    return json_response([row | {"name": host_name(row["name"])} for row in await admin.table()])


async def live(call: Call[Lab]) -> web.Response:
    """GET /v1/raft/trace?after=&limit=&wait_s=: return the managers' Raft events after `after`."""
    admin = await _member_admin(call.state)
    after = call.integer("after")
    after = -1 if after is None else after
    limit = _number(call, "limit", 1, _TRACE_EVENTS_MAX) or _TRACE_EVENTS_MAX
    wait_s = _number(call, "wait_s", 0, _WAIT_S_MAX) or 0
    page = await admin.trace(after, limit, wait_s)
    names = {number: host_name(name) for number, name in page["meta"]["names"].items()}
    return json_response(page | {"meta": page["meta"] | {"names": names}})


async def propose(call: Call[Lab]) -> web.Response:
    """POST /v1/raft/propose {"value", "key", "node"}: propose a client write for the Raft view.

    Without `node` it goes to the leader; a follower rejects it and names the leader. It waits at
    most two election timeouts, so a write accepted by a minority may be reported as undecided.
    """
    body = await call.body()
    value, key, node = (body.get(name, "") for name in ("value", "key", "node"))
    if not all(isinstance(field, str) for field in (value, key, node)):
        raise InvalidParameter("value, key and node must be strings")
    admin = await _member_admin(call.state)
    result = await admin.propose(node, key or "/requests", value)
    return json_response(result | {"node": host_name(result["node"])})


ROUTES: tuple[Route, ...] = (
    get("/v1/raft", table),
    get("/v1/raft/trace", live),
    post("/v1/raft/propose", propose),
    get("/v1/raft/tour", tour),
    get("/v1/raft/elections", elections),
    get("/v1/raft/scenarios", scenarios),
    get("/v1/raft/scenarios/{name}", scenario),
)
