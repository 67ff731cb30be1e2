"""How long `docker stack deploy` of chapter 20's application takes, beside Docker Engine's swarm.

The images and the compose file are the chapter's own. Each engine gets them from the real client,
in turns: the time ends when every service has its task running. Asserts nothing about time.

    python -m tests.bench.bench_stack [--rounds 5] [--only labkit]
"""

from __future__ import annotations

import argparse
import json
import os
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import yaml

from labkit import free_port
from labkit.records.course.markup import without_marks
from tests.bench.peers import ROOT, Engine, dockerd, labkit_engine

LIMIT_S = 300.0
IMAGE = "voting:1"


def chapter(folder: Path) -> None:
    """Write the chapter's Compose file and the password that it names into `folder`."""
    (path,) = (ROOT / "notebooks").glob("20-*.ipynb")
    cells = [
        without_marks("".join(cell["source"])) for cell in json.loads(path.read_text())["cells"]
    ]
    for cell in cells:
        first, _, rest = cell.partition("\n")
        if first.startswith("%%writefile") and first.endswith("compose.yaml"):
            (folder / "compose.yaml").write_text(rest)
    (folder / "password").write_text("open-sesame")
    os.environ.update(VOTE_PORT=str(free_port("vote")), RESULT_PORT=str(free_port("result")))


def docker(engine: Engine, *args: str, given: bytes | None = None) -> bytes:
    """What the client prints. Raises RuntimeError."""
    environment = {**os.environ, "DOCKER_HOST": f"unix://{engine.api.path}"}
    result = subprocess.run(["docker", *args], env=environment, input=given, capture_output=True)
    if result.returncode:
        raise RuntimeError(f"docker {' '.join(args)}: {result.stderr.decode()[-500:]}")
    return result.stdout


def running(engine: Engine) -> set[str]:
    """Services with a task that runs."""
    return {
        task["ServiceID"]
        for task in json.loads(engine.api.ask("GET", "/tasks")) or ()
        if task["Status"]["State"] == "running" and task["DesiredState"] == "running"
    }


def until(engine: Engine, services: int, begin: float) -> float:
    while len(running(engine)) != services:
        if time.monotonic() - begin > LIMIT_S:
            output = docker(engine, "stack", "ps", "--no-trunc", "town").decode()
            raise RuntimeError(f"{engine.name} does not get there:\n{output}")
        time.sleep(0.02)
    return time.monotonic() - begin


def measure(engine: Engine, folder: Path, rounds: int) -> list[float]:
    docker(engine, "swarm", "init", "--advertise-addr", "127.0.0.1")
    times = []
    for _ in range(rounds):
        begin = time.monotonic()
        file = str(folder / "compose.yaml")
        docker(engine, "stack", "deploy", "--resolve-image", "never", "-c", file, "town")
        times.append(until(engine, 5, begin))
        docker(engine, "stack", "rm", "town")
        while docker(engine, "ps", "-aq") or b"town" in docker(engine, "network", "ls"):
            time.sleep(0.1)
        docker(engine, "volume", "rm", "-f", "town_data")
    docker(engine, "swarm", "leave", "--force")
    return times


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--only", choices=("labkit", "dockerd"))
    selected = parser.parse_args()
    results: dict[str, float] = {}
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        chapter(folder)
        with labkit_engine() as lab:
            docker(
                lab,
                "build",
                "-q",
                "-t",
                IMAGE,
                str(ROOT / "labkit/lessons/toolbox/sample-apps/voting"),
            )
            services = yaml.safe_load((folder / "compose.yaml").read_text())["services"]
            official = {service["image"] for service in services.values()} - {IMAGE}
            for image in official:
                docker(lab, "pull", "-q", image)
            images = docker(lab, "save", IMAGE, *official)
            if selected.only != "dockerd":
                results["labkit"] = statistics.median(measure(lab, folder, selected.rounds))
        if selected.only != "labkit":
            with dockerd() as peer:
                docker(peer, "load", "-q", given=images)
                results["dockerd"] = statistics.median(measure(peer, folder, selected.rounds))
    for engine, value in results.items():
        print(f"{engine:<8}{value:8.2f} s")
    if len(results) == 2:
        print(f"1/{results['dockerd'] / results['labkit']:.1f} of dockerd's time")


if __name__ == "__main__":
    sys.exit(main())
