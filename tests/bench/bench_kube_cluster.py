"""The cost of a cluster of two nodes, in the lab and with real kubelets. Asserts nothing.

    python -m tests.bench.bench_kube_cluster --up CMD --load CMD --kubectl CMD --pids CMD --down CMD

`start`     from no running process, not even labkitd, until both nodes are ready
`ten pods`  from `kubectl create deployment` until `rollout status` ends; the nodes have the image
`memory`    the proportional set size (PSS) of all processes, five seconds later

The two clusters run in turn, with the real kubectl. Without the commands, only the lab is measured.
"""

from __future__ import annotations

import argparse
import os
import shlex
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import NamedTuple

from tests.bench.bench_kube_upstream import usage
from tests.lab.conftest import Lab

IMAGE = "busybox:1.38"
LABKIT = f"{shlex.quote(sys.executable)} -m labkit.cli"
FIGURES = ("start (s)", "ten pods (s)", "memory (MiB)")
PEER_COMMANDS = {
    "up": "creates a throw-away cluster of two nodes",
    "load": "puts the image archive, whose path is appended, on every node",
    "kubectl": "runs kubectl on that cluster, such as `kubectl --kubeconfig FILE`",
    "pids": "prints the processes from which all of the cluster's descend",
    "down": "deletes the cluster",
}


class Cluster(NamedTuple):
    """The shell commands that control a cluster, and their environment."""

    up: str
    load: str
    kubectl: str
    down: str
    pids: Callable[[], Iterable[int]]
    env: Mapping[str, str]


def run(env: Mapping[str, str], *commands: str) -> float:
    """Run shell commands, and return the seconds that they took."""
    started_at = time.monotonic()
    for command in commands:
        subprocess.run(["sh", "-c", command], env=env, check=True, stdout=subprocess.DEVNULL)
    return time.monotonic() - started_at


def measure(cluster: Cluster) -> tuple[float, float, float]:
    """Return the FIGURES of a new cluster."""
    env, kubectl = cluster.env, cluster.kubectl
    try:
        start_s = run(env, cluster.up, f"{kubectl} wait --for condition=Ready nodes --all")
        run(env, cluster.load)
        pods_s = run(
            env,
            f"{kubectl} create deployment ten --replicas 10 --image {IMAGE} -- httpd -f -p 8080",
            f"{kubectl} rollout status deployment/ten --timeout 5m",
        )
        time.sleep(5)
        return start_s, pods_s, usage(cluster.pids())[1]
    finally:
        run(env, cluster.down)


def lab_cluster(lab: Lab) -> Cluster:
    return Cluster(
        up=f"{LABKIT} kube start --nodes 2",
        load=f"{LABKIT} kube load {IMAGE}",
        kubectl=f"kubectl --kubeconfig {lab.paths.kubeconfig}",
        down=f"{LABKIT} kube delete; {LABKIT} down",
        pids=lab.family,
        env=lab.env,
    )


def peer_cluster(args: argparse.Namespace, archive: Path) -> Cluster:
    def pids() -> Iterable[int]:
        return map(int, subprocess.check_output(["sh", "-c", args.pids]).split())

    return Cluster(args.up, f"{args.load} {archive}", args.kubectl, args.down, pids, os.environ)


def print_medians(rounds: Mapping[str, list[tuple[float, float, float]]]) -> None:
    for index, figure in enumerate(FIGURES):
        line, medians = f"{figure:<13}", {}
        for name, results in rounds.items():
            values = [result[index] for result in results]
            medians[name] = statistics.median(values)
            line += f"  {name} {medians[name]:7.2f} ({min(values):.2f} to {max(values):.2f})"
        if "real" in medians:
            line += f"  ratio {medians['labkit'] / medians['real']:.2f}"
        print(line)


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    for name, purpose in PEER_COMMANDS.items():
        parser.add_argument(f"--{name}", metavar="CMD", help=purpose)
    parser.add_argument("--rounds", type=int, default=3)
    args = parser.parse_args()
    given = [getattr(args, name) for name in PEER_COMMANDS]
    if any(given) and not all(given):
        parser.error("the real cluster needs all five commands")
    with tempfile.TemporaryDirectory(prefix="lk") as folder:
        lab, archive = Lab(Path(folder)), Path(folder, "image.tar")
        try:
            docker = f"{LABKIT} docker"
            run(lab.env, f"{docker} pull {IMAGE}", f"{docker} save -o {archive} {IMAGE}")
        finally:
            run(lab.env, f"{LABKIT} down")
        clusters = {"labkit": lab_cluster(lab)}
        if args.up:
            clusters["real"] = peer_cluster(args, archive)
        rounds = {name: [] for name in clusters}
        for _ in range(args.rounds):
            for name, cluster in clusters.items():
                rounds[name].append(measure(cluster))
    print_medians(rounds)


if __name__ == "__main__":
    main()
