"""The real `docker build` beside many files, on the lab and on Docker Engine. It asserts nothing.

    python -m tests.bench.bench_build_client [--files N] [--before VENV]

The engines take turns, and each time is the shortest of the rounds. `CPU` counts the client and the
engine. `client` is the part of that in docker and buildx, which no engine can save. `--before` adds
an earlier labkit, with the classic builder. Needs root, and buildx in DOCKER_CONFIG.
"""

from __future__ import annotations

import argparse
import contextlib
import os
import random
import re
import sys
import tempfile
import time
from pathlib import Path

from tests.bench.bench_everyday import Program, cpu_time_s
from tests.bench.peers import dockerd

_STEPS = "FROM busybox\nWORKDIR /app\n{}COPY main.js .\n"
_CASES = {
    "unchanged": ("Dockerfile", ""),
    "an edit beside them": ("Dockerfile", "date +%N > main.js"),
    "no COPY reads them": ("Small", "date +%N > main.js"),
}


def _write_context(directory: Path, count: int) -> None:
    rng = random.Random(1)
    for number in range(count):
        path = directory / f"modules/package-{number // 40}/lib-{number % 4}/file-{number}.js"
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(rng.randbytes(rng.randrange(3000)))
    (directory / "main.js").touch()
    (directory / ".dockerignore").write_text(".git\n**/*.log\ncoverage\n.env*\n!.env.example\n")
    (directory / "Dockerfile").write_text(_STEPS.format("COPY modules modules\n"))
    (directory / "Small").write_text(_STEPS.format(""))


def _lab(root: Path, venv: Path, stack: contextlib.ExitStack, **settings: str) -> Program:
    root.mkdir()
    paths = {"LABKIT_HOME": f"{root}/home", "LABKIT_RUN": f"{root}/run"}
    env = {**os.environ, **paths, "DOCKER_HOST": f"unix://{root}/run/docker.sock", **settings}
    lab = Program(env)
    stack.callback(lab.run, root, f"{venv}/bin/labkit down")
    lab.run(root, f"{venv}/bin/labkit up && docker pull busybox")
    lab.servers = [int(re.findall(r"\d+", (root / "run/labkitd.pid").read_text())[0])]
    return lab


def _measure(engine: Program, context: Path, dockerfile: str) -> tuple[float, ...]:
    """Return the elapsed time, the CPU time, and the client's part of that."""

    def clocks() -> tuple[float, ...]:
        return time.perf_counter(), cpu_time_s(engine.servers), cpu_time_s(())

    started = clocks()
    engine.run(context, f"docker build -t app -f {dockerfile} .")
    return tuple(end - start for start, end in zip(started, clocks(), strict=True))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--files", type=int, default=20_000)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--before", type=Path, metavar="VENV", help="of an earlier labkit")
    options = parser.parse_args()
    with contextlib.ExitStack() as stack:
        root = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="lkb")))
        context = root / "app"
        _write_context(context, options.files)
        real = stack.enter_context(dockerd())
        env = {**os.environ, "DOCKER_HOST": f"unix://{real.api.path}"}
        engines = {"Docker Engine": Program(env, servers=[real.pid])}
        engines["labkit"] = _lab(root / "now", Path(sys.prefix), stack)
        if options.before:
            engines["before"] = _lab(root / "before", options.before, stack, DOCKER_BUILDKIT="0")
        engines["labkit"].run(root, "docker save -o base.tar busybox")
        engines["Docker Engine"].run(root, "docker load -i base.tar")
        print(f"{options.files:,} files; seconds, and their ratio to Docker Engine's")
        print(f"{'':36}{'elapsed':>14}{'CPU':>14}{'client':>14}")
        rounds = {"the first build": ("Dockerfile", "", 1)}
        rounds |= {case: (*value, options.rounds) for case, value in _CASES.items()}
        for case, (dockerfile, edit, count) in rounds.items():
            samples: dict[str, list[tuple[float, ...]]] = {name: [] for name in engines}
            for _ in range(count):
                for name, engine in engines.items():
                    engine.run(context, edit)
                    samples[name].append(_measure(engine, context, dockerfile))
            best = {name: list(map(min, zip(*rows, strict=True))) for name, rows in samples.items()}
            elapsed_s, cpu_s, _ = best["Docker Engine"]
            for name, times in best.items():
                pairs = zip(times, (elapsed_s, cpu_s, cpu_s), strict=True)
                cells = "".join(f"{value:8.2f} ×{value / base:<4.2f}" for value, base in pairs)
                print(f"{case:22}{name:14}{cells}", flush=True)
    print(f"the load average was {os.getloadavg()[1]:.1f}")


if __name__ == "__main__":
    main()
