"""Rendering of a project for `docker compose config`, and the hashes that detect changes."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping
from typing import Any, Literal

from labkit.base.types import JsonDict
from labkit.commands.compose_file.collection_kinds import apply_output_format
from labkit.commands.compose_file.document import resolve_scalar
from labkit.commands.compose_file.model import Project
from labkit.commands.compose_file.schema import SECTIONS, SERVICE

Form = Literal["yaml", "json"]

_STR = "tag:yaml.org,2002:str"
_OLD_FLAGS = ("y", "n", "yes", "no", "on", "off")  # booleans of YAML 1.1
_UNHASHED = ("build", "pull_policy", "scale", "depends_on", "profiles")
# Fields that Go prints in JSON, because omitempty ignores structs, but omits from YAML.
# Each is a section and a path within one of its entries; elsewhere, such a key is a user's name.
_JSON_ONLY = (
    ("networks", "ipam"),
    ("services", "command"),
    ("services", "entrypoint"),
    ("services", "deploy", "placement"),
    ("services", "deploy", "resources"),
)


def render(project: Project, format: Form = "yaml") -> str:  # noqa: A002
    """Return the output of `docker compose config`: one file that defines the same project.

    Dollar signs are doubled, so that loading it again substitutes nothing.
    """
    model: JsonDict = {"name": project.name}
    for section in SECTIONS:
        entries: dict[str, JsonDict] = getattr(project, section)
        if entries or section == "services":
            model[section] = entries
    model = escaped(model | project.extensions)
    for service in model["services"].values():
        for mount in service.get("volumes", ()):
            if mount.get("bind", {}).get("create_host_path"):  # the default, which Compose omits
                del mount["bind"]["create_host_path"]
    return render_model(model, format)


def render_model(model: JsonDict, format: Form) -> str:  # noqa: A002
    """Serialise a Compose model as Go does. `format` is `yaml` or `json`."""
    if format == "json":
        stripped = {name: _without_extensions(value) for name, value in model.items()}
        return _go_json(stripped, indent=2) + "\n"
    return _yaml(_without_empty(model))


def escaped(value: Any) -> Any:
    """Return `value` with dollar signs doubled, so that interpolation leaves it unchanged."""
    if isinstance(value, str):
        return value.replace("$", "$$")
    if isinstance(value, dict):
        return {name: escaped(child) for name, child in value.items()}
    if isinstance(value, list):
        return [escaped(child) for child in value]
    return value


def _without_extensions(value: Any) -> Any:
    """Remove `x-` fields, which the JSON form has only at the top level."""
    if isinstance(value, dict):
        entries = {name: child for name, child in value.items() if not name.startswith("x-")}
        return {name: _without_extensions(child) for name, child in entries.items()}
    return value


def _without_empty(value: Any, path: tuple[str, ...] = ()) -> Any:
    if not isinstance(value, dict):
        return value
    kept = {}
    for name, child in value.items():
        field = (*path[:1], *path[2:], name)
        is_json_only = len(path) >= 2 and field in _JSON_ONLY
        if child not in (None, {}) or not is_json_only:
            kept[name] = _without_empty(child, (*path, name))
    return kept


def _go_json(value: Any, **options: Any) -> str:
    """Serialise JSON as Go does, with HTML-sensitive characters escaped."""
    text = json.dumps(value, ensure_ascii=False, **options)
    for character in "<>&\u2028\u2029":
        text = text.replace(character, f"\\u{ord(character):04x}")
    return text


def _yaml(model: JsonDict) -> str:
    """Serialise YAML in the layout of Go's encoder."""
    import yaml

    class Dumper(yaml.SafeDumper):
        """A dumper that indents lists and never writes aliases."""

        def ignore_aliases(self, data: Any) -> bool:  # noqa: ARG002
            return True

        def increase_indent(self, flow: bool = False, indentless: bool = False) -> None:  # noqa: ARG002
            super().increase_indent(flow, False)

    def text(dumper: yaml.SafeDumper, value: str) -> yaml.ScalarNode:
        style = None
        if "\n" in value:
            style = "|"
        elif value.lower() in _OLD_FLAGS or not isinstance(resolve_scalar(value), str):
            style = '"'
        return dumper.represent_scalar(_STR, value, style=style)

    Dumper.add_representer(str, text)
    return str(yaml.dump(model, Dumper=Dumper, sort_keys=False, allow_unicode=True, width=1 << 30))


def image_of(project: Project, service: str) -> str:
    """Return a service's image name: its `image`, or the default name of its build."""
    return str(project.services[service].get("image") or f"{project.name}-{service}")


def profiles_of(project: Project) -> list[str]:
    """Return the sorted profiles of all services."""
    services = [*project.services.values(), *project.disabled.values()]
    return sorted({profile for service in services for profile in service.get("profiles", ())})


def service_hash(service: Mapping[str, Any]) -> str:
    """Return a digest that changes exactly when a service's containers must be recreated.

    Scale, build, pull policy and dependencies do not affect a container and are excluded. The
    digest equals the label that Docker Compose v2 sets, so each recognises whether the other's
    containers are up to date. Source: docker/compose, pkg/compose/hash.go and its golden values.
    """
    hashed: JsonDict = {name: value for name, value in service.items() if name not in _UNHASHED}
    if isinstance(hashed.get("deploy"), dict):
        hashed["deploy"] = {
            name: setting for name, setting in hashed["deploy"].items() if name != "replicas"
        }
    return _digest(apply_output_format(hashed, SERVICE))


def object_hash(section: Literal["networks", "volumes"], entry: Mapping[str, Any]) -> str:
    """Return the config hash that Docker Compose v2 sets on a network or volume."""
    implied = {"driver": "local"} if section == "volumes" else {}
    return _digest(apply_output_format(implied | dict(entry), SECTIONS[section].entry))


def _digest(value: Any) -> str:
    text = _go_json(_without_extensions(value), separators=(",", ":"))
    return hashlib.sha256(text.encode()).hexdigest()
