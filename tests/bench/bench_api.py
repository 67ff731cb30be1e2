"""The engine's own share of a command: labkit beside Docker Engine, mostly without a client.

    python -m tests.bench.bench_api [--only exec,many,stats,ps,memory] [--containers 50]

`exec`: `docker exec … true` as the client does it, but over the API: create, start with its stream,
inspect; and what `run -d` asks for, without the 25 ms that the client itself takes. `many`: 50 ×
`run -d` and `rm -f` of all, and what the client takes for that when nothing at all is done.
`stats`: one sample of each. `ps`: a list of 500 containers, in the daemon. `memory`: the daemon
idle and with 100 containers. Every container is on the default bridge, as it is for users.
Contestants take turns where a round is short; the table prints ratios and asserts nothing.
"""

from __future__ import annotations

import argparse
import contextlib
import http.client
import os
import shutil
import socket
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from tests.bench.bench_run import Api, dockerd, labkit
from tests.bench.nobody import nobody
from tests.bench.plainhttp import Wire
from tests.support.differential.engines import missing


@dataclass
class Contestant:
    """One engine: its socket, and its processes for the memory table."""

    name: str
    socket: Path
    process: int

    def docker(self, *args: str, check: bool = True) -> subprocess.CompletedProcess[bytes]:
        """The real client."""
        env = {**os.environ, "DOCKER_HOST": f"unix://{self.socket}"}
        return subprocess.run(["docker", *args], env=env, check=check, capture_output=True)

    def resident_mb(self) -> float:
        text = Path(f"/proc/{self.process}/status").read_text()
        return int(text.partition("VmRSS:")[2].split()[0]) / 1024


def timed(action: Callable[[], object]) -> float:
    started_at = time.perf_counter()
    action()
    return (time.perf_counter() - started_at) * 1000


def table(title: str, rows: dict[str, list[float]], unit: str = "ms") -> None:
    """Medians, and the first contestant's share of the second."""
    print(f"\n{title}")
    medians = {name: statistics.median(values) for name, values in rows.items()}
    for name, values in rows.items():
        print(f"  {name:10} {medians[name]:10.1f} {unit}   of {len(values)}")
    if len(medians) == 2:
        first, second = medians.values()
        print(
            f"  labkit takes {first / second:.3f} of dockerd's, 1/{second / max(first, 1e-9):.1f}"
        )


def exec_true(wire: Wire, identifier: str) -> None:
    """One exec to its end, with its output on a connection of its own, as the client has it."""
    body = {"Cmd": ["true"], "AttachStdout": True, "AttachStderr": True}
    exec_id = wire.ask("POST", f"/containers/{identifier}/exec", body)["Id"]
    wire.stream(f"/exec/{exec_id}/start")
    assert wire.ask("GET", f"/exec/{exec_id}/json")["ExitCode"] == 0


def create_and_start(wire: Wire, *command: str) -> str:
    """What `docker run -d` asks of an engine."""
    body = {"Image": "busybox", "Cmd": command}
    identifier = str(wire.ask("POST", "/containers/create", body)["Id"])
    wire.ask("POST", f"/containers/{identifier}/start")
    return identifier


def bench_exec(contestants: list[Contestant], rounds: int) -> None:
    wires = {contestant.name: Wire(contestant.socket) for contestant in contestants}
    boxes = {name: create_and_start(wire, "busybox", "sleep", "1d") for name, wire in wires.items()}
    rows: dict[str, list[float]] = {name: [] for name in wires}
    for number in range(rounds + 1):
        for name, wire in wires.items():
            elapsed = timed(lambda name=name, wire=wire: exec_true(wire, boxes[name]))  # type: ignore[misc]
            if number:
                rows[name].append(elapsed)
            time.sleep(0.02)
    table("exec of true over the API", rows)
    for name, wire in wires.items():
        wire.ask("DELETE", f"/containers/{boxes[name]}?force=1")
        wire.close()


def bench_many_asked(contestants: list[Contestant], count: int) -> None:
    wires = {contestant.name: Wire(contestant.socket) for contestant in contestants}
    rows: dict[str, list[float]] = {name: [] for name in wires}
    for _ in range(count):
        for name, wire in wires.items():
            started_at = time.perf_counter()
            identifier = create_and_start(wire, "busybox", "sleep", "1d")
            rows[name].append((time.perf_counter() - started_at) * 1000)
            wire.ask("DELETE", f"/containers/{identifier}?force=1")
    for wire in wires.values():
        wire.close()
    table("create and start over the API", rows)


