"""`docker images`, with the columns of Docker's client 29.

As there, `--format`, `--digests`, `--no-trunc` and `--quiet` keep the earlier columns.
"""

from __future__ import annotations

from typing import Any

from labkit.base.dockerapi.ids import short_id
from labkit.base.dockerapi.quantities import format_size
from labkit.base.errors import CommandError
from labkit.base.output.sanitize import for_terminal
from labkit.base.types import JsonDict
from labkit.commands.docker.formatter.rows import (
    IMAGES,
    IMAGES_DIGESTS,
    image_rows,
    listing_template,
)
from labkit.commands.grammar.formatting import filters_of, show
from labkit.commands.grammar.tree import Call
from labkit.commands.surface import Table

_COLUMNS = ("IMAGE", "ID", "DISK USAGE", "CONTENT SIZE", "EXTRA")


def list_images(call: Call) -> None:
    """List images."""
    flags = call.flags
    classic_flags = [name for name in ("quiet", "no-trunc", "digests", "format") if flags[name]]
    if flags["tree"] and classic_flags:
        raise CommandError(f"--{classic_flags[0]} is not yet supported with --tree")
    template = listing_template(call, "imagesFormat")
    has_sizes = flags["tree"] or not (classic_flags or template)
    values = list(flags["filter"])
    if call.args:
        values.append(f"reference={call.args[0]}")
    query: dict[str, Any] = {"all": flags["all"], "filters": filters_of(values)}
    query["manifests"] = "1" if has_sizes else None
    summaries = call.client.request("GET", "/images/json", query=query).json() or []
    if not flags["all"] and not any(value.startswith("dangling=") for value in values):
        summaries = [image for image in summaries if _tags(image)]
    if has_sizes:
        call.surface.table(_size_table(summaries, is_tree=flags["tree"]))
        return
    digests = bool(flags["digests"])
    needs_digest = digests or ".Digest" in template
    rows = [
        row
        for image in summaries
        for row in image_rows(image, truncate=not flags["no-trunc"], digests=needs_digest)
    ]
    view = IMAGES_DIGESTS if digests and not flags["quiet"] else IMAGES
    show(call.surface, view, rows, template, quiet=flags["quiet"])


def _tags(image: JsonDict) -> list[str]:
    return sorted(tag for tag in image.get("RepoTags") or () if tag != "<none>:<none>")


def _cells(name: str, identifier: str, total: int, content: int, is_used: bool) -> tuple[str, ...]:
    sizes = (format_size(size, digits=3) for size in (total, content))
    return (for_terminal(name), short_id(identifier), *sizes, "U" if is_used else "")


def _record(image: JsonDict, tag: str) -> JsonDict:
    """Return a row's template fields, and the earlier column titles that programs may read."""
    rows = image_rows({**image, "RepoTags": [tag] if tag else [], "RepoDigests": []})
    titles = {"REPOSITORY": "Repository", "TAG": "Tag", "IMAGE ID": "ID"}
    titles |= {"CREATED": "CreatedSince", "SIZE": "Size"}
    return rows[0] | {title: rows[0][field] for title, field in titles.items()}


def _platform_rows(manifests: list[JsonDict]) -> list[tuple[str, ...]]:
    rows = []
    for manifest in manifests:
        data, size = manifest["ImageData"], manifest["Size"]
        parts = (data["Platform"].get(key) for key in ("os", "architecture", "variant"))
        name = f"{'└─' if manifest is manifests[-1] else '├─'} {'/'.join(filter(None, parts))}"
        is_used = bool(data.get("Containers"))
        rows.append(_cells(name, manifest["ID"], size["Total"], size["Content"], is_used))
    return rows


def _size_table(images: list[JsonDict], *, is_tree: bool) -> Table:
    """Return one row for each tag, sorted by name. U marks an image that a container uses."""
    rows: list[tuple[str, ...]] = []
    records: list[JsonDict] = []
    named = [(tag, image) for image in images for tag in _tags(image) or [""]]
    for tag, image in sorted(named, key=lambda pair: (not pair[0], pair[0])):
        manifests = image.get("Manifests") or []
        platforms = _platform_rows([entry for entry in manifests if entry["Kind"] == "image"])
        content = sum(entry["Size"]["Content"] for entry in manifests)
        is_used = (image.get("Containers") or 0) > 0 or any(row[-1] for row in platforms)
        rows.append(_cells(tag or "<untagged>", image["Id"], image["Size"], content, is_used))
        rows += platforms if is_tree else []
        records += [_record(image, tag)] * (len(rows) - len(records))
    width = max(len(row[0]) for row in (_COLUMNS, *rows))
    text = "".join(
        f"{name:{width}}   {identifier:12}   {total:>10}   {content:>12}   {extra:5}\n"
        for name, identifier, total, content, extra in (_COLUMNS, *rows)
    )
    return Table(_COLUMNS, rows, text, records)
