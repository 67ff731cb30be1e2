"""Reading of a project's current state from the engine, as input for the planner."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any

from labkit.commands.compose import labels
from labkit.commands.compose.planning.plan import Container, State

if TYPE_CHECKING:
    from labkit.client import Client


def observe(client: Client, project: str, *, volumes: bool = True) -> State:
    """Return the containers of `project`, all networks and, if `volumes` is true, all volumes."""
    networks = {
        str(network["Name"]): (str(network["Id"]), _hash(network))
        for network in client.json("GET", "/networks")
    }
    volume_rows = (client.json("GET", "/volumes").get("Volumes") or []) if volumes else []
    return State(
        containers=tuple(containers_of(client, project)),
        networks=networks,
        volumes={str(volume["Name"]): _hash(volume) for volume in volume_rows},
    )


def _hash(item: Mapping[str, Any]) -> str:
    return str((item.get("Labels") or {}).get(labels.CONFIG_HASH, ""))


def containers_of(
    client: Client, project: str, services: Sequence[str] = (), *, one_off: bool = True
) -> list[Container]:
    """Return the project's containers, running or not, sorted by service and number."""
    query = {"all": True, "filters": labels.member_filter(project)}
    containers = [
        read_container(row) for row in client.json("GET", "/containers/json", query=query)
    ]
    selected = [
        container
        for container in containers
        if (not services or container.service in services) and (one_off or not container.is_one_off)
    ]
    return sorted(
        selected,
        key=lambda container: (
            container.service,
            container.is_one_off,
            container.number,
            container.name,
        ),
    )


def read_container(row: Mapping[str, Any]) -> Container:
    """Convert an entry of /containers/json to a `Container`."""
    row_labels: Mapping[str, str] = row.get("Labels") or {}
    names = [name.removeprefix("/") for name in row.get("Names") or [row["Id"]]]
    name = next((name for name in names if "/" not in name), names[0])
    networks = (row.get("NetworkSettings") or {}).get("Networks") or {}
    return Container(
        id=str(row["Id"]),
        name=name,
        service=row_labels.get(labels.SERVICE, ""),
        number=labels.number_of(row_labels.get(labels.NUMBER, "")),
        state=str(row.get("State") or ""),
        config_hash=row_labels.get(labels.CONFIG_HASH, ""),
        image=row_labels.get(labels.IMAGE) or str(row.get("ImageID") or ""),
        networks={
            key: str((endpoint or {}).get("NetworkID") or "") for key, endpoint in networks.items()
        },
        network_mode=str((row.get("HostConfig") or {}).get("NetworkMode") or ""),
        is_one_off=row_labels.get(labels.ONE_OFF, "").lower() == "true",
        is_interim=labels.is_interim(name),
        mounts=tuple(row.get("Mounts") or ()),
        depends_on=tuple(
            entry.partition(":")[0]
            for entry in row_labels.get(labels.DEPENDS_ON, "").split(",")
            if entry
        ),
    )
