"""The `kubectl run` command."""

from __future__ import annotations

import re
import time

from labkit.base.errors import CommandError
from labkit.base.files.json_text import load_json
from labkit.base.kubeapi.merge_patch import merge_patched
from labkit.base.types import JsonDict
from labkit.commands.grammar.tree import Command
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.generators import (
    container_spec,
    create_object,
    parse_labels,
    parse_port,
    required_flag,
    service_body,
)
from labkit.commands.kubectl.options import AT_LEAST_ONE, CREATE_FLAGS
from labkit.commands.kubectl.streams import attach_or_print_log, show_log

COMMANDS = (
    Command(
        "run",
        "NAME --image=IMAGE [-- COMMAND...]",
        "Run an image in a new pod",
        "cmd.run:run",
        operands=AT_LEAST_ONE,
        flags=CREATE_FLAGS
        + """\
    --image string             | The container image to run
    --port string              | The port that the container listens on
    --env list                 | Set an environment variable, as KEY=VALUE
-l, --labels string            | The pod's labels, such as app=web,tier=front
    --annotations list         | Add an annotation to the pod, as KEY=VALUE
    --privileged               | Run the container in privileged mode
    --restart string           | Restart policy: Always, OnFailure or Never (default "Always")
    --command                  | Use the arguments after -- as the container's command
    --image-pull-policy string | When to pull the image: Always, IfNotPresent or Never
    --expose                   | Also create a Service for the pod; requires --port
    --overrides string         | JSON to merge into the generated pod
    --rm                       | Delete the pod after it exits; requires -i or --attach
-i, --stdin                    | Pass standard input to the container
-t, --tty                      | Allocate a terminal (TTY) for the container
    --attach                   | Attach to the container and show its output
-q, --quiet                    | Print only the container's output, without notices
""",
    ),
)


def run(call: Call) -> int:
    """Run `kubectl run`."""
    name, flags = call.args[0], call.flags
    argv = [*call.args[1:], *(call.after or ())]
    command = argv if flags["command"] else None
    fields = _container_fields(call, args=[] if command else argv)
    labels = parse_labels(flags["labels"]) or {"run": name}
    metadata: JsonDict = {"labels": labels, "name": name}
    if flags["annotations"]:
        pairs = (annotation.partition("=") for annotation in flags["annotations"])
        metadata["annotations"] = {key: text for key, _, text in pairs}
    value = {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": metadata,
        "spec": {
            "containers": [container_spec(name, required_flag(call, "image"), command, **fields)],
            "dnsPolicy": "ClusterFirst",
            "restartPolicy": flags["restart"],
        },
        "status": {},
    }
    if flags["overrides"]:
        value = merge_patched(value, _parse_overrides(flags["overrides"]))
    should_attach = flags["stdin"] or flags["attach"]
    if flags["rm"] and not should_attach:
        raise CommandError(
            "error: --rm should only be used for attached containers",
            hint="add -i, or --attach",
        )
    service = None
    if flags["expose"]:
        port = parse_port(required_flag(call, "port"))
        service = service_body(
            name, labels, [{"port": port, "protocol": "TCP", "targetPort": port}]
        )
    if should_attach and not call.dry_run:
        return run_attached(call, value, service)
    if service is not None and not call.dry_run:
        # kubectl prints the Service first, but creates none if the pod is refused.
        path = f"/api/v1/namespaces/{call.namespace}/pods"
        call.client.request("POST", path, {"dryRun": "All"}, value)
    for obj in filter(None, (service, value)):
        create_object(call, obj, manager="kubectl-run")
    return 0


def _container_fields(call: Call, args: list[str]) -> JsonDict:
    flags = call.flags
    fields = {
        "args": args,
        "ports": flags["port"] and [{"containerPort": parse_port(flags["port"])}],
        "env": [_parse_variable(assignment) for assignment in flags["env"]],
        "imagePullPolicy": flags["image-pull-policy"],
        "stdin": flags["stdin"],
        "stdinOnce": flags["stdin"],
        "tty": flags["tty"],
        "securityContext": flags["privileged"] and {"privileged": True},
    }
    return {field: value for field, value in fields.items() if value}


def _parse_variable(assignment: str) -> JsonDict:
    if not re.match("[-._a-zA-Z][-._a-zA-Z0-9]*=", assignment):
        raise CommandError(f"error: invalid env: {assignment}", hint="write --env NAME=VALUE")
    name, _, value = assignment.partition("=")
    return {"name": name, "value": value}


def _parse_overrides(text: str) -> JsonDict:
    try:
        overrides = load_json(text)
    except ValueError as error:
        raise CommandError(f"error: invalid --overrides: {error}") from None
    if not isinstance(overrides, dict):
        raise CommandError("error: invalid --overrides: it must be a JSON object")
    return overrides


_START_TIMEOUT_S = 60.0


def run_attached(call: Call, value: JsonDict, service: JsonDict | None = None) -> int:
    """Create a pod and attach to it, as `kubectl run -i` does; with `--rm`, then delete it.

    `service` is created with the pod, and deleted with it.
    """
    path = f"/api/v1/namespaces/{call.namespace}/pods"
    pod = call.write("POST", path, value, manager="kubectl-run")
    name = pod["metadata"]["name"]
    created = ["pod"]
    try:
        if service is not None:
            create_object(call, service, manager="kubectl-run")
            created.append("service")
        pod = _wait_pod_started(call, f"{path}/{name}")
        container = pod["spec"]["containers"][0]["name"]
        if pod["status"]["phase"] == "Running":
            attach_or_print_log(call, pod, container)
        else:
            show_log(call, f"{path}/{name}/log", container)
        return _exit_code(call, f"{path}/{name}")
    finally:
        for kind in created if call.flags["rm"] else ():
            object_path = f"/api/v1/namespaces/{call.namespace}/{kind}s/{name}"
            call.write("DELETE", object_path, {"propagationPolicy": "Background"})
            call.out(f'{kind} "{name}" deleted')


def _wait_pod_started(call: Call, path: str) -> JsonDict:
    deadline = time.monotonic() + _START_TIMEOUT_S
    while True:
        pod: JsonDict = call.client.get(path)
        if pod["status"].get("phase") in ("Running", "Succeeded", "Failed"):
            return pod
        call.require_runnable_pods()
        if time.monotonic() > deadline:
            raise CommandError("error: timed out waiting for the condition")
        time.sleep(0.1)


def _exit_code(call: Call, path: str) -> int:
    deadline = time.monotonic() + 5
    while time.monotonic() < deadline:
        for status in call.client.get(path)["status"].get("containerStatuses") or ():
            terminated = (status.get("state") or {}).get("terminated")
            if terminated:
                return int(terminated["exitCode"])
        time.sleep(0.1)
    return 0
