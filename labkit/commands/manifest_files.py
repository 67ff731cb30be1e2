"""The reading of Kubernetes manifests from files, with kubectl's messages."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import yaml

from labkit.base.errors import CommandError
from labkit.base.files.text_files import decode, describe_yaml_error, read_bytes
from labkit.base.files.trees import paths_below
from labkit.base.files.yaml_loader import load_documents
from labkit.base.types import JsonDict

KUSTOMIZATIONS = ("kustomization.yaml", "kustomization.yml", "Kustomization")
_EXTENSIONS = (".json", ".yaml", ".yml")
_METADATA_TYPES = {"name": str, "namespace": str, "labels": dict, "annotations": dict}
_TYPE_NAMES = {dict: "a map", list: "a list", str: "a string", bool: "a boolean"}


def is_kustomization(directory: Path) -> bool:
    """Return whether a directory has a file that Kustomize builds."""
    return any((directory / name).is_file() for name in KUSTOMIZATIONS)


def read_path(path: Path, name: str, *, is_recursive: bool = False) -> Iterator[tuple[str, bytes]]:
    """Yield the name and content of a file, or of a directory's manifests. Raises CommandError."""
    if path.is_dir():
        entries = paths_below(path) if is_recursive else path.iterdir()
        for file in sorted(entries):
            if file.suffix in _EXTENSIONS and file.is_file():
                yield str(file), read_bytes(file)
        return
    try:
        yield name, read_bytes(path, name)
    except FileNotFoundError:
        raise CommandError(f'error: the path "{name}" does not exist') from None
    except OSError as error:
        raise CommandError(f"error: open {name}: {error.strerror}") from None


def read_yaml(data: bytes, source: str) -> Iterator[dict[str, Any]]:
    """Yield each manifest in a YAML stream. Raises CommandError with the line number."""
    text = decode(data, source)
    try:
        for value in load_documents(text):
            if not isinstance(value, dict) or not value.get("kind"):
                raise CommandError(
                    f'error: error validating "{source}": error validating data: [apiVersion not '
                    "set, kind not set]; if you choose to ignore these errors, turn validation off "
                    "with --validate=false"
                )
            yield value
    except yaml.YAMLError as error:
        raise CommandError(
            f"error: error parsing {source}: error converting YAML to JSON: yaml: "
            f"{describe_yaml_error(error, text)}"
        ) from None


def objects_in(value: Any, source: str) -> Iterator[JsonDict]:
    """Yield a manifest, or the items of a List, after checking the fields that the client reads."""

    def check(field: str, content: Any, expected: type) -> None:
        if content is not None and not isinstance(content, expected):
            actual = _TYPE_NAMES.get(type(content), "a number")
            raise CommandError(
                f'error: error validating "{source}": {field} must be {_TYPE_NAMES[expected]}, '
                f"not {actual}",
                hint="put the value in quotes"
                if expected is str and not isinstance(content, dict | list)
                else "check its indentation, and any dash or colon in it",
            )

    check("an item", "" if value is None else value, dict)
    for field in ("apiVersion", "kind"):
        check(field, value.get(field), str)
    if (value.get("kind") or "").endswith("List") and "items" in value:
        check("items", value["items"], list)
        for item in value["items"] or ():
            yield from objects_in(item, source)
        return
    check("metadata", value.get("metadata"), dict)
    metadata = value.get("metadata") or {}
    for field, expected in _METADATA_TYPES.items():
        check(f"metadata.{field}", metadata.get(field), expected)
    yield {**value, "metadata": metadata} if "metadata" in value else value
