"""`stack deploy`, `stack rm`, `stack config`."""

from __future__ import annotations

import base64
from collections.abc import Mapping
from functools import partial
from shlex import quote
from typing import TYPE_CHECKING, Any

import yaml

from labkit.base.errors import CommandError, LabkitError
from labkit.base.types import JsonDict
from labkit.commands.compose_file import load_uninterpolated, render, render_model, without_unused
from labkit.commands.compose_file.model import Project
from labkit.commands.docker.stack.loader import (
    LABEL,
    as_stack_file,
    content_of,
    read,
    request_of,
    scoped_name,
)
from labkit.commands.docker.stack.spec import IMAGE_LABEL, service_spec
from labkit.commands.docker.swarm.converge import converge
from labkit.commands.docker.swarm.images import (
    note_if_unpushed,
    pin_image_digest,
    registry_auth_header,
)
from labkit.commands.docker.swarm.lookup import id_resolver

if TYPE_CHECKING:
    from labkit.commands.grammar.tree import Call


_DETACH_NOTICE = (
    "Since --detach=false was not specified, tasks will be created in the background.\n"
    "In a future release, --detach=false will become the default.\n"
)


def config(call: Call) -> None:
    """Print the merged Compose files."""
    if call.flags["skip-interpolation"]:
        model = {
            name: section
            for name, section in load_uninterpolated(request_of(call)).items()
            if name != "name"
        }
        call.surface.out(render_model(model, "yaml"))
        return
    model = yaml.safe_load(render(read(call)))
    call.surface.out(render_model(as_stack_file(model), "yaml"))


def deploy(call: Call) -> None:
    """Create or update a stack's services, networks, secrets and configs."""
    stack, flags = call.args[0], call.flags
    if not stack.strip() or stack != stack.strip(" '\""):
        raise CommandError(f"invalid stack name: {stack!r}")
    project = without_unused(read(call))
    if flags["resolve-image"] not in ("always", "changed", "never"):
        raise CommandError(f"Invalid option {flags['resolve-image']} for flag --resolve-image")
    if not flags.given("detach"):
        call.surface.err(_DETACH_NOTICE)
    if not call.client.request("GET", "/info").json()["Swarm"].get("ControlAvailable"):
        raise CommandError(
            'this node is not a swarm manager. Use "docker swarm init" or "docker swarm join" to '
            "connect this node to swarm and try again"
        )
    existing = {
        service["Spec"]["Name"]: service for service in _list_in_stack(call, "services", stack)
    }
    if flags["prune"]:
        desired = {f"{stack}_{key}" for key in project.services}
        for name in [name for name in existing if name not in desired]:
            call.surface.out(f"Removing service {name}\n")
            call.client.request("DELETE", f"/services/{existing.pop(name)['ID']}")
    _create_networks(call, stack, project)
    for section in ("secrets", "configs"):
        _deploy_secrets_or_configs(call, stack, section, getattr(project, section))
    find, deployed = id_resolver(call), {}
    answers: dict[str, JsonDict | None] = {}
    for key in project.services:
        spec = service_spec(stack, key, project, find)
        deployed[_deploy_service(call, spec, existing.get(spec["Name"]), answers)] = spec
    note_if_unpushed(call, *deployed.values())
    if flags.given("detach") and not flags["detach"]:
        for identifier, spec in deployed.items():
            converge(call, identifier, spec["Name"], quiet=flags["quiet"])


def _list_in_stack(call: Call, kind: str, stack: str) -> list[JsonDict]:
    query = {"filters": {"label": {f"{LABEL}={stack}": True}}}
    objects: list[JsonDict] = call.client.request("GET", f"/{kind}", query=query).json() or []
    return objects


def _request(call: Call, operation: str, method: str, path: str, **options: Any) -> Any:
    """Send a request, naming `operation` in the error if it fails."""
    try:
        return call.client.request(method, path, **options).json()
    except LabkitError as error:
        message = getattr(error, "sentence", error.message)
        raise CommandError(f"failed to {operation}: {message}", hint=error.hint) from None


def _create_networks(call: Call, stack: str, project: Project) -> None:
    existing = {network["Name"] for network in _list_in_stack(call, "networks", stack)}
    for entry in project.networks.values():
        name = scoped_name(stack, entry)
        if entry.get("external"):
            _check_external(call, name)
            continue
        if name in existing:
            continue
        ipam = entry.get("ipam") or {}
        body: JsonDict = {
            "Name": name,
            "Driver": entry.get("driver") or "overlay",
            "Options": entry.get("driver_opts") or {},
            "Internal": bool(entry.get("internal")),
            "Attachable": bool(entry.get("attachable")),
            "Labels": {**(entry.get("labels") or {}), LABEL: stack},
        }
        if ipam.get("driver") or ipam.get("config"):
            config = [{"Subnet": pool["subnet"]} for pool in ipam.get("config") or ()]
            body["IPAM"] = {"Driver": ipam.get("driver", ""), "Config": config}
        call.surface.out(f"Creating network {name}\n")
        _request(call, f"create network {name}", "POST", "/networks/create", json=body)


