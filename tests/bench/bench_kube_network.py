"""Requests through a Kubernetes cluster's network, in a lab of its own.

    python tests/bench/bench_kube_network.py [--seconds 10] [--only rollout]

`endpoints`  how long after a pod has lost its label others still reach it through the Service
`rollout`    requests that fail while all pods are replaced, with and without a preStop pause
`ingress`    requests a second through the Ingress, and through the same nginx with the same
             configuration in a plain container, both asked from the same place

Asserts nothing about time.
"""

from __future__ import annotations

import argparse
import asyncio
import http.client
import json
import os
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from labkit.client.selection import Selection
from labkit.host.network.namespaces import NamespaceWorker, open_namespace

PAGE = (
    "events {} http { access_log off; server { listen 80; location / { return 200 $hostname; } } }"
)
HOST = "bench.test"


class Cluster:
    """A cluster of two nodes; `ask` is kubectl."""

    def __init__(self, folder: Path) -> None:
        self.env = {
            **{k: v for k, v in os.environ.items() if not k.startswith(("LABKIT_", "DOCKER_"))},
            **{k: v for k, v in os.environ.items() if k == "LABKIT_OFFLINE"},
            "LABKIT_HOME": str(folder / "home"),
            "LABKIT_RUN": str(folder / "run"),
            "KUBECONFIG": str(folder / "run" / "kubeconfig"),
            "DOCKER_HOST": f"unix://{folder}/run/docker.sock",
        }

    def run(self, *args: str, stdin: str | None = None) -> str:
        result = subprocess.run(
            args, env=self.env, input=stdin, capture_output=True, text=True, timeout=300
        )
        if result.returncode:
            raise RuntimeError(f"{' '.join(args)}: {result.stderr[-400:]}")
        return result.stdout.strip()

    def labkit(self, *args: str) -> str:
        return self.run(sys.executable, "-m", "labkit.cli", *args)

    def ask(self, *args: str, stdin: str | None = None) -> str:
        return self.run("kubectl", *args, stdin=stdin)

    def apply(self, *objects: Any) -> None:
        listed = {"apiVersion": "v1", "kind": "List", "items": list(objects)}
        self.ask("apply", "-f", "-", stdin=json.dumps(listed))

    def label(self, pod: str, app: str) -> None:
        """Without kubectl, which takes a while itself."""
        with socket.socket(socket.AF_UNIX) as handle:
            handle.settimeout(60)
            handle.connect(f"{self.env['LABKIT_RUN']}/kube/api.sock")
            connection = http.client.HTTPConnection("api")
            connection.sock = handle
            path = f"/api/v1/namespaces/default/pods/{pod.rpartition('/')[2]}"
            body = json.dumps({"metadata": {"labels": {"app": app}}})
            kind = {"Content-Type": "application/merge-patch+json"}
            connection.request("PATCH", path, body, kind)
            answer = connection.getresponse()
            assert answer.status == 200, answer.read()

    def space(self, container: str, docker_host: str = "") -> int:
        """The network namespace of a running container."""
        env = self.env if not docker_host else {**self.env, "DOCKER_HOST": docker_host}
        process = subprocess.run(
            ["docker", "inspect", "-f", "{{.State.Pid}}", container],
            env=env, capture_output=True, text=True, check=True,
        )  # fmt: skip
        return open_namespace(int(process.stdout))


@contextmanager
def cluster() -> Iterator[Cluster]:
    with tempfile.TemporaryDirectory(prefix="lk") as folder:
        instance = Cluster(Path(folder))
        try:
            instance.labkit("kube", "start", "--nodes", "2")
            yield instance
        finally:
            instance.labkit("down")


def web(name: str, replicas: int, *, pause_s: int = 0, version: str = "1") -> dict[str, Any]:
    """nginx that answers `ok`; with a pause its pods serve on while others hear that they go."""
    box: dict[str, Any] = {
        "name": "c",
        "image": "nginx",
        "imagePullPolicy": "IfNotPresent",
        "env": [{"name": "VERSION", "value": version}],
        "command": ["sh", "-c", f"echo '{PAGE}' > /c; exec nginx -c /c -g 'daemon off;'"],
        "readinessProbe": {"httpGet": {"path": "/", "port": 80}, "periodSeconds": 1},
    }
    if pause_s:
        box["lifecycle"] = {"preStop": {"sleep": {"seconds": pause_s}}}
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": name},
        "spec": {
            "replicas": replicas,
            "selector": {"matchLabels": {"app": name}},
            "template": {"metadata": {"labels": {"app": name}}, "spec": {"containers": [box]}},
        },
    }


