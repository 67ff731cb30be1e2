"""The replicated store as control processes run it, beside etcd: writes a second, and memory.

    python tests/bench/bench_store.py [writes] [memory] [profile]

writes: three members with journals on disk, sealed, in one process; every write is on two disks
before it is answered. Beside them three etcd processes on the loopback of a network namespace of
their own, asked through etcd's JSON gateway. One and `CLIENTS` writers, each with one write of
`VALUE_BYTES` on its way, by the wall clock. Rounds are interleaved.

memory: `OVERWRITES` writes to `KEYS` keys; the process's resident memory as they go.

Prints medians and spreads, asserts nothing. Without etcd (apt install etcd-server) ours stand
alone.
"""

from __future__ import annotations

import asyncio
import base64
import cProfile
import json
import os
import pstats
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Awaitable, Callable
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2]))

from labkit.cluster.store.interface import Batch, Op
from labkit.daemon.controlplane.members.group import Members

CLIENTS = 64
VALUE_BYTES = 2000
KEYS = 1000
OVERWRITES = 100_000
SECONDS = 3.0
ROUNDS = 3
NAMES = ("manager-1", "manager-2", "manager-3")
IN_NAMESPACE = "--etcd-in-this-namespace"


async def writes_a_second(write: Callable[[int], Awaitable[object]], clients: int) -> float:
    """How many writes end in a second when each client waits for its own."""
    done = 0
    end = time.perf_counter() + SECONDS

    async def client(number: int) -> None:
        nonlocal done
        while time.perf_counter() < end:
            await write((number + done) % KEYS)
            done += 1

    started_at = time.perf_counter()
    await asyncio.gather(*(client(number) for number in range(clients)))
    return done / (time.perf_counter() - started_at)


async def ours(clients: int) -> float:
    """Three members, written to through the one that leads."""
    value = os.urandom(VALUE_BYTES)
    with tempfile.TemporaryDirectory(prefix="lkb") as folder:
        async with Members(Path(folder), NAMES) as members:
            store = members.store()
            await store.write(Batch((Op("warm/up", b""),)))
            return await writes_a_second(
                lambda key: store.write(Batch((Op(f"keys/{key}", value),))), clients
            )


async def memory() -> None:
    """Resident memory while the same keys are written again and again."""
    value = os.urandom(VALUE_BYTES)
    with tempfile.TemporaryDirectory(prefix="lkb") as folder:
        async with Members(Path(folder), NAMES) as members:
            store = members.store()
            for first in range(0, OVERWRITES + 1, 500):
                if first % 10_000 == 0:
                    print(f"{first:>9,} overwrites: {held(Path(folder))}")
                await store.write(
                    *(Batch((Op(f"keys/{n % KEYS}", value),)) for n in range(first, first + 500))
                )


def held(folder: Path) -> str:
    """What this process and its folder hold."""
    pages = int(Path("/proc/self/statm").read_text().split()[1])
    resident = pages * os.sysconf("SC_PAGESIZE")
    disk = sum(path.stat().st_size for path in folder.rglob("*") if path.is_file())
    return f"{resident / 1e6:6.1f} MB in memory, {disk / 1e6:6.1f} MB on disk"


# -- etcd ------------------------------------------------------------------------------------------


def theirs(clients: int) -> float:
    """Three etcd processes, and their clients, where nobody else has ports."""
    here = [sys.executable, __file__, IN_NAMESPACE, str(clients)]
    process = subprocess.run(
        ["unshare", "--user", "--map-root-user", "--net", *here],
        stdout=subprocess.PIPE,
        check=True,
        timeout=120,
    )
    return float(process.stdout)


async def etcd_writes(clients: int) -> float:
    """Runs in a network namespace of its own."""
    import aiohttp

    urls = [f"http://127.0.0.1:{port}" for port in (2379, 2381, 2383)]
    value = base64.b64encode(os.urandom(VALUE_BYTES)).decode()
    with tempfile.TemporaryDirectory(prefix="lke") as folder:
        processes = start_etcd(folder, urls)
        try:
            async with aiohttp.ClientSession() as session:
                leader = await leader_of(session, urls)

                async def write(key: int) -> None:
                    name = base64.b64encode(b"keys/%d" % key).decode()
                    body = json.dumps({"key": name, "value": value})
                    async with session.post(f"{leader}/v3/kv/put", data=body) as answer:
                        answer.raise_for_status()
                        await answer.read()

                return await writes_a_second(write, clients)
        finally:
            for process in processes:
                process.terminate()
            for process in processes:
                process.wait()


def start_etcd(folder: str, urls: list[str]) -> list[subprocess.Popen[bytes]]:
    """Three members of one cluster."""
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    peers = [f"http://127.0.0.1:{port}" for port in (2380, 2382, 2384)]
    initial_cluster = ",".join(f"e{n}={peer}" for n, peer in enumerate(peers))
    return [
        subprocess.Popen(
            [
                "etcd",
                f"--name=e{n}",
                f"--data-dir={folder}/{n}",
                f"--listen-client-urls={url}",
                f"--advertise-client-urls={url}",
                f"--listen-peer-urls={peer}",
                f"--initial-advertise-peer-urls={peer}",
                f"--initial-cluster={initial_cluster}",
            ],
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
        )
        for n, (url, peer) in enumerate(zip(urls, peers, strict=True))
    ]


async def leader_of(session: object, urls: list[str]) -> str:
    """The address of the one that leads, once there is one."""
    import aiohttp

    assert isinstance(session, aiohttp.ClientSession)
    for _ in range(200):
        for url in urls:
            try:
                async with session.post(f"{url}/v3/maintenance/status", data="{}") as answer:
                    body = await answer.json(content_type=None)
            except (aiohttp.ClientError, ValueError):
                continue
            if body.get("leader") and body["leader"] == body["header"]["member_id"]:
                return url
        await asyncio.sleep(0.1)
    raise TimeoutError("etcd's three members did not find each other")


# -- the table -------------------------------------------------------------------------------------


def row(name: str, values: list[float]) -> None:
    spread = f"{min(values):,.0f} to {max(values):,.0f}"
    print(f"{name:<58}{statistics.median(values):>12,.0f}   ({spread})")


def writes() -> None:
    has_etcd = shutil.which("etcd") is not None
    samples: dict[tuple[str, int], list[float]] = {}
    for _ in range(ROUNDS):
        for clients in (1, CLIENTS):
            samples.setdefault(("labkit", clients), []).append(asyncio.run(ours(clients)))
            if has_etcd:
                samples.setdefault(("etcd", clients), []).append(theirs(clients))
    for (runner, clients), values in samples.items():
        row(f"{runner}, three members, {clients} clients, writes a second", values)
    if not has_etcd:
        print("etcd is not installed (apt install etcd-server)")


def profile() -> None:
    """Where the time of 64 clients goes."""
    with cProfile.Profile() as profiler:
        print(f"{asyncio.run(ours(CLIENTS)):,.0f} writes a second under the profiler")
    pstats.Stats(profiler).sort_stats("tottime").print_stats(45)


def main() -> None:
    if sys.argv[1:2] == [IN_NAMESPACE]:
        print(asyncio.run(etcd_writes(int(sys.argv[2]))))
        return
    selected = sys.argv[1:] or ["writes", "memory"]
    if "writes" in selected:
        writes()
    if "memory" in selected:
        asyncio.run(memory())
    if "profile" in selected:
        profile()


if __name__ == "__main__":
    main()
