"""Commands that change or inspect existing containers with one request per container."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import TYPE_CHECKING, Any

from labkit.base.errors import CommandError, LabkitError
from labkit.base.output.sanitize import for_terminal
from labkit.commands.docker.formatter.rows import natural_sort_key
from labkit.commands.docker.options.container import parse_restart
from labkit.commands.grammar.formatting import tabulate
from labkit.commands.surface import Table

if TYPE_CHECKING:
    from labkit.commands.grammar.tree import Call


def _for_each_container(call: Call, names: Sequence[str], act: Callable[[str], str | None]) -> int:
    """Run `act` on all names concurrently and print the results or errors in order.

    Concurrency matters because each `stop` can take ten seconds. Returns 1 if any failed.
    """
    failed = 0
    for outcome in _outcomes(names, act):
        try:
            text = outcome()
        except LabkitError as error:
            call.surface.err(getattr(error, "sentence", error.message) + "\n")
            failed = 1
            continue
        if text is not None:
            call.surface.out(f"{text}\n")
    return failed


def _outcomes(
    names: Sequence[str], act: Callable[[str], str | None]
) -> Iterator[Callable[[], str | None]]:
    if len(names) == 1:
        yield lambda: act(names[0])
        return
    from concurrent.futures import ThreadPoolExecutor

    pool = ThreadPoolExecutor(max_workers=min(len(names), 50))
    try:
        for future in [pool.submit(act, name) for name in names]:
            yield future.result
    finally:
        pool.shutdown(wait=False, cancel_futures=True)


def _post(call: Call, action: str, query: dict[str, Any] | None = None) -> int:
    def act(name: str) -> str:
        call.client.request("POST", f"/containers/{name}/{action}", query=query)
        return name

    return _for_each_container(call, call.args, act)


def _stop_query(call: Call) -> dict[str, Any]:
    seconds = call.flags["timeout"] if call.flags.given("timeout") else None
    if call.flags.given("time"):
        if call.flags.given("timeout"):
            raise CommandError("conflicting options: cannot specify both --timeout and --time")
        seconds = call.flags["time"]
    return {"t": seconds, "signal": call.flags["signal"] or None}


def stop(call: Call) -> int:
    """Stop containers, killing them after a grace period."""
    return _post(call, "stop", _stop_query(call))


def restart(call: Call) -> int:
    """Stop and start containers."""
    return _post(call, "restart", _stop_query(call))


def kill(call: Call) -> int:
    """Send a signal to containers."""
    return _post(call, "kill", {"signal": call.flags["signal"] or None})


def pause(call: Call) -> int:
    """Freeze containers."""
    return _post(call, "pause")


def unpause(call: Call) -> int:
    """Resume paused containers."""
    return _post(call, "unpause")


def rename(call: Call) -> int:
    """Give a container another name."""
    old, new = (text.strip() for text in call.args)
    if not old or not new:
        raise CommandError("Error: Neither old nor new names may be empty")
    try:
        call.client.request("POST", f"/containers/{old}/rename", query={"name": new})
    except LabkitError as error:
        call.surface.err(getattr(error, "sentence", error.message) + "\n")
        raise CommandError(
            f"Error: failed to rename container named {old}", hint=error.hint
        ) from None
    return 0


def remove(call: Call) -> int:
    """Remove containers."""
    query = {
        "force": call.flags["force"],
        "v": call.flags["volumes"],
        "link": call.flags["link"],
    }

    def act(name: str) -> str | None:
        name = name.strip("/")
        if not name:
            raise CommandError("Container name cannot be empty")
        try:
            call.client.request("DELETE", f"/containers/{name}", query=query)
        except LabkitError as error:
            if call.flags["force"] and getattr(error, "status", 0) == 404:
                call.surface.err(getattr(error, "sentence", error.message) + "\n")
                return None
            raise
        return name

    return _for_each_container(call, call.args, act)


def wait(call: Call) -> int:
    """Wait until containers end and print their exit codes."""

    def act(name: str) -> str:
        with call.client.open("POST", f"/containers/{name}/wait") as response:
            for status in response.json_lines():
                error = (status.get("Error") or {}).get("Message")
                if error:
                    raise CommandError(error)
                return str(status["StatusCode"])
        raise CommandError(
            f"the engine closed the connection before sending the exit code of {name}"
        )

    return _for_each_container(call, call.args, act)


def top(call: Call) -> None:
    """List the processes of a container."""
    query = {"ps_args": " ".join(call.args[1:]) or None}
    response = call.client.request("GET", f"/containers/{call.args[0]}/top", query=query).json()
    titles, processes = (
        tuple(response["Titles"]),
        [tuple(process) for process in response["Processes"] or ()],
    )
    lines = ["\t".join(row) for row in (titles, *processes)]
    # The Docker CLI makes these columns at least 20 characters wide.
    text = tabulate("\n".join([*lines, ""]), min_width=20, padding=3)
    records = [dict(zip(titles, process, strict=False)) for process in processes]
    call.surface.table(Table(titles, processes, text, records))


def diff(call: Call) -> None:
    """List the changes to a container's files."""
    name = call.args[0]
    if not name:
        raise CommandError("Container name cannot be empty")
    changes = call.client.request("GET", f"/containers/{name}/changes").json() or []
    letters = {0: "C", 1: "A", 2: "D"}
    for change in changes:
        call.surface.out(f"{letters.get(change['Kind'], '?')} {for_terminal(change['Path'])}\n")


