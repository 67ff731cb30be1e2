"""`%lab measure`: sample a container's CPU and memory over time, with its limits."""

from __future__ import annotations

import time
from collections.abc import Sequence
from typing import TYPE_CHECKING
from urllib.parse import quote

from labkit.base.dockerapi.quantities import format_binary_size
from labkit.base.errors import Conflict, InvalidParameter
from labkit.base.types import Json, JsonDict
from labkit.commands.docker.container.stats import memory_usage
from labkit.commands.grammar.dispatch import parse_command_line
from labkit.commands.grammar.tree import Command
from labkit.commands.surface import Table

if TYPE_CHECKING:
    from labkit.client import Client
    from labkit.commands.surface import Surface


_INTERVAL_S = 0.5
_SECONDS_MAX = 600
_COLUMNS = ("SECONDS", "CPU %", "THROTTLED %", "MEMORY")

TABLE = Command(
    "",
    "[OPTIONS] CONTAINER",
    """Sample a container's CPU and memory use twice a second

THROTTLED is the share of scheduler periods in which the container reached its CPU limit.
Assign the result and call its plot() method for a chart.""",
    "",
    operands=(1, 1),
    flags="-s, --seconds float | Duration of the measurement in seconds (default 4)\n",
)


def run(args: Sequence[str], client: Client, surface: Surface) -> int:
    """Measure until the time is over or the container stops. Raises LabkitError."""
    line = parse_command_line("%lab measure", TABLE, args, surface)
    if line is None:
        return 0
    flags, [name] = line
    if not 0 < flags["seconds"] <= _SECONDS_MAX:
        raise InvalidParameter(f"cannot measure {name}: --seconds must be 1 to {_SECONDS_MAX}")
    path = f"/containers/{quote(name, safe='')}"
    container = client.json("GET", f"{path}/json")
    if not container["State"]["Running"]:
        raise Conflict(f"cannot measure {name}: it is not running", hint=f"docker start {name}")
    limits = _limits(container["HostConfig"])
    query = {"stream": "0", "one-shot": "1"}
    before = client.json("GET", f"{path}/stats", query=query)
    started_s = before_s = time.monotonic()
    records: list[JsonDict] = []
    while before_s - started_s < flags["seconds"]:
        time.sleep(_INTERVAL_S)
        sample, now_s = client.json("GET", f"{path}/stats", query=query), time.monotonic()
        if not sample["cpu_stats"]["cpu_usage"]["total_usage"]:
            break  # the container has stopped
        usage = _usage(before, sample, now_s - before_s)
        records.append({"Name": name, "seconds": now_s - started_s, **usage, **limits})
        before, before_s = sample, now_s
    rows = [
        (
            f"{record['seconds']:.1f}",
            f"{record['cpu_percent']:.0f}",
            f"{record['throttled_percent']:.0f}",
            format_binary_size(record["memory_bytes"]),
        )
        for record in records
    ]
    surface.table(Table.aligned(_COLUMNS, rows, records))
    return 0


def _limits(host_config: Json) -> dict[str, float]:
    """Return the container's limits; 0 means none."""
    quota = max(host_config.get("CpuQuota") or 0, 0) / (host_config.get("CpuPeriod") or 100_000)
    cpus = (host_config.get("NanoCpus") or 0) / 1e9 or quota
    return {"cpu_limit_percent": cpus * 100, "memory_limit_bytes": host_config.get("Memory") or 0}


def _usage(before: Json, after: Json, elapsed_s: float) -> dict[str, float]:
    """Return the usage between two samples of the Engine API's stats."""

    def increase(group: str, counter: str) -> int:
        new, old = (sample["cpu_stats"][group].get(counter, 0) for sample in (after, before))
        return int(new - old)

    periods = max(increase("throttling_data", "periods"), 1)
    return {
        "cpu_percent": increase("cpu_usage", "total_usage") / 1e9 / elapsed_s * 100,
        "throttled_percent": increase("throttling_data", "throttled_periods") / periods * 100,
        "memory_bytes": memory_usage(after)[0],
    }
