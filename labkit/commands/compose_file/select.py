"""Selection of a project's services by profile and by the names on the command line."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace

from labkit.base.types import JsonDict
from labkit.commands.compose_file.consistency import check_services
from labkit.commands.compose_file.model import Project
from labkit.commands.compose_file.nodes import ComposeFileError, nearest
from labkit.commands.compose_file.schema import SECTIONS


def _enabled(service: JsonDict, profiles: Iterable[str]) -> bool:
    """Return whether these profiles enable a service. One without profiles is always enabled."""
    service_profiles = service.get("profiles")
    return (
        not service_profiles
        or "*" in profiles
        or any(profile in service_profiles for profile in profiles)
    )


def split_by_profile(
    services: Mapping[str, JsonDict], profiles: Iterable[str]
) -> tuple[dict[str, JsonDict], dict[str, JsonDict]]:
    """Return the services that these profiles enable, and the disabled ones."""
    enabled: dict[str, JsonDict] = {}
    disabled: dict[str, JsonDict] = {}
    for name, service in services.items():
        (enabled if _enabled(service, profiles) else disabled)[name] = service
    return enabled, disabled


def select(project: Project, names: Sequence[str], *, dependencies: bool = True) -> Project:
    """Return the project with only the named services and, by default, their dependencies.

    Naming a service enables its profiles. Empty `names` selects all. Raises ComposeFileError for an
    unknown name, and for a selected service whose env_file cannot be read.
    """
    selected = _select(project, names, dependencies=dependencies) if names else project
    for name in selected.services:
        if name in project.unread:
            raise project.unread[name]
    return selected


def _select(project: Project, names: Sequence[str], *, dependencies: bool) -> Project:
    all_services = {**project.services, **project.disabled}
    profiles = list(project.profiles)
    for name in names:
        if name not in all_services:
            raise ComposeFileError(f"no such service: {name}", advice=nearest(name, all_services))
        if name not in project.services:
            profiles += all_services[name].get("profiles", ())
    services, disabled = split_by_profile(all_services, profiles)
    if profiles != list(project.profiles):
        objects = {
            "networks": project.networks,
            "volumes": project.volumes,
            "secrets": project.secrets,
            "configs": project.configs,
        }
        check_services(services, disabled, objects, None)
    selected: dict[str, None] = {}
    pending = list(names)
    while pending:
        name = pending.pop()
        if name not in selected and name in services:
            selected[name] = None
            pending += services[name].get("depends_on", ()) if dependencies else ()
    return replace(
        project,
        services={name: service for name, service in services.items() if name in selected},
        disabled={name: service for name, service in all_services.items() if name not in selected},
        profiles=tuple(dict.fromkeys(profiles)),
    )


def without_unused(project: Project) -> Project:
    """Return the project without the networks, volumes, secrets and configs that no service uses.

    This is what `docker compose` prints and creates without `--all-resources`.
    """
    used: dict[str, set[str]] = {section: set() for section in SECTIONS}
    for service in project.services.values():
        used["networks"] |= set(service.get("networks") or ())
        used["volumes"] |= {
            mount["source"]
            for mount in service.get("volumes", ())
            if mount["type"] == "volume" and mount.get("source")
        }
        for section in ("secrets", "configs"):
            for parent in (service, service.get("build") or {}):
                used[section] |= {mount["source"] for mount in parent.get(section, ())}

    def used_entries(section: str) -> dict[str, JsonDict]:
        entries: dict[str, JsonDict] = getattr(project, section)
        return {name: entry for name, entry in entries.items() if name in used[section]}

    return replace(
        project,
        networks=used_entries("networks"),
        volumes=used_entries("volumes"),
        secrets=used_entries("secrets"),
        configs=used_entries("configs"),
    )
