"""ServiceSpec validation, with SwarmKit's messages where it has them.

The caller has already checked that the fields have the types of Docker's API.
"""

from __future__ import annotations

import re

from labkit.base.dockerapi.image_reference import parse as parse_reference
from labkit.base.dockerapi.port_limit import PUBLISHED_PORTS_MAX, TOO_MANY_PORTS
from labkit.base.errors import InvalidParameter
from labkit.base.types import Json
from labkit.cluster.control import View
from labkit.cluster.swarm.constraints import parse
from labkit.cluster.swarm.errors import invalid, unknown
from labkit.cluster.swarm.names import check_name
from labkit.cluster.swarm.objects import EMPTY, Task
from labkit.cluster.swarm.overlays import ingress_network
from labkit.cluster.swarm.specs import MAX_REPLICAS, mode_of
from labkit.cluster.swarm.templates import expand, render

_CPU_LEAST = 10**6
_MEMORY_LEAST = 4 << 20
_PORT_MAX = 65535
_MOUNT_TYPES = ("", "bind", "volume", "tmpfs", "npipe", "cluster", "image")


def check_service(view: View, spec: Json) -> None:
    """Validate a ServiceSpec. Raises InvalidParameter."""
    check_name(spec.get("Name") or "")
    template = spec.get("TaskTemplate") or EMPTY
    _check_container(view, template.get("ContainerSpec") or EMPTY)
    _check_resources(template.get("Resources") or EMPTY)
    _check_restart(template.get("RestartPolicy") or EMPTY)
    _check_placement(template.get("Placement") or EMPTY)
    for config in ("UpdateConfig", "RollbackConfig"):
        _check_rollout(spec.get(config) or EMPTY)
    _check_mode(spec)
    _check_templates(spec)
    _check_networks(view, template)
    _check_endpoint(spec.get("EndpointSpec") or EMPTY)


def _check_container(view: View, container: Json) -> None:
    if not container:
        raise invalid("TaskSpec: missing runtime")
    if not container.get("Image"):
        raise invalid("ContainerSpec: image reference must be provided")
    image = container["Image"]
    try:
        if not re.fullmatch(r"[0-9a-f]{64}", image):
            parse_reference(image)
    except InvalidParameter:
        raise invalid(f'ContainerSpec: "{image}" is not a valid repository/tag') from None
    if container.get("StopGracePeriod", 0) < 0:
        raise invalid("ContainerSpec: stop-grace-period cannot be negative")
    targets: set[str] = set()
    for mount in container.get("Mounts") or ():
        target = mount.get("Target")
        if not target:
            raise invalid("ContainerSpec: invalid mount target, must not be empty")
        if target in targets:
            raise invalid(f"ContainerSpec: duplicate mount point: {target}")
        targets.add(target)
        if mount.get("Type", "").lower() not in _MOUNT_TYPES:
            raise InvalidParameter(f'invalid MountType: "{mount["Type"]}"')
    health = container.get("Healthcheck") or EMPTY
    for name in ("Interval", "Timeout", "StartPeriod", "StartInterval"):
        if health.get(name) and health[name] < 10**6:
            raise invalid(f"ContainerSpec: {name} in HealthConfig cannot be less than 1ms")
    if health.get("Retries", 0) < 0:
        raise invalid("ContainerSpec: Retries in HealthConfig cannot be negative")
    for kind in ("Secret", "Config"):
        _check_files(view, kind, container.get(f"{kind}s") or ())


def _check_files(view: View, kind: str, references: list[Json] | tuple[()]) -> None:
    noun, plural = kind.lower(), f"{kind.lower()}s"
    targets: dict[str, str] = {}
    missing_names = []
    for reference in references:
        identifier, name = reference.get(f"{kind}ID"), reference.get(f"{kind}Name")
        if not identifier or not name:
            raise invalid(f"malformed {noun} reference")
        stored = view.value(f"{plural}/{identifier}")
        if stored is None or stored.spec["Name"] != name:
            missing_names.append(name)
        target = (reference.get("File") or EMPTY).get("Name")
        if target:
            if target in targets:
                raise invalid(
                    f"{noun} references '{targets[target]}' and '{name}' have a conflicting "
                    f"target: '{target}'"
                )
            targets[target] = name
        elif not reference.get("Runtime"):
            raise invalid(f"malformed file {noun} reference, invalid target file name provided")
    if missing_names:
        message = f"{noun} not found" if len(missing_names) == 1 else f"{plural} not found"
        raise invalid(f"{message}: {', '.join(missing_names)}")


