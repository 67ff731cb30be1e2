"""The `kubectl create` command, and its workload, namespace and ServiceAccount generators."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Any

from labkit.base.errors import CommandError
from labkit.base.types import JsonDict
from labkit.client.kube_api import KubeError
from labkit.commands.grammar.tree import Command
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.generators import container_spec, create_object, required_flag
from labkit.commands.kubectl.manifests import manifests
from labkit.commands.kubectl.options import CREATE_FLAGS, FILES, OUTPUT, RECORD
from labkit.commands.kubectl.printers.formats import format_object, is_object_format
from labkit.commands.kubectl.suggestions import report_error

COMMANDS = (
    Command(
        "create",
        "-f FILENAME | KIND NAME [flags]",
        "Create objects from manifests or from flags",
        "cmd.create:create",
        flags=FILES + CREATE_FLAGS + RECORD,
    ),
    Command(
        "create deployment",
        "NAME --image=IMAGE [-- COMMAND...]",
        "Create a Deployment from an image",
        "cmd.create:create_deployment",
        spellings=("create deploy",),
        operands=(1, 1),
        flags=CREATE_FLAGS
        + """\
    --image strings | The images to run, one container for each
-r, --replicas int  | The number of pods to run (default 1)
    --port int      | The port that the container listens on (default -1)
""",
    ),
    Command(
        "create namespace",
        "NAME",
        "Create an empty namespace",
        "cmd.create:create_namespace",
        spellings=("create ns",),
        operands=(1, 1),
        flags=CREATE_FLAGS,
    ),
    Command(
        "create serviceaccount",
        "NAME",
        "Create a ServiceAccount",
        "cmd.create:create_service_account",
        spellings=("create sa",),
        operands=(1, 1),
        flags=CREATE_FLAGS,
    ),
    Command(
        "create job",
        "NAME --image=IMAGE | --from=cronjob/NAME [-- COMMAND...]",
        "Create a Job, which runs pods to completion",
        "cmd.create:create_job",
        operands=(1, 1),
        flags=CREATE_FLAGS
        + """\
    --image string | The container image to run
    --from string  | Copy the Job template from cronjob/NAME
""",
    ),
    Command(
        "create cronjob",
        "NAME --image=IMAGE --schedule='0/5 * * * ?' [-- COMMAND...]",
        "Create a CronJob, which starts Jobs on a schedule",
        "cmd.create:create_cronjob",
        spellings=("create cj",),
        operands=(1, 1),
        flags=CREATE_FLAGS
        + """\
    --image string    | The container image to run
    --schedule string | The cron schedule: minute, hour, day, month, weekday
    --restart string  | The pods' restart policy: OnFailure or Never
""",
    ),
    Command(
        "create token",
        "ACCOUNT",
        "Request a token for a ServiceAccount",
        "cmd.create:create_token",
        operands=(1, 1),
        flags=OUTPUT
        + """\
    --duration duration | How long the token is valid, such as 1h
    --audience strings  | The services that the token is intended for
