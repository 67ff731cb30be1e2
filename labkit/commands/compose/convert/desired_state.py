"""Conversion of a project to the desired state that the planner works towards."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence

from labkit.base.errors import CommandError
from labkit.base.types import JsonDict
from labkit.commands.compose.convert.container import networks_by_priority
from labkit.commands.compose.convert.host_config import joined_service
from labkit.commands.compose.labels import Naming
from labkit.commands.compose.planning.plan import STARTED, Container, Dependency, ServiceGoal
from labkit.commands.compose_file import service_hash
from labkit.commands.compose_file.model import Project

_MAX_SCALE = 200
"""Compose starts every container at once; unlike a swarm it cannot leave some pending."""


def hashes(project: Project) -> dict[str, str]:
    """Return each service's configuration hash, which decides whether containers are outdated."""
    return {name: service_hash(service) for name, service in project.services.items()}


def joins(service: JsonDict) -> tuple[str, ...]:
    """Return the services whose IPC or PID namespace or volumes a service shares (not network)."""
    modes = [joined_service(service.get(key)) for key in ("ipc", "pid")]
    volumes = [
        str(source).partition(":")[0]
        for source in service.get("volumes_from") or ()
        if not str(source).startswith("container:")
    ]
    return tuple(dict.fromkeys(name for name in (*modes, *volumes) if name))


def scale_of(name: str, service: JsonDict, scales: Mapping[str, int]) -> int:
    """Return the number of containers that a service should have.

    Raises CommandError above the limit, and above one for a service with a container name.
    """
    replicas = (service.get("deploy") or {}).get("replicas")
    scale = scales.get(name, service.get("scale", 1 if replicas is None else replicas))
    if scale > _MAX_SCALE:
        raise CommandError(
            f'cannot scale service "{name}" to {scale}: a service has at most {_MAX_SCALE} '
            "containers in a lab",
            hint="check --scale, and `scale` or `deploy.replicas` in the compose file",
        )
    if scale > 1 and service.get("container_name"):
        raise CommandError(
            f'WARNING: The "{name}" service is using the custom container name '
            f'"{service["container_name"]}". Docker requires each container to have a unique name. '
            "Remove the custom name to scale the service"
        )
    return int(scale)


def service_goal(
    project: Project,
    name: str,
    naming: Naming,
    *,
    config_hash: str,
    image: str,
    scales: Mapping[str, int],
    recreate: str,
) -> ServiceGoal:
    """Return the desired state of one service. `image` is the id of the image it should run."""
    service = project.services[name]
    keys = [] if service.get("network_mode") else networks_by_priority(service)
    pattern = naming.container(service, name, 0)
    if not service.get("container_name"):
        pattern = pattern.removesuffix("0") + "{number}"
    return ServiceGoal(
        name=name,
        scale=scale_of(name, service, scales),
        config_hash=config_hash,
        image=image,
        networks=tuple(
            str(project.networks[key]["name"]) for key in keys if key in project.networks
        ),
        volumes=_volumes(project, service),
        depends_on={
            dependency: Dependency(
                condition=(spec or {}).get("condition") or STARTED,
                restart=bool((spec or {}).get("restart")),
                required=bool((spec or {}).get("required", True)),
            )
            for dependency, spec in (service.get("depends_on") or {}).items()
        },
        joins=joins(service),
        joins_network_of=joined_service(service.get("network_mode")),
        pattern=pattern,
        recreate=recreate,
    )


def _volumes(project: Project, service: JsonDict) -> tuple[str, ...]:
    """Return the engine names of the named volumes that a service mounts."""
    sources = [
        str(mount["source"])
        for mount in service.get("volumes") or ()
        if mount.get("type") == "volume" and mount.get("source")
    ]
    return tuple(str((project.volumes.get(key) or {}).get("name") or key) for key in sources)


def orphans(containers: Sequence[Container], known: Collection[str]) -> list[Container]:
    """Return containers of services that are no longer in the project, and exited one-off ones."""
    return [
        container
        for container in containers
        if (
            container.state in ("exited", "dead")
            if container.is_one_off
            else container.service not in known
        )
    ]
