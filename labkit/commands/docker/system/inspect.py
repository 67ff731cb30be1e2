"""The `inspect` commands, which print the API's JSON or a template rendered from it."""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Any

from labkit.base.errors import CommandError, LabkitError
from labkit.base.go.template import (
    Template,
    TemplateError,
    TemplateSyntaxError,
    go_json,
    parse,
    render,
)
from labkit.client.errors import ConnectFailed
from labkit.commands.docker.formatter.go_types import as_go

if TYPE_CHECKING:
    from labkit.commands.grammar.tree import Call


Fetch = Callable[[str], Any]


def _template(text: str) -> Template | None:
    """Parse a --format value; return None for plain JSON."""
    if text in ("", "json"):
        return None
    try:
        return parse(text)
    except TemplateSyntaxError as error:
        raise CommandError(f"template parsing error: {error}", 64) from None


def inspect_objects(call: Call, fetch: Fetch, references: Sequence[str] | None = None) -> int:
    """Fetch all references, print the objects that exist, then print the errors."""
    text = call.flags["format"]
    template = _template(text)
    objects: list[Any] = []
    lines: list[str] = []
    errors: list[LabkitError] = []
    for reference in references or call.args:
        try:
            value = fetch(reference)
        except LabkitError as error:
            errors.append(error)
            if isinstance(error, ConnectFailed):
                break
            continue
        if template is not None:
            try:
                lines.append(_evaluate(template, value))
            except TemplateError as error:
                errors.append(CommandError(f"template parsing error: {error}"))
                break
        else:
            objects.append(value)
    if text == "json":
        call.surface.out(go_json(objects) + "\n")
    else:
        _print(call, template is None, objects, lines)
    for failure in errors:
        call.surface.err(getattr(failure, "sentence", failure.message) + "\n")
    if errors and errors[0].hint:
        call.surface.hint(errors[0].hint)
    return 1 if errors else 0


def _evaluate(template: Template, value: Any) -> str:
    """Render the template on the Go types, falling back to the raw JSON.

    In the JSON every missing key is an error, and that error is the one shown.
    """
    try:
        return render(template, as_go(value))
    except TemplateError:
        return render(template, value)


def _print(call: Call, as_list: bool, objects: list[Any], lines: list[str]) -> None:
    if as_list:
        text = json.dumps(objects, indent=4, ensure_ascii=False) if objects else "[]"
        call.surface.out(text + "\n")
    elif lines:
        call.surface.out("\n".join(lines) + "\n")
    else:
        call.surface.out("\n")


def _getter(call: Call, path: str, **query: Any) -> Fetch:
    def fetch(reference: str) -> Any:
        return call.client.request("GET", path.format(reference), query=query).json()

    return fetch


def containers(call: Call) -> int:
    """Show the details of containers."""
    return inspect_objects(call, _getter(call, "/containers/{}/json", size=call.flags["size"]))


def images(call: Call) -> int:
    """Show the details of images."""
    return inspect_objects(
        call, _getter(call, "/images/{}/json", platform=call.flags["platform"] or None)
    )


def networks(call: Call) -> int:
    """Show the details of networks."""
    query = {"verbose": "true" if call.flags["verbose"] else None}
    return inspect_objects(call, _getter(call, "/networks/{}", **query))


def volumes(call: Call) -> int:
    """Show the details of volumes."""
    return inspect_objects(call, _getter(call, "/volumes/{}"))


_KINDS = {
    "container": "/containers/{}/json",
    "image": "/images/{}/json",
    "network": "/networks/{}",
    "volume": "/volumes/{}",
    "service": "/services/{}",
    "task": "/tasks/{}",
    "node": "/nodes/{}",
    "secret": "/secrets/{}",
    "config": "/configs/{}",
    "plugin": "/plugins/{}/json",
}
# Kinds that only a Swarm manager serves; other engines are not queried for them.
_MANAGERS = ("/services", "/tasks", "/nodes", "/secrets", "/configs")
# Kinds that an engine may not support; a failure counts as "no such object".
_OPTIONAL = "/plugins"


_KIND_LIST = (
    '"config", "container", "image", "network", "node", "plugin", "secret", "service", '
    '"task", "volume"'
)


def any_object(call: Call) -> int:
    """Show the details of any object by name, trying containers, images, networks, then volumes."""
    kind = call.flags["type"]
    if call.flags.given("type") and not kind:
        raise CommandError(f"type is empty: must be one of {_KIND_LIST}")
    if kind and kind not in _KINDS:
        raise CommandError(f'unknown type: "{kind}": must be one of {_KIND_LIST}')
    paths = [_KINDS[kind]] if kind else list(_KINDS.values())

    def fetch(reference: str) -> Any:
        is_manager = False
        for path in paths:
            if path.startswith(_MANAGERS[0]) and not kind:
                swarm = call.client.request("GET", "/info").json().get("Swarm") or {}
                is_manager = bool(swarm.get("ControlAvailable"))
            if path.startswith(_MANAGERS) and not kind and not is_manager:
                continue
            is_container = path.startswith("/containers")
            query = {"size": call.flags["size"] and is_container}
            if path.startswith("/services"):
                query["insertDefaults"] = True
            try:
                obj = call.client.request("GET", path.format(reference), query=query).json()
                if call.flags["size"] and not is_container:
                    kind_name = next(
                        name for name, kind_path in _KINDS.items() if kind_path == path
                    )
                    call.surface.err(f"WARNING: --size ignored for {kind_name}\n")
                return obj
            except LabkitError as error:
                status = getattr(error, "status", 0)
                if kind:
                    raise
                if status not in (404, 501) and not path.startswith(_OPTIONAL):
                    raise
        raise CommandError(f"Error: No such object: {reference}")

    return inspect_objects(call, fetch)
