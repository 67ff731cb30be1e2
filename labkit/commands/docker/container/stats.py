"""`docker stats`: the CPU, memory, network and disk usage of containers."""

from __future__ import annotations

import time
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any

from labkit.base.dockerapi.ids import short_id
from labkit.base.dockerapi.quantities import format_binary_size, format_size
from labkit.base.errors import CommandError, LabkitError
from labkit.commands.grammar.formatting import ListingFormat, listing, show

if TYPE_CHECKING:
    from labkit.commands.grammar.tree import Call


_VIEW = ListingFormat(
    type_name="*container.statsContext",
    headings={
        "Container": "CONTAINER",
        "ID": "CONTAINER ID",
        "Name": "NAME",
        "CPUPerc": "CPU %",
        "MemUsage": "MEM USAGE / LIMIT",
        "MemPerc": "MEM %",
        "NetIO": "NET I/O",
        "BlockIO": "BLOCK I/O",
        "PIDs": "PIDS",
    },
    table="{{.ID}}\t{{.Name}}\t{{.CPUPerc}}\t{{.MemUsage}}\t{{.MemPerc}}\t{{.NetIO}}\t"
    "{{.BlockIO}}\t{{.PIDs}}",
)
_PAUSE_S = 1.0


def _cpu_percent(sample: Mapping[str, Any]) -> float:
    now, before = sample.get("cpu_stats") or {}, sample.get("precpu_stats") or {}
    used = _int_at(now, "cpu_usage", "total_usage") - _int_at(before, "cpu_usage", "total_usage")
    system = _int_at(now, "system_cpu_usage") - _int_at(before, "system_cpu_usage")
    cpus = _int_at(now, "online_cpus") or len(_path(now, "cpu_usage", "percpu_usage") or ())
    return used / system * cpus * 100 if system > 0 and used > 0 else 0.0


def _path(data: Any, *keys: str) -> Any:
    for key in keys:
        data = (data or {}).get(key)
    return data


def _int_at(data: Any, *keys: str) -> int:
    return int(_path(data, *keys) or 0)


def memory_usage(sample: Mapping[str, Any]) -> tuple[int, int]:
    """Return the memory usage without the reclaimable file cache, and the limit, in bytes."""
    memory = sample.get("memory_stats") or {}
    usage = _int_at(memory, "usage")
    for key in ("total_inactive_file", "inactive_file"):  # cgroup v1, then v2
        cache = _path(memory, "stats", key)
        if cache is not None and cache < usage:
            usage -= cache
            break
    return usage, _int_at(memory, "limit")


def sample_row(sample: Mapping[str, Any], asked: str, *, truncate: bool = True) -> dict[str, Any]:
    """Return the template fields of one sample of /containers/X/stats."""
    identifier = sample.get("id") or ""
    memory, limit = memory_usage(sample)
    networks = (sample.get("networks") or {}).values()
    blocks = _path(sample, "blkio_stats", "io_service_bytes_recursive") or ()
    read = sum(b["value"] for b in blocks if b["op"][:1].lower() == "r")
    written = sum(b["value"] for b in blocks if b["op"][:1].lower() == "w")
    received = sum(n["rx_bytes"] for n in networks)
    sent = sum(n["tx_bytes"] for n in networks)
    return {
        "Container": asked,
        "ID": short_id(identifier) if truncate else identifier,
        "Name": str(sample.get("name", "")).removeprefix("/"),
        "CPUPerc": f"{_cpu_percent(sample):.2f}%",
        "MemUsage": f"{format_binary_size(memory)} / {format_binary_size(limit)}",
        "MemPerc": f"{memory / limit * 100 if limit else 0.0:.2f}%",
        "NetIO": f"{format_size(received, digits=3)} / {format_size(sent, digits=3)}",
        "BlockIO": f"{format_size(read, digits=3)} / {format_size(written, digits=3)}",
        "PIDs": str(_int_at(sample, "pids_stats", "current")),
    }


def _targets(call: Call) -> list[str]:
    if call.args:
        return list(call.args)
    rows = call.client.request("GET", "/containers/json", query={"all": call.flags["all"]}).json()
    return [short_id(row["Id"]) for row in rows or ()]


def _sample_all(call: Call, names: Sequence[str]) -> tuple[list[dict[str, Any]], list[LabkitError]]:
    """Fetch one sample for every container; each includes the previous CPU counters."""
    from concurrent.futures import ThreadPoolExecutor

    def fetch(name: str) -> dict[str, Any] | LabkitError:
        try:
            sample = call.client.request(
                "GET", f"/containers/{name}/stats", query={"stream": "0"}
            ).json()
        except LabkitError as error:
            return error
        return sample_row(sample, name, truncate=not call.flags["no-trunc"])

    if not names:
        return [], []
    with ThreadPoolExecutor(max_workers=min(len(names), 50)) as pool:
        outcomes = list(pool.map(fetch, names))
    rows = [outcome for outcome in outcomes if isinstance(outcome, dict)]
    return rows, [outcome for outcome in outcomes if isinstance(outcome, LabkitError)]


def stats(call: Call) -> int:
    """Show resource usage once, or repeatedly until interrupted."""
    if call.flags["all"] and call.args:
        raise CommandError("only one of --all or a list of containers can be used")
    template = call.flags["format"]
    rows, errors = _sample_all(call, _targets(call))
    if errors and call.args:
        raise CommandError("\n".join(getattr(error, "sentence", error.message) for error in errors))
    if call.flags["no-stream"]:
        show(call.surface, _VIEW, rows, template)
        return 0
    while call.surface.refresh(listing(_VIEW, rows, template)):
        time.sleep(_PAUSE_S)
        rows, _ = _sample_all(call, _targets(call))
    return 0
