"""`docker ps`: listing containers."""

from __future__ import annotations

import re
from dataclasses import replace

from labkit.commands.docker.formatter.rows import CONTAINERS, container_row, listing_template
from labkit.commands.grammar.formatting import check_fields, check_format, filters_of, show
from labkit.commands.grammar.tree import Call


def _mentions_size(template: str) -> bool:
    """Return whether the template shows container sizes, which the engine must compute first."""
    return re.search(r"\.Size\b|json\s+\.\s*[}|)]", template) is not None


def list_containers(call: Call) -> None:
    """List containers."""
    flags = call.flags
    template = listing_template(call, "psFormat")
    limit = flags["last"]
    if flags["latest"]:
        limit = 1
    needs_size = bool(flags["size"])
    problem = "failed to parse template"
    if template not in ("", "table", "json", "raw"):
        check_format(template, problem)
    if flags["quiet"] and flags["format"]:
        call.surface.err(
            "WARNING: Ignoring custom format, because both --format and --quiet are set.\n"
        )
    else:
        check_fields(CONTAINERS, template, problem)
        needs_size = needs_size or _mentions_size(template)
    query = {
        "all": flags["all"],
        "limit": limit if limit > 0 else None,
        "size": needs_size,
        "filters": filters_of(flags["filter"]),
    }
    summaries = call.client.request("GET", "/containers/json", query=query).json() or []
    view = CONTAINERS
    if flags["size"]:
        view = replace(view, table=view.table + "\t{{.Size}}", raw=view.raw + "size: {{.Size}}\n")
    rows = [container_row(row, truncate=not flags["no-trunc"]) for row in summaries]
    show(call.surface, view, rows, template, quiet=flags["quiet"])