def _check_external(call: Call, name: str) -> None:
    if name in ("host", "none", "bridge"):
        return
    try:
        scope = call.client.request("GET", f"/networks/{name}").json()["Scope"]
    except LabkitError as error:
        if getattr(error, "status", 0) != 404:
            raise
        raise CommandError(
            f'network "{name}" is declared as external, but could not be found. You need to create '
            "a swarm-scoped network before the stack is deployed",
            hint=f"docker network create -d overlay {quote(name)}",
        ) from None
    if scope != "swarm":
        raise CommandError(
            f'network "{name}" is declared as external, but it is not in the right scope: '
            f'"{scope}" instead of "swarm"'
        )


def _deploy_secrets_or_configs(
    call: Call, stack: str, section: str, entries: Mapping[str, JsonDict]
) -> None:
    kind = section.removesuffix("s")
    existing = {
        obj["Spec"]["Name"]: obj for obj in call.client.request("GET", f"/{section}").json()
    }
    for key, entry in entries.items():
        if entry.get("external"):
            continue
        name = scoped_name(stack, entry)
        spec: JsonDict = {"Name": name, "Labels": {**(entry.get("labels") or {}), LABEL: stack}}
        if entry.get("driver"):
            spec["Driver"] = {"Name": entry["driver"], "Options": entry.get("driver_opts") or {}}
        else:
            spec["Data"] = base64.b64encode(content_of(section, key, entry)).decode()
        if entry.get("template_driver"):
            spec["Templating"] = {"Name": entry["template_driver"]}
        old = existing.get(name)
        if old is None:
            call.surface.out(f"Creating {kind} {name}\n")
            _request(call, f"create {kind} {name}", "POST", f"/{section}/create", json=spec)
        else:
            path, query = f"/{section}/{old['ID']}/update", {"version": old["Version"]["Index"]}
            _request(call, f"update {kind} {name}", "POST", path, query=query, json=spec)


def _deploy_service(
    call: Call, spec: JsonDict, old: JsonDict | None, answers: dict[str, JsonDict | None]
) -> str:
    """Create the service or update the existing one, and return its ID."""
    name, resolve_policy = spec["Name"], call.flags["resolve-image"]
    container, image = spec["TaskTemplate"]["ContainerSpec"], spec["Labels"][IMAGE_LABEL]
    headers = registry_auth_header(call, image)
    pin = partial(pin_image_digest, call, spec, quiet=True, login=headers, answers=answers)
    if old is None:
        call.surface.out(f"Creating service {name}\n")
        pin(ask=resolve_policy != "never")
        response = _request(call, f"create service {name}", "POST", "/services/create", json=spec,
                   headers=headers)  # fmt: skip
        _print_warnings(call, response)
        return str(response["ID"])
    call.surface.out(f"Updating service {name} (id: {old['ID']})\n")
    old_spec = old["Spec"]
    is_same = old_spec["Labels"].get(IMAGE_LABEL) == image
    if resolve_policy == "always" or (resolve_policy == "changed" and not is_same):
        pin(ask=True)
    elif is_same:
        container["Image"] = old_spec["TaskTemplate"]["ContainerSpec"]["Image"]
    spec["TaskTemplate"]["ForceUpdate"] = old_spec["TaskTemplate"].get("ForceUpdate", 0)
    query: JsonDict = {"version": old["Version"]["Index"]}
    if not headers:
        query["registryAuthFrom"] = "spec"
    path = f"/services/{old['ID']}/update"
    response = _request(
        call, f"update service {name}", "POST", path, query=query, json=spec, headers=headers
    )
    _print_warnings(call, response or {})
    return str(old["ID"])


def _print_warnings(call: Call, response: JsonDict) -> None:
    for warning in response.get("Warnings") or ():
        call.surface.err(f"{warning}\n")


def remove(call: Call) -> None:
    """Remove all objects that belong to the stacks."""
    failures = []
    for stack in call.args:
        by_kind = {kind: _list_in_stack(call, kind, stack)
                 for kind in ("services", "secrets", "configs", "networks")}  # fmt: skip
        if not any(by_kind.values()):
            call.surface.err(f"Nothing found in stack: {stack}\n")
            continue
        for kind, objects in by_kind.items():
            for obj in sorted(objects, key=lambda obj: _name(obj)):
                call.surface.out(f"Removing {kind.removesuffix('s')} {_name(obj)}\n")
                try:
                    call.client.request("DELETE", f"/{kind}/{obj.get('ID') or obj['Id']}")
                except LabkitError as error:
                    message = getattr(error, "sentence", error.message)
                    call.surface.err(f"Failed to remove {kind.removesuffix('s')} {_name(obj)}: "
                                     f"{message}\n")  # fmt: skip
                    failures.append(stack)
        if call.flags.given("detach") and not call.flags["detach"]:
            _wait_for_tasks_to_stop(call, stack)
    if failures:
        names = ", ".join(dict.fromkeys(failures))
        raise CommandError(f"Failed to remove some resources from stack: {names}")


def _name(obj: JsonDict) -> str:
    return str(obj["Name"] if "Name" in obj else obj["Spec"]["Name"])


def _wait_for_tasks_to_stop(call: Call, stack: str) -> None:
    """Wait until all tasks of the stack have stopped."""
    import time

    while any(
        task["Status"]["State"] in ("running", "starting")
        for task in _list_in_stack(call, "tasks", stack)
    ):
        time.sleep(0.2)
