"""Requests to the learner's other labs, with which this one shares the machine's ports."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from typing import Any

from labkit.base.lab.machine_ports import Port
from labkit.base.lab.paths import LabPaths
from labkit.base.network.host_socket import HOST_SOCKET_ENV, ask_host
from labkit.base.variables import ENVIRONMENT
from labkit.records.labs.labs import all_labs

_TIMEOUT_S = 5.0


async def ask_lessons_for_ports(paths: LabPaths, ports: Sequence[Port]) -> None:
    """Make the other lessons' labs give up these ports. One that does not respond keeps them."""
    for lab in all_labs(paths):
        if lab.paths.home != paths.home:
            await _request(lab.paths, "POST", "/v1/ports/give-up", {"ports": ports})


async def is_in_other_lab(paths: LabPaths, port: Port) -> bool:
    """Return whether the personal lab, or another lesson's, listens on a port of the machine."""
    if HOST_SOCKET_ENV in ENVIRONMENT:  # their sockets are outside this lab's own kernel
        return await asyncio.to_thread(ask_host, f"other-lab {port[0]} {port[1]}") == "yes"
    for other in (paths.own, *(lab.paths for lab in all_labs(paths))):
        if other.home != paths.home:
            listening = await _request(other, "GET", "/v1/ports/listening")
            if list(port) in (listening or ()):
                return True
    return False


async def _request(lab: LabPaths, method: str, path: str, body: object = None) -> Any:
    """Return a lab's response, or None if it does not run or respond."""
    if not lab.lab_socket.exists():
        return None
    import aiohttp

    connector = aiohttp.UnixConnector(str(lab.lab_socket))
    with suppress(aiohttp.ClientError, OSError):
        async with (
            asyncio.timeout(_TIMEOUT_S),
            aiohttp.ClientSession(connector=connector, raise_for_status=True) as session,
        ):
            response = await session.request(method, f"http://lab{path}", json=body)
            return await response.json()
    return None
