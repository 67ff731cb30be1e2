"""The labels and resource names of Compose v2.

Compose clients identify a project's objects only by these labels, so each can manage what another
created.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

# The Compose version whose behaviour is reproduced.
VERSION_TEXT = "2.36.2"

PROJECT = "com.docker.compose.project"
SERVICE = "com.docker.compose.service"
NUMBER = "com.docker.compose.container-number"
ONE_OFF = "com.docker.compose.oneoff"
SLUG = "com.docker.compose.slug"
CONFIG_HASH = "com.docker.compose.config-hash"
CONFIG_FILES = "com.docker.compose.project.config_files"
WORKING_DIR = "com.docker.compose.project.working_dir"
ENVIRONMENT_FILE = "com.docker.compose.project.environment_file"
DEPENDS_ON = "com.docker.compose.depends_on"
IMAGE = "com.docker.compose.image"
REPLACES = "com.docker.compose.replace"
NETWORK = "com.docker.compose.network"
VOLUME = "com.docker.compose.volume"
VERSION = "com.docker.compose.version"

_DIGITS_MAX = 10
_INTERIM = re.compile(r"[0-9a-f]{12}_")


def is_interim(name: str) -> bool:
    """Return whether `name` is the temporary name that a container has while it is recreated."""
    return _INTERIM.match(name) is not None


def project_filter(project: str, *more: str) -> dict[str, dict[str, bool]]:
    """Return the API filter for a project's objects. `more` are extra `label=value` pairs."""
    return {"label": {f"{PROJECT}={project}": True, **dict.fromkeys(more, True)}}


def member_filter(project: str) -> dict[str, dict[str, bool]]:
    """Return the API filter for the containers that a Compose client created for a project.

    The project label is not enough: images built for the project have it too, and so does any
    container run from them.
    """
    return project_filter(project, CONFIG_HASH)


def number_of(label: str) -> int:
    """Parse a container-number label. Returns 0 if it is invalid."""
    return int(label) if label.isdecimal() and len(label) < _DIGITS_MAX else 0


class Naming:
    """The naming scheme of a project's containers and images; that of Compose v1 if
    `compatible`.
    """

    def __init__(self, project: str, *, compatible: bool = False) -> None:
        self.project = project
        self.separator = "_" if compatible else "-"

    def container(self, service: Mapping[str, Any], name: str, number: int) -> str:
        """Return a container's name: `shop-web-1`, or the service's `container_name`."""
        explicit = service.get("container_name")
        return str(explicit) if explicit else self.separator.join((self.project, name, str(number)))

    def image(self, service: Mapping[str, Any], name: str) -> str:
        """Return the service's `image`, or else a name made from the project and service names."""
        explicit = service.get("image")
        return str(explicit) if explicit else self.separator.join((self.project, name))

    def short(self, container: str) -> str:
        """Return a container's name without the project prefix, as logs show it."""
        return container.removeprefix(self.project + self.separator)
