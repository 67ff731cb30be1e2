"""The `kubectl get` command."""

from __future__ import annotations

import re
from typing import Any

from labkit.base.errors import CommandError
from labkit.base.types import JsonDict
from labkit.client.kube_api import KubeError
from labkit.commands.advice.kube_objects import hint_after_get
from labkit.commands.grammar.tree import Command
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.discovery import Kind
from labkit.commands.kubectl.options import FILES, OUTPUT, SELECTOR, SHOW_MANAGED_FIELDS, TEMPLATE
from labkit.commands.kubectl.printers.formats import (
    columns,
    format_object,
    is_object_format,
    table_rows,
    without_managed_fields,
)
from labkit.commands.kubectl.printers.jsonpath import relaxed, select
from labkit.commands.kubectl.resources import requested_paths
from labkit.commands.surface import Table

COMMANDS = (
    Command(
        "get",
        "TYPE [NAME...] [flags]",
        "List objects, or print them as YAML or JSON",
        "cmd.get:get",
        flags=OUTPUT
        + SELECTOR
        + FILES
        + SHOW_MANAGED_FIELDS
        + TEMPLATE
        + """\
-A, --all-namespaces        | Include objects from all namespaces
    --field-selector string | Select objects by field, such as status.phase=Running
    --ignore-not-found      | Do not report an error if the object does not exist
-L, --label-columns strings | Add a column for each of these labels
    --no-headers            | Omit the header row
    --raw string            | Print the API server's raw response for this URL path
    --show-kind             | Prefix each name with its resource type
    --show-labels           | Add a column with all labels of each object
    --sort-by string        | Sort by a field, such as .metadata.creationTimestamp
    --subresource string    | Show this subresource instead: status, scale or resize
    --output-watch-events   | With --watch, also print the type of each change
-w, --watch                 | After listing, keep printing changes
    --watch-only            | Print changes only, without listing first
    --chunk-size int        | The number of objects to fetch per request (default 500)
""",
    ),
)

_Request = tuple[Kind, str, str]


def get(call: Call) -> int:
    """Run `kubectl get`."""
    if call.flags["raw"]:
        with call.client.stream(call.flags["raw"]) as response:
            for data in response.chunks():
                call.surface.out_bytes(data)
        return 0
    requested = requested_paths(call)
    if call.flags["subresource"] not in ("", "status", "scale", "resize"):
        raise CommandError(
            f'error: invalid subresource value: "{call.flags["subresource"]}". '
            "Must be one of [status scale resize]"
        )
    if call.flags["watch"] or call.flags["watch-only"]:
        if len(requested) > 1:
            raise CommandError("error: you may only specify a single resource type")
        return _watch(call, *requested[0])
    is_single = len(requested) == 1 and bool(requested[0][2])
    if call.flags["subresource"]:
        requested = _with_names(call, requested)
    if is_object_format(call.flags["output"]):
        return _get_objects(call, requested, is_single)
    return _get_tables(call, requested)


def _fetch_tables(
    call: Call, requested: list[_Request]
) -> tuple[list[tuple[Kind, JsonDict]], list[str]]:
    """Return each kind's table if it has rows, and the errors for names that do not exist."""
    tables_by_kind: dict[Kind, JsonDict] = {}
    missing: list[str] = []
    for kind, namespace, name in requested:
        try:
            table = _fetch_table(call, kind, namespace, name)
        except KubeError as error:
            if error.code != 404 or not name:
                raise
            if not call.flags["ignore-not-found"]:
                missing.append(error.message)
            continue
        if kind in tables_by_kind:
            tables_by_kind[kind]["rows"] += table["rows"]
        elif table["rows"]:
            tables_by_kind[kind] = table
    return list(tables_by_kind.items()), missing


