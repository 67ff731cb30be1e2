"""How long a swarm takes to do as it is told, beside Docker Engine's swarm mode.

On each engine, one after the other: 20 tasks, then 50, then the end of one that has to be replaced.
Asked at the API, because the client waits five seconds more to see whether tasks are stable. With
`--ping` the engine is also asked for `_ping`, idle and all the while (in milliseconds), or
for another PATH, such as `/containers/json`. Asserts nothing.

    python -m tests.bench.bench_services [--rounds 3] [--ping [PATH]] [--only labkit]
"""

from __future__ import annotations

import argparse
import json
import statistics
import sys
import threading
import time
from typing import Any

from tests.bench.peers import Engine, dockerd, labkit_engine

_IDLE_S = 5.0
TEMPLATE = {
    "ContainerSpec": {
        "Image": "busybox",
        "Args": ["sleep", "1d"],
        "StopGracePeriod": 10**8,
    },
    "RestartPolicy": {"Delay": 0},
}


class Swarm:
    """One engine in swarm mode, with one service."""

    def __init__(self, engine: Engine) -> None:
        self.engine = engine
        body = {"ListenAddr": "127.0.0.1:2377", "AdvertiseAddr": "127.0.0.1:2377"}
        self.ask("POST", "/swarm/init", body)

    def ask(self, method: str, path: str, body: Any = None) -> Any:
        data = None if body is None else json.dumps(body).encode()
        with self.engine.api.answer(method, path, data, "application/json") as answer:
            text = answer.read()
        if answer.status >= 400:
            raise RuntimeError(f"{method} {path}: {answer.status} {text[-300:]!r}")
        return json.loads(text) if text.strip() else None

    def running(self) -> dict[str, str]:
        """Tasks that run, with their containers."""
        return {
            task["ID"]: task["Status"]["ContainerStatus"]["ContainerID"]
            for task in self.ask("GET", "/tasks") or ()
            if task["Status"]["State"] == "running" and task["DesiredState"] == "running"
        }

    def until(self, count: int, without: str = "") -> float:
        """Seconds until so many tasks run, none of them `without`."""
        begin = time.monotonic()
        while True:
            running = self.running()
            if len(running) == count and without not in running:
                return time.monotonic() - begin
            if time.monotonic() - begin > 300:
                raise RuntimeError(f"{len(running)} of {count} tasks run after five minutes")
            time.sleep(0.02)

    def scale(self, count: int) -> float:
        mode = {"Replicated": {"Replicas": count}}
        services = self.ask("GET", "/services") or []
        if not services:
            spec = {"Name": "web", "TaskTemplate": TEMPLATE, "Mode": mode}
            self.ask("POST", "/services/create", spec)
        else:
            service = services[0]
            path = f"/services/{service['ID']}/update?version={service['Version']['Index']}"
            self.ask("POST", path, {**service["Spec"], "Mode": mode})
        return self.until(count)

    def replace(self) -> float:
        task, container = next(iter(self.running().items()))
        count = len(self.running())
        self.ask("POST", f"/containers/{container}/kill")
        return self.until(count, without=task)

    def clear(self) -> None:
        for service in self.ask("GET", "/services") or ():
            self.ask("DELETE", f"/services/{service['ID']}")
        while self.ask("GET", "/containers/json?all=1"):  # removals would delay the next round
            time.sleep(0.1)


def pings(engine: Engine, until: threading.Event, path: str) -> list[float]:
    """How long a GET of `path` takes, 50 times a second, in milliseconds."""
    samples = []
    while not until.wait(0.02):
        begin = time.monotonic()
        engine.api.ask("GET", path)
        samples.append((time.monotonic() - begin) * 1000)
    return sorted(samples)


def measure(engine: Engine, rounds: int, *, ping: str | None) -> dict[str, float]:
    swarm = Swarm(engine)
    times: dict[str, list[float]] = {"20 tasks": [], "20 to 50": [], "one replaced": []}
    samples: list[list[float]] = []
    idle: list[float] = []
    if ping:
        done = threading.Event()
        threading.Timer(_IDLE_S, done.set).start()
        idle = pings(engine, done, ping)
    for _ in range(rounds):
        done = threading.Event()
        asking = threading.Thread(
            target=lambda done=done: samples.append(pings(engine, done, ping))
        )
        if ping:
            asking.start()
        times["20 tasks"].append(swarm.scale(20))
        times["20 to 50"].append(swarm.scale(50))
        if ping:
            done.set()
            asking.join()
        times["one replaced"].append(swarm.replace())
        swarm.clear()
    result = {name: statistics.median(values) for name, values in times.items()}
    for name, values in (
        ("idle", idle),
        ("busy", sorted(item for part in samples for item in part)),
    ):
        if values:
            result[f"{name} ping p50"] = values[len(values) // 2]
            result[f"{name} ping p99"] = values[len(values) * 99 // 100]
    swarm.ask("POST", "/swarm/leave?force=1")
    return result


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--ping", nargs="?", const="/_ping", metavar="PATH")
    parser.add_argument("--only", choices=("labkit", "dockerd"))
    selected = parser.parse_args()
    results = {}
    with labkit_engine() as lab:
        lab.api.ask("POST", "/images/create?fromImage=busybox&tag=latest")
        image = lab.api.ask("GET", "/images/busybox/get")
        if selected.only != "dockerd":
            results["labkit"] = measure(lab, selected.rounds, ping=selected.ping)
    if selected.only != "labkit":
        with dockerd() as peer:
            peer.api.ask("POST", "/images/load", image)
            results["dockerd"] = measure(peer, selected.rounds, ping=selected.ping)
    for name in next(iter(results.values())):
        values = {engine: samples[name] for engine, samples in results.items()}
        line = "  ".join(f"{engine} {value:8.3f}" for engine, value in values.items())
        if len(values) == 2:
            line += f"  1/{values['dockerd'] / values['labkit']:.1f}"
        print(f"{name:<16}{line}")


if __name__ == "__main__":
    sys.exit(main())
