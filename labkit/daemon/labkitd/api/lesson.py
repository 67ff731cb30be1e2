"""The endpoints with which a learner's labs take turns."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

from aiohttp import web

from labkit.base.errors import Conflict, InvalidParameter
from labkit.base.lab.machine_ports import MACHINE_PORTS
from labkit.base.lab.usage import USAGE
from labkit.daemon.http.call import Call, json_response
from labkit.daemon.http.routing import Route, get, post
from labkit.records.labs.budget import Budget

if TYPE_CHECKING:
    from labkit.daemon.labkitd.lab import Lab
    from labkit.daemon.labkitd.lesson import Lesson


def _lesson(call: Call[Lab]) -> Lesson:
    if call.state.lesson is None:
        raise Conflict("this lab belongs to no lesson", hint="`labkit status` lists those that do")
    return call.state.lesson


async def set_rank(call: Call[Lab]) -> web.Response:
    """POST /v1/lesson {"rank": N}: say whether this lesson is in use (0), and resume it if so.

    Optional fields are `budget`, `has_default_share`, `is_protected`, `is_finished`, and the
    `reader` of what was restarted.
    """
    body = await call.body()
    rank = body.get("rank")
    if not isinstance(rank, int) or rank < 0:
        raise InvalidParameter("rank must be a whole number")
    lesson = _lesson(call)
    if "budget" in body:
        try:
            lesson.budget = Budget(*map(float, body["budget"]))
        except (TypeError, ValueError, OverflowError):
            raise InvalidParameter("budget must be [BYTES, CORES]") from None
        lesson.has_default_share = bool(body.get("has_default_share"))
    lesson.is_finished = bool(body.get("is_finished"))
    lesson.is_protected = bool(body.get("is_protected"))
    await lesson.set_rank(rank)
    restarted = lesson.take_restarted(body.get("reader"))
    return json_response(
        {"boot": call.state.boot, "restarted": restarted, **call.state.hand_made.report()}
    )


async def boot(call: Call[Lab]) -> web.Response:
    """GET /v1/boot: identify this run of the lab, what it has lost, and when containers began."""
    lesson = call.state.lesson
    return json_response(
        {
            "boot": call.state.boot,
            "first_starts": lesson.first_starts() if lesson else {},
            "resume": lesson.resume if lesson else None,
            **call.state.hand_made.report(),
        }
    )


async def hold(call: Call[Lab]) -> web.StreamResponse:
    """POST /v1/lesson/hold: keep the lab running until the client disconnects."""
    _lesson(call)
    response = web.StreamResponse()
    with USAGE.busy():
        await response.prepare(call.request)
        await asyncio.Event().wait()
    return response


async def spare_ports(_: Call[Lab]) -> web.Response:
    """GET /v1/ports: map each `PORT/PROTOCOL` that was in use to the port that replaces it."""
    spares = MACHINE_PORTS.spares.items()
    return json_response({f"{number}/{protocol}": spare for (protocol, number), spare in spares})


async def listening_ports(_: Call[Lab]) -> web.Response:
    """GET /v1/ports/listening: list the ports of the machine that this lab publishes on."""
    return json_response([(port[0], MACHINE_PORTS.local(port)) for port in MACHINE_PORTS.published])


async def give_up_ports(call: Call[Lab]) -> web.Response:
    """POST /v1/ports/give-up {"ports": [["tcp", 8080]]}: move a lesson's ports to spare ones."""
    body = await call.body()
    try:
        ports = [(str(protocol), int(number)) for protocol, number in body["ports"]]
    except (KeyError, TypeError, ValueError, OverflowError):
        raise InvalidParameter("ports must be a list of [PROTOCOL, NUMBER]") from None
    MACHINE_PORTS.give_up(ports)
    return json_response({})


ROUTES: tuple[Route, ...] = (
    get("/v1/boot", boot),
    post("/v1/lesson", set_rank),
    post("/v1/lesson/hold", hold),
    get("/v1/ports", spare_ports),
    get("/v1/ports/listening", listening_ports),
    post("/v1/ports/give-up", give_up_ports),
)
