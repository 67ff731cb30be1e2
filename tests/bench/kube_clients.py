"""`python -m tests.bench.kube_clients SOCKET CLIENTS PODS`: see bench_kube_scale.py."""

from __future__ import annotations

import asyncio
import json
import sys
import time

import aiohttp

PODS = "http://api/api/v1/pods"
ADDED = b'{"type":"ADDED"'


async def in_pages(session: aiohttp.ClientSession) -> str:
    """Read every pod, 500 at a time; the revision of the list."""
    started_at, count, query = time.monotonic(), 0, {"limit": "500"}
    while True:
        async with session.get(PODS, params=query) as answer:
            page = json.loads(await answer.read())
        count += len(page["items"])
        if not page["metadata"].get("continue"):
            break
        query["continue"] = page["metadata"]["continue"]
    print(f"{count} pods in pages of 500: {time.monotonic() - started_at:.1f} s", flush=True)
    return str(page["metadata"]["resourceVersion"])


async def watch(session: aiohttp.ClientSession, revision: str, desired: int) -> bool:
    """Whether a watch hears of so many new pods before it ends."""
    observed, rest = 0, b""
    query = {"watch": "true", "resourceVersion": revision}
    async with session.get(PODS, params=query) as answer:
        async for piece in answer.content.iter_any():
            text = rest + piece
            observed += text.count(ADDED)
            rest = text[-len(ADDED) + 1 :]
            if observed >= desired:
                return True
    return False


async def main(address: str, clients: int, desired: int) -> None:
    connector = aiohttp.UnixConnector(address, limit=0)
    endless = aiohttp.ClientTimeout(total=None)
    async with aiohttp.ClientSession(connector=connector, timeout=endless) as session:
        revision = await in_pages(session)
        started_at = time.monotonic()
        received = await asyncio.gather(
            *(watch(session, revision, desired) for _ in range(clients))
        )
        elapsed = time.monotonic() - started_at
        print(f"{sum(received)} of {clients} watches heard of {desired} more pods: {elapsed:.1f} s")


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1], int(sys.argv[2]), int(sys.argv[3])))
