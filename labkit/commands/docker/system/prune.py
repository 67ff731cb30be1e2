"""The `prune` commands, which ask for confirmation and report what they removed."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any

from labkit.base.dockerapi.quantities import format_size
from labkit.base.errors import CommandError
from labkit.base.output.sanitize import for_terminal
from labkit.commands.grammar.formatting import filters_of

if TYPE_CHECKING:
    from labkit.commands.grammar.tree import Call


_QUESTION = "Are you sure you want to continue? [y/N] "


def _confirm(call: Call, warning: str) -> bool:
    if call.flags["force"]:
        return True
    call.surface.out(f"{warning}\n")
    return call.surface.ask(_QUESTION, flag="--force").strip().lower() == "y"


def _filters(call: Call, **extra: str) -> dict[str, dict[str, bool]] | None:
    filters = filters_of(call.flags["filter"]) or {}
    for name, value in extra.items():
        filters.setdefault(name, {})[value] = True
    return filters or None


def _post(call: Call, path: str, query: Mapping[str, Any]) -> dict[str, Any]:
    return call.client.request("POST", path, query=query).json() or {}


def _prune_containers(call: Call) -> tuple[str, int]:
    report = _post(call, "/containers/prune", {"filters": _filters(call)})
    return _listing("Deleted Containers:", report.get("ContainersDeleted") or ()), _space(report)


def _prune_networks(call: Call) -> tuple[str, int]:
    report = _post(call, "/networks/prune", {"filters": _filters(call)})
    return _listing("Deleted Networks:", report.get("NetworksDeleted") or ()), 0


def _prune_volumes(call: Call, *, include_named: bool) -> tuple[str, int]:
    filters = _filters(call, all="true") if include_named else _filters(call)
    report = _post(call, "/volumes/prune", {"filters": filters})
    return _listing("Deleted Volumes:", report.get("VolumesDeleted") or ()), _space(report)


def _prune_images(call: Call, *, include_tagged: bool) -> tuple[str, int]:
    filters = _filters(call, dangling="false" if include_tagged else "true")
    report = _post(call, "/images/prune", {"filters": filters})
    lines = [
        f"untagged: {entry['Untagged']}"
        if entry.get("Untagged")
        else f"deleted: {entry['Deleted']}"
        for entry in report.get("ImagesDeleted") or ()
    ]
    return _listing("Deleted Images:", lines), _space(report)


def _prune_cache(call: Call, *, prune_all: bool) -> tuple[str, int]:
    query: dict[str, Any] = {"all": prune_all, "filters": _filters(call) or ""}
    report = _post(call, "/build/prune", query)
    return _listing("Deleted build cache objects:", report.get("CachesDeleted") or ()), _space(
        report
    )


def _space(report: Mapping[str, Any]) -> int:
    return int(report.get("SpaceReclaimed") or 0)


def _listing(title: str, names: Sequence[str]) -> str:
    return for_terminal("".join(f"{line}\n" for line in (title, *names))) if names else ""


def _report(call: Call, text: str, space: int) -> None:
    if text:
        call.surface.out(f"{text}\n")
    call.surface.out(f"Total reclaimed space: {format_size(space)}\n")


def containers(call: Call) -> None:
    """Remove stopped containers."""
    if _confirm(call, "WARNING! This will remove all stopped containers."):
        _report(call, *_prune_containers(call))


def images(call: Call) -> None:
    """Remove unused images."""
    prune_all = call.flags["all"]
    kind = "images without at least one container associated to them"
    warning = f"WARNING! This will remove all {kind if prune_all else 'dangling images'}."
    if _confirm(call, warning):
        _report(call, *_prune_images(call, include_tagged=prune_all))


def volumes(call: Call) -> None:
    """Remove unused volumes."""
    prune_all = call.flags["all"]
    version = call.client.api_version
    # Before API 1.42, an engine always prunes named volumes too and has no `all` filter.
    is_old = call.client.is_older_than("1.42")
    if prune_all and is_old:
        raise CommandError(
            f'"--all" requires API version 1.42, but the Docker daemon API version is {version}'
        )
    if prune_all and any(value.startswith("all=") for value in call.flags["filter"]):
        raise CommandError("conflicting options: cannot specify both --all and --filter all=1")
    kind = "all local volumes" if prune_all or is_old else "anonymous local volumes"
    warning = f"WARNING! This will remove {kind} not used by at least one container."
    if _confirm(call, warning):
        _report(call, *_prune_volumes(call, include_named=prune_all))


def networks(call: Call) -> None:
    """Remove unused networks."""
    warning = "WARNING! This will remove all custom networks not used by at least one container."
    if _confirm(call, warning):
        text, _ = _prune_networks(call)
        if text:
            call.surface.out(f"{text}\n")


def system(call: Call) -> None:
    """Remove everything that is unused."""
    prune_all, with_volumes = call.flags["all"], call.flags["volumes"]
    if with_volumes and any(value.startswith("until=") for value in call.flags["filter"]):
        raise CommandError('ERROR: The "until" filter is not supported with "--volumes"')
    lines = ["all stopped containers", "all networks not used by at least one container"]
    if with_volumes:
        lines.append("all anonymous volumes not used by at least one container")
    if prune_all:
        lines += ["all images without at least one container associated to them", "all build cache"]
    else:
        lines += ["all dangling images", "unused build cache"]
    warning = "WARNING! This will remove:\n" + "".join(f"  - {line}\n" for line in lines)
    if call.flags["filter"]:
        warning += "\n  Items to be pruned will be filtered with:\n"
        warning += "".join(f"  - {value}\n" for value in sorted(call.flags["filter"]))
    if not _confirm(call, warning):
        return
    steps = [_prune_containers(call), _prune_networks(call)]
    if with_volumes:
        steps.append(_prune_volumes(call, include_named=False))
    steps.append(_prune_images(call, include_tagged=prune_all))
    steps.append(_prune_cache(call, prune_all=prune_all))
    for text, _ in steps:
        if text:
            call.surface.out(f"{text}\n")
    call.surface.out(f"Total reclaimed space: {format_size(sum(space for _, space in steps))}\n")