def _check_resources(resources: Json) -> None:
    for section in ("Limits", "Reservations"):
        amounts = resources.get(section) or EMPTY
        cpus, memory = amounts.get("NanoCPUs") or 0, amounts.get("MemoryBytes") or 0
        if cpus and cpus < _CPU_LEAST:
            raise invalid(f"invalid cpu value {cpus / 1e9:g}: Must be at least 0.001")
        if memory and memory < _MEMORY_LEAST:
            raise invalid(f"invalid memory value {memory}: Must be at least 4MiB")


def _check_restart(policy: Json) -> None:
    condition = policy.get("Condition") or "any"
    if condition not in ("none", "on-failure", "any"):
        raise InvalidParameter(f'invalid RestartCondition: "{condition}"')
    for name, option in (("Delay", "restart-delay"), ("Window", "restart-window")):
        if policy.get(name, 0) < 0:
            raise invalid(f"TaskSpec: {option} cannot be negative")


def _check_placement(placement: Json) -> None:
    try:
        parse(tuple(placement.get("Constraints") or ()))
    except InvalidParameter as error:
        raise unknown(error.message) from None
    for preference in placement.get("Preferences") or ():
        if not (preference.get("Spread") or EMPTY).get("SpreadDescriptor"):
            raise invalid("a placement preference must name what to spread over")


def _check_rollout(config: Json) -> None:
    for name, option in (
        ("Delay", "update-delay"),
        ("Monitor", "update-monitor"),
        ("Parallelism", "update-parallelism"),
    ):
        if config.get(name, 0) < 0:
            raise invalid(f"TaskSpec: {option} cannot be negative")
    if not 0 <= config.get("MaxFailureRatio", 0) <= 1:
        raise invalid("TaskSpec: update-maxfailureratio cannot be less than 0 or bigger than 1")
    for name, allowed in (
        ("FailureAction", ("", "pause", "continue", "rollback")),
        ("Order", ("", "stop-first", "start-first")),
    ):
        if config.get(name, "") not in allowed:
            raise invalid(f'unrecognized update {name} "{config[name]}"')


def _check_mode(spec: Json) -> None:
    modes = spec.get("Mode") or EMPTY
    if len(modes) > 1:
        raise invalid("must specify only one service mode")
    if any(number < 0 for mode in modes.values() for number in mode.values()):
        raise invalid("Number of replicas must be non-negative")
    for mode in modes.values():
        for field, count in mode.items():
            if count > MAX_REPLICAS:
                raise invalid(
                    f"{field} is {count}, but a service has at most {MAX_REPLICAS} tasks in a lab"
                )
    if mode_of(spec).endswith("-job") and spec.get("UpdateConfig"):
        raise invalid("Jobs may not have an update config")


def _check_templates(spec: Json) -> None:
    """Expand the templates for an example task, so that a mistake fails the request."""
    task = Task(
        id="taskid",
        service_id="serviceid",
        service_name=spec["Name"],
        spec=spec["TaskTemplate"],
        spec_version=0,
        slot=1,
        service_labels=spec.get("Labels") or EMPTY,
    )
    try:
        expand(task, None, render)
    except InvalidParameter as error:
        raise invalid(f"expanding a template failed: {error.message}") from None


def _check_networks(view: View, template: Json) -> None:
    mesh = ingress_network(view)
    if mesh is not None and any(
        item.get("Target") == mesh.id for item in template.get("Networks") or ()
    ):
        raise invalid(
            f'Service cannot be explicitly attached to the ingress network "{mesh.spec["Name"]}"'
        )


def _check_endpoint(endpoint: Json) -> None:
    mode = endpoint.get("Mode") or "vip"
    if mode not in ("vip", "dnsrr"):
        raise invalid(f'invalid endpoint mode: "{mode}"')
    published: set[tuple[str, int]] = set()
    if len(endpoint.get("Ports") or ()) > PUBLISHED_PORTS_MAX:
        raise invalid(f"EndpointSpec: {TOO_MANY_PORTS}")
    for port in endpoint.get("Ports") or ():
        publish_mode, protocol = port.get("PublishMode") or "ingress", port.get("Protocol") or "tcp"
        if publish_mode not in ("ingress", "host") or protocol not in ("tcp", "udp", "sctp"):
            raise invalid(f"EndpointSpec: cannot publish a port as {publish_mode}/{protocol}")
        if mode == "dnsrr" and publish_mode == "ingress":
            raise invalid(
                "EndpointSpec: port published with ingress mode can't be used with dnsrr mode"
            )
        target, number = port.get("TargetPort") or 0, port.get("PublishedPort") or 0
        if not 0 < target <= _PORT_MAX or not 0 <= number <= _PORT_MAX:
            raise invalid(f"EndpointSpec: {number}:{target} is not a pair of ports")
        if number and (protocol, number) in published:
            raise invalid("EndpointSpec: duplicate published ports provided")
        published.add((protocol, number))
