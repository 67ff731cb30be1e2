"""The memory of a learner's processes by kind, as proportional set size (PSS).

PSS divides a shared page among the processes that map it, so the sizes can be added up.
"""

from collections import Counter
from contextlib import suppress

import psutil

_KINDS = {
    "ipykernel_launcher": "kernels",
    "labkit.daemon.controlplane": "control planes",
    "labkit.daemon": "daemons",
    "labkit.jupyter.server.launch": "Jupyter server",
    "jupyterlab": "Jupyter server",
}


def kind_of(process):
    arguments = process.cmdline()
    return next((kind for word, kind in _KINDS.items() if word in arguments), "containers and rest")


def pss_mb(process):
    with open(f"/proc/{process.pid}/smaps_rollup") as file:
        return int(file.read().split("Pss:")[1].split()[0]) * 1024 / 1e6


def memory_by_kind(processes):
    """Return the MB of each kind of process."""
    sizes = Counter()
    for process in processes:
        with suppress(psutil.Error, OSError, IndexError):  # it has exited
            sizes[kind_of(process)] += pss_mb(process)
    return sizes


def describe(sizes):
    kinds = ", ".join(f"{kind} {size:.0f}" for kind, size in sorted(sizes.items()))
    return f"{sizes.total():.0f} MB ({kinds})"
