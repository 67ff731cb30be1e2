"""The endpoint behind `world.start`, which runs a learner's Python file on a throwaway host."""

from __future__ import annotations

import asyncio
import json
import os
import secrets
import sys
import tempfile
from contextlib import AsyncExitStack
from dataclasses import replace
from typing import TYPE_CHECKING

from aiohttp import web

from labkit.base.errors import InvalidParameter, SystemFailure, Unsupported
from labkit.base.types import JsonDict
from labkit.base.variables import ENVIRONMENT
from labkit.daemon.http.call import Call, run_shielded
from labkit.daemon.http.routing import Route, post
from labkit.daemon.labkitd.api.host_exec import HOST_PATH, attach

if TYPE_CHECKING:
    from labkit.daemon.labkitd.lab import Lab


async def start(call: Call[Lab]) -> web.StreamResponse:
    """POST /v1/programs {"file", "args", "privileged"}: run `python ARGS` beside a copy of a file.

    The streams are those of /v1/host/exec. Everything ends when the client disconnects.
    """
    lab, body = call.state, await call.body()
    file, args = body.get("file"), body.get("args")
    if not isinstance(file, str) or not file.startswith("/"):
        raise InvalidParameter("file must be an absolute path")
    if not isinstance(args, list) or not args or not all(isinstance(arg, str) for arg in args):
        raise InvalidParameter("args must be a list of strings")
    if lab.host is None and body.get("privileged"):
        raise Unsupported("this machine gives the lab no namespaces; `labkit doctor` says why")
    plan = {"file": file, "args": args, "privileged": bool(body.get("privileged"))}
    # A disconnect cancels the handler, which must not interrupt the cleanup.
    return await run_shielded(_run(call, plan))


async def _run(call: Call[Lab], plan: JsonDict) -> web.StreamResponse:
    lab = call.state
    async with AsyncExitStack() as stack:
        plan["has_namespaces"] = lab.host is not None
        plan["cgroups"] = _create_cgroup(lab, stack) if lab.host else {}
        child = await _spawn(lab, plan, stack)
        if plan["privileged"]:
            lab.testbeds[child.pid] = os.path.basename(plan["file"])
            stack.callback(lab.testbeds.pop, child.pid)
        return await attach(call.request, child)


def _create_cgroup(lab: Lab, stack: AsyncExitStack) -> dict[str, str]:
    """Create a cgroup with a box's safety limits, and return its directories for the plan."""
    from labkit.host.isolation.box.support import safety_limits
    from labkit.host.isolation.throwaway import CONTROLLERS

    # By its prefix, the next daemon removes it if this one is killed.
    name = f"box-program-{secrets.token_hex(6)}"
    group = lab.boxes.groups.create(name, replace(safety_limits(), device_rules=("a",)))
    stack.push_async_callback(asyncio.to_thread, group.remove)
    if group.unified is not None:
        return {"": str(group.unified)}
    return {name: str(path) for name, path in group.v1.items() if name in CONTROLLERS}


async def _spawn(lab: Lab, plan: JsonDict, stack: AsyncExitStack) -> asyncio.subprocess.Process:
    from labkit.host.isolation.anchor import host_command

    argv = [sys.executable, "-P", "-m", "labkit.host.isolation.throwaway", json.dumps(plan)]
    descriptors: tuple[int, ...] = ()
    directory = "/"
    if lab.host is None:
        directory = stack.enter_context(tempfile.TemporaryDirectory(prefix="labkit-program-"))
    else:
        argv, descriptors = host_command(lab.host, argv)
    # HOME locates the packages of `pip install --user`.
    inherited = ENVIRONMENT.keys() & {"HOME", "LD_LIBRARY_PATH", "PYTHONPATH", "PYTHONUSERBASE"}
    environment = {name: ENVIRONMENT[name] for name in inherited}
    try:
        return await asyncio.create_subprocess_exec(
            *argv,
            stdin=asyncio.subprocess.PIPE,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.PIPE,
            env={**environment, "PATH": HOST_PATH, "LANG": "C.UTF-8", "PYTHONHASHSEED": "0"},
            cwd=directory,
            pass_fds=descriptors,
            start_new_session=True,
        )
    except OSError as error:
        raise SystemFailure(f"cannot start Python: {error.strerror}") from error
    finally:
        for descriptor in descriptors:
            os.close(descriptor)


ROUTES: tuple[Route, ...] = (post("/v1/programs", start),)
