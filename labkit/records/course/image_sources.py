"""The mirror and the bundle that course.toml names as sources of the course's locked images."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urlsplit

from labkit.base.errors import InvalidParameter

_EXAMPLES = {
    "image_mirror": '"http://images.example.edu:5000"',
    "image_bundle": '"https://example.edu/images.tar", or an absolute path',
}


@dataclass(frozen=True, slots=True)
class ImageSources:
    """Where a class gets its images before Docker Hub is asked. Neither source is trusted."""

    mirror: str = ""
    """The base URL of a mirror of Docker Hub."""
    bundle: str = ""
    """The URL or absolute path of a bundle, in which `{arch}` stands for the architecture."""


def parse_sources(settings: Mapping[str, object], file: Path) -> ImageSources:
    """Return the sources among the settings of a course.toml. Raises InvalidParameter."""
    values = []
    for key, example in _EXAMPLES.items():
        value, problem = settings.get(key, ""), ""
        if not isinstance(value, str):
            problem = "must be text in quotes"
        elif value and not (key == "image_bundle" and value.startswith("/")):
            problem = url_problem(value)
        if problem:
            raise InvalidParameter(f"{file}: {key}: {problem}", hint=f"{key} = {example}")
        values.append(str(value))
    return ImageSources(*values)


def url_problem(url: str) -> str:
    """Return why a course cannot name this URL, or ""."""
    try:
        parts = urlsplit(url)
        if parts.scheme not in ("http", "https") or not parts.hostname or parts.port == 0:
            return "is not an http:// or https:// address"
    except ValueError as error:
        return f"is not a valid address: {error}"
    return "cannot hold a user name or password" if "@" in parts.netloc else ""
