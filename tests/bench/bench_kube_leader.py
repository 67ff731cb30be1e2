"""`python -m tests.bench.bench_kube_leader [ROUNDS]`: what a lost control-plane leader costs.

Three control-plane nodes. In each round a client writes without a pause while the leader's node is
killed. Shown are the longest time between two answers, and how long no other node had the lease of
the controllers.
"""

from __future__ import annotations

import http.client
import json
import socket
import sys
import tempfile
import threading
import time
from pathlib import Path
from typing import Any

from tests.bench.bench_kube_network import Cluster

MAPS = "/api/v1/namespaces/default/configmaps"
LEASE = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/kube-controller-manager"
SERVERS = "/api/v1/namespaces/default/endpoints/kubernetes"


def ask(cluster: Cluster, method: str, path: str, body: Any = None) -> Any:
    """One request; None when it is refused or nobody answers."""
    connection = http.client.HTTPConnection("api", timeout=30)
    connection.sock = socket.socket(socket.AF_UNIX)
    try:
        connection.sock.connect(f"{cluster.env['LABKIT_RUN']}/kube/api.sock")
        kind = {"Content-Type": "application/merge-patch+json" if method == "PATCH" else ""}
        connection.request(method, path, json.dumps(body) if body is not None else None, kind)
        answer = connection.getresponse()
        payload = json.loads(answer.read())
        return payload if answer.status < 300 else None
    except (OSError, http.client.HTTPException, ValueError):
        return None
    finally:
        connection.close()


def holder(cluster: Cluster) -> str:
    lease = ask(cluster, "GET", LEASE)
    return str(lease["spec"]["holderIdentity"]) if lease else ""


def servers(cluster: Cluster) -> int:
    endpoints = ask(cluster, "GET", SERVERS) or {}
    return sum(len(subset["addresses"]) for subset in endpoints.get("subsets") or ())


def one_round(cluster: Cluster) -> tuple[float, float]:
    """The two times in seconds."""
    while servers(cluster) < 3:
        time.sleep(0.1)
    leader, ends, gaps = holder(cluster), threading.Event(), [0.0]

    def write() -> None:
        last, number = time.monotonic(), 0
        while not ends.is_set():
            number += 1
            if ask(cluster, "PATCH", f"{MAPS}/mark", {"data": {"n": str(number)}}):
                now = time.monotonic()
                gaps.append(now - last)
                last = now

    writer = threading.Thread(target=write)
    writer.start()
    time.sleep(1)
    node = leader.partition("_")[0]
    cluster.labkit("chaos", "kill", node)
    killed = time.monotonic()
    while holder(cluster) in ("", leader):
        time.sleep(0.02)
    elapsed = time.monotonic() - killed
    time.sleep(3)
    ends.set()
    writer.join()
    cluster.labkit("chaos", "restart", node)
    return max(gaps), elapsed


def main(rounds: int = 5) -> None:
    with tempfile.TemporaryDirectory(prefix="lk") as folder:
        cluster = Cluster(Path(folder))
        try:
            cluster.labkit("kube", "start", "--control-planes", "3")
            ask(cluster, "POST", MAPS, {"metadata": {"name": "mark"}})
            for _ in range(rounds):
                gap, elapsed = one_round(cluster)
                print(f"no write answered for {gap:.2f} s; another leads after {elapsed:.2f} s")
        finally:
            cluster.labkit("down")


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
