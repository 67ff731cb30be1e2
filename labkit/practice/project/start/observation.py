"""What a running copy shows: the ports that answer HTTP, a healthy path, and where data is kept."""

from __future__ import annotations

import asyncio
import re
import secrets
import time
from collections.abc import Iterable, Sequence
from pathlib import PurePosixPath

from labkit.load.connections import Connections
from labkit.load.exchange import Exchange, Target
from labkit.load.refusals import error_in, redirect_of
from labkit.load.request import Request
from labkit.practice.project.start.model import Model
from labkit.practice.project.start.running_copy import Endpoint, RunningCopy

_USUAL_PATHS = ("/healthz", "/health", "/api/health", "/health/", "/ready", "/up", "/ping")
_OPENAPI_PAGE = "/docs"
_LOCAL_URL = re.compile(r"(?:localhost|127\.0\.0\.1|0\.0\.0\.0|\[::1\])(?::[\w${}]+)?(/[\w./-]*)")
_NO_DATA = re.compile(r"^/(var/log|proc|dev|run)/|\.log(\.\d+)?$|/logs?/|sess(ion|_)|/cache/")
_SETTLE_S = 20.0
"""How long a server may listen before it answers, or answer with errors before its store is up."""


async def _get(target: Target, path: str) -> Exchange:
    return await Connections().send(target, Request(path=path), "", 1 << 16)


def http_endpoints(copy: RunningCopy, model: Model) -> list[Endpoint]:
    """Return the ports that answer HTTP, other than those of databases and well-known tools."""
    endpoints = [
        Endpoint(part.service, port)
        for part in copy.parts.values()
        if model.services[part.service].role in ("", "proxy")
        for port in sorted(part.ports)
    ]

    async def answers(endpoint: Endpoint) -> bool:
        is_named = endpoint.port in model.services[endpoint.service].ports
        deadline = time.monotonic() + _SETTLE_S
        while True:
            exchange = await _get(copy.target(endpoint), "/")
            is_timeout = isinstance(exchange.failure, TimeoutError)
            is_starting = exchange.status in (502, 503) or (is_timeout and is_named)
            if not is_starting or time.monotonic() > deadline:
                return bool(exchange.status) and b"HTTPS port" not in exchange.body
            await asyncio.sleep(0.5)

    async def probe_all() -> list[bool]:
        return await asyncio.gather(*map(answers, endpoints))

    return [item for item, is_http in zip(endpoints, copy.run(probe_all()), strict=True) if is_http]


def stated_paths(health_check: str, probe_paths: Iterable[str]) -> list[str]:
    """Return the paths that a container's health check and a Pod's probes request."""
    return [*_LOCAL_URL.findall(health_check), *probe_paths]


async def is_healthy(target: Target, path: str) -> bool:
    """Return whether a path gets status 200 without a login."""
    if not re.fullmatch(r"/[!-~]*", path):
        return False
    exchange = await _get(target, path)
    return exchange.status == 200 and not exchange.failure and not error_in(exchange)


async def healthy_path(target: Target, stated: Sequence[str], visited: Sequence[str]) -> str:
    """Return the first healthy path among those that are stated, usual or visited, or ""."""
    # A single-page application answers any path, so /healthz would mean nothing there.
    usual = () if await is_healthy(target, f"/{secrets.token_hex(6)}") else _USUAL_PATHS
    home = redirect_of(await _get(target, "/")).partition("?")[0]
    for path in dict.fromkeys([*stated, *usual, "/", home, *visited, _OPENAPI_PAGE]):
        if await is_healthy(target, path):
            return path
    return ""


def data_directories(files: Iterable[str], mounts: Sequence[str]) -> list[str]:
    """Return the directories of the files that hold a write, other than logs and sessions."""
    directories = set()
    for path in (PurePosixPath(file) for file in files if not _NO_DATA.search(file)):
        around = [mount for mount in mounts if path.is_relative_to(mount) and str(path) != mount]
        directories.add(max(around, key=len, default=str(path.parent)))
    return sorted(directories)
