"""`service create`, `update`, `scale`, `rollback`, `ls`, `rm`."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from labkit.base.errors import CommandError, LabkitError
from labkit.base.go.strconv import parse_uint
from labkit.base.types import JsonDict
from labkit.commands.docker.formatter.rows import natural_sort_key
from labkit.commands.docker.swarm.converge import converge
from labkit.commands.docker.swarm.images import (
    display_image,
    note_if_unpushed,
    pin_image_digest,
    registry_auth_header,
)
from labkit.commands.docker.swarm.lookup import for_each_operand, get_object, id_resolver
from labkit.commands.docker.swarm.spec import new_spec
from labkit.commands.docker.swarm.spec_update import changed_spec, with_replicas
from labkit.commands.grammar.formatting import ListingFormat, filters_of, show

if TYPE_CHECKING:
    from labkit.commands.grammar.tree import Call


_VIEW = ListingFormat(
    type_name="*service.serviceContext",
    headings={
        "ID": "ID",
        "Name": "NAME",
        "Mode": "MODE",
        "Replicas": "REPLICAS",
        "Image": "IMAGE",
        "Ports": "PORTS",
    },
    table="{{.ID}}\t{{.Name}}\t{{.Mode}}\t{{.Replicas}}\t{{.Image}}\t{{.Ports}}",
    raw="id: {{.ID}}\nname: {{.Name}}\nmode: {{.Mode}}\nreplicas: {{.Replicas}}\n"
    "image: {{.Image}}\nports: {{.Ports}}\n",
    raw_quiet="id: {{.ID}}",
)
_MODES = {
    "Replicated": "replicated",
    "Global": "global",
    "ReplicatedJob": "replicated job",
    "GlobalJob": "global job",
}


def create(call: Call) -> None:
    """Create a service and wait for its tasks."""
    spec = new_spec(call.flags, call.args, call.cwd, id_resolver(call))
    login = registry_auth_header(call, spec["TaskTemplate"]["ContainerSpec"]["Image"])
    pin_image_digest(call, spec, ask=not call.flags["no-resolve-image"], login=login)
    response = call.client.request("POST", "/services/create", json=spec, headers=login).json()
    for warning in response.get("Warnings") or ():
        call.surface.err(f"{warning}\n")
    call.surface.out(f"{response['ID']}\n")
    note_if_unpushed(call, spec)
    if not call.flags["detach"]:
        converge(call, response["ID"], response["ID"], quiet=call.flags["quiet"])


def update(call: Call) -> None:
    """Change a service and wait for its tasks."""
    service = get_object(call, "services", call.args[0])
    if call.flags["rollback"]:
        allowed = ("rollback", "detach", "quiet")
        if any(call.flags.given(f.long) for f in call.command.table if f.long not in allowed):
            raise CommandError(
                "other flags may not be combined with --rollback",
                hint="roll back first, then update",
            )
        _send(call, service, service["Spec"], rollback="previous")
    else:
        spec = changed_spec(service["Spec"], call.flags, id_resolver(call))
        login = registry_auth_header(call, spec["TaskTemplate"]["ContainerSpec"]["Image"])
        if call.flags.given("image"):
            pin_image_digest(call, spec, ask=not call.flags["no-resolve-image"], login=login)
        _send(call, service, spec, login)
    call.surface.out(f"{call.args[0]}\n")
    if not call.flags["detach"]:
        converge(call, service["ID"], call.args[0], quiet=call.flags["quiet"])


def rollback(call: Call) -> None:
    """Roll a service back to its previous spec."""
    service = get_object(call, "services", call.args[0])
    _send(call, service, service["Spec"], rollback="previous")
    call.surface.out(f"{call.args[0]}\n")
    if not call.flags["detach"]:
        converge(call, service["ID"], call.args[0], quiet=call.flags["quiet"])


def _send(
    call: Call,
    service: JsonDict,
    spec: JsonDict,
    login: Mapping[str, str] | None = None,
    **query: Any,
) -> None:
    query["version"] = service["Version"]["Index"]
    if not login:
        query["registryAuthFrom"] = "spec"
    path = f"/services/{service['ID']}/update"
    response = call.client.request("POST", path, query=query, json=spec, headers=login).json() or {}
    for warning in response.get("Warnings") or ():
        call.surface.err(f"{warning}\n")
    note_if_unpushed(call, spec)


def scale(call: Call) -> None:
    """Set the replica count of services, then wait for all of them to converge."""
    requested = []
    failures = []
    for text in call.args:
        name, equals, count = text.partition("=")
        if not equals:
            raise CommandError(
                f"invalid scale specifier '{text}'.\nSee 'docker service scale --help'.\n\n"
                f"Usage:  docker service scale {call.command.usage}\n\n{call.command.short}"
            )
        try:
            requested.append((name, parse_uint(count)))
        except ValueError as error:
            failures.append(f"{name}: invalid replicas value {count}: {error}")
    changed = []
    for name, number in requested:
        try:
            service = get_object(call, "services", name)
            _send(call, service, with_replicas(service["Spec"], number))
        except LabkitError as error:
            failures.append(f"{name}: {getattr(error, 'sentence', error.message)}")
            continue
        call.surface.out(f"{name} scaled to {number}\n")
        changed.append((service["ID"], name))
    if not call.flags["detach"]:
        for service_id, name in changed:
            converge(call, service_id, name, quiet=False)
    if failures:
        raise CommandError("\n".join(failures))


def remove(call: Call) -> None:
    """Remove services, which also stops their tasks."""
    for_each_operand(call, lambda name: call.client.request("DELETE", f"/services/{name}"))


def listing(call: Call) -> None:
    """List services."""
    show_services(call)


def show_services(call: Call, labels: Mapping[str, bool] | None = None) -> bool:
    """List the services that match the filters and labels; return False if no service has the
    labels.
    """
    filters: JsonDict = filters_of(call.flags["filter"]) or {}
    if labels:
        filters["label"] = {**filters.get("label", {}), **labels}
    query = {"filters": filters or None, "status": "true"}
    services = call.client.request("GET", "/services", query=query).json() or []
    if labels and not services:
        return False
    services.sort(key=lambda service: natural_sort_key(service["Spec"]["Name"]))
    rows = [_row(service) for service in services]
    show(call.surface, _VIEW, rows, call.flags["format"], quiet=call.flags["quiet"])
    return True


def _row(service: JsonDict) -> JsonDict:
    spec, status = service["Spec"], service.get("ServiceStatus") or {}
    mode = next(iter(spec["Mode"]), "Replicated")
    replicas = f"{status.get('RunningTasks', 0)}/{status.get('DesiredTasks', 0)}"
    max_per_node = (spec["TaskTemplate"].get("Placement") or {}).get("MaxReplicas")
    if mode == "ReplicatedJob":
        total = spec["Mode"][mode].get("TotalCompletions", 1)
        replicas += f" ({status.get('CompletedTasks', 0)}/{total} completed)"
    elif mode == "GlobalJob":
        completed = status.get("CompletedTasks", 0)
        total = completed + status.get("DesiredTasks", 0)
        replicas += f" ({completed}/{total} completed)"
    if max_per_node:
        replicas += f" (max {max_per_node} per node)"
    ports = (service.get("Endpoint") or {}).get("Ports") or ()
    return {
        "ID": service["ID"][:12],
        "Name": spec["Name"],
        "Mode": _MODES[mode],
        "Replicas": replicas,
        "Image": display_image(spec["TaskTemplate"]["ContainerSpec"]["Image"]),
        "Ports": ", ".join(
            f"*:{port['PublishedPort']}->{port['TargetPort']}/{port.get('Protocol') or 'tcp'}"
            for port in sorted(ports, key=lambda port: port.get("PublishedPort", 0))
            if port.get("PublishMode", "ingress") == "ingress"
        ),
    }
