"""The services in a project's Compose files. An engine knows only those that have a container."""

from __future__ import annotations

from pathlib import Path

from labkit.base.errors import LabkitError
from labkit.base.files.text_files import read_text
from labkit.client.diagnosis.docker_facts import Container, Definition

_FILES_MAX = 8
_BYTES_MAX = 256 * 1024


def read_definitions(container: Container) -> dict[str, Definition]:
    """Return the services in the files that a container's label names, or none if uncertain."""
    import yaml

    from labkit.base.files.yaml_loader import load_document

    definitions: dict[str, Definition] = {}
    label = container.label("com.docker.compose.project.config_files")
    for path in map(Path, label.split(",", _FILES_MAX)):
        try:
            # An image can set the label too, so it may name a pipe or a huge file.
            if not path.is_file() or not 0 < path.stat().st_size <= _BYTES_MAX:
                return {}
            document = load_document(read_text(path))
        except (OSError, ValueError, LabkitError, yaml.YAMLError):
            return {}
        services = document.get("services", {}) if isinstance(document, dict) else None
        if not isinstance(services, dict) or "include" in document:
            return {}
        for name, service in services.items():
            has_profile = isinstance(service, dict) and bool(service.get("profiles"))
            if has_profile or str(name).lower() not in definitions:
                definitions[str(name).lower()] = Definition(str(name), path.name, has_profile)
    return definitions