""",
    ),
)


def create(call: Call) -> int:
    """Run `kubectl create -f`."""
    if call.args:
        raise CommandError(
            f"error: unknown command \"{' '.join(call.args[:2])}\"\nSee 'kubectl create -h' for "
            "help and examples"
        )
    failed = 0
    for source, value in manifests(call):
        try:
            create_object(call, value, f'error when creating "{source}": ')
        except CommandError as error:
            report_error(call, error)
            failed = 1
    return failed


def _container_name(image: str) -> str:
    """Derive a container name from an image reference."""
    name = image.rpartition("/")[2].partition("@")[0].partition(":")[0]
    return re.sub("[^a-z0-9-]", "-", name, flags=re.IGNORECASE).strip("-")


def _pod_template(
    containers: list[JsonDict], labels: JsonDict | None = None, **spec: Any
) -> JsonDict:
    metadata: JsonDict = {"labels": labels} if labels else {}
    return {"metadata": metadata, "spec": {"containers": containers, **spec}}


def create_deployment(call: Call) -> int:
    """Run `kubectl create deployment`."""
    name, labels = call.args[0], {"app": call.args[0]}
    images = required_flag(call, "image")
    if len(images) > 1 and call.after:
        raise CommandError("error: cannot specify multiple --image options and command")
    port = call.flags["port"]
    fields = {"ports": [{"containerPort": port}]} if port >= 0 else {}
    containers = [
        container_spec(_container_name(image), image, call.after, **fields) for image in images
    ]
    value = {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"labels": labels, "name": name},
        "spec": {
            "replicas": call.flags["replicas"],
            "selector": {"matchLabels": labels},
            "strategy": {},
            "template": _pod_template(containers, labels),
        },
        "status": {},
    }
    create_object(call, value, "error: failed to create deployment")
    return 0


def create_job(call: Call) -> int:
    """Run `kubectl create job`, with `--image` or `--from=cronjob/NAME`."""
    name = call.args[0]
    metadata: JsonDict = {"name": name}
    if call.flags["from"]:
        kind, source = call.single_resource([call.flags["from"]])
        if kind.kind != "CronJob":
            raise CommandError(
                f"error: unknown object type {kind.kind}", hint="--from=cronjob/NAME"
            )
        cron_job = call.client.get(kind.path(call.namespace, source))
        template = cron_job["spec"]["jobTemplate"]
        metadata |= {
            "annotations": {"cronjob.kubernetes.io/instantiate": "manual"},
            "labels": (template.get("metadata") or {}).get("labels") or {},
            "ownerReferences": [
                {
                    "apiVersion": cron_job["apiVersion"],
                    "kind": cron_job["kind"],
                    "name": source,
                    "uid": cron_job["metadata"]["uid"],
                    "controller": True,
                }
            ],
        }
        spec = template["spec"]
    elif not call.flags["image"]:
        raise CommandError("error: either --image or --from must be specified")
    else:
        containers = [container_spec(name, call.flags["image"], call.after)]
        spec = {"template": _pod_template(containers, restartPolicy="Never")}
    value = {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": metadata,
        "spec": spec,
        "status": {},
    }
    create_object(call, value, "error: failed to create job")
    return 0


def create_cronjob(call: Call) -> int:
    """Run `kubectl create cronjob`."""
    name = call.args[0]
    containers = [container_spec(name, required_flag(call, "image"), call.after)]
    pod = _pod_template(containers, restartPolicy=call.flags["restart"] or "OnFailure")
    template = {
        "metadata": {"name": name},
        "spec": {"template": pod},
    }
    value = {
        "apiVersion": "batch/v1",
        "kind": "CronJob",
        "metadata": {"name": name},
        "spec": {"jobTemplate": template, "schedule": required_flag(call, "schedule")},
        "status": {},
    }
    create_object(call, value, "error: failed to create cronjob")
    return 0


def _create_by_name_handler(kind: str) -> Callable[[Call], int]:
    def make(call: Call) -> int:
        metadata = {"name": call.args[0]}
        value: JsonDict = {"apiVersion": "v1", "kind": kind, "metadata": metadata}
        if kind == "Namespace":
            create_object(call, value | {"spec": {}, "status": {}})
        else:
            create_object(call, value, f"error: failed to create {kind.lower()}")
        return 0

    return make


create_namespace = _create_by_name_handler("Namespace")
create_service_account = _create_by_name_handler("ServiceAccount")


def create_token(call: Call) -> int:
    """Run `kubectl create token`."""
    spec: JsonDict = {}
    if call.flags["duration"]:
        spec["expirationSeconds"] = call.flags["duration"] // 10**9
    if call.flags["audience"]:
        spec["audiences"] = call.flags["audience"]
    body = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest", "spec": spec}
    path = f"/api/v1/namespaces/{call.namespace}/serviceaccounts/{call.args[0]}/token"
    try:
        response = call.write("POST", path, body)
    except KubeError as error:
        raise CommandError(f"error: failed to create token: {error.said}") from None
    if is_object_format(call.flags["output"]):
        call.surface.out(
            format_object(call.flags["output"], response, [f"tokenrequest/{call.args[0]}"])
        )
        return 0
    call.surface.out(response["status"]["token"])
    if call.surface.stdout_is_terminal:
        call.surface.out("\n")
    return 0
