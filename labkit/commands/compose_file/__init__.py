"""The Compose file loader, like compose-go: find, parse, merge and normalise files to a `Project`.

`locate` finds the files and collects the variables. `document` parses the text into nodes.
`assemble` interpolates variables, expands short syntax with `schema`, and merges the files.
`normalize` adds Compose's defaults, `select` applies the profiles, and `consistency` checks that
all references resolve.

Source: the Compose Specification, compose-spec.io.
"""

from __future__ import annotations

import re
from pathlib import Path

from labkit.base.types import JsonDict
from labkit.commands.compose_file.assemble import ProjectLoader
from labkit.commands.compose_file.collection_kinds import apply_output_format
from labkit.commands.compose_file.consistency import check_services
from labkit.commands.compose_file.interpolate import variables
from labkit.commands.compose_file.locate import ProjectLocation, locate
from labkit.commands.compose_file.model import Project, ProjectOptions
from labkit.commands.compose_file.nodes import ComposeFileError, Mark, Node, plain
from labkit.commands.compose_file.normalize import (
    normalize_objects,
    normalize_service,
    without_resets,
)
from labkit.commands.compose_file.render import (
    Form,
    image_of,
    object_hash,
    profiles_of,
    render,
    render_model,
    service_hash,
)
from labkit.commands.compose_file.schema import SECTIONS
from labkit.commands.compose_file.select import select, split_by_profile, without_unused

__all__ = [
    "ComposeFileError",
    "Form",
    "image_of",
    "load",
    "load_uninterpolated",
    "object_hash",
    "profiles_of",
    "render",
    "render_model",
    "select",
    "service_hash",
    "variables",
    "without_unused",
]
_PROJECT_NAME = re.compile(r"[a-z0-9][a-z0-9_-]*\Z")


def load(request: ProjectOptions) -> Project:
    """Load the project that the command-line options select.

    Raises ComposeFileError, with the position in the file if there is one.
    """
    location = locate(request)
    loader = ProjectLoader(location, stdin=request.stdin, cwd=request.cwd)
    name = _project_name(request, location, loader)
    location.environment["COMPOSE_PROJECT_NAME"] = name
    tree = without_resets(loader.project())
    return _build_project(request, location, tree, name)


def load_uninterpolated(request: ProjectOptions) -> JsonDict:
    """Return the merged files without interpolation, for `config --no-interpolate`.

    Defaults and checks that could depend on a variable are skipped.
    """
    location = locate(request)
    loader = ProjectLoader(location, stdin=request.stdin, cwd=request.cwd, raw=True)
    model: JsonDict = plain(without_resets(loader.project()))
    output: JsonDict = {
        "name": request.project_name or model.get("name") or _name_from_directory(location.folder)
    }
    for section, kind in SECTIONS.items():
        if section in model:
            output[section] = apply_output_format(model[section], kind)
    return output | {name: value for name, value in model.items() if name.startswith("x-")}


def _project_name(request: ProjectOptions, location: ProjectLocation, loader: ProjectLoader) -> str:
    """Return the project name: from `-p`, COMPOSE_PROJECT_NAME, `name:` or the directory."""
    explicit = request.project_name or location.environment.get("COMPOSE_PROJECT_NAME")
    if explicit:
        return _checked_name(explicit)
    name_node = loader.name()
    if name_node is not None and isinstance(name_node.value, str) and name_node.value:
        return _checked_name(name_node.value, name_node.mark)
    return _name_from_directory(location.folder)


def _build_project(
    request: ProjectOptions, location: ProjectLocation, tree: Node, name: str
) -> Project:
    nodes = tree.get("services")
    services: dict[str, JsonDict] = {}
    for key, node in nodes.items() if nodes else ():
        services[key] = normalize_service(key, plain(node), node, location)
    profiles = tuple(request.profiles) or tuple(
        profile.strip()
        for profile in location.environment.get("COMPOSE_PROFILES", "").split(",")
        if profile
    )
    enabled, disabled = split_by_profile(services, profiles)
    objects = {
        section: normalize_objects(section, tree.get(section), name, location)
        for section in SECTIONS
        if section != "services"
    }
    check_services(enabled, disabled, objects, nodes)
    return Project(
        name=name,
        working_dir=location.folder,
        files=tuple(Path(file) for file in location.files if file != "-"),
        env_files=tuple(str((request.cwd / file).absolute()) for file in request.env_files),
        services=dict(sorted(enabled.items())),
        disabled=dict(sorted(disabled.items())),
        profiles=profiles,
        environment=location.environment,
        warnings=tuple(location.warnings),
        unread=location.unread,
        extensions={key: plain(node) for key, node in tree.items() if key.startswith("x-")},
        **objects,
    )


def _normalize_name(text: str) -> str:
    return re.sub(r"[^-_a-z0-9]", "", text.lower()).lstrip("_-")


def _checked_name(name: str, mark: Mark | None = None) -> str:
    """Return `name` if it is valid, else raise. An explicit name is never changed silently."""
    if _PROJECT_NAME.match(name):
        return name
    suggestion = _normalize_name(name)
    raise ComposeFileError(
        f'invalid project name "{name}": must consist only of lowercase alphanumeric characters, '
        "hyphens, and underscores as well as start with a letter or number",
        mark,
        f"for example '{suggestion}'" if suggestion else "",
    )


def _name_from_directory(folder: Path) -> str:
    """Return the default project name: the directory's name without invalid characters."""
    name = _normalize_name(folder.name)
    if not name:
        raise ComposeFileError(
            "project name must not be empty",
            advice=f"'{folder}' gives no usable name: add 'name: …' to the file, or use -p NAME",
        )
    return name
