"""A cluster that counts its starts and what it is told: the smallest kind there is."""

from aiohttp import web

from labkit.base.errors import InvalidParameter
from labkit.daemon.controlplane.context import Context


async def serve(context: Context) -> None:
    """One manager, called one."""
    import asyncio
    import os

    if (context.home / "not-yet").exists():
        (context.home / "not-yet").unlink()
        raise InvalidParameter("the toy's node is not up yet")
    if context.options.get("broken"):
        raise InvalidParameter("the toy is broken", hint="take another")
    starts = context.home / "starts"
    starts.write_text((starts.read_text() if starts.exists() else "") + "x")
    bodies: list[str] = []

    async def tell(request: web.Request) -> web.Response:
        body = await request.json()
        if body == "die":
            os._exit(3)
        bodies.append(body)
        answer = {"pid": os.getpid(), "said": bodies, "away_s": context.away_s()}
        return web.json_response(answer)

    app = web.Application()
    app.router.add_post("/tell", tell)
    await context.listen("one", app)
    context.ready()
    try:
        await asyncio.Event().wait()
    finally:
        (context.home / "ended").write_text("in order")
