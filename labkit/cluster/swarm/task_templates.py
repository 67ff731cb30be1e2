"""Short descriptions of a task template, by which views tell versions apart."""

from __future__ import annotations

import json
import zlib
from collections.abc import Mapping
from typing import Any


def template_image(template: Mapping[str, Any]) -> str:
    """Return the short name of a task template's image."""
    image = str((template.get("ContainerSpec") or {}).get("Image") or "")
    return image.partition("@")[0].removeprefix("docker.io/library/").removeprefix("docker.io/")


def template_version(template: Mapping[str, Any]) -> int:
    """Return a checksum that distinguishes the versions of a task template."""
    return zlib.crc32(json.dumps(template, sort_keys=True).encode())
