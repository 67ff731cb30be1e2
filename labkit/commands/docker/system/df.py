"""`docker system df`: used and reclaimable disk space."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from labkit.base.dockerapi.ids import short_id
from labkit.base.dockerapi.quantities import format_size
from labkit.base.errors import CommandError
from labkit.base.go.template import TemplateError, go_json, render
from labkit.commands.docker.formatter.rows import (
    CONTAINERS,
    IMAGES,
    VOLUMES,
    ago,
    container_row,
    image_rows,
    rfc_to_go,
    volume_row,
)
from labkit.commands.grammar.formatting import (
    ListingFormat,
    check_format,
    escape_markup,
    format_text,
    listing,
    show,
)

if TYPE_CHECKING:
    from labkit.base.types import Json
    from labkit.commands.grammar.tree import Call


_SUMMARY = ListingFormat(
    type_name="*formatter.diskUsageContext",
    headings={
        "Type": "TYPE",
        "TotalCount": "TOTAL",
        "Active": "ACTIVE",
        "Size": "SIZE",
        "Reclaimable": "RECLAIMABLE",
    },
    table="{{.Type}}\t{{.TotalCount}}\t{{.Active}}\t{{.Size}}\t{{.Reclaimable}}",
)
_IMAGES = replace(
    IMAGES,
    table="{{.Repository}}\t{{.Tag}}\t{{.ID}}\t{{.CreatedSince}}\t{{.Size}}\t{{.SharedSize}}\t"
    "{{.UniqueSize}}\t{{.Containers}}",
)
_CONTAINERS = replace(
    CONTAINERS,
    table="{{.ID}}\t{{.Image}}\t{{.Command}}\t{{.LocalVolumes}}\t{{.Size}}\t{{.RunningFor}}\t"
    "{{.Status}}\t{{.Names}}",
)
_VOLUMES = replace(VOLUMES, table="{{.Name}}\t{{.Links}}\t{{.Size}}")
_CACHE = ListingFormat(
    type_name="*formatter.buildCacheContext",
    headings={
        "ID": "CACHE ID",
        "CacheType": "CACHE TYPE",
        "Size": "SIZE",
        "CreatedSince": "CREATED",
        "LastUsedSince": "LAST USED",
        "UsageCount": "USAGE",
        "Shared": "SHARED",
    },
    table="{{.ID}}\t{{.CacheType}}\t{{.Size}}\t{{.CreatedSince}}\t{{.LastUsedSince}}\t"
    "{{.UsageCount}}\t{{.Shared}}",
)
_ACTIVE_STATES = ("running", "paused", "restarting")
_UNMEASURED = -1


def _summary_row(kind: str, *, total: int, active: int, size: int, free: int) -> dict[str, str]:
    reclaimable = format_size(free)
    if kind != "Build Cache" and size > 0:
        reclaimable += f" ({free * 100 // size}%)"
    return {
        "Type": kind,
        "TotalCount": str(total),
        "Active": str(active),
        "Size": format_size(size),
        "Reclaimable": reclaimable,
    }


def _summary(usage: Mapping[str, Any]) -> list[dict[str, str]]:
    return [
        _image_summary(usage.get("Images") or [], size=int(usage.get("LayersSize") or 0)),
        _container_summary(usage.get("Containers") or []),
        _volume_summary(usage.get("Volumes") or []),
        _cache_summary(usage.get("BuildCache") or []),
    ]


def _image_summary(images: Sequence[Json], size: int) -> dict[str, str]:
    active = [image for image in images if image.get("Containers", 0) > 0]
    used = 0
    for image in active:
        if image["Size"] != _UNMEASURED and image["SharedSize"] != _UNMEASURED:
            used += int(image["Size"]) - int(image["SharedSize"])
    return _summary_row(
        "Images", total=len(images), active=len(active), size=size, free=size - used
    )


def _container_summary(containers: Sequence[Json]) -> dict[str, str]:
    active = [container for container in containers if container.get("State") in _ACTIVE_STATES]
    size = sum(container.get("SizeRw") or 0 for container in containers)
    free = size - sum(container.get("SizeRw") or 0 for container in active)
    return _summary_row(
        "Containers", total=len(containers), active=len(active), size=size, free=free
    )


def _volume_summary(volumes: Sequence[Json]) -> dict[str, str]:
    usages = [volume["UsageData"] for volume in volumes if volume.get("UsageData")]
    active = sum(usage["RefCount"] > 0 for usage in usages)
    measured = [usage for usage in usages if usage["Size"] != _UNMEASURED]
    size = sum(usage["Size"] for usage in measured)
    free = sum(usage["Size"] for usage in measured if usage["RefCount"] == 0)
    return _summary_row("Local Volumes", total=len(volumes), active=active, size=size, free=free)


def _cache_summary(records: Sequence[Json]) -> dict[str, str]:
    unused = [record for record in records if not record.get("InUse")]
    active = len(records) - len(unused)
    size = sum(record["Size"] for record in records)
    free = sum(record["Size"] for record in unused if not record.get("Shared"))
    return _summary_row("Build Cache", total=len(records), active=active, size=size, free=free)


def _format_time(text: str | None) -> str:
    return rfc_to_go(text) if text else ""


def _cache_row(record: Mapping[str, Any], truncate: bool) -> dict[str, Any]:
    from datetime import datetime

    def since(text: str | None) -> str:
        return ago(datetime.fromisoformat(text).timestamp()) if text else ""

    return {
        "ID": short_id(record["ID"]) if truncate else record["ID"],
        "Parent": ",".join(record.get("Parents") or ()),
        "Description": record.get("Description", ""),
        "CreatedAt": _format_time(record.get("CreatedAt")),
        "LastUsedAt": _format_time(record.get("LastUsedAt")),
        "InUse": "true" if record.get("InUse") else "false",
        "CacheType": record.get("Type", ""),
        "Size": format_size(record["Size"]),
        "CreatedSince": since(record.get("CreatedAt")),
        "LastUsedSince": since(record.get("LastUsedAt")),
        "UsageCount": str(record.get("UsageCount", 0)),
        "Shared": "true" if record.get("Shared") else "false",
    }


def _rows(usage: Mapping[str, Any], truncate: bool) -> dict[str, list[dict[str, Any]]]:
    containers = [{**c, "SizeRootFs": 0} for c in usage.get("Containers") or ()]
    return {
        "Images": [
            row
            for image in usage.get("Images") or ()
            for row in image_rows(image, truncate=truncate)[:1]  # one name is enough here
        ],
        "Containers": [container_row(c, truncate=truncate) for c in containers],
        "Volumes": [volume_row(v) for v in usage.get("Volumes") or ()],
        "BuildCache": [_cache_row(record, truncate) for record in usage.get("BuildCache") or ()],
    }


def disk_usage(call: Call) -> None:
    """Show disk usage."""
    flags = call.flags
    usage = call.client.request("GET", "/system/df").json()
    if not flags["verbose"]:
        show(call.surface, _SUMMARY, _summary(usage), flags["format"])
        return
    if flags["format"] == "json":
        rows = _rows(usage, truncate=False)
        for row in rows["Images"]:
            row["Digest"] = ""
        plain = {kind: _plain(kind_rows) for kind, kind_rows in rows.items()}
        call.surface.out(escape_markup(go_json(plain)))  # no newline, as in the Docker CLI
        return
    if flags["format"] not in ("", "table"):
        _evaluate(call, usage)
        return
    rows = _rows(usage, truncate=True)
    cache_size = sum(record["Size"] for record in usage.get("BuildCache") or ())
    for title, view, kind in (
        ("Images space usage:\n", _IMAGES, "Images"),
        ("\nContainers space usage:\n", _CONTAINERS, "Containers"),
        ("\nLocal Volumes space usage:\n", _VOLUMES, "Volumes"),
        (f"\nBuild cache usage: {format_size(cache_size)}\n", _CACHE, "BuildCache"),
    ):
        call.surface.out(f"{title}\n")
        call.surface.out(listing(view, rows[kind]).text)


def _evaluate(call: Call, usage: Mapping[str, Any]) -> None:
    """Render the --format template over all rows at once, without a final newline."""
    text, _ = format_text(_SUMMARY, call.flags["format"])
    try:
        rows = _rows(usage, truncate=True)
        call.surface.out(render(check_format(text), rows, type_name=_SUMMARY.type_name))
    except TemplateError as error:
        raise CommandError(str(error)) from None


def _plain(rows: Sequence[Mapping[str, Any]]) -> list[dict[str, Any]]:
    return [{key: row[key] for key in sorted(row) if not callable(row[key])} for row in rows]
