"""The labels that Compose puts on its containers."""

from __future__ import annotations

from labkit.base.types import JsonDict

PROJECT_LABEL = "com.docker.compose.project"
SERVICE_LABEL = "com.docker.compose.service"
ONE_OFF_LABEL = "com.docker.compose.oneoff"
_MAX_DEPENDENCIES = 64


def parse_dependencies(label: str) -> list[JsonDict]:
    """Parse Compose v2's label, such as `db:service_healthy:false,cache:service_started:true`."""
    dependencies = []
    for entry in filter(None, label.split(",", _MAX_DEPENDENCIES)[:_MAX_DEPENDENCIES]):
        service, _, rest = entry.partition(":")
        dependencies.append({"service": service, "condition": rest.partition(":")[0]})
    return dependencies
