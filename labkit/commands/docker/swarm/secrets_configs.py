"""`secret` and `config`: create, ls, rm."""

from __future__ import annotations

import base64
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from labkit.base.errors import CommandError
from labkit.base.files.text_files import describe_bom, read_bytes, read_stream
from labkit.commands.docker.formatter.rows import ago, join_labels, natural_sort_key
from labkit.commands.docker.options.container import parse_key_values
from labkit.commands.docker.swarm.lookup import for_each_operand
from labkit.commands.docker.swarm.timestamps import seconds_of
from labkit.commands.grammar.formatting import ListingFormat, filters_of, show

if TYPE_CHECKING:
    from labkit.commands.grammar.tree import Call


_HEADINGS = {"ID": "ID", "Name": "NAME", "CreatedAt": "CREATED", "UpdatedAt": "UPDATED",
             "Labels": "LABELS"}  # fmt: skip
_SECRETS = ListingFormat(
    type_name="*secret.secretContext",
    headings={**_HEADINGS, "Driver": "DRIVER"},
    table="{{.ID}}\t{{.Name}}\t{{.Driver}}\t{{.CreatedAt}}\t{{.UpdatedAt}}",
)
_CONFIGS = ListingFormat(
    type_name="*config.configContext",
    headings=_HEADINGS,
    table="{{.ID}}\t{{.Name}}\t{{.CreatedAt}}\t{{.UpdatedAt}}",
)


def create_secret(call: Call) -> None:
    """Store a secret and print its id."""
    flags = call.flags
    if flags["driver"] and len(call.args) > 1:
        raise CommandError("When using secret driver secret data must be empty")
    if not flags["driver"] and len(call.args) < 2:
        raise CommandError("missing secret data: name a file, or - for stdin")
    _create(call, "secret", Driver={"Name": flags["driver"]} if flags["driver"] else None)


def create_config(call: Call) -> None:
    """Store a config and print its id."""
    _create(call, "config")


def _create(call: Call, kind: str, **extra: Any) -> None:
    body = {
        "Name": call.args[0],
        "Labels": parse_key_values(call.flags["label"]),
        **{name: value for name, value in extra.items() if value},
    }
    if len(call.args) > 1:
        body["Data"] = base64.b64encode(_read(call, kind, call.args[1])).decode()
    if call.flags["template-driver"]:
        body["Templating"] = {"Name": call.flags["template-driver"]}
    response = call.client.request("POST", f"/{kind}s/create", json=body).json()
    call.surface.out(f"{response['ID']}\n")


def _read(call: Call, kind: str, name: str) -> bytes:
    if name == "-":
        if call.surface.stdin is None:
            raise CommandError(f"stdin is not available here; give a file that contains the {kind}")
        return read_stream(call.surface.stdin, "stdin")
    try:
        data = read_bytes(call.cwd / name, name)
    except OSError as error:
        reason = (error.strerror or str(error)).lower()
        message = f"error reading from {name}: open {name}: {reason}"
        if kind == "config":
            message = f'Error reading content from "{name}": {message}'
        raise CommandError(message) from None
    encoding = describe_bom(data)
    if encoding:
        # Stored unchanged, as in Docker, but a password in this encoding would never match.
        call.surface.hint(
            f"{name} is encoded as {encoding}, and the {kind} stores those bytes unchanged"
        )
    return data


def _listing(call: Call, kind: str, view: ListingFormat) -> None:
    query = {"filters": filters_of(call.flags["filter"])}
    objects = call.client.request("GET", f"/{kind}s", query=query).json() or []
    objects.sort(key=lambda obj: natural_sort_key(obj["Spec"]["Name"]))
    rows = [_row(obj) for obj in objects]
    show(call.surface, view, rows, call.flags["format"], quiet=call.flags["quiet"])


def _row(obj: Mapping[str, Any]) -> dict[str, Any]:
    spec = obj["Spec"]
    labels: Mapping[str, str] = spec.get("Labels") or {}
    return {
        "ID": obj["ID"],
        "Name": spec["Name"],
        "Driver": (spec.get("Driver") or {}).get("Name", ""),
        "CreatedAt": ago(seconds_of(obj["CreatedAt"])),
        "UpdatedAt": ago(seconds_of(obj["UpdatedAt"])),
        "Labels": join_labels(labels),
        "Label": lambda name: labels.get(name, ""),
    }


def list_secrets(call: Call) -> None:
    """List secrets."""
    _listing(call, "secret", _SECRETS)


def list_configs(call: Call) -> None:
    """List configs."""
    _listing(call, "config", _CONFIGS)


def remove_secrets(call: Call) -> None:
    """Remove secrets that no service needs."""
    for_each_operand(call, lambda name: call.client.request("DELETE", f"/secrets/{name}"))


def remove_configs(call: Call) -> None:
    """Remove configs that no service needs."""
    for_each_operand(call, lambda name: call.client.request("DELETE", f"/configs/{name}"))