def _get_tables(call: Call, requested: list[_Request]) -> int:
    tables, missing = _fetch_tables(call, requested)
    if not tables and not missing and not any(name for _, _, name in requested):
        is_cluster_wide = call.flags["all-namespaces"] or not all(
            kind.namespaced for kind, _, _ in requested[:1]
        )
        scope = "" if is_cluster_wide else f" in {call.namespace} namespace."
        call.warn(f"No resources found{scope}")
    _print_tables(call, tables, len({kind for kind, _, _ in requested}) > 1)
    # Prefer a hint about pods: it is more specific than one about their owners.
    tables.sort(key=lambda pair: pair[0].plural != "pods")
    any(hint_after_get(call, kind, table) for kind, table in tables)
    for text in missing:
        call.warn(text)
    return int(bool(missing))


def _with_names(call: Call, requested: list[_Request]) -> list[_Request]:
    """Replace each list by its objects, because only an object has subresources."""
    named: list[_Request] = []
    for kind, namespace, name in requested:
        if name:
            named.append((kind, namespace, name))
            continue
        items = call.client.get(kind.path(namespace), **call.selectors)["items"]
        named += [
            (kind, item["metadata"].get("namespace", ""), item["metadata"]["name"])
            for item in items
        ]
    return named


def _fetch_table(call: Call, kind: Kind, namespace: str, name: str) -> JsonDict:
    query: dict[str, Any] = {} if name else {"limit": call.flags["chunk-size"], **call.selectors}
    if call.flags["sort-by"]:
        query["includeObject"] = "Object"
    path = kind.path(namespace, name, call.flags["subresource"])
    combined: JsonDict = call.client.get(path, table=True, **query)
    if combined.get("kind") == "Scale":
        return _scale_table(combined)
    page = combined
    while token := page.get("metadata", {}).get("continue"):
        page = call.client.get(path, table=True, **{**query, "continue": token})
        combined["rows"] += page["rows"]
    if call.flags["sort-by"]:
        sort_path = relaxed(call.flags["sort-by"])[1:-1]
        combined["rows"].sort(key=lambda row: _sort_key(select(sort_path, row["object"])))
    return combined


def _scale_table(scale: JsonDict) -> JsonDict:
    """Return the table of a Scale, for a server that sends the object itself."""
    replicas = [scale.get(field, {}).get("replicas", 0) for field in ("spec", "status")]
    return {
        "columnDefinitions": [{"name": name} for name in ("Name", "Desired", "Available")],
        "rows": [{"cells": [scale["metadata"]["name"], *replicas], "object": scale}],
    }


def _sort_key(values: list[Any]) -> tuple[int, Any]:
    if not values:
        return 0, ""
    if isinstance(values[0], int | float):
        return 1, values[0]
    if re.fullmatch(r"\d{1,18}(\.\d{1,9})?([mkMGTPE]|[KMGTPE]i)?", str(values[0])):
        from labkit.base.kubeapi.quantity import exact

        return 1, exact(values[0])
    parts = re.split(r"(\d+)", str(values[0]))
    return 2, [(int(part), "") if part.isdigit() else (-1, part) for part in parts]


def _print_tables(call: Call, tables: list[tuple[Kind, JsonDict]], has_many_kinds: bool) -> None:
    flags = call.flags
    for number, (kind, table) in enumerate(tables):
        rows = table_rows(
            table,
            wide=flags["output"] == "wide",
            kind=kind if has_many_kinds or flags["show-kind"] else None,
            namespaces=flags["all-namespaces"] and kind.namespaced,
            labels=flags["show-labels"],
            chosen_labels=flags["label-columns"],
        )
        head, *body = rows
        text = columns(body if flags["no-headers"] else rows)
        if has_many_kinds and number < len(tables) - 1:
            text += "\n"
        cells = [tuple(row) for row in body]
        records = [dict(zip(head, row, strict=False)) for row in body]
        call.surface.table(Table(tuple(head), cells, text, records))


