"""Legacy `--link` on the default bridge: aliases and environment variables of linked containers.

On user-defined networks the embedded DNS server handles links. Reference: Docker's "Legacy
container links", "Environment variables".
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import TYPE_CHECKING, NamedTuple

from labkit.base.errors import NotFound
from labkit.host.engine.model.container import Container, Definition
from labkit.host.engine.networks.port_bindings import exposed_ports

if TYPE_CHECKING:
    from labkit.host.engine.core.container_table import ContainerTable
    from labkit.host.engine.networks.table import NetworkTable


class Link(NamedTuple):
    """A linked container and its alias. The address is empty while it is not running."""

    other: Container
    alias: str
    address: str


def linked(
    containers: ContainerTable, networks: NetworkTable, definition: Definition
) -> Iterator[Link]:
    """Yield a container's links. Raises NotFound if a linked container no longer exists."""
    if definition.host.network_mode not in ("", "default", "bridge"):
        return
    for entry in definition.host.links or ():
        target, _, alias = entry.partition(":")
        other = containers.find(target)
        endpoint = networks.endpoints_of(other.id).get("bridge")
        live = endpoint.live if endpoint is not None else None
        yield Link(other, alias.rpartition("/")[2] or other.name, str(live.v4) if live else "")


def with_link_variables(
    containers: ContainerTable, networks: NetworkTable, definition: Definition
) -> Definition:
    """Return the definition with its links' variables placed before the container's own."""
    if not definition.host.links:
        return definition
    variables: list[str] = []
    try:
        name = containers.find(definition.id).name
        for link in linked(containers, networks, definition):
            variables += _variables(link, name)
    except NotFound:
        return definition  # the start reports the missing container
    config = replace(definition.config, env=(*variables, *(definition.config.env or ())))
    return replace(definition, config=config)


def _variables(link: Link, name: str) -> Iterator[str]:
    other, alias, address = link
    prefix = alias.upper().replace("-", "_")
    ports = sorted(exposed_ports(other.config.exposed_ports))
    if ports:
        port, protocol = ports[0]
        yield f"{prefix}_PORT={protocol}://{address}:{port}"
    for port, protocol in ports:
        port_prefix = f"{prefix}_PORT_{port}_{protocol.upper()}"
        yield f"{port_prefix}={protocol}://{address}:{port}"
        yield f"{port_prefix}_ADDR={address}"
        yield f"{port_prefix}_PORT={port}"
        yield f"{port_prefix}_PROTO={protocol}"
    yield f"{prefix}_NAME=/{name}/{alias}"
    for entry in other.config.env or ():
        # Docker leaves these two out, as irrelevant to a linked container (daemon/links).
        if "=" in entry and entry.partition("=")[0] not in ("HOME", "PATH"):
            yield f"{prefix}_ENV_{entry}"
