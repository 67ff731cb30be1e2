"""`python -m tests.bench.bench_kube_scale [PODS [NODES [DEPLOYMENTS [CLIENTS]]]]`: hollow pods.

Controllers, scheduler, hollow kubelets and a store on disk in one process, without HTTP. With
CLIENTS another process (kube_clients.py) then reads the whole list in pages, and so many watches
hear of a thousand pods more.
"""

from __future__ import annotations

import asyncio
import gc
import resource
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

from aiohttp import web

from labkit.base.kubeapi.timestamps import stamp
from labkit.cluster.control import WorkQueue, Write
from labkit.cluster.kube.controller_manager import UNWATCHED_RESOURCES, controllers
from labkit.cluster.kube.kubelet.hollow import hollow_node
from labkit.daemon.controlplane.local_store import LocalStore
from labkit.daemon.controlplane.runner import Runner
from labkit.daemon.kube.apiserver.cluster import Cluster
from labkit.daemon.kube.apiserver.server import KubeApi

DEPLOYMENTS = "deployments.apps"
MORE = 1000
TEMPLATE = {"spec": {"containers": [{"name": "x", "image": "x"}]}}


async def serve_clients(cluster: Cluster, folder: Path, clients: int) -> None:
    """One more Deployment while they watch."""
    runner = web.AppRunner(KubeApi(cluster).app(), access_log=None)
    await runner.setup()
    socket_path = folder / "api.sock"
    await web.UnixSite(runner, str(socket_path)).start()
    args = (
        sys.executable,
        "-m",
        "tests.bench.kube_clients",
        str(socket_path),
        str(clients),
        str(MORE),
    )
    child = await asyncio.create_subprocess_exec(*args, stdout=subprocess.PIPE)
    assert child.stdout is not None
    cpu = time.process_time()
    print((await child.stdout.readline()).decode().strip())
    print(f"  {time.process_time() - cpu:.1f} s of CPU time in the API")
    cpu = time.process_time()
    await cluster.create(DEPLOYMENTS, deployment("more", MORE), "default")
    print((await child.stdout.read()).decode().strip())
    print(f"  {time.process_time() - cpu:.1f} s of CPU time in the API")
    await child.wait()
    await runner.cleanup()


def deployment(name: str, replicas: int) -> dict[str, Any]:
    labels = {"app": name}
    template = {**TEMPLATE, "metadata": {"labels": labels}}
    spec = {"replicas": replicas, "selector": {"matchLabels": labels}, "template": template}
    return {"metadata": {"name": name}, "spec": spec}


async def measure(pods: int, nodes: int, deployments: int, clients: int, folder: Path) -> None:
    async with LocalStore(folder) as store:
        cluster = await Cluster.open(store)
        parts = controllers(cluster.registry.catalog, "", str(folder), ("", ""))
        driver = WorkQueue(cluster.view, parts, UNWATCHED_RESOURCES)
        runner = Runner(driver, cluster.commit, cluster.record, cluster.now)

        def tell(update):
            driver.on_update(update)
            runner.wake()

        cluster.subscribe(tell)
        driver.start(tuple(cluster.view.kinds()))
        running = asyncio.create_task(runner.run())
        now = stamp(cluster.now())
        names = [f"hollow-{number}" for number in range(nodes)]
        await cluster.commit(
            [
                Write(f"nodes/{name}", hollow_node(name, number, now, "v1"), 0)
                for number, name in enumerate(names)
            ]
        )
        started_at, cpu = time.monotonic(), time.process_time()
        for number in range(deployments):
            value = deployment(f"big-{number}", pods // deployments)
            await cluster.create(DEPLOYMENTS, value, "default")
        ready = 0
        while ready < pods // deployments * deployments:
            await asyncio.sleep(0.2)
            statuses = [
                deployment.value.get("status") or {}
                for deployment in cluster.view.every(DEPLOYMENTS)
            ]
            ready = sum(status.get("readyReplicas", 0) for status in statuses)
        wall, used = time.monotonic() - started_at, time.process_time() - cpu
        memory = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / 1024
        print(f"{pods} pods on {nodes} nodes: {pods / wall:.0f}/s, {pods / used:.0f} per second of "
              f"CPU time, {memory:.0f} MB at most", flush=True)  # fmt: skip
        if clients:
            await serve_clients(cluster, folder, clients)
            memory = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / 1024
            print(f"{memory:.0f} MB at most")
        running.cancel()
        await cluster.close()


if __name__ == "__main__":
    gc.set_threshold(50_000, 20, 50)
    wanted = [int(word) for word in sys.argv[1:]]
    with tempfile.TemporaryDirectory() as place:
        asyncio.run(measure(*(wanted + [5000, 1000, 1, 0][len(wanted) :]), Path(place)))
