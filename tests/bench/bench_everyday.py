"""Everyday commands through each interface, at a usual size and ten times that. It asserts nothing.

    python -m tests.bench.bench_everyday [SCENE…] [--only PATTERN] [--seed N] [--kubeconfig FILE]

The scenes are files, log, containers, compose, swarm, kube and course (everyday_scenes.py). Each
command runs as a magic in a kernel, with labkit's client in a terminal, and with the real client on
the lab. Each time is divided by that of the real tool: Docker's client on Docker Engine, or kubectl
on the cluster of --kubeconfig. Without such a cluster, the real tool is kubectl on the lab.
`growth` is the time for ten times the input, over that for the usual one, in a terminal.

The contestants take turns, and each time is the shortest of the rounds, because other work on the
machine only adds to a time. On a busy machine use --cpu, which counts the CPU time of the client,
the kernel, the daemon and their descendants instead. That leaves out the shims of both engines, the
cluster of --kubeconfig, and all waiting. Needs root.
"""

from __future__ import annotations

import argparse
import contextlib
import math
import os
import random
import re
import resource
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from jupyter_client.blocking import BlockingKernelClient
from jupyter_client.manager import KernelManager

from tests.bench.everyday_scenes import SCENES, Case, Stage
from tests.bench.peers import dockerd

_COLUMNS = ("magic", "terminal", "client")
_TIMEOUT_S = 600


def run_shell(env: dict[str, str], directory: Path, line: str) -> None:
    """Run a shell line, and discard its output. Raises RuntimeError if it fails."""
    result = subprocess.run(
        line,
        shell=True,
        cwd=directory,
        env=env,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.PIPE,
        timeout=_TIMEOUT_S,
        check=False,
    )
    # explain exits with 1 if it finds a fault, and then prints no error.
    if result.returncode and result.stderr:
        raise RuntimeError(f"{line}: {result.stderr.decode()[-500:]}")


def cpu_time_s(pids: Iterable[int]) -> float:
    """Return the CPU time of these processes, their descendants, and this one's ended children."""
    total, pending = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]), list(pids)
    for pid in pending:
        with contextlib.suppress(OSError):
            total += time.clock_gettime(~pid << 3 | 2)  # as clock_getcpuclockid(3) names it
            fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
            total += (int(fields[13]) + int(fields[14])) / os.sysconf("SC_CLK_TCK")
            for children in Path(f"/proc/{pid}/task").glob("*/children"):
                pending += map(int, children.read_text().split())
    return total


@dataclass
class Program:
    """A contestant that runs each command in a new process, with `prefix` in front."""

    env: dict[str, str]
    prefix: str = ""
    servers: list[int] = field(default_factory=list)
    """The processes that work for it."""

    def run(self, directory: Path, line: str) -> None:
        run_shell(self.env, directory, self.prefix + line)


@dataclass
class Magic:
    """A contestant that runs each command in a cell of one kernel."""

    env: dict[str, str]
    kernel: BlockingKernelClient
    servers: list[int]

    def run(self, directory: Path, line: str) -> None:
        magic = f"%lab {line}" if line.startswith("view") else f"%{line}"
        cell = f"import os; os.chdir({str(directory)!r})\n{magic}"
        reply = self.kernel.execute_interactive(cell, output_hook=id, timeout=_TIMEOUT_S)
        if reply["content"]["status"] != "ok":
            raise RuntimeError(f"{magic}: {reply['content']['evalue']}")


@contextlib.contextmanager
def _magic(env: dict[str, str], daemon: int) -> Iterator[Magic]:
    manager = KernelManager()
    python = shutil.which("python", path=env["PATH"])
    manager.kernel_spec.argv[0] = python
    manager.start_kernel(env=env, cwd=env["LABKIT_HOME"], stderr=subprocess.DEVNULL)
    kernel = manager.blocking_client()
    try:
        kernel.start_channels()
        kernel.wait_for_ready(_TIMEOUT_S)
        kernel.execute_interactive("%load_ext labkit", output_hook=id)
        yield Magic(env, kernel, [daemon, manager.provisioner.pid])
    finally:
        kernel.stop_channels()
        manager.shutdown_kernel(now=True)


