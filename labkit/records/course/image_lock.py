"""A course's image lock: the version and digest behind each image name that its cells use."""

from __future__ import annotations

import json
import tomllib
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from pathlib import Path

from labkit.base.dockerapi.image_reference import Reference, parse
from labkit.base.errors import CommandError, InvalidParameter
from labkit.base.files.text_files import read_text
from labkit.records.course.course_directory import builtin_course, course_settings

LOCK_NAME = "images.lock"
_FIELDS = {"version": str, "digest": str, "size": int, "install": str}
_HEADER = (
    "# The image behind each name that the course uses. `labkit images lock` renews this file.\n"
)


@dataclass(frozen=True, slots=True)
class LockedImage:
    """One entry of a lock."""

    name: str
    """The name that cells use, with its tag: `python:slim`."""
    version: str
    """The tag of the exact release: `3.15.0-slim`."""
    digest: str
    """The digest of the image index, which covers every platform."""
    size: int = 0
    """The compressed size in bytes, on the platform where the lock was written."""
    install: str = ""
    """A shell command that installs the packages that the course adds to this image."""

    @property
    def by_digest(self) -> Reference:
        return replace(parse(self.name), tag="", digest=self.digest)

    @property
    def by_version(self) -> Reference:
        return parse(self.name).with_tag(self.version)

    @property
    def version_tags(self) -> list[str]:
        """The tags that name this release: `3-slim`, `3.15-slim` and `3.15.0-slim`."""
        number, dash, variant = self.version.partition("-")
        fields = number.split(".")
        return [".".join(fields[: count + 1]) + dash + variant for count in range(len(fields))]


def course_lock() -> Path:
    """Return the lock that the course names, or else labkit's. Raises CommandError."""
    file, settings = course_settings()
    name = settings.get("image_lock")
    return file.parent / str(name) if name else builtin_course() / "notebooks" / LOCK_NAME


def lock_key(name: str) -> str:
    """Return the spelling of an image name in a lock: `redis:latest` for `docker.io/redis`."""
    return parse(name).with_default_tag().familiar


def find_locked(lock: Mapping[str, LockedImage], name: str) -> LockedImage | None:
    """Return the entry of that name, or else one of that version: `redis:latest` for `redis:8`."""
    if lock_key(name) in lock:
        return lock[lock_key(name)]
    reference = parse(name)
    for image in lock.values():
        if reference in map(parse(image.name).with_tag, image.version_tags):
            return image
    return None


def read_lock(path: Path) -> dict[str, LockedImage]:
    """Return a lock's entries by name. Raises CommandError."""
    try:
        tables = tomllib.loads(read_text(path))
        images = [_parse_entry(name, table) for name, table in tables.items()]
    except OSError as error:
        raise CommandError(f"cannot read the image lock {path}: {error.strerror}") from error
    except (ValueError, InvalidParameter) as error:
        raise CommandError(
            f"cannot read the image lock {path}: {error}",
            hint='an entry is a TOML table such as ["redis:7"], with a version and a digest',
        ) from error
    return {image.name: image for image in images}


def _parse_entry(name: str, table: object) -> LockedImage:
    if not isinstance(table, dict) or not {"version", "digest"} <= table.keys():
        raise ValueError(f"{name} needs a version and a digest")
    for key, value in table.items():
        if key not in _FIELDS:
            raise ValueError(f"{name} has the unknown key {key}")
        if not isinstance(value, _FIELDS[key]):
            raise ValueError(f"the {key} of {name} must be of type {_FIELDS[key].__name__}")
    image = LockedImage(lock_key(name), **table)
    parse(f"{parse(name).name}:{image.version}@{image.digest}")  # validates both fields
    return image


def format_lock(images: Iterable[LockedImage]) -> str:
    """Return the text of a lock."""
    text = _HEADER
    for image in sorted(images, key=lambda image: image.name):
        text += f'\n["{image.name}"]\n'
        for key in _FIELDS:
            value = getattr(image, key)
            if value:
                text += f"{key} = {json.dumps(value, ensure_ascii=False)}\n"
    return text
