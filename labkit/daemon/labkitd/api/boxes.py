"""Box endpoints: create, run a primitive, inspect and remove."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Any

from aiohttp import web

from labkit.base.errors import InvalidParameter
from labkit.daemon.common.procfs import read_proc
from labkit.daemon.http.call import Call, json_response, run_shielded
from labkit.daemon.http.routing import Route, delete, get, post
from labkit.daemon.labkitd.box_primitives import run_primitive

if TYPE_CHECKING:
    from labkit.daemon.labkitd.boxes import Box
    from labkit.daemon.labkitd.lab import Lab


_LABELS_MAX = 64


def _summary(box: Box) -> dict[str, Any]:
    return {
        "id": box.id,
        "name": box.name,
        "pid": box.pid,
        "labels": box.labels,
        "created_ns": box.created_ns,
    }


async def create(call: Call[Lab]) -> web.Response:
    """POST /v1/boxes {"name", "labels"}: create a box."""
    body = await call.optional_body()
    name, labels = body.get("name", "box"), body.get("labels") or {}
    if not isinstance(name, str):
        raise InvalidParameter("name must be a string")
    if (
        not isinstance(labels, dict)
        or len(labels) > _LABELS_MAX
        or not all(isinstance(value, str) for value in labels.values())
    ):
        raise InvalidParameter("labels must be an object of strings")
    box = await run_shielded(call.state.boxes.create(name, labels))
    call.state.hand_made.update(added=[f"box {box.name}"])
    return json_response(_summary(box), status=201)


async def list_all(call: Call[Lab]) -> web.Response:
    """GET /v1/boxes: list the running boxes."""
    return json_response([_summary(box) for box in call.state.boxes.living()])


async def inspect(call: Call[Lab]) -> web.Response:
    """GET /v1/boxes/X: return the box's kernel state, as seen from outside the box."""
    box = call.state.boxes.get(call.params["id"])
    details = await box.process.describe()
    return json_response(
        {**details, "lo_up": await asyncio.to_thread(_is_loopback_up, box.pid), **_summary(box)}
    )


def _is_loopback_up(pid: int) -> bool:
    """Return whether loopback is up in the network namespace of `pid`.

    The kernel assigns its addresses when it comes up; they appear in two tables (proc_net(5)).
    """
    return "127.0.0.1" in read_proc(pid, "net/fib_trie") or read_proc(
        pid, "net/if_inet6"
    ).rstrip().endswith(" lo")


async def ops(call: Call[Lab]) -> web.Response:
    """POST /v1/boxes/X/ops {"op", "args"}: run one isolation primitive in a box.

    If the kernel rejects it, the response is 200 with "ok": false, because some lessons demonstrate
    such failures.
    """
    body = await call.body()
    op, args = body.get("op"), body.get("args") or {}
    if not isinstance(op, str) or not isinstance(args, dict):
        raise InvalidParameter('the request body must be {"op": name, "args": object}')
    box = call.state.boxes.get(call.params["id"])
    return json_response(await run_shielded(run_primitive(call.state, box, op, args)))


async def remove(call: Call[Lab]) -> web.Response:
    """DELETE /v1/boxes/X: remove a box."""
    call.state.hand_made.update(removed=[f"box {call.state.boxes.get(call.params['id']).name}"])
    await run_shielded(call.state.boxes.remove(call.params["id"]))
    return web.Response(status=204)


ROUTES: tuple[Route, ...] = (
    get("/v1/boxes", list_all),
    post("/v1/boxes", create),
    get("/v1/boxes/{id}", inspect),
    post("/v1/boxes/{id}/ops", ops),
    delete("/v1/boxes/{id}", remove),
)
