"""The `kubectl set` commands: `image`, `env`, `resources` and `serviceaccount`."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Any

from labkit.base.errors import CommandError
from labkit.base.types import JsonDict
from labkit.client.kube_api import KubeError
from labkit.commands.grammar.tree import Command
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.discovery import Kind
from labkit.commands.kubectl.generators import parse_resource_list
from labkit.commands.kubectl.manifests import target_objects
from labkit.commands.kubectl.options import AT_LEAST_ONE, UPDATE_FLAGS
from labkit.commands.kubectl.updates import (
    STRATEGIC,
    is_unchanged,
    path_of,
    print_write_result,
    send_patch,
    split_key_values,
)

COMMANDS = (
    Command(
        "set image",
        "TYPE/NAME CONTAINER=IMAGE...",
        "Change the image of a workload's containers",
        "cmd.set:set_image",
        operands=AT_LEAST_ONE,
        flags=UPDATE_FLAGS,
    ),
    Command(
        "set env",
        "TYPE/NAME KEY=VALUE... | KEY-...",
        "Set or remove environment variables of containers",
        "cmd.set:set_env",
        flags=UPDATE_FLAGS
        + """\
-e, --env list      | Set an environment variable, as KEY=VALUE
    --list          | List the environment variables without changing them
    --from string   | Import variables from configmap/NAME or secret/NAME
    --prefix string | A prefix for the variable names imported with --from
    --keys strings  | Import only these keys with --from
"""
        + """\
-c, --containers string | The name of the container to change, or * for all (default "*")
""",
    ),
    Command(
        "set resources",
        "TYPE/NAME --limits=cpu=200m,memory=64Mi",
        "Change the resource requests and limits of containers",
        "cmd.set:set_resources",
        flags=UPDATE_FLAGS
        + """\
-c, --containers string | The name of the container to change, or * for all (default "*")
    --limits string     | The resource limits, such as cpu=200m,memory=64Mi
    --requests string   | The resources to reserve, such as cpu=100m,memory=32Mi
""",
    ),
    Command(
        "set serviceaccount",
        "TYPE/NAME ACCOUNT",
        "Change the ServiceAccount that pods run as",
        "cmd.set:set_service_account",
        spellings=("set sa",),
        operands=AT_LEAST_ONE,
        flags=UPDATE_FLAGS,
    ),
)


def _pod_spec(value: JsonDict) -> tuple[JsonDict, list[str]]:
    """Return an object's pod spec and the field path that leads to it."""
    if value["kind"] == "Pod":
        return value["spec"], ["spec"]
    if value["kind"] == "CronJob":
        inner = value["spec"]["jobTemplate"]["spec"]["template"]["spec"]
        return inner, ["spec", "jobTemplate", "spec", "template", "spec"]
    if "spec" not in value.get("spec", {}).get("template", {}):
        raise CommandError(
            f"error: the object is not a pod or does not have a pod template: {value['kind']}"
        )
    return value["spec"]["template"]["spec"], ["spec", "template", "spec"]


def _containers(pod: JsonDict, selected: str = "*") -> list[tuple[str, JsonDict]]:
    """Return the selected containers and init containers, each with the field that lists it."""
    return [
        (field, container)
        for field in ("containers", "initContainers")
        for container in pod.get(field) or ()
        if selected in ("*", container["name"])
    ]


def _nest_under(field_path: list[str], value: Any) -> Any:
    for name in reversed(field_path):
        value = {name: value}
    return value


def set_image(call: Call) -> int:
    """Run `kubectl set image`."""
    call.args, pairs = split_key_values(call.args)
    if not pairs:
        raise CommandError("error: at least one image update is required")
    failed = 0
    for kind, value in target_objects(call):
        pod, field_path = _pod_spec(value)
        changes: JsonDict = {}
        for field, container in _containers(pod):
            image = pairs.get(container["name"], pairs.get("*"))
            if image and image != container.get("image"):
                changes.setdefault(field, []).append({"name": container["name"], "image": image})
        container_names = {container["name"] for _, container in _containers(pod)}
        for name in pairs.keys() - container_names - {"*"}:
            call.warn(f'error: unable to find container named "{name}"')
            failed = 1
        if changes:
            _patch_pod_spec(call, kind, value, _nest_under(field_path, changes), "image")
    return failed


def set_env(call: Call) -> int:
    """Run `kubectl set env`."""
    call.args, pairs = split_key_values([*call.args, *call.flags["env"]])
    if call.flags["list"]:
        return _list_env(call)
    if call.flags["from"]:
        env = _env_from_source(call)
    elif pairs:
        env = [
            {"name": key, "value": text} if text is not None else {"$patch": "delete", "name": key}
            for key, text in pairs.items()
        ]
    else:
        raise CommandError("error: at least one environment variable must be provided")
    return change_containers(call, lambda container: _env_patch(container, env), "env")


