"""The `kubectl scale` command."""

from __future__ import annotations

from labkit.base.errors import CommandError
from labkit.client.kube_api import KubeError
from labkit.commands.grammar.tree import Command
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.manifests import target_objects
from labkit.commands.kubectl.options import DRY_RUN, FILES, OUTPUT, RECORD, SELECTOR
from labkit.commands.kubectl.updates import MERGE, path_of, print_write_result

COMMANDS = (
    Command(
        "scale",
        "--replicas=COUNT TYPE NAME",
        "Set the number of pods of a workload",
        "cmd.scale:scale",
        flags=FILES
        + SELECTOR
        + DRY_RUN
        + OUTPUT
        + RECORD
        + """\
    --replicas int         | The new number of pods
    --current-replicas int | Scale only if this is the current number of pods (default -1)
    --all                  | Select all objects of the given type in the namespace
""",
    ),
)


def scale(call: Call) -> int:
    """Run `kubectl scale`."""
    flags = call.flags
    if not flags.given("replicas"):
        raise CommandError('error: required flag(s) "replicas" not set')
    try:
        objects = target_objects(call)
    except KubeError as error:
        if error.code != 404:
            raise
        raise CommandError(
            f"error: no objects passed to scale {error.said}",
            hint="list the objects with %kubectl get",
        ) from None
    if not objects:
        raise CommandError(
            "error: no objects passed to scale", hint="list the objects with %kubectl get"
        )
    for kind, value in objects:
        path, expected_replicas = path_of(kind, value, "scale"), flags["current-replicas"]
        replicas = value.get("spec", {}).get("replicas")
        if expected_replicas >= 0 and replicas != expected_replicas:
            raise CommandError(
                f"error: Expected replicas to be {expected_replicas}, was {replicas}"
            )
        body = {"spec": {"replicas": flags["replicas"]}}
        call.write("PATCH", path, body, content=MERGE, manager="kubectl-scale")
        scaled = {**value, "spec": {**value.get("spec", {}), **body["spec"]}}
        print_write_result(call, kind, scaled, "scaled")
    return 0
