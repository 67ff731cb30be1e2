"""`docker context ls`, `show`, `use` and `inspect`, which work without an engine."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from labkit.commands.docker.context.store import (
    all_contexts,
    context_dirs,
    current_name,
    is_node,
    load_context,
    set_current,
)
from labkit.commands.grammar.formatting import ListingFormat, show

if TYPE_CHECKING:
    from labkit.commands.grammar.tree import Call


_IN_MEMORY = {"MetadataPath": "<IN MEMORY>", "TLSPath": "<IN MEMORY>"}
_VIEW = ListingFormat(
    type_name="*formatter.clientContextContext",
    headings={
        "Name": "NAME",
        "Description": "DESCRIPTION",
        "DockerEndpoint": "DOCKER ENDPOINT",
        "Error": "ERROR",
        "Current": "",  # a mark, not a column
    },
    table="{{.Name}}{{if .Current}} *{{end}}\t{{.Description}}\t{{.DockerEndpoint}}\t{{.Error}}",
    quiet="{{.Name}}",
)


def listing(call: Call) -> None:
    """List contexts."""
    current = current_name(call)
    default = call.client.address if current == "default" else ""
    rows: list[dict[str, Any]] = [
        {
            "Name": "default",
            "Description": "Current DOCKER_HOST based configuration",
            "DockerEndpoint": default,
            "Error": "",
            "Current": current == "default",
        }
    ]
    for name, meta in sorted(all_contexts(call.selection).items()):
        rows.append(
            {
                "Name": name,
                "Description": (meta.get("Metadata") or {}).get("Description", ""),
                "DockerEndpoint": (meta.get("Endpoints") or {}).get("docker", {}).get("Host", ""),
                "Error": "",
                "Current": name == current,
            }
        )
    rows.sort(key=lambda row: str(row["Name"]))
    show(call.surface, _VIEW, rows, call.flags["format"], quiet=call.flags["quiet"])
    if call.selection.engine.host:
        call.surface.err(
            "Warning: DOCKER_HOST environment variable overrides the active context. To use a "
            "context, either set the global --context flag, or unset DOCKER_HOST environment "
            "variable.\n"
        )


def show_current(call: Call) -> None:
    """Print the name of the current context."""
    call.surface.out(f"{current_name(call)}\n")


def use(call: Call) -> None:
    """Make a context the current one."""
    name = call.args[0]
    if name != "default":
        load_context(name, call.selection)
    set_current(name, call.selection)
    call.surface.out(f"{name}\n")
    call.surface.err(f'Current context is now "{name}"\n')
    if name != "default" and call.selection.engine.host:
        call.surface.err(
            "Warning: DOCKER_HOST environment variable overrides the active context. To use "
            f'"{name}", either set the global --context flag, or unset DOCKER_HOST environment '
            "variable.\n"
        )


def inspect(call: Call) -> int:
    """Show the details of contexts."""
    from labkit.commands.docker.system.inspect import inspect_objects

    def fetch(name: str) -> dict[str, Any]:
        if name == "default":
            host = call.client.address
            return {
                "Name": "default",
                "Metadata": {},
                "Endpoints": {"docker": {"Host": host, "SkipTLSVerify": False}},
                "TLSMaterial": {},
                "Storage": _IN_MEMORY,
            }
        if is_node(name, call.selection):
            return {**load_context(name, call.selection), "TLSMaterial": {}, "Storage": _IN_MEMORY}
        meta_dir, tls_dir = context_dirs(name, call.selection)
        docker = tls_dir / "docker"
        files = sorted(file.name for file in docker.iterdir()) if docker.is_dir() else []
        return {
            **load_context(name, call.selection),
            "TLSMaterial": {"docker": files} if files else {},
            "Storage": {"MetadataPath": str(meta_dir), "TLSPath": str(tls_dir)},
        }

    return inspect_objects(call, fetch, call.args or [current_name(call)])