def _env_patch(container: JsonDict, env: list[JsonDict]) -> JsonDict:
    """Return a container's patch that replaces existing variables in place and appends new ones.

    The order matters, because `$(NAME)` expands only to an earlier variable.
    """
    existing = {variable["name"]: variable for variable in container.get("env") or ()}
    result = existing | {variable["name"]: variable for variable in env}
    order = [{"name": name} for name, variable in result.items() if "$patch" not in variable]
    changes = [
        variable
        if "$patch" in variable
        else _replacing(existing.get(variable["name"], {}), variable)
        for variable in env
        if "$patch" not in variable or variable["name"] in existing
    ]
    return {"$setElementOrder/env": order, "env": changes} if changes else {}


def _replacing(old: JsonDict, new: JsonDict) -> JsonDict:
    """Return `new` with null for each field that only `old` has, so that a merge removes it."""
    return dict.fromkeys(old) | {
        key: _replacing(old.get(key) or {}, value) if isinstance(value, dict) else value
        for key, value in new.items()
    }


def _env_from_source(call: Call) -> list[JsonDict]:
    """Return an environment variable for each key of the ConfigMap or Secret in `--from`."""
    kind, name = call.single_resource([call.flags["from"]])
    fields = {"configmaps": "configMapKeyRef", "secrets": "secretKeyRef"}
    if kind.plural not in fields:
        raise CommandError(f"error: unsupported resource specified in --from: {kind.plural}")
    source, keys = call.client.get(kind.path(call.namespace, name)), call.flags["keys"]
    env = []
    for key in sorted(key for key in source.get("data") or {} if not keys or key in keys):
        variable = re.sub("[^A-Za-z0-9_]", "_", key).upper()
        if variable != key:
            call.warn(f"Warning: key {key} transferred to {variable}")
        reference = {fields[kind.plural]: {"key": key, "name": name}}
        env.append({"name": call.flags["prefix"] + variable, "valueFrom": reference})
    return env


def _list_env(call: Call) -> int:
    for kind, value in target_objects(call):
        for _, container in _containers(_pod_spec(value)[0], call.flags["containers"]):
            call.out(f"# {kind.kind} {value['metadata']['name']}, container {container['name']}")
            for variable in container.get("env") or ():
                source = variable.get("valueFrom")
                reference = (
                    f"# {variable['name']} from {_describe_source(source)}" if source else ""
                )
                call.out(reference or f"{variable['name']}={variable.get('value') or ''}")
    return 0


def _describe_source(source: JsonDict) -> str:
    for field, kind in (("configMapKeyRef", "configmap"), ("secretKeyRef", "secret")):
        if field in source:
            return f"{kind} {source[field]['name']}, key {source[field]['key']}"
    for field, key in (("fieldRef", "fieldPath"), ("resourceFieldRef", "resource")):
        if field in source:
            return f"{'field path' if field == 'fieldRef' else 'resource'} {source[field][key]}"
    return "elsewhere"


def change_containers(
    call: Call,
    fields: Callable[[JsonDict], JsonDict] | None,
    what: str,
    of_pod: JsonDict | None = None,
) -> int:
    """Patch the containers that `-c` selects, and the pod spec fields in `of_pod`.

    `what` names the change in the output line.
    """
    for kind, value in target_objects(call):
        pod, field_path = _pod_spec(value)
        selected = call.flags.get("containers", "*")
        changes = dict(of_pod or {})
        if fields is not None:
            if not (containers := _containers(pod, selected)):
                raise CommandError(f'error: unable to find container named "{selected}"')
            for field, container in containers:
                change = {"name": container["name"], **fields(container)}
                changes.setdefault(field, []).append(change)
        _patch_pod_spec(call, kind, value, _nest_under(field_path, changes), what)
    return 0


def _patch_pod_spec(call: Call, kind: Kind, value: JsonDict, body: JsonDict, what: str) -> None:
    path = path_of(kind, value)
    try:
        after = send_patch(call, path, value, body, STRATEGIC, manager="kubectl-set")
    except KubeError as error:
        subject = {
            "resource requirements": "resources update to pod template",
            "serviceaccount": "ServiceAccountName",
        }.get(what, f"{what} update to pod template:")
        raise CommandError(f"error: failed to patch {subject} {error.said}") from None
    if call.flags["output"] or not is_unchanged(call, value, after):
        print_write_result(call, kind, after, f"{what} updated")


def set_resources(call: Call) -> int:
    """Run `kubectl set resources`."""
    limits, requests = (
        parse_resource_list(call.flags["limits"]),
        parse_resource_list(call.flags["requests"]),
    )
    if not limits and not requests:
        raise CommandError(
            "error: you must specify an update to requests or limits (in the form of "
            "--requests/--limits)"
        )
    resources: JsonDict = ({"limits": limits} if limits else {}) | (
        {"requests": requests} if requests else {}
    )
    return change_containers(call, lambda _: {"resources": resources}, "resource requirements")


def set_service_account(call: Call) -> int:
    """Run `kubectl set serviceaccount`."""
    account = call.args.pop()
    return change_containers(call, None, "serviceaccount", {"serviceAccountName": account})