def bench_many(contestants: list[Contestant], count: int) -> dict[str, list[str]]:
    started: dict[str, list[str]] = {}
    rows: dict[str, list[float]] = {}
    for contestant in contestants:
        container_ids: list[str] = []

        def go(
            peer: Contestant = contestant, actual_container_ids: list[str] = container_ids
        ) -> None:
            for _ in range(count):
                result = peer.docker("run", "-d", "busybox", "busybox", "sleep", "1d")
                actual_container_ids.append(result.stdout.decode().strip())

        rows[contestant.name] = [timed(go)]
        started[contestant.name] = container_ids
    table(f"{count} x docker run -d", rows)
    with tempfile.TemporaryDirectory() as folder, nobody(Path(folder) / "nobody.sock"):
        alone = Contestant("nobody", Path(folder) / "nobody.sock", 0)
        elapsed = timed(lambda: [alone.docker("run", "-d", "busybox") for _ in range(count)])
        print(f"  the client alone {elapsed:.1f} ms: no engine can be quicker than that")
    return started


def bench_samples(contestants: list[Contestant], started: dict[str, list[str]]) -> None:
    """One request for each container, all at once."""
    from concurrent.futures import ThreadPoolExecutor

    rows: dict[str, list[float]] = {contestant.name: [] for contestant in contestants}
    for _ in range(3):
        for contestant in contestants:

            def ask(identifier: str, peer: Contestant = contestant) -> None:
                Api(peer.socket).ask("GET", f"/containers/{identifier}/stats?stream=0")

            with ThreadPoolExecutor(len(started[contestant.name])) as pool:

                def work(peer=contestant, pool=pool, ask=ask):
                    return list(pool.map(ask, started[peer.name]))

                rows[contestant.name].append(timed(work))
    table("GET stats?stream=0 of all at once", rows)


def bench_remove(contestants: list[Contestant], started: dict[str, list[str]]) -> None:
    rows = {
        contestant.name: [
            timed(lambda peer=contestant: peer.docker("rm", "-f", *started[peer.name]))
        ]  # type: ignore[misc]
        for contestant in contestants
    }
    table("docker rm -f of all", rows)


def bench_ps(contestant: Contestant, count: int) -> None:
    api = Api(contestant.socket)
    body = {"Image": "busybox", "Cmd": ["sleep", "1d"]}
    container_ids = [api.ask("POST", "/containers/create", body)["Id"] for _ in range(count)]
    rows = {
        contestant.name: [timed(lambda: api.ask("GET", "/containers/json?all=1")) for _ in range(9)]
    }
    table(f"GET /containers/json with {count} containers", rows)
    for identifier in container_ids:
        api.ask("DELETE", f"/containers/{identifier}")


def bench_memory(contestant: Contestant, count: int) -> None:
    print(f"\nmemory of {contestant.name}: idle {contestant.resident_mb():.1f} MB")
    container_ids = [
        contestant.docker("run", "-d", "busybox", "busybox", "sleep", "1d").stdout.decode().strip()
        for _ in range(count)
    ]
    print(f"memory of {contestant.name}: with {count} containers {contestant.resident_mb():.1f} MB")
    contestant.docker("rm", "-f", *container_ids)


def _process_of(path: Path) -> int:
    """Who listens at `path`: SO_PEERCRED of a connection."""
    import struct

    with socket.socket(socket.AF_UNIX) as sock:
        sock.connect(str(path))
        credentials = sock.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12)
    return int(struct.unpack("=iII", credentials)[0])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--only", default="exec,many,stats,ps,memory")
    parser.add_argument("--rounds", type=int, default=10)
    parser.add_argument("--containers", type=int, default=50)
    parser.add_argument("--no-dockerd", action="store_true")
    options = parser.parse_args()
    selected = options.only.split(",")
    folder = Path(tempfile.mkdtemp(prefix="lkb"))
    try:
        with contextlib.ExitStack() as stack:
            stack.enter_context(labkit(folder))
            path = folder / "run" / "docker.sock"
            contestants = [Contestant("labkit", path, _process_of(path))]
            if reason := "--no-dockerd" if options.no_dockerd else missing():
                print(f"dockerd: left out, {reason}")
            else:
                path = stack.enter_context(dockerd(folder)).path
                contestants.append(Contestant("dockerd", path, _process_of(path)))
            if "memory" in selected:
                bench_memory(contestants[0], 100)
            if "exec" in selected:
                bench_exec(contestants, 3 * options.rounds)
                bench_many_asked(contestants, options.rounds)
            if "many" in selected or "stats" in selected:
                started = bench_many(contestants, options.containers)
                if "stats" in selected:
                    bench_samples(contestants, started)
                bench_remove(contestants, started)
            if "ps" in selected:
                bench_ps(contestants[0], 500)
    finally:
        with contextlib.suppress(http.client.HTTPException):
            shutil.rmtree(folder, ignore_errors=True)


if __name__ == "__main__":
    main()
