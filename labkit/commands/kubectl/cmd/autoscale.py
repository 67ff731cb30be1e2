"""The `kubectl autoscale` command, which creates a HorizontalPodAutoscaler."""

from __future__ import annotations

from labkit.base.errors import CommandError
from labkit.base.types import JsonDict
from labkit.commands.grammar.tree import Command
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.generators import create_object, new_object
from labkit.commands.kubectl.manifests import target_objects
from labkit.commands.kubectl.options import CREATE_FLAGS, FILES

__all__ = ["COMMANDS", "autoscale"]


COMMANDS = (
    Command(
        "autoscale",
        "TYPE NAME --max=COUNT",
        "Scale a workload automatically by its CPU usage",
        "cmd.autoscale:autoscale",
        flags=FILES
        + CREATE_FLAGS
        + """\
    --min int         | The minimum number of pods (default -1)
    --max int         | The maximum number of pods; required (default -1)
    --cpu-percent int | Target CPU usage, in percent of the request (default -1)
    --name string     | The autoscaler's name; the workload's name if not set
""",
    ),
)


def autoscale(call: Call) -> int:
    """Run `kubectl autoscale`."""
    flags = call.flags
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
        if flags["cpu-percent"] >= 0:
            spec["targetCPUUtilizationPercentage"] = flags["cpu-percent"]
        value = new_object("autoscaling/v1", "HorizontalPodAutoscaler", flags["name"] or name)
        value |= {"spec": spec, "status": {"currentReplicas": 0, "desiredReplicas": 0}}
        create_object(call, value, manager="kubectl-autoscale", verb="autoscaled")
    return 0
