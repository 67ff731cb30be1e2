"""`pull`, `push`, `rmi`, `tag`, `history`, `search`, `commit`."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Any

from labkit.base.dockerapi.ids import short_id
from labkit.base.dockerapi.quantities import format_size
from labkit.base.errors import CommandError, LabkitError
from labkit.commands.docker.formatter.rows import ago
from labkit.commands.docker.options.reference import parse_image_name, platform_query
from labkit.commands.docker.registry.credentials import registry_login
from labkit.commands.grammar.formatting import ListingFormat, ellipsis, filters_of, show
from labkit.commands.progress import show_progress

if TYPE_CHECKING:
    from labkit.base.dockerapi.image_reference import Reference
    from labkit.client import Client
    from labkit.commands.grammar.tree import Call
    from labkit.commands.surface import Surface


_HISTORY = ListingFormat(
    type_name="*image.historyContext",
    headings={
        "ID": "IMAGE",
        "CreatedSince": "CREATED",
        "CreatedAt": "CREATED AT",
        "CreatedBy": "CREATED BY",
        "Size": "SIZE",
        "Comment": "COMMENT",
    },
    table="{{.ID}}\t{{.CreatedSince}}\t{{.CreatedBy}}\t{{.Size}}\t{{.Comment}}",
)
_SEARCH = ListingFormat(
    type_name="*formatter.searchContext",
    headings={
        "Name": "NAME",
        "Description": "DESCRIPTION",
        "StarCount": "STARS",
        "IsOfficial": "OFFICIAL",
        "IsAutomated": "AUTOMATED",
    },
    table="{{.Name}}\t{{.Description}}\t{{.StarCount}}\t{{.IsOfficial}}",
)


def pull_image(
    client: Client,
    surface: Surface,
    name: Reference,
    *,
    platform: str = "",
    quiet: bool = False,
    all_tags: bool = False,
    to_stderr: bool = False,
) -> None:
    """Pull an image and show the progress."""
    tag = name.digest or ("" if all_tags else name.tag or "latest")
    query = {
        "fromImage": name.name,
        "tag": tag or None,
        "platform": platform or None,
    }
    with registry_login(name.domain, client.selection) as headers:
        messages = client.stream("POST", "/images/create", query=query, headers=headers)
        show_progress(messages, surface, to_stderr=to_stderr, quiet=quiet)


def pull(call: Call) -> None:
    """Download an image."""
    flags = call.flags
    name = parse_image_name(call.args[0])
    if flags["all-tags"] and (name.tag or name.digest):
        raise CommandError("tag can't be used with --all-tags/-a")
    if not flags["all-tags"] and not name.tag and not name.digest and not flags["quiet"]:
        call.surface.out("Using default tag: latest\n")
    pull_image(
        call.client,
        call.surface,
        name,
        platform=flags["platform"],
        quiet=flags["quiet"],
        all_tags=flags["all-tags"],
    )
    familiar = name.familiar if not flags["all-tags"] else name.familiar_name
    call.surface.out(f"{name.domain}/{name.path}{_suffix(name, familiar)}\n")


def _suffix(name: Reference, familiar: str) -> str:
    return familiar[len(name.familiar_name) :]


def push(call: Call) -> None:
    """Upload an image."""
    name = parse_image_name(call.args[0])
    if call.flags["all-tags"] and name.tag:
        raise CommandError("tag can't be used with --all-tags/-a")
    if name.digest:  # the request has only a tag, which may name another image
        raise CommandError("cannot push a digest reference")
    tag_name = None if call.flags["all-tags"] else name.tag or "latest"
    if tag_name and not name.tag and not call.flags["quiet"]:
        call.surface.out("Using default tag: latest\n")
    path = f"/images/{name.name}/push"
    query = {"tag": tag_name, **platform_query(call.flags["platform"])}
    with registry_login(name.domain, call.selection) as headers:
        messages = call.client.stream("POST", path, query=query, headers=headers)
        show_progress(messages, call.surface, quiet=call.flags["quiet"])
    if call.flags["quiet"]:
        call.surface.out(f"{name.name}:{tag_name}\n" if tag_name else f"{name.name}\n")


def remove(call: Call) -> int:
    """Remove images."""
    query = {"force": call.flags["force"], "noprune": call.flags["no-prune"]}
    for platform in call.flags["platform"]:
        query.setdefault("platforms", []).append(platform_query(platform)["platform"])
    failed = 0
    for name in call.args:
        try:
            deleted = call.client.request("DELETE", f"/images/{name}", query=query).json() or []
        except LabkitError as error:
            not_found = getattr(error, "status", 0) == 404
            if not (not_found and call.flags["force"]):
                failed = 1
            call.surface.err(getattr(error, "sentence", error.message) + "\n")
            continue
        for entry in deleted:
            if entry.get("Deleted"):
                call.surface.out(f"Deleted: {entry['Deleted']}\n")
            else:
                call.surface.out(f"Untagged: {entry['Untagged']}\n")
    return failed


def tag(call: Call) -> None:
    """Give an image another name."""
    source, target = call.args
    name = _target_name(target)
    call.client.request(
        "POST",
        f"/images/{source}/tag",
        query={"repo": name.name, "tag": name.tag or "latest"},
    )


def _target_name(text: str) -> Reference:
    try:
        return parse_image_name(text)
    except CommandError as error:
        raise CommandError(
            f'Error parsing reference: "{text}" is not a valid repository/tag: {error.message}'
        ) from None


def history(call: Call) -> None:
    """Show the build steps of an image."""
    import time

    flags = call.flags
    query = platform_query(flags["platform"])
    steps = call.client.request("GET", f"/images/{call.args[0]}/history", query=query).json() or []
    human = flags["human"]
    truncate = not flags["no-trunc"]
    rows = []
    for step in steps:
        command = (step.get("CreatedBy") or "").replace("\t", " ")
        created = step.get("Created") or 0
        stamp = time.strftime("%Y-%m-%dT%H:%M:%S%z", time.localtime(created))
        stamp = stamp[:-5] + ("Z" if stamp.endswith("+0000") else f"{stamp[-5:-2]}:{stamp[-2:]}")
        identifier = step.get("Id") or "<missing>"
        rows.append(
            {
                "ID": short_id(identifier)
                if truncate and identifier != "<missing>"
                else identifier,
                "CreatedSince": ago(created) if human else stamp,
                "CreatedAt": stamp,
                "CreatedBy": ellipsis(command, 45) if truncate else command,
                "Size": format_size(step.get("Size") or 0, digits=3)
                if human
                else str(step.get("Size") or 0),
                "Comment": step.get("Comment") or "",
            }
        )
    view = _HISTORY if human else replace(_HISTORY, table=_HISTORY.table.replace("Since", "At"))
    show(call.surface, view, rows, flags["format"], quiet=flags["quiet"])


def search(call: Call) -> None:
    """Search the registry."""
    flags = call.flags
    query = {
        "term": call.args[0],
        "limit": flags["limit"] or None,
        "filters": filters_of(flags["filter"]),
    }
    repositories = call.client.request("GET", "/images/search", query=query).json() or []
    rows = []
    for repository in repositories:
        text = (repository.get("description") or "").replace("\n", " ").replace("\r", " ")
        rows.append(
            {
                "Name": repository["name"],
                "Description": text if flags["no-trunc"] else ellipsis(text, 45),
                "StarCount": str(repository.get("star_count") or 0),
                "IsOfficial": "[OK]" if repository.get("is_official") else "",
                "IsAutomated": "[OK]" if repository.get("is_automated") else "",
            }
        )
    show(call.surface, _SEARCH, rows, flags["format"])


def commit(call: Call) -> None:
    """Create an image from a container."""
    flags = call.flags
    query: dict[str, Any] = {
        "container": call.args[0],
        "comment": flags["message"],
        "author": flags["author"],
        "changes": flags["change"] or None,
        "repo": "",
        "tag": "",
    }
    if len(call.args) > 1:
        name = parse_image_name(call.args[1])
        query |= {"repo": name.name, "tag": name.tag or "latest"}
    if not flags["pause"]:
        query["pause"] = "0"
    response = call.client.request("POST", "/commit", query=query).json()
    call.surface.out(f"{response['Id']}\n")
