"""Loading of manifests from files, directories, URLs and stdin."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from difflib import get_close_matches
from pathlib import Path

from labkit.base.errors import CommandError
from labkit.base.files.text_files import read_stream
from labkit.base.types import JsonDict
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.discovery import Kind, ResourceRef, kind_without_discovery
from labkit.commands.manifest_files import objects_in, read_path, read_yaml


def manifests(call: Call) -> Iterator[tuple[str, JsonDict]]:
    """Yield the source name and content of each object in `-f` or `-k`. Raises CommandError."""
    names, kustomize_dir = call.flags["filename"], call.flags["kustomize"]
    if not names and not kustomize_dir:
        raise CommandError("error: must specify one of -f and -k")
    sources: Iterable[tuple[str, bytes]]
    if kustomize_dir:
        if names:
            raise CommandError("error: only one of -f or -k can be specified")
        from labkit.client.kustomize import build

        built = build(
            kustomize_dir, cwd=call.cwd, paths=call.selection.paths, warn=call.surface.err
        )
        sources = [(kustomize_dir, built)]
    else:
        sources = (source for name in names for source in _read_sources(call, name))
    has_objects = False
    for source, text in sources:
        for value in read_yaml(text, source):
            for item in objects_in(value, source):
                has_objects = True
                yield source, item
    if not has_objects:
        raise CommandError("error: no objects passed to " + call.name)


def manifest_names(call: Call) -> Iterator[ResourceRef]:
    """Yield the kind and name of each object that `-f` or `-k` names."""
    for source, value in manifests(call):
        name = value.get("metadata", {}).get("name")
        if not name:
            raise CommandError(f'error: error reading "{source}": resource name may not be empty')
        yield ResourceRef(call.kinds.of(value, source), name)


def _read_sources(call: Call, name: str) -> Iterator[tuple[str, bytes]]:
    if name == "-":
        if call.surface.stdin is None:
            raise CommandError(
                "error: stdin is not available", hint="%%kubectl apply -f - reads the cell"
            )
        yield "STDIN", read_stream(call.surface.stdin, "stdin")
        return
    if name.startswith(("http://", "https://")):
        from urllib.error import URLError

        from labkit.base.network.trust import open_url

        try:
            with open_url(name, timeout_s=30) as response:
                yield name, read_stream(response, name)
        except URLError as error:
            raise CommandError(f'error: unable to read URL "{name}": {error.reason}') from None
        return
    path = call.cwd / Path(name).expanduser()
    yield from read_path(path, name, is_recursive=bool(call.flags.get("recursive")))


def target_objects(call: Call) -> list[tuple[Kind, JsonDict]]:
    """Fetch the live objects named by the arguments or by the manifests of `-f` and `-k`.

    With `--local`, the manifests themselves are the objects.
    """
    if call.flags.get("local"):
        if call.args:
            raise CommandError(
                "error: you must specify resources by --filename when --local is set"
            )
        return [
            (
                kind_without_discovery(value),
                {**value, "metadata": {"name": "", **value.get("metadata", {})}},
            )
            for _, value in manifests(call)
        ]
    if not call.flags["filename"] and not call.flags["kustomize"]:
        return call.selected_objects()
    return [(kind, call.client.get(path)) for _, kind, path, _ in each_manifest(call)]


def each_manifest(call: Call) -> Iterator[tuple[str, Kind, str, JsonDict]]:
    """Yield the source, kind, API path and content of each manifest, with its namespace set."""
    for source, value in manifests(call):
        kind = call.kinds.of(value, source)
        namespace = call.namespace_for(kind, value)
        metadata = dict(value.get("metadata") or {})
        if kind.namespaced:
            metadata["namespace"] = namespace
        if not metadata.get("name"):
            similar_keys = (
                [] if "metadata" in value else get_close_matches("metadata", value, 1, 0.7)
            )
            raise CommandError(
                f"error: error when retrieving current configuration of {source}: "
                "resource name may not be empty",
                hint=f"did you mean metadata instead of {similar_keys[0]}?"
                if similar_keys
                else None,
            )
        yield source, kind, kind.path(namespace, metadata["name"]), {**value, "metadata": metadata}
