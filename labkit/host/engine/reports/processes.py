"""`docker top` and `docker stats`: a container's processes and resource usage."""

from __future__ import annotations

import asyncio
import os
import pwd
import re
import time
from collections.abc import Iterable
from typing import TYPE_CHECKING

from labkit.base.errors import Conflict, InvalidParameter, SystemFailure
from labkit.base.types import JsonDict
from labkit.host.engine.model.container import Container
from labkit.host.engine.model.ports import ShimPort
from labkit.host.engine.model.timestamps import NEVER, format_time
from labkit.host.isolation.cgroups.stats import CgroupStats, host_cpu_ns

if TYPE_CHECKING:
    from labkit.host.engine.core.container_table import ContainerTable
    from labkit.host.engine.core.events import EventLog


_TITLES = ["UID", "PID", "PPID", "C", "STIME", "TTY", "TIME", "CMD"]
_DEFAULT_ARGS = ("", "-ef")
_PS_TIMEOUT_S = 10
_TICKS = os.sysconf("SC_CLK_TCK")
# Arguments that rename ps's PID column would defeat the filter by PID.
_PID_RENAMED = re.compile(r"\b(pid\s*=\s*\S+|\S+\s*=\s*pid)\b", re.IGNORECASE)


def _running_shim(container: Container) -> ShimPort:
    if container.state.status == "restarting":
        raise Conflict(
            f"Container {container.id} is restarting, wait until the container is running"
        )
    if container.shim is None or not container.state.is_live:
        raise Conflict(f"container {container.id} is not running")
    return container.shim


class Processes:
    """The service behind `docker top` and single samples of `docker stats`."""

    def __init__(
        self,
        containers: ContainerTable,
        events: EventLog,
    ) -> None:
        self._containers = containers
        self._events = events

    async def top(self, reference: str, ps_args: str | None = None) -> JsonDict:
        """List a container's processes (GET /containers/X/top).

        The default columns are read from /proc. Other arguments are passed to the machine's `ps`,
        whose output is filtered by PID.
        """
        container = self._containers.find(reference)
        pids = _running_shim(container).pids()
        arguments = (ps_args or "").strip()
        if arguments in _DEFAULT_ARGS:
            rows = await asyncio.to_thread(_process_table, pids)
            table = {"Titles": list(_TITLES), "Processes": rows}
        else:
            if _PID_RENAMED.search(arguments):
                raise InvalidParameter(f'specifying "{arguments}" is not allowed')
            table = _filter_ps_output(await _run_ps(arguments.split()), set(pids))
        await self._events.container_event(container, "top")
        return table

    async def stats(self, reference: str) -> JsonDict:
        """Return one stats sample (GET /containers/X/stats); it is empty for a stopped
        container.
        """
        container = self._containers.find(reference)
        base: JsonDict = {
            "id": container.id,
            "name": f"/{container.name}",
            "read": NEVER,
            "preread": NEVER,
            "num_procs": 0,
            "storage_stats": {},
            "pids_stats": {},
            "blkio_stats": dict.fromkeys(_BLKIO_KEYS),
            "cpu_stats": _empty_cpu(),
            "precpu_stats": _empty_cpu(),
            "memory_stats": {},
        }
        shim = container.shim
        if shim is None or not container.state.is_live:
            return base
        counters: CgroupStats = await asyncio.to_thread(shim.stats)
        base |= {
            "read": format_time(counters.read_at_ns or time.time_ns()),
            "pids_stats": {
                "current": counters.pids_current,
                "limit": counters.pids_limit or _NO_LIMIT,
            },
            "blkio_stats": {**dict.fromkeys(_BLKIO_KEYS), **_blkio(counters)},
            "cpu_stats": _cpu(counters),
            "memory_stats": _memory(counters),
        }
        networks = await asyncio.to_thread(interface_counters, shim.init_pid)
        if networks and container.host.network_mode not in ("host", "none"):
            base["networks"] = networks
        return base


def _process_table(pids: Iterable[int]) -> list[list[str]]:
    uptime = float(_read("/proc/uptime").split()[0])
    boot_s = time.time() - uptime
    rows = []
    for pid in sorted(pids):
        row = _process_row(pid, boot_s, uptime)
        if row is not None:
            rows.append(row)
    return rows


def _process_row(pid: int, boot_s: float, uptime: float) -> list[str] | None:
    """Return one line of `ps -ef`, or None if the process has just exited."""
    try:
        text = _read(f"/proc/{pid}/stat")
        command = _read(f"/proc/{pid}/cmdline").replace("\0", " ").strip()
        uid = os.stat(f"/proc/{pid}").st_uid
    except (FileNotFoundError, ProcessLookupError):
        return None
    # A process chooses its own name, which may contain spaces and parentheses.
    name, _, rest = text.partition("(")[2].rpartition(")")
    # proc_pid_stat(5), from field 3: [1] ppid, [4] tty_nr, [11] utime, [12] stime, [19] starttime.
    fields = rest.split()
    seconds = (int(fields[11]) + int(fields[12])) // _TICKS
    start_s = int(fields[19]) / _TICKS
    age_s = max(uptime - start_s, 0.01)
    usage = int(min(100 * (int(fields[11]) + int(fields[12])) / _TICKS / age_s, 99))
    started = time.localtime(boot_s + start_s)
    same_day = time.strftime("%j%Y", started) == time.strftime("%j%Y")
    return [
        _user(uid),
        str(pid),
        fields[1],
        str(usage),
        time.strftime("%H:%M" if same_day else "%b%d", started),
        _terminal(int(fields[4])),
        f"{seconds // 3600:02d}:{seconds // 60 % 60:02d}:{seconds % 60:02d}",
        command or f"[{name}]",
    ]


