"""`docker volume create`, `ls`, `update` and `rm`."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from labkit.base.errors import CommandError, LabkitError
from labkit.commands.docker.formatter.rows import (
    VOLUMES,
    listing_template,
    natural_sort_key,
    volume_row,
)
from labkit.commands.docker.options.container import parse_key_values
from labkit.commands.grammar.formatting import filters_of, show
from labkit.commands.grammar.tree import Call

if TYPE_CHECKING:
    from labkit.commands.grammar.flags import Flags


def list_volumes(call: Call) -> None:
    """List volumes."""
    query = {"filters": filters_of(call.flags["filter"])}
    response = call.client.request("GET", "/volumes", query=query).json() or {}
    summaries = response.get("Volumes") or []
    summaries.sort(key=lambda volume: natural_sort_key(volume["Name"]))
    template = listing_template(call, "volumesFormat")
    if call.flags["cluster"]:
        summaries = [volume for volume in summaries if volume.get("ClusterVolume")]
        if not template and not call.flags["quiet"]:
            template = "table {{.Name}}\t{{.Group}}\t{{.Driver}}\t{{.Availability}}\t{{.Status}}"
    show(
        call.surface,
        VOLUMES,
        [volume_row(row) for row in summaries],
        template,
        quiet=call.flags["quiet"],
    )


_CLUSTER_FLAGS = (
    *("availability", "group", "limit-bytes", "required-bytes", "scope", "secret", "sharing"),
    *("topology-preferred", "topology-required", "type"),
)


def create(call: Call) -> None:
    """Create a volume and print its name."""
    flags = call.flags
    body: dict[str, Any] = {"Driver": flags["driver"]}
    if flags["opt"]:
        body["DriverOpts"] = parse_key_values(flags["opt"])
    if flags["label"]:
        body["Labels"] = parse_key_values(flags["label"])
    name = call.args[0] if call.args else flags["name"]
    if call.args and flags["name"]:
        raise CommandError(
            "conflicting options: cannot specify a volume-name through both --name and as a "
            "positional arg"
        )
    if name:
        body["Name"] = name
    if any(map(flags.given, _CLUSTER_FLAGS)):
        body["ClusterVolumeSpec"] = _cluster_volume_spec(flags)
    response = call.client.request("POST", "/volumes/create", json=body).json()
    call.surface.out(f"{response['Name']}\n")


def _cluster_volume_spec(flags: Flags) -> dict[str, Any]:
    access_mode = {"Scope": flags["scope"], "Sharing": flags["sharing"]}
    if flags["type"] in ("mount", "block"):
        access_mode[f"{flags['type'].capitalize()}Volume"] = {}

    def topologies(values: list[str]) -> list[dict[str, Any]]:
        return [{"Segments": parse_key_values(value.split(","))} for value in values]

    return {
        "Group": flags["group"],
        "AccessMode": access_mode,
        "Availability": flags["availability"],
        "CapacityRange": {
            "RequiredBytes": flags["required-bytes"],
            "LimitBytes": flags["limit-bytes"],
        },
        "Secrets": [
            {"Key": key, "Secret": name} for key, name in parse_key_values(flags["secret"]).items()
        ],
        "AccessibilityRequirements": {
            "Requisite": topologies(flags["topology-required"]),
            "Preferred": topologies(flags["topology-preferred"]),
        },
    }


def remove(call: Call) -> int:
    """Remove volumes."""
    failed = 0
    for name in call.args:
        if not name:
            raise CommandError("volume name cannot be empty")
        try:
            call.client.request("DELETE", f"/volumes/{name}", query={"force": call.flags["force"]})
        except LabkitError as error:
            call.surface.err(getattr(error, "sentence", error.message) + "\n")
            failed = 1
            continue
        call.surface.out(f"{name}\n")
    return failed


def update(call: Call) -> None:
    """Update a cluster volume. Other volumes are refused, as in the Docker CLI."""
    volume = call.client.request("GET", f"/volumes/{call.args[0]}").json()
    if not volume.get("ClusterVolume"):
        raise CommandError("can only update cluster volumes")
    spec = {**volume["ClusterVolume"]["Spec"], "Availability": call.flags["availability"]}
    version = volume["ClusterVolume"]["Version"]["Index"]
    query = {"version": version}
    call.client.request("PUT", f"/volumes/{call.args[0]}", query=query, json={"Spec": spec})