def port(call: Call) -> None:
    """List the published ports of a container."""
    container = call.client.request("GET", f"/containers/{call.args[0]}/json").json()
    ports = (container.get("NetworkSettings") or {}).get("Ports") or {}
    if len(call.args) > 1:
        requested = call.args[1]
        number, slash, protocol = requested.partition("/")
        if not number.isdecimal() or int(number) > 65535:
            raise CommandError(
                f"Error: invalid port ({requested}): strconv.ParseUint: "
                f'parsing "{number}": invalid syntax'
            )
        key = f"{number}/{protocol if slash else 'tcp'}"
        bindings = ports.get(key)
        if not bindings:
            raise CommandError(f"Error: No public port '{requested}' published for {call.args[0]}")
        lines = [_address(binding) for binding in bindings]
    else:
        lines = [
            f"{key} -> {_address(binding)}"
            for key, bindings in ports.items()
            for binding in bindings or ()
        ]
    if lines:
        lines.sort(key=natural_sort_key)
        call.surface.out("\n".join(lines) + "\n")


def _address(binding: dict[str, str]) -> str:
    address = binding.get("HostIp", "")
    if ":" in address:
        address = f"[{address}]"
    return f"{address}:{binding.get('HostPort', '')}"


_UPDATE_FIELDS = {
    "blkio-weight": "BlkioWeight",
    "cpu-period": "CpuPeriod",
    "cpu-quota": "CpuQuota",
    "cpu-rt-period": "CpuRealtimePeriod",
    "cpu-rt-runtime": "CpuRealtimeRuntime",
    "cpuset-cpus": "CpusetCpus",
    "cpuset-mems": "CpusetMems",
    "cpu-shares": "CpuShares",
    "memory": "Memory",
    "memory-reservation": "MemoryReservation",
    "memory-swap": "MemorySwap",
    "pids-limit": "PidsLimit",
    "cpus": "NanoCpus",
}


# Fields that cannot be updated are sent empty.
_UNCHANGED: dict[str, Any] = {
    **dict.fromkeys(
        (
            *("BlkioDeviceReadBps", "BlkioDeviceReadIOps", "BlkioDeviceWriteBps"),
            *("BlkioDeviceWriteIOps", "BlkioWeightDevice", "DeviceCgroupRules", "DeviceRequests"),
            *("Devices", "MemorySwappiness", "OomKillDisable", "Ulimits"),
        )
    ),
    **dict.fromkeys(("CpuCount", "CpuPercent", "IOMaximumBandwidth", "IOMaximumIOps"), 0),
    "CgroupParent": "",
}


def update(call: Call) -> int:
    """Change the limits of containers."""
    flags = call.flags
    if not flags.changed:
        raise CommandError("you must provide one or more flags when using this command")
    body: dict[str, Any] = {field: flags[flag] for flag, field in _UPDATE_FIELDS.items()}
    if not flags.given("pids-limit"):
        body["PidsLimit"] = None
    body |= _UNCHANGED
    body["RestartPolicy"] = parse_restart(flags["restart"])
    warnings: list[str] = []

    def act(name: str) -> str:
        response = call.client.request("POST", f"/containers/{name}/update", json=body).json() or {}
        warnings.extend(response.get("Warnings") or ())
        return name

    failed = _for_each_container(call, call.args, act)
    if warnings:
        call.surface.out("\n".join(warnings) + "\n")
    return failed