def _user(uid: int) -> str:
    try:
        name = pwd.getpwuid(uid).pw_name
    except KeyError:
        return str(uid)
    # ps shows the number when the name does not fit its column.
    return name if len(name) <= 8 else str(uid)


def _terminal(device: int) -> str:
    major, minor = os.major(device), os.minor(device)
    # The major numbers of pseudoterminals; 4 is that of consoles (admin-guide/devices.txt).
    if 136 <= major <= 143:
        return f"pts/{(major - 136) * 256 + minor}"
    return f"tty{minor}" if major == 4 else "?"


def _read(path: str) -> str:
    with open(path, encoding="utf-8", errors="replace") as file:
        return file.read()


async def _run_ps(arguments: list[str]) -> str:
    try:
        process = await asyncio.create_subprocess_exec(
            "ps",
            *arguments,
            stdin=asyncio.subprocess.DEVNULL,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.PIPE,
        )
    except FileNotFoundError:
        raise SystemFailure(
            "ps: executable file not found", hint="install procps, or omit the ps options"
        ) from None
    try:
        async with asyncio.timeout(_PS_TIMEOUT_S):
            output, errors = await process.communicate()
    except TimeoutError:
        process.kill()
        await process.wait()
        raise SystemFailure("ps: timed out") from None
    if process.returncode:
        reason = errors.decode(errors="replace").strip().partition("\n")[0]
        raise InvalidParameter(f"ps: {reason}")
    return output.decode(errors="replace")


def _filter_ps_output(output: str, pids: set[int]) -> JsonDict:
    lines = output.splitlines()
    titles = lines[0].split() if lines else []
    if "PID" not in titles:
        raise InvalidParameter("Couldn't find PID field in ps output")
    column = titles.index("PID")
    rows = []
    for line in lines[1:]:
        # The last column may contain spaces.
        fields = line.split(maxsplit=len(titles) - 1)
        if len(fields) > column and fields[column].isdecimal() and int(fields[column]) in pids:
            rows.append(fields)
    return {"Titles": titles, "Processes": rows}


def interface_counters(pid: int) -> JsonDict:
    """Return the counters of each interface except lo in the process's namespace
    (/proc/net/dev).
    """
    try:
        lines = _read(f"/proc/{pid}/net/dev").splitlines()[2:]
    except OSError:
        return {}
    counters = {}
    for line in lines:
        name, _, rest = line.partition(":")
        numbers = [int(column) for column in rest.split()]
        if name.strip() != "lo" and len(numbers) >= 16:
            # A line has eight columns for receiving, then eight for sending; both start with these.
            keys = ("bytes", "packets", "errors", "dropped")
            counters[name.strip()] = {
                **{f"rx_{key}": value for key, value in zip(keys, numbers, strict=False)},
                **{f"tx_{key}": value for key, value in zip(keys, numbers[8:], strict=False)},
            }
    return counters


_NO_LIMIT = (1 << 64) - 1
_BLKIO_KEYS = (
    "io_service_bytes_recursive",
    "io_serviced_recursive",
    "io_queue_recursive",
    "io_service_time_recursive",
    "io_wait_time_recursive",
    "io_merged_recursive",
    "io_time_recursive",
    "sectors_recursive",
)


def _empty_cpu() -> JsonDict:
    return {
        "cpu_usage": {"total_usage": 0, "usage_in_kernelmode": 0, "usage_in_usermode": 0},
        "throttling_data": {"periods": 0, "throttled_periods": 0, "throttled_time": 0},
    }


def _cpu(counters: CgroupStats) -> JsonDict:
    total, cpus = host_cpu_ns()
    usage: JsonDict = {
        "total_usage": counters.cpu_total_ns,
        "usage_in_kernelmode": counters.cpu_system_ns,
        "usage_in_usermode": counters.cpu_user_ns,
    }
    if counters.cpu_percpu_ns:
        usage["percpu_usage"] = list(counters.cpu_percpu_ns)
    return {
        "cpu_usage": usage,
        "system_cpu_usage": total,
        "online_cpus": cpus,
        "throttling_data": {
            "periods": counters.throttling_periods,
            "throttled_periods": counters.throttled_periods,
            "throttled_time": counters.throttled_time_ns,
        },
    }


def _memory(counters: CgroupStats) -> JsonDict:
    limit = counters.memory_limit_bytes or os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES")
    detail = dict(counters.memory_detail)
    detail.setdefault("inactive_file", counters.memory_inactive_file_bytes)
    memory: JsonDict = {"usage": counters.memory_usage_bytes, "stats": detail, "limit": limit}
    if counters.memory_max_usage_bytes:
        memory["max_usage"] = counters.memory_max_usage_bytes
    if counters.memory_failcnt:
        memory["failcnt"] = counters.memory_failcnt
    return memory


def _blkio(counters: CgroupStats) -> JsonDict:
    return {
        key: [
            {"major": row.major, "minor": row.minor, "op": row.operation, "value": row.value}
            for row in rows
        ]
        for key, rows in (
            ("io_service_bytes_recursive", counters.block_bytes),
            ("io_serviced_recursive", counters.block_operations),
        )
    }