def service(name: str) -> dict[str, Any]:
    spec = {"selector": {"app": name}, "ports": [{"port": 80}]}
    return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": spec}


async def load(
    space: int,
    address: str,
    until: Callable[[], bool],
    *,
    clients: int,
    keeps: bool = False,
    host: str = "x",
    heard: Callable[[bytes], None] = lambda _: None,
) -> tuple[int, int]:
    """Ask as fast as `clients` can; requests that were answered, and those that failed."""
    counts = [0, 0]
    worker = NamespaceWorker()
    loop = asyncio.get_running_loop()
    closing = "" if keeps else "Connection: close\r\n"
    question = f"GET / HTTP/1.1\r\nHost: {host}\r\n{closing}\r\n".encode()

    def make() -> socket.socket:
        sock = socket.socket()
        sock.setblocking(False)
        return sock

    async def client() -> None:
        handle = None
        while not until():
            try:
                async with asyncio.timeout(5):
                    if handle is None:
                        handle = await worker.run(space, make)
                        await loop.sock_connect(handle, (address, 80))
                    await loop.sock_sendall(handle, question)
                    answer = await loop.sock_recv(handle, 4096)
                good = answer.startswith(b"HTTP/1.1 200")
                heard(answer)
            except (OSError, TimeoutError):
                good = False
            counts[not good] += 1
            if handle is not None and not (keeps and good):
                handle.close()
                handle = None
            if not good:
                await asyncio.sleep(0.01)

    await asyncio.gather(*(client() for _ in range(clients)))
    await asyncio.to_thread(worker.close)
    return counts[0], counts[1]


def sandbox(cluster: Cluster, app: str) -> int:
    """The network of a pod."""
    pod = json.loads(cluster.ask("get", "pod", "-l", f"app={app}", "-o", "json"))["items"][0]
    node = pod["spec"]["nodeName"]
    identifier = pod["status"]["containerStatuses"][0]["containerID"].removeprefix("docker://")
    return cluster.space(identifier, f"unix://{cluster.env['LABKIT_RUN']}/nodes/{node}/docker.sock")


def address_of(cluster: Cluster, name: str, namespace: str = "default") -> str:
    return cluster.ask("get", "service", name, "-n", namespace, "-o", "jsonpath={.spec.clusterIP}")


def rollout(cluster: Cluster) -> None:
    """All pods are replaced while eight clients ask."""
    client = sandbox(cluster, "client")
    for number, pause_s in enumerate((0, 3)):
        cluster.apply(web("shop", 3, pause_s=pause_s, version=f"{number}a"), service("shop"))
        cluster.ask("rollout", "status", "deployment/shop", "--timeout=120s")
        time.sleep(pause_s + 2)
        address = address_of(cluster, "shop")

        async def work(
            address: str = address, pause_s: int = pause_s, number: int = number
        ) -> tuple[int, int]:
            done = asyncio.Event()

            def replace() -> None:
                time.sleep(1)
                cluster.apply(web("shop", 3, pause_s=pause_s, version=f"{number}b"))
                cluster.ask("rollout", "status", "deployment/shop", "--timeout=120s")
                time.sleep(pause_s + 2)

            asking = asyncio.create_task(load(client, address, done.is_set, clients=8, keeps=False))
            await asyncio.to_thread(replace)
            done.set()
            return await asking

        good, bad = asyncio.run(work())
        print(f"rollout, preStop pause {pause_s} s: {good} answered, {bad} failed", flush=True)


def endpoints(cluster: Cluster) -> None:
    """From the PATCH of a pod's label to the last answer of that pod."""
    client = sandbox(cluster, "client")
    cluster.apply(web("seen", 2), service("seen"))
    cluster.ask("rollout", "status", "deployment/seen", "--timeout=120s")
    address, delays = address_of(cluster, "seen"), []
    for _ in range(5):
        pod = cluster.ask("get", "pod", "-l", "app=seen", "-o", "name").split()[0]
        last = [0.0]

        def heard(answer: bytes, pod: str = pod, last: list[float] = last) -> None:
            if answer.endswith(pod.rpartition("/")[2].encode()):
                last[0] = time.monotonic()

        async def work(pod: str = pod, on_response: Callable[[bytes], None] = heard) -> float:
            done = asyncio.Event()
            asking = asyncio.create_task(
                load(client, address, done.is_set, clients=2, heard=on_response)
            )
            await asyncio.sleep(0.5)
            begin = time.monotonic()
            await asyncio.to_thread(cluster.label, pod, "gone")
            await asyncio.sleep(1)
            done.set()
            await asking
            return begin

        begin = asyncio.run(work())
        delays.append(last[0] - begin)
        cluster.ask("delete", pod, "--wait=false")
        cluster.ask("rollout", "status", "deployment/seen", "--timeout=120s")
    print(f"endpoints: {statistics.median(delays) * 1000:.0f} ms, at most {max(delays) * 1000:.0f}")


