"""Operations that create, update, roll back and remove services."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from labkit.base.types import Json
from labkit.cluster.control import Object, View, Write
from labkit.cluster.control.controller import NEW
from labkit.cluster.swarm.api.validation import check_service
from labkit.cluster.swarm.errors import exists, invalid, out_of_sequence, precondition, unsupported
from labkit.cluster.swarm.objects import EMPTY, Claim, Service, key_of
from labkit.cluster.swarm.overlays import network_id
from labkit.cluster.swarm.ports import is_ingress, publish
from labkit.cluster.swarm.specs import is_job, mode_of
from labkit.cluster.swarm.updater import rolled_back


def create_service(
    view: View, identifier: str, spec: Json, now: float, login: Json | None = None
) -> list[Write]:
    """Return the writes that create a service and claim its name and ports.

    `login` holds the registry credentials for pulling its image.
    """
    spec = _normalize(view, spec)
    check_service(view, spec)
    service = Service(
        identifier, spec, login=login or EMPTY, iterated_at=now, created_at=now, updated_at=now
    )
    name = service.name.lower()  # it is a DNS name, so case does not count
    claim = Claim(f"service:{name}", key_of(service))
    names = (stored.value.name.lower() for stored in view.every("services"))
    if view.get(key_of(claim)) is not None or name in names:
        raise exists("service", service.name)
    endpoint, writes = _endpoint(view, service)
    service = replace(service, endpoint=endpoint)
    return [Write(key_of(service), service, NEW), Write(key_of(claim), claim, NEW), *writes]


def update_service(
    view: View,
    found: Object,
    version: int,
    spec: Json,
    now: float,
    *,
    rollback: bool = False,
    login: Json | None = None,
    login_from: str = "",
) -> list[Write]:
    """Return the writes that update a service's spec or, with `rollback`, restore the previous one.

    Without a new `login`, the credentials of `login_from` (spec or previous-spec) are kept.
    """
    service: Service = found.value
    if found.revision != version:
        raise out_of_sequence()
    if rollback:
        new = _roll_back(service, now)
    else:
        new = _with_new_spec(view, found, _normalize(view, spec), now)
        new = replace(new, login=_login(service, login_from) if login is None else login)
    if is_job(new.spec):
        new = replace(new, iteration=service.iteration + 1, iterated_at=now)
    endpoint, writes = _endpoint(view, new)
    return [Write(found.key, replace(new, endpoint=endpoint), found.revision), *writes]


def _login(service: Service, source: str) -> Json:
    """Return the registry credentials from the given source. Raises InvalidParameter if it is
    missing.
    """
    if source in ("", "spec"):
        return service.login
    if source != "previous-spec":
        raise invalid(f"unsupported registryAuthFrom value: {source}")
    if not service.previous_spec:
        raise precondition(f"service {service.id} does not have a previous spec")
    return service.previous_login


def _roll_back(service: Service, now: float) -> Service:
    if not service.previous_spec:
        raise precondition(f"service {service.id} does not have a previous spec")
    changes: dict[str, Any] = rolled_back(service, now, "manually requested rollback")
    return replace(
        service,
        **changes,
        previous_spec=service.spec,
        previous_spec_version=service.spec_version,
        previous_login=service.login,
        updated_at=now,
    )


def _with_new_spec(view: View, stored: Object, spec: Json, now: float) -> Service:
    service: Service = stored.value
    check_service(view, spec)
    if spec["Name"] != service.name:
        raise unsupported("renaming services is not supported")
    if mode_of(spec) != mode_of(service.spec):
        raise unsupported("service mode change is not allowed")
    return replace(
        service,
        spec=spec,
        # A past revision, so no other spec has this version.
        spec_version=stored.revision,
        previous_spec=service.spec,
        previous_spec_version=service.spec_version,
        previous_login=service.login,
        round=service.round + 1,
        update=EMPTY,
        updated_at=now,
    )


def remove_service(view: View, found: Object) -> list[Write]:
    """Return the writes that delete a service and its claims; the orchestrator removes
    its tasks.
    """
    owner = found.key
    claims = [stored for stored in view.every("claims") if stored.value.owner == owner]
    return [Write(stored.key, None, stored.revision) for stored in (found, *claims)]


def _normalize(view: View, spec: Json) -> Json:
    """Default the mode to one replica and resolve network names to IDs. Raises NotFound."""
    mode = {name: value for name, value in (spec.get("Mode") or EMPTY).items() if value is not None}
    if not mode or mode == {"Replicated": {}}:
        mode = {"Replicated": {"Replicas": 1}}
    if "ReplicatedJob" in mode:  # Docker's client reads both counts without a check
        job = {name: count for name, count in mode["ReplicatedJob"].items() if count is not None}
        at_once = job.get("MaxConcurrent", 1)
        mode["ReplicatedJob"] = {"MaxConcurrent": at_once, "TotalCompletions": at_once, **job}
    template = spec.get("TaskTemplate") or EMPTY
    if template.get("Networks"):
        networks = [
            {**item, "Target": network_id(view, str(item.get("Target") or ""))}
            for item in template["Networks"]
        ]
        spec = {**spec, "TaskTemplate": {**template, "Networks": networks}}
    return {**spec, "Mode": mode}


def _endpoint(view: View, service: Service) -> tuple[Json, list[Write]]:
    _check_publish_modes(view, service)
    published = publish(view, service)
    for port in published.taken:
        number, protocol = port["PublishedPort"], port.get("Protocol") or "tcp"
        claim = view.value(f"claims/port:{protocol}:{number}")
        other = view.value(claim.owner) if claim is not None else None
        name, key = (other.name, other.id) if other is not None else ("", "")
        raise invalid(
            f"port '{number}' is already in use by service '{name}' ({key}) as an ingress port"
        )
    return published.endpoint, published.writes


def _check_publish_modes(view: View, service: Service) -> None:
    """Refuse a port that another service publishes in the other mode, ingress or host."""

    def ports_of(owner: Service) -> set[tuple[str, int, bool]]:
        return {
            (port.get("Protocol") or "tcp", port["PublishedPort"], is_ingress(port))
            for port in (owner.spec.get("EndpointSpec") or EMPTY).get("Ports") or ()
            if port.get("PublishedPort")
        }

    for protocol, number, is_mesh in sorted(ports_of(service)):
        for stored in view.every("services"):
            other: Service = stored.value
            if other.id != service.id and (protocol, number, not is_mesh) in ports_of(other):
                mode = "a host-published" if is_mesh else "an ingress"
                raise invalid(
                    f"port '{number}' is already in use by service '{other.name}' ({other.id}) as "
                    f"{mode} port"
                )
