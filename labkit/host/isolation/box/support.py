"""Support code for boxes: resource limits, safeguards and the record of operations."""

from __future__ import annotations

import contextlib
import errno
import subprocess
import time
from collections.abc import Sequence

from labkit.base.dockerapi.quantities import parse_bytes, parse_cpus
from labkit.base.errors import InvalidParameter
from labkit.host.isolation.cgroups import CgroupDriver
from labkit.host.isolation.cgroups.limits import unenforceable
from labkit.host.isolation.spec import ResourceLimits, Step

_MAX_MEMORY_BYTES = 1 << 30
_MAX_PIDS = 256


def safety_limits() -> ResourceLimits:
    """Return the safety limits that apply to every box.

    Memory is limited to a quarter of the host's, up to 1 GiB. The process limit is low enough to
    contain a fork bomb.
    """
    memory = min(_MAX_MEMORY_BYTES, _machine_memory_bytes() // 4)
    return ResourceLimits(memory_bytes=memory, pids=_MAX_PIDS)


def capped_limits(memory: str | int, pids: int, cpus: str | float) -> ResourceLimits:
    """Return the limits that a student chose, capped by the safety limits."""
    ceiling = safety_limits()
    size = parse_bytes(memory) if isinstance(memory, str) and memory else int(memory or 0)
    if size < 0 or pids < 0:
        raise InvalidParameter("limits cannot be negative")
    return ResourceLimits(
        memory_bytes=min(size, ceiling.memory_bytes) or ceiling.memory_bytes,
        pids=min(int(pids), _MAX_PIDS) or _MAX_PIDS,
        nano_cpus=parse_cpus(str(cpus)) if cpus else 0,
    )


def unenforced_limit_warnings(limits: ResourceLimits) -> list[str]:
    """Return a warning for each requested limit on a host without cgroups."""
    return unenforceable(limits, (), version=None)


def _machine_memory_bytes() -> int:
    with contextlib.suppress(OSError, ValueError), open("/proc/meminfo", encoding="ascii") as file:
        return int(file.readline().split()[1]) * 1024
    return _MAX_MEMORY_BYTES * 4


def describe_exit(process: subprocess.Popen[bytes]) -> str:
    """Describe why a box's process no longer responds."""
    with contextlib.suppress(subprocess.TimeoutExpired):
        process.wait(timeout=0.2)
    if process.returncode is None:
        return "it closed its channel"
    if process.returncode < 0:
        return f"killed by signal {-process.returncode}"
    return f"exit status {process.returncode}"


class timed:  # noqa: N801 - lowercase, like contextlib's context managers
    """A context manager that records a step performed by the daemon, including its errno."""

    def __init__(self, steps: list[Step], name: str, call: str, detail: str) -> None:
        self._steps, self._step_fields = steps, (name, call, detail)

    def __enter__(self) -> None:
        self._start = time.monotonic_ns()

    def __exit__(self, kind: object, value: BaseException | None, trace: object) -> None:
        number = 0
        if value is not None:
            number = (value.errno if isinstance(value, OSError) else None) or errno.EINVAL
        end = time.monotonic_ns()
        self._steps.append(Step(*self._step_fields, self._start, end, "daemon", number))


def clean_boxes(driver: CgroupDriver, keep: Sequence[str] = ()) -> list[str]:
    """Remove the box cgroups left by a previous daemon, except the IDs in `keep`."""
    removed = []
    for name in driver.names():
        owner = name.removeprefix("box-").removesuffix(".own")
        if name.startswith("box-") and owner not in keep:
            driver.open(name).remove()
            removed.append(name)
    return removed