def _get_objects(call: Call, requested: list[_Request], is_single: bool) -> int:
    objects: list[tuple[Kind, JsonDict]] = []
    failed = 0
    for kind, namespace, name in requested:
        path = kind.path(namespace, name, call.flags["subresource"])
        try:
            if name:
                objects.append((kind, call.client.get(path)))
                continue
        except KubeError as error:
            if error.code != 404:
                raise
            if not call.flags["ignore-not-found"]:
                call.warn(error.message)
                failed = 1
            continue
        listed = call.client.get(path, **call.selectors)
        type_meta = {"apiVersion": kind.api_version, "kind": kind.kind}
        objects += [(kind, {**type_meta, **item}) for item in listed["items"]]
    if call.flags["sort-by"]:
        path = relaxed(call.flags["sort-by"])[1:-1]
        objects.sort(key=lambda pair: _sort_key(select(path, pair[1])))
    names = [kind.display_name(value["metadata"]["name"]) for kind, value in objects]
    values = [
        value if call.flags["show-managed-fields"] else without_managed_fields(value)
        for _, value in objects
    ]
    if is_single:
        if values:
            call.surface.out(_format(call, values[0], names, True))
        return failed
    list_meta = {"resourceVersion": ""}
    object_list = {"apiVersion": "v1", "items": values, "kind": "List", "metadata": list_meta}
    call.surface.out(_format(call, object_list, names, True))
    return failed


def _format(call: Call, value: JsonDict, names: list[str], with_header: bool) -> str:
    text = format_object(call.flags["output"], value, names)
    has_header = call.flags["output"].startswith("custom-columns")
    if has_header and (call.flags["no-headers"] or not with_header):
        return text.partition("\n")[2]
    return text


def _watch(call: Call, kind: Kind, namespace: str, name: str) -> int:
    as_table = not is_object_format(call.flags["output"])
    path, query = kind.path(namespace), call.selectors
    if name:
        call.client.get(kind.path(namespace, name))  # a missing object is an error
        query["fieldSelector"] = f"metadata.name={name}"
    first: JsonDict = call.client.get(path, table=as_table, **query)
    printer = _WatchPrinter(call, kind, first.get("columnDefinitions"))
    if not call.flags["watch-only"]:
        for value in [first] if as_table else first["items"]:
            printer.show("ADDED", value)
    query["resourceVersion"] = first["metadata"]["resourceVersion"]
    for event in call.client.watch(path, query, table=as_table):
        if event["type"] == "ERROR":
            raise KubeError(event["object"], event["object"].get("code", 500))
        printer.show(event["type"], event["object"])
    return 0


class _WatchPrinter:
    """A printer of one change at a time, as table rows or in the format of `-o`."""

    def __init__(self, call: Call, kind: Kind, column_definitions: Any) -> None:
        self._call, self._kind, self._column_definitions = call, kind, column_definitions
        self._widths: dict[int, int] = {}
        self._is_first = True

    def show(self, event_type: str, value: JsonDict) -> None:
        if self._column_definitions is None:
            self._show_object(event_type, value)
        elif value.get("rows"):
            self._show_rows(event_type, {**value, "columnDefinitions": self._column_definitions})
        else:
            return
        self._is_first = False

    def _show_object(self, event_type: str, value: JsonDict) -> None:
        call, kind = self._call, self._kind
        value = {"apiVersion": kind.api_version, "kind": kind.kind, **value}
        names = [kind.display_name(value["metadata"]["name"])]
        if not call.flags["show-managed-fields"]:
            value = without_managed_fields(value)
        if call.flags["output-watch-events"]:
            value = {"object": value, "type": event_type}
        call.print_object(_format(call, value, names, self._is_first))

    def _show_rows(self, event_type: str, table: JsonDict) -> None:
        flags, widths = self._call.flags, self._widths
        rows = table_rows(
            table,
            wide=flags["output"] == "wide",
            kind=self._kind if flags["show-kind"] else None,
            namespaces=flags["all-namespaces"] and self._kind.namespaced,
            labels=flags["show-labels"],
            chosen_labels=flags["label-columns"],
        )
        if flags["output-watch-events"]:
            rows = [["EVENT", *rows[0]], *([f"{event_type:<8}", *row] for row in rows[1:])]
        rows = rows[0 if self._is_first and not flags["no-headers"] else 1 :]
        for row in rows:
            for column, cell in enumerate(row):
                widths[column] = max(widths.get(column, 6), len(cell) + 3)
        for row in rows:
            line = "".join(f"{cell:<{widths[column]}}" for column, cell in enumerate(row[:-1]))
            self._call.out(line + row[-1])
