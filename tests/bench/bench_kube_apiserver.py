"""The API server beside kube-apiserver: create, get and list of pods, with the same client.

    python -m tests.bench.bench_kube_apiserver KUBECONFIG [--pods 300] [--pid PID]...

KUBECONFIG names a throw-away Kubernetes cluster on this machine. The lab's server runs in a
control process with its store on disk. Both use TLS and take turns at each request. No scheduler
takes the pods, and their namespace is deleted at the end. It asserts nothing.

On a busy machine the times are mostly waiting. With the `--pid` of kube-apiserver and of etcd, the
last column is the ratio of the servers' CPU times.
"""

from __future__ import annotations

import argparse
import asyncio
import statistics
import sys
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import aiohttp

from labkit.base.lab.paths import LabPaths
from labkit.daemon.controlplane.supervisor import ControlProcesses
from tests.support.differential.kubernetes.answers import session_of

_LISTS = 30


def pod(number: int) -> dict[str, Any]:
    container = {
        "name": "web",
        "image": "nginx:1.27",
        "ports": [{"name": "http", "containerPort": 80}],
        "env": [{"name": "NAME", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}}],
        "resources": {"requests": {"cpu": "10m"}, "limits": {"memory": "32Mi"}},
        "readinessProbe": {"httpGet": {"path": "/", "port": "http"}},
    }
    metadata = {"name": f"pod-{number}", "labels": {"app": "web"}}
    return {"metadata": metadata, "spec": {"schedulerName": "none", "containers": [container]}}


async def time_in_turns(
    servers: Sequence[aiohttp.ClientSession], requests: Sequence[tuple[str, str, Any]]
) -> list[float]:
    """Return each server's median time for the requests, in milliseconds."""
    times: list[list[float]] = [[] for _ in servers]
    for method, path, body in requests:
        for server, server_times in zip(servers, times, strict=True):
            start = time.perf_counter()
            async with server.request(method, path, json=body, raise_for_status=True) as response:
                await response.read()
            server_times.append((time.perf_counter() - start) * 1000)
    return [statistics.median(server_times) for server_times in times]


def cpu_ticks(pids: Sequence[int]) -> int:
    stats = (Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split() for pid in pids)
    return sum(int(fields[11]) + int(fields[12]) for fields in stats)


async def compare(
    servers: Sequence[aiohttp.ClientSession], count: int, pids: Sequence[Sequence[int]]
) -> None:
    name = f"bench-{time.time_ns()}"
    namespace = f"/api/v1/namespaces/{name}"
    await time_in_turns(servers, [("POST", "/api/v1/namespaces", {"metadata": {"name": name}})])
    try:
        for server in servers:  # a pod needs the default account, which a controller may add first
            account = {"metadata": {"name": "default"}}
            (await server.post(f"{namespace}/serviceaccounts", json=account)).release()
        print(f"{'':14}{'labkit':>10}{'upstream':>10}{'ratio':>8}{'CPU':>8}")
        for title, requests in (
            ("create", [("POST", f"{namespace}/pods", pod(n)) for n in range(count)]),
            ("get", [("GET", f"{namespace}/pods/pod-{n}", None) for n in range(count)]),
            (f"list of {count}", [("GET", f"{namespace}/pods", None)] * _LISTS),
        ):
            before = [cpu_ticks(server_pids) for server_pids in pids]
            ours, theirs = await time_in_turns(servers, requests)
            used = [
                cpu_ticks(process_id) - ticks
                for process_id, ticks in zip(pids, before, strict=True)
            ]
            cpu = f"{used[0] / used[1]:8.2f}" if used[1] else ""
            print(f"{title:14}{ours:7.2f} ms{theirs:7.2f} ms{ours / theirs:8.2f}{cpu}", flush=True)
    finally:
        await time_in_turns(servers, [("DELETE", namespace, None)])


async def run(kubeconfig: Path, count: int, pids: Sequence[int], directory: Path) -> None:
    paths = LabPaths(directory / "home", directory / "run")
    paths.prepare()
    controls = ControlProcesses(paths)
    try:
        control = await controls.start("kube", "labkit.daemon.kube.controlplane.process:serve")
        async with session_of(paths.kubeconfig) as lab, session_of(kubeconfig) as real:
            for server in (lab, real):
                server.headers["Accept-Encoding"] = "identity"  # compression would slow only one
            await compare((lab, real), count, ([control.pid], pids))
    finally:
        await controls.remove("kube")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("kubeconfig", type=Path, nargs="?")
    parser.add_argument("--pods", type=int, default=300)
    parser.add_argument("--pid", type=int, action="append", default=[])
    options = parser.parse_args()
    if options.kubeconfig is None:
        print("skipped: needs the kubeconfig of a throw-away Kubernetes cluster")
        return 0
    with tempfile.TemporaryDirectory(prefix="lk", dir="/tmp") as directory:
        asyncio.run(run(options.kubeconfig, options.pods, options.pid, Path(directory)))
    return 0


if __name__ == "__main__":
    sys.exit(main())
