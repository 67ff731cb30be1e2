"""`python -m tests.bench.bench_kube_upstream`: the start of three nodes with each control plane.

It reports the time until `labkit kube start` returns, the CPU time that the lab's processes used
until then, and their proportional set size (PSS) ten seconds later. Asserts nothing.
"""

from __future__ import annotations

import contextlib
import os
import subprocess
import sys
import time
from collections.abc import Iterable
from pathlib import Path

from labkit.base.kubeapi.programs import installed_programs
from tests.lab.conftest import private_lab


def process_tree(roots: Iterable[int]) -> set[int]:
    """Return some processes and their descendants. A lab's include all its containers."""
    parents = {}
    for stat in Path("/proc").glob("[0-9]*/stat"):
        with contextlib.suppress(OSError):
            parents[int(stat.parent.name)] = int(stat.read_text().rpartition(")")[2].split()[1])
    pids = set(roots)
    while children := {pid for pid, parent in parents.items() if parent in pids} - pids:
        pids |= children
    return pids


def usage(roots: Iterable[int]) -> tuple[float, float]:
    """Return the CPU seconds and the PSS in MiB of some processes and their descendants."""
    ticks = pss_kib = 0
    for pid in process_tree(roots):
        with contextlib.suppress(OSError, IndexError):
            fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
            ticks += sum(map(int, fields[11:15]))
            pss_kib += int(
                Path(f"/proc/{pid}/smaps_rollup").read_text().split("Pss:")[1].split()[0]
            )
    return ticks / os.sysconf("SC_CLK_TCK"), pss_kib / 1024


def measure(name: str, *flags: str) -> None:
    """Start a cluster in a new lab and print its cost."""
    settings = {key: value for key, value in os.environ.items() if key == "LABKIT_KUBE_BINARIES"}
    with private_lab(**settings) as lab:
        command = [sys.executable, "-m", "labkit.cli", "kube", "start", "--nodes", "3", *flags]
        cpu_before_s, started_at = usage(lab.family())[0], time.monotonic()
        subprocess.run(command, env=lab.env, check=True, stdout=subprocess.DEVNULL)
        wall_s, cpu_s = time.monotonic() - started_at, usage(lab.family())[0] - cpu_before_s
        time.sleep(10)
        _, pss_mib = usage(lab.family())
        print(f"{name:<9} {wall_s:5.1f} s  {cpu_s:5.1f} s of CPU  {pss_mib:5.0f} MiB")


if __name__ == "__main__":
    measure("built-in")
    if installed_programs():
        measure("upstream", "--upstream")
    else:
        print("upstream  skipped: see docs/kubernetes.md for its programs")