class Contest:
    """A lab and the real tools, and the table of their times."""

    def __init__(self, options: argparse.Namespace, stack: contextlib.ExitStack) -> None:
        self._options = options
        self._root = root = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="lke")))
        env = {
            **os.environ,
            "PATH": f"{options.venv / 'bin'}:{os.environ['PATH']}",
            "PYTHONDONTWRITEBYTECODE": "",
            "LABKIT_HOME": f"{root}/home",
            "LABKIT_RUN": f"{root}/run",
            "DOCKER_HOST": f"unix://{root}/run/docker.sock",
            "KUBECONFIG": f"{root}/run/kubeconfig",
            "KUBECACHEDIR": f"{root}/kubectl-cache",
        }
        self._terminal = Program(env, "labkit ")
        is_earlier = options.venv != Path(sys.prefix)  # up to 0.11, labkit lacked BuildKit's API
        self._client = Program({**env, "DOCKER_BUILDKIT": "0"} if is_earlier else env)
        stack.callback(self._terminal.run, root, "down")
        self._terminal.run(root, "up && docker pull busybox && docker save -o base.tar busybox")
        daemon = int(re.findall(r"\d+", (root / "run/labkitd.pid").read_text())[0])
        self._terminal.servers = self._client.servers = [daemon]
        self._magic = stack.enter_context(_magic(env, daemon))
        self._real: dict[str, Program] = {}
        if options.kubeconfig:
            self._real["kubectl"] = Program({**env, "KUBECONFIG": options.kubeconfig})
        if set(options.scenes) - {"kube", "course"}:
            try:
                engine = stack.enter_context(dockerd())
            except RuntimeError as error:
                print(f"Docker Engine is left out: {error}")
            else:
                real_env = {**env, "DOCKER_HOST": f"unix://{engine.api.path}"}
                self._real["docker"] = Program(real_env, servers=[engine.pid])
                self._real["docker"].run(root, "docker load -i base.tar")
        self.ratios: list[tuple[float, str]] = []

    def play(self, name: str) -> None:
        """Time the selected cases of a scene at both sizes, and print their rows."""
        scene = next(scene for scene in SCENES if scene.__name__ == name)
        usual, unit = SCENES[scene]
        if name == "kube":
            self._terminal.run(self._root, "kube start --nodes 1")
        real = self._real.get("kubectl" if name == "kube" else "docker")
        usual_s: dict[str, float] = {}
        sizes = [usual * factor for factor in self._options.factors]
        for size in sizes:
            directory = self._root / f"{name}-{size}"
            directory.mkdir()
            everywhere = partial(self._run_on, [self._client, real], directory)
            in_lab = partial(self._client.run, directory)
            rng = random.Random(self._options.seed)
            print(f"\n{f'{size:,} {unit}':24}{'real, s':>8}", end="")
            print("".join(f"{column:>16}" for column in _COLUMNS) + "  growth", flush=True)
            for case in scene(Stage(directory, size, rng, everywhere, in_lab)):
                if re.search(self._options.only, case.name):
                    times = self._time(case, directory)
                    first_s = usual_s.setdefault(case.name, times["terminal"])
                    growth = times["terminal"] / first_s if size > sizes[0] else None
                    self._print_row(case, f"{size:,} {unit}", times, growth)
        if name == "kube":
            self._terminal.run(self._root, "kube stop")

    def _run_on(self, programs: list[Program | None], directory: Path, line: str) -> None:
        for program in filter(None, programs):
            program.run(directory, line)

    def _contestants(self, case: Case) -> dict[str, Program | Magic]:
        tool = case.line.split()[0]
        contestants: dict[str, Program | Magic] = {"terminal": self._terminal}
        if tool != "course":
            contestants["magic"] = self._magic
        if tool in ("docker", "kubectl"):
            contestants["client"] = self._client
        if tool in self._real:
            contestants["real"] = self._real[tool]
        return contestants

    def _time(self, case: Case, directory: Path) -> dict[str, float]:
        times: dict[str, float] = {}
        for _ in range(self._options.rounds):
            for name, contestant in self._contestants(case).items():
                shell = contestant if name == "real" else self._client
                shell.run(directory, case.before)
                clock = time.perf_counter
                if self._options.cpu:
                    clock = partial(cpu_time_s, contestant.servers)
                started_at = clock()
                contestant.run(directory, case.line)
                times[name] = min(clock() - started_at, times.get(name, math.inf))
                shell.run(directory, case.after)
        if case.line.startswith("kubectl") and "real" not in times:
            times["real"] = times.pop("client")
        return times

    def _print_row(
        self, case: Case, size: str, times: dict[str, float], growth: float | None
    ) -> None:
        real_s = times.get("real")
        row = f"{case.name:24}{f'{real_s:.3f}' if real_s else '':>8}"
        for column in _COLUMNS:
            cell = f"{times[column]:.3f}" if column in times else ""
            if cell and real_s:
                cell += f" ×{times[column] / real_s:<5.2f}"
                self.ratios.append((times[column] / real_s, f"{case.name}, {size}, {column}"))
            row += f"{cell:>16}"
        print(row + (f"{growth:8.1f}" if growth else ""), flush=True)


def main() -> None:
    """Print the table of the selected scenes, then its worst ratios."""
    names = [scene.__name__ for scene in SCENES]
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("scenes", nargs="*", default=names, metavar="SCENE")
    parser.add_argument("--only", default="", help="a regular expression for the cases' names")
    parser.add_argument("--factors", type=int, nargs="+", default=[1, 10], help="of the usual size")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--cpu", action="store_true", help="count CPU time, not elapsed time")
    parser.add_argument("--seed", type=int, default=random.randrange(10_000))
    parser.add_argument("--kubeconfig", help="of a real cluster, in which namespaces are created")
    parser.add_argument("--venv", type=Path, default=sys.prefix, help="of the labkit to time")
    options = parser.parse_args()
    if unknown := set(options.scenes) - set(names):
        parser.error(f"there is no scene {unknown.pop()}; choose from {', '.join(names)}")
    print(f"seed {options.seed}; {'CPU ' * options.cpu}seconds, and their ratio to the real tool's")
    with contextlib.ExitStack() as stack:
        contest = Contest(options, stack)
        for name in options.scenes:
            contest.play(name)
    print(f"\nthe worst ratios; the load average was {os.getloadavg()[1]:.1f}")
    for ratio, description in sorted(contest.ratios, reverse=True)[:10]:
        print(f"{ratio:8.2f}  {description}")


if __name__ == "__main__":
    main()
