"""The `kubectl top` commands, which read CPU and memory usage from the metrics API."""

from __future__ import annotations

from collections.abc import Sequence

from labkit.base.errors import CommandError
from labkit.base.kubeapi.quantity import exact
from labkit.base.types import JsonDict
from labkit.client.kube_api import KubeError
from labkit.commands.grammar.tree import Command
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.options import SELECTOR
from labkit.commands.kubectl.printers.formats import columns
from labkit.commands.surface import Table

_TOP = (
    SELECTOR
    + """\
    --no-headers     | Omit the header row
    --sort-by string | Sort the rows by cpu or by memory usage
"""
)

COMMANDS = (
    Command(
        "top nodes",
        "[NAME] [flags]",
        "Show the CPU and memory usage of nodes",
        "cmd.top:top_nodes",
        spellings=("top node", "top no"),
        flags=_TOP,
    ),
    Command(
        "top pods",
        "[NAME] [flags]",
        "Show the CPU and memory usage of pods",
        "cmd.top:top_pods",
        spellings=("top pod", "top po"),
        flags=_TOP
        + """\
-A, --all-namespaces | Include objects from all namespaces
    --containers     | Show one row for each container
    --sum            | Add a row with the total usage
""",
    ),
)


_API = "/apis/metrics.k8s.io/v1beta1"
_MIB = 1 << 20


def _fetch_metrics(call: Call, path: str, singular: str) -> list[JsonDict]:
    name = call.args[0].removeprefix(f"{singular}/") if call.args else ""
    try:
        response = call.client.get(
            f"{_API}{path}" + (f"/{name}" if name else ""), labelSelector=call.flags["selector"]
        )
    except KubeError as error:
        # For an unknown API group, kube-apiserver sends plain text instead of a Status.
        is_unknown = not error.reason or "could not find the requested resource" in error.said
        if error.code == 404 and is_unknown:
            raise CommandError(
                "error: Metrics API not available", hint="a real cluster needs metrics-server"
            ) from None
        raise
    return [response] if name else list(response["items"])


def _no_metrics() -> CommandError:
    return CommandError(
        "error: metrics not available yet",
        hint="a container is measured about ten seconds after it starts. A lab without a memory "
        "cgroup cannot measure at all: see `labkit doctor`",
    )


def _total_usage(usages: Sequence[JsonDict]) -> tuple[int, int]:
    """Return the summed CPU usage in millicores and memory usage in bytes."""
    cpu = sum(exact(usage["cpu"]) for usage in usages)
    return -int(-cpu * 1000 // 1), int(sum(exact(usage["memory"]) for usage in usages))


def _print_usage(
    call: Call,
    header: list[str],
    rows: list[tuple[list[str], tuple[int, int]]],
    footer: Sequence[list[str]] = (),
) -> None:
    """Print rows in `--sort-by` order; as in kubectl, the last column is padded too."""
    order = {"cpu": 0, "memory": 1}
    sort_by = call.flags["sort-by"]
    if sort_by:
        if sort_by not in order:
            raise CommandError("error: --sort-by accepts only cpu or memory")
        rows.sort(key=lambda entry: -entry[1][order[sort_by]])
    cells = [*(row for row, _ in rows), *footer]
    lines = [*([] if call.flags["no-headers"] else [header]), *cells]
    text = columns([[*row, ""] for row in lines])
    records = [dict(zip(header, row, strict=True)) for row in cells]
    call.surface.table(Table(tuple(header), [tuple(row) for row in cells], text, records))


def top_pods(call: Call) -> int:
    """Run `kubectl top pods`."""
    flags, all_namespaces = call.flags, call.flags["all-namespaces"]
    scope = "" if all_namespaces else f"/namespaces/{call.namespace}"
    items = _fetch_metrics(call, f"{scope}/pods", "pod")
    if not items:
        if call.client.get(f"/api/v1{scope}/pods", labelSelector=flags["selector"])["items"]:
            raise _no_metrics()
        call.warn(
            "No resources found" + ("" if all_namespaces else f" in {call.namespace} namespace.")
        )
        return 0
    header = ["NAMESPACE"] * all_namespaces + ["POD" if flags["containers"] else "NAME"]
    header += ["NAME"] * flags["containers"] + ["CPU(cores)", "MEMORY(bytes)"]
    usages = []
    for item in sorted(
        items, key=lambda pod: (pod["metadata"]["namespace"], pod["metadata"]["name"])
    ):
        metadata = item["metadata"]
        names = [metadata["namespace"]] * all_namespaces + [metadata["name"]]
        if flags["containers"]:
            usages += [
                ([*names, container["name"]], _total_usage([container["usage"]]))
                for container in item["containers"]
            ]
        else:
            usages.append(
                (names, _total_usage([container["usage"] for container in item["containers"]]))
            )
    rows = [([*names, f"{used[0]}m", f"{used[1] // _MIB}Mi"], used) for names, used in usages]
    footer = []
    if flags["sum"]:
        cpu, memory = (sum(used[column] for _, used in usages) for column in (0, 1))
        blanks = [""] * (len(header) - 2)
        footer = [[*blanks, "_" * 8, "_" * 8], [*blanks, f"{cpu}m", f"{memory // _MIB}Mi"]]
    _print_usage(call, header, rows, footer)
    return 0


def top_nodes(call: Call) -> int:
    """Run `kubectl top nodes`."""
    items = _fetch_metrics(call, "/nodes", "node")
    if not items:
        raise _no_metrics()
    usages = {item["metadata"]["name"]: item["usage"] for item in items}
    rows = []
    for node in call.client.get("/api/v1/nodes", labelSelector=call.flags["selector"])["items"]:
        name = node["metadata"]["name"]
        if name not in usages:
            if not call.args:
                rows.append(([name, *["<unknown>"] * 4], (0, 0)))
            continue
        allocatable = node["status"]["allocatable"]
        cpu, memory = _total_usage([usages[name]])
        cpu_percent = int(cpu // (exact(allocatable["cpu"]) * 10))
        memory_percent = int(memory * 100 // exact(allocatable["memory"]))
        cells = [name, f"{cpu}m", f"{cpu_percent}%", f"{memory // _MIB}Mi", f"{memory_percent}%"]
        rows.append((cells, (cpu, memory)))
    _print_usage(call, ["NAME", "CPU(cores)", "CPU%", "MEMORY(bytes)", "MEMORY%"], rows)
    return 0
