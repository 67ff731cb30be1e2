"""The control process of managers that replicate only their node list.

`labkit swarm up --hollow` creates these.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

from labkit.cluster.store.interface import Batch, Op
from labkit.daemon.controlplane.context import Context
from labkit.daemon.controlplane.members.admin import PersistentMemberAdmin, member_admin_route
from labkit.daemon.controlplane.members.group import Members
from labkit.daemon.http.routing import build_app

SERVE = f"{__name__}:serve"
SOCKET = "control"
"""The name of the socket that labkitd connects to."""


async def serve(context: Context) -> None:
    """Run the managers until this is cancelled. Options: `managers`, `workers` and `clock`."""
    options = context.options
    members = Members(
        context.home / "store", options["managers"], run=context.run, clock=options["clock"]
    )
    steering = PersistentMemberAdmin(members, context.home / "steering.json")
    await steering.restore_wires()
    async with members:
        if members.is_new:
            await _enroll(members, options["workers"])
        await steering.restore()
        app = build_app(members, [member_admin_route(members, steering)])
        await context.listen(SOCKET, app)
        context.ready()
        await asyncio.Event().wait()


async def _enroll(members: Members, workers: Sequence[str]) -> None:
    """Write every node to the store, which proves that the managers have a quorum."""
    roles = dict.fromkeys(members.names.values(), b"manager") | dict.fromkeys(workers, b"worker")
    ops = tuple(Op(f"/nodes/{name}", role) for name, role in roles.items())
    await members.store().write(Batch(ops))
