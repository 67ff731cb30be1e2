"""The `config` command: print the resolved project, or one aspect of it."""

from __future__ import annotations

import json
from dataclasses import replace
from typing import TYPE_CHECKING

from labkit.base.errors import CommandError
from labkit.commands.compose.convert import desired_state
from labkit.commands.compose.invocation import check_services
from labkit.commands.compose_file import (
    Form,
    load_uninterpolated,
    profiles_of,
    render,
    render_model,
    variables,
    without_unused,
)
from labkit.commands.docker.options.reference import parse_image_name
from labkit.commands.docker.registry.credentials import auth_header
from labkit.commands.grammar.formatting import tabulate

if TYPE_CHECKING:
    from labkit.commands.compose.invocation import ComposeCall


def config(call: ComposeCall) -> int:
    """Write the resolved configuration to standard output or to a file."""
    text = _render_config(call)
    if call.flags["quiet"]:
        return 0
    if not call.flags["output"]:
        call.surface.out(text)
        return 0
    if call.skips(f"File {call.flags['output']}"):
        return 0
    try:
        (call.cwd / call.flags["output"]).write_text(text, encoding="utf-8")
    except OSError as error:
        reason = (error.strerror or str(error)).lower()
        raise CommandError(f"open {call.flags['output']}: {reason}") from None
    return 0


def _render_config(call: ComposeCall) -> str:
    flags = call.flags
    if flags["format"] not in ("", "yaml", "json"):
        raise CommandError(f'unsupported format "{flags["format"]}"', hint="yaml or json")
    form: Form = "json" if flags["format"] == "json" else "yaml"
    if flags["variables"]:
        return _variables(call)
    if flags["no-interpolate"]:
        return render_model(call.read(load_uninterpolated), form)
    lines = _aspect_lines(call)
    if flags["lock-image-digests"] or flags["resolve-image-digests"]:
        return _with_digests(call, form)
    if lines is None:
        project = call.project(call.args)
        return render(project if call.options["all-resources"] else without_unused(project), form)
    return "".join(f"{line}\n" for line in lines)


def _with_digests(call: ComposeCall, form: Form) -> str:
    """Render the project with each image pinned to the digest that its tag has now."""
    project = call.project(call.args)
    services = {name: dict(service) for name, service in project.services.items()}
    for service in services.values():
        image = str(service.get("image") or "")
        if image and "@" not in image:
            domain = parse_image_name(image).domain
            path = f"/distribution/{image}/json"
            manifest = call.client.request(
                "GET", path, headers=auth_header(domain, call.selection)
            ).json()
            service["image"] = f"{image}@{manifest['Descriptor']['digest']}"
    if call.flags["lock-image-digests"]:
        images = {
            name: {"image": spec["image"]} for name, spec in services.items() if "image" in spec
        }
        return render_model({"services": images}, form)
    return render(without_unused(replace(project, services=services)), form)


def _aspect_lines(call: ComposeCall) -> list[str] | None:
    """Return the lines of the requested aspect (such as --services), or None if there is none."""
    flags = call.flags
    aspects = ("services", "volumes", "networks", "images", "profiles", "hash", "environment")
    aspect = next((name for name in aspects if flags[name]), None)
    if aspect is None:
        return None
    project = without_unused(call.project(call.args))
    if aspect in ("services", "volumes", "networks"):
        return list(getattr(project, aspect))
    if aspect == "images":
        naming = call.naming(project.name)
        return [naming.image(service, name) for name, service in project.services.items()]
    if aspect == "profiles":
        return profiles_of(project)
    if aspect == "hash":
        hashes = desired_state.hashes(project)
        names = list(hashes) if flags["hash"] == "*" else sorted(flags["hash"].split(","))
        check_services(names, hashes)
        return [f"{name} {hashes[name]}" for name in names]
    return [f"{name}={value}" for name, value in sorted(project.environment.items())]


def _variables(call: ComposeCall) -> str:
    used = variables(call.read(load_uninterpolated))
    if call.flags["format"] == "json":
        by_name = {
            name: {
                "Name": name,
                "DefaultValue": variable.default,
                "PresenceValue": variable.alternate,
                "Required": variable.is_required,
            }
            for name, variable in used.items()
        }
        return json.dumps(by_name, separators=(",", ":"), ensure_ascii=False) + "\n"
    rows = ["NAME\tREQUIRED\tDEFAULT VALUE\tALTERNATE VALUE"]
    for name, variable in sorted(used.items()):
        required = "true" if variable.is_required else "false"
        rows.append(f"{name}\t{required}\t{variable.default}\t{variable.alternate}")
    return tabulate("\n".join(rows), min_width=20) + "\n"
