"""Compose up, up again and down of three chained services, beside Docker Compose on dockerd.

    python -m tests.bench.bench_compose [--rounds 7] [--steps]

Docker's Compose runs against both engines, and only those two get a ratio. The magic runs in a warm
kernel, as in a notebook. Rounds are interleaved. With --steps each request of the magic is timed.
Needs root. Prints a table and asserts nothing.
"""

from __future__ import annotations

import argparse
import os
import shutil
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT))

from tests.bench.bench_network import Api, dockerd, labkit  # noqa: E402 - the path comes first

FILE = """
services:
  web: {image: busybox, command: sleep 1000, stop_signal: SIGKILL, depends_on: [api]}
  api: {image: busybox, command: sleep 1000, stop_signal: SIGKILL, depends_on: [db]}
  db: {image: busybox, command: sleep 1000, stop_signal: SIGKILL}
"""
MAGIC = "labkit, %compose"
SCENES = (("up", "up -d"), ("up again", "up -d"), ("down", "down"))

Run = Callable[[str], None]


def _peer(api: Api, folder: Path) -> Run:
    """Docker's Compose plugin on an engine."""
    environment = {**os.environ, "DOCKER_HOST": f"unix://{api.path}", "PYTHONPATH": ""}

    def run(message: str) -> None:
        result = subprocess.run(
            ["docker", "compose", *message.split()],
            cwd=folder,
            env=environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            check=False,
        )
        if result.returncode:
            raise RuntimeError(result.stderr)

    return run


@contextmanager
def _magic(api: Api, folder: Path) -> Iterator[Run]:
    """%compose in this process, which stands for a notebook's kernel."""
    from IPython.core.interactiveshell import InteractiveShell
    from IPython.utils.capture import capture_output

    os.environ |= {
        "LABKIT_RUN": str(api.path.parent),
        "LABKIT_HOME": str(api.path.parent.parent / "home"),
    }
    os.environ.pop("DOCKER_HOST", None)
    os.chdir(folder)
    shell = InteractiveShell.instance()
    shell.run_line_magic("load_ext", "labkit")

    def run(message: str) -> None:
        with capture_output() as captured:
            shell.run_cell(f"%compose {message}").raise_error()
        if shell.user_ns.get("_exit_code"):
            raise RuntimeError(captured.stdout + captured.stderr)

    yield run


class _Clock:
    """Milliseconds per kind of request."""

    def __init__(self) -> None:
        self.spent: dict[str, list[float]] = {}
        self._lock = threading.Lock()

    def watch(self) -> None:
        """Time every request of every client from now on."""
        import re

        from labkit.client import Client

        send = Client._send

        def timed(client: Client, method: str, target: str, **more: Any) -> Any:
            begin = time.perf_counter()
            try:
                return send(client, method, target, **more)
            finally:
                plain = re.sub(r"/v1\.\d+|\?.*", "", target)
                kind = re.sub(r"(containers|networks)/(?!create|json)[^/]+", r"\1/X", plain)
                with self._lock:
                    spent = (time.perf_counter() - begin) * 1000
                    self.spent.setdefault(f"{method} {kind}", []).append(spent)

        Client._send = timed  # type: ignore[method-assign, assignment]

    def tell(self, rounds: int) -> None:
        print(f"  {'request':44} {'each ms':>8} {'per round':>9} {'sum ms':>8}")
        for kind, spent in sorted(self.spent.items(), key=lambda item: -sum(item[1])):
            middle, count = statistics.median(spent), len(spent) / rounds
            print(f"  {kind:44} {middle:8.2f} {count:9.1f} {sum(spent) / rounds:8.1f}")


def main() -> None:
    """The table."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=7)
    parser.add_argument("--steps", action="store_true")
    options = parser.parse_args()
    spent: dict[tuple[str, str], list[float]] = {}
    folder = Path(tempfile.mkdtemp(prefix="lkc")) / "shop"
    folder.mkdir()
    (folder / "docker-compose.yml").write_text(FILE)
    clock = _Clock()
    try:
        with labkit() as (lab, _), dockerd() as real, _magic(lab, folder) as ours:
            runners: dict[str, Run] = {MAGIC: ours}
            if real is not None:
                runners["labkit, the same client"] = _peer(lab, folder)
                runners["dockerd"] = _peer(real, folder)
            ours("up -d")  # the first one imports
            ours("down")
            if options.steps:
                clock.watch()
            for _ in range(options.rounds):
                for name, run in runners.items():
                    for scene, args in SCENES:
                        begin = time.perf_counter()
                        run(args)
                        elapsed = (time.perf_counter() - begin) * 1000
                        spent.setdefault((scene, name), []).append(elapsed)
                        time.sleep(0.12)
    finally:
        os.chdir("/")
        shutil.rmtree(folder.parent, ignore_errors=True)
    print(f"three chained services, {options.rounds} rounds, medians")
    for scene, _ in SCENES:
        base = spent.get((scene, "dockerd"))
        for name in reversed(runners):
            values = spent[scene, name]
            ratio = ""
            if base and name != MAGIC:
                ratio = f"   x {statistics.median(values) / statistics.median(base):.3f}"
            spread = f"({min(values):.0f} to {max(values):.0f})"
            print(f"  {scene:9} {name:26} {statistics.median(values):8.1f} ms  {spread:16}{ratio}")
    if options.steps:
        clock.tell(options.rounds)


if __name__ == "__main__":
    main()
