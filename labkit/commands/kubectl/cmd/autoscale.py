"""The `kubectl autoscale` command, which creates a HorizontalPodAutoscaler."""

from __future__ import annotations

import re

from labkit.base.errors import CommandError
from labkit.base.kubeapi.quantity import InvalidQuantity, canonical
from labkit.base.types import JsonDict
from labkit.commands.grammar.tree import Command
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.generators import create_object, new_object
from labkit.commands.kubectl.manifests import target_objects
from labkit.commands.kubectl.options import CREATE_FLAGS, FILES

COMMANDS = (
    Command(
        "autoscale",
        "TYPE NAME --max=COUNT",
        "Scale a workload automatically by its CPU or memory usage",
        "cmd.autoscale:autoscale",
        flags=FILES
        + CREATE_FLAGS
        + """\
    --min int         | The minimum number of pods (default -1)
    --max int         | The maximum number of pods; required (default -1)
    --cpu string      | Target CPU usage of each pod: a share of its request (70%) or 500m
    --memory string   | Target memory usage of each pod: a share of its request (60%) or 200Mi
    --cpu-percent int | Deprecated: use --cpu with a percentage (default -1)
    --name string     | The autoscaler's name; the workload's name if not set
""",
    ),
)


def autoscale(call: Call) -> int:
    """Run `kubectl autoscale`."""
    flags = call.flags
    if flags.given("cpu-percent"):
        call.warn(
            "Flag --cpu-percent has been deprecated, Use --cpu with percentage or resource "
            "quantity format (e.g., '70%' for utilization or '500m' for milliCPU)."
        )
    if not flags.given("max"):
        raise CommandError('error: required flag(s) "max" not set')
    if flags["max"] < 1:
        raise CommandError(
            "error: --max=MAXPODS is required and must be at least 1, max: " + str(flags["max"])
        )
    if flags["min"] > flags["max"]:
        raise CommandError(
            "error: --max=MAXPODS must be larger or equal to --min=MINPODS, "
            f"max: {flags['max']}, min: {flags['min']}"
        )
    metrics = _metrics(call)
    for kind, workload in target_objects(call):
        name = workload["metadata"]["name"]
        if "replicas" not in workload.get("spec", {}):
            raise CommandError(
                f'error: cannot autoscale a {kind.kind}: no matches for kind "{kind.kind}" in '
                f'group "{kind.group}"',
                hint="a Deployment, ReplicaSet or StatefulSet can be scaled",
            )
        target = {"apiVersion": kind.api_version, "kind": kind.kind, "name": name}
        spec: JsonDict = {"maxReplicas": flags["max"], "scaleTargetRef": target}
        spec |= {"minReplicas": flags["min"]} if flags["min"] > 0 else {}
        spec |= {"metrics": metrics} if metrics else {}
        value = new_object("autoscaling/v2", "HorizontalPodAutoscaler", flags["name"] or name)
        value |= {"spec": spec, "status": {"currentMetrics": None, "desiredReplicas": 0}}
        create_object(call, value, manager="kubectl-autoscale", verb="autoscaled")
    return 0


def _metrics(call: Call) -> list[JsonDict]:
    targets = {name: call.flags[name].strip() for name in ("cpu", "memory")}
    if call.flags["cpu-percent"] > 0:
        if targets["cpu"]:
            raise CommandError("error: --cpu-percent and --cpu are mutually exclusive")
        targets["cpu"] = f"{call.flags['cpu-percent']}%"
    return [
        {"type": "Resource", "resource": {"name": name, "target": _target(name, text)}}
        for name, text in targets.items()
        if text
    ]


def _target(resource: str, text: str) -> JsonDict:
    """Return the MetricTarget for `70%`, `500m`, or a number of millicores or MiB."""
    if re.fullmatch("0*[1-9][0-9]{0,8}%", text):
        return {"type": "Utilization", "averageUtilization": int(text[:-1])}
    unit = ("m" if resource == "cpu" else "Mi") if text[-1].isdecimal() else ""
    try:
        return {"type": "AverageValue", "averageValue": canonical(text + unit)}
    except InvalidQuantity:
        raise CommandError(
            f"error: invalid resource {resource} value: {text}",
            hint="write a whole percentage above zero, such as 70%, or a quantity",
        ) from None