def ingress(cluster: Cluster, seconds: float) -> None:
    """Both are asked from the node on which they run, and pass on to the same pods."""
    cluster.apply(web("shop", 2), service("shop"))
    cluster.ask("create", "ingress", "shop", f"--rule={HOST}/*=shop:80")
    cluster.ask("rollout", "status", "deployment/shop", "--timeout=120s")
    until = time.monotonic() + 120
    while "controller" not in cluster.ask(
        "get", "deployments", "-n", "ingress-nginx", "-o", "name"
    ):
        assert time.monotonic() < until
        time.sleep(0.5)
    cluster.ask("-n", "ingress-nginx", "rollout", "status", "deployment/ingress-nginx-controller")
    time.sleep(2)
    pod = json.loads(cluster.ask("get", "pod", "-n", "ingress-nginx", "-o", "json"))["items"][0]
    docker = f"unix://{cluster.env['LABKIT_RUN']}/nodes/{pod['spec']['nodeName']}/docker.sock"
    inside = pod["status"]["containerStatuses"][0]["containerID"].removeprefix("docker://")
    env = {**cluster.env, "DOCKER_HOST": docker}

    def on_node(*args: str, stdin: bytes | None = None) -> bytes:
        result = subprocess.run(
            ["docker", *args], env=env, input=stdin, capture_output=True, check=True
        )
        return result.stdout

    files = on_node("exec", inside, "tar", "-chf", "-", "-C", "/etc", "ingress")
    command = ("nginx", "-c", "/etc/ingress/nginx.conf", "-g", "daemon off;")
    on_node("create", "--name", "plain", "nginx", *command)
    on_node("cp", "-", "plain:/etc", stdin=files)
    on_node("start", "plain")
    plain = on_node("inspect", "-f", "{{.NetworkSettings.IPAddress}}", "plain").decode().strip()
    space = node_space(cluster, pod["spec"]["nodeName"])
    sides = {
        "ingress": address_of(cluster, "ingress-nginx-controller", "ingress-nginx"),
        "plain": plain,
    }
    rates: dict[str, list[float]] = {name: [] for name in sides}
    for _ in range(5):
        for name, address in sides.items():
            end = time.monotonic() + seconds / 5
            good, bad = asyncio.run(
                load(
                    space,
                    address,
                    lambda end=end: time.monotonic() > end,
                    clients=16,
                    keeps=True,
                    host=HOST,
                )
            )
            assert not bad, (name, good, bad)
            rates[name].append(good / (seconds / 5))
    medians = {name: statistics.median(samples) for name, samples in rates.items()}
    share = medians["ingress"] / medians["plain"]
    rate, other = medians["ingress"], medians["plain"]
    print(f"ingress: {rate:.0f} requests/s, the same nginx plain {other:.0f}: {share:.0%}")


def node_space(cluster: Cluster, name: str) -> int:
    """The network namespace of a node."""
    from labkit.base.lab.paths import LabPaths
    from labkit.client import LabClient

    paths = LabPaths(Path(cluster.env["LABKIT_HOME"]), Path(cluster.env["LABKIT_RUN"]))
    nodes = LabClient(Selection(paths)).json("GET", "/v1/nodes")
    return open_namespace(next(node["anchor_pid"] for node in nodes if node["name"] == name))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=float, default=10)
    parser.add_argument("--only", choices=("endpoints", "rollout", "ingress"))
    options = parser.parse_args()
    with cluster() as instance:
        instance.run("docker", "pull", "nginx")
        instance.apply(web("client", 1))
        instance.ask("rollout", "status", "deployment/client", "--timeout=180s")
        if options.only in (None, "endpoints"):
            endpoints(instance)
        if options.only in (None, "rollout"):
            rollout(instance)
        if options.only in (None, "ingress"):
            ingress(instance, options.seconds)


if __name__ == "__main__":
    main()
