"""Output printers: tables, and the formats that `-o` selects."""

from __future__ import annotations

import base64
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Any

from labkit.base.errors import CommandError
from labkit.base.files.text_files import read_text
from labkit.base.output.sanitize import for_terminal
from labkit.base.types import Json, JsonDict
from labkit.commands.kubectl.discovery import Kind
from labkit.commands.kubectl.printers.jsonpath import evaluate, relaxed, select

_OUTPUT_FORMATS = (
    "custom-columns",
    "custom-columns-file",
    "go-template",
    "go-template-file",
    "json",
    "jsonpath",
    "jsonpath-as-json",
    "jsonpath-file",
    "kyaml",
    "name",
    "template",
    "templatefile",
    "wide",
    "yaml",
)


def is_object_format(output: str) -> bool:
    """Return whether `-o` selects a format other than a table. Raises CommandError if unknown."""
    name = output.partition("=")[0]
    if output and name not in _OUTPUT_FORMATS:
        raise CommandError(
            f'error: unable to match a printer suitable for the output format "{output}", allowed '
            f"formats are: {','.join(_OUTPUT_FORMATS)}"
        )
    return bool(output) and name != "wide"


def escaped(text: str) -> str:
    """Return text with its control characters escaped; ESC and CR appear as in kubectl."""
    return for_terminal(text.replace("\x1b", "^[").replace("\r", "\\r"))


def columns(rows: Sequence[Sequence[str]]) -> str:
    """Format rows as columns three spaces apart; the last column is not padded."""
    if not rows:
        return ""
    rows = [[escaped(cell) for cell in row] for row in rows]
    widths = [max(map(len, column)) + 3 for column in zip(*rows, strict=True)]
    return "".join(
        "".join(f"{cell:<{max(width, 6)}}" for cell, width in zip(row[:-1], widths, strict=False))
        + f"{row[-1]}\n"
        for row in rows
    )


def table_rows(
    table: Json,
    *,
    wide: bool = False,
    kind: Kind | None = None,
    namespaces: bool = False,
    labels: bool = False,
    chosen_labels: Iterable[str] = (),
) -> list[list[str]]:
    """Convert a server-side Table to rows of text, header first.

    With `kind`, each name is prefixed with its resource type.
    """
    visible = [
        (number, column)
        for number, column in enumerate(table["columnDefinitions"])
        if wide or not column.get("priority")
    ]
    label_keys = list(chosen_labels)
    header = [column["name"].upper() for _, column in visible]
    header += [key.rpartition("/")[2].upper() for key in label_keys]
    rows = [(["NAMESPACE"] if namespaces else []) + header + (["LABELS"] if labels else [])]
    for row in table.get("rows") or ():
        metadata = row.get("object", {}).get("metadata", {})
        cells = []
        for number, column in visible:
            cell = row["cells"][number]
            text = "<none>" if cell is None else str(cell).replace("\n", "\\n")
            if isinstance(cell, bool):
                text = text.lower()
            if kind is not None and column.get("format") == "name":
                text = kind.display_name(text)
            cells.append(text)
        object_labels = metadata.get("labels") or {}
        cells += [object_labels.get(key, "") for key in label_keys]
        if labels:
            cells.append(
                ",".join(f"{k}={object_labels[k]}" for k in sorted(object_labels)) or "<none>"
            )
        rows.append(
            [metadata.get("namespace", "")] * namespaces + [escaped(cell) for cell in cells]
        )
    return rows


def format_object(output: str, value: Json, names: Sequence[str]) -> str:
    """Format an object or a List as `-o` specifies. Raises CommandError."""
    format_name, _, argument = output.partition("=")
    if format_name == "name":
        return "".join(f"{name}\n" for name in names)
    # Imported here because PyYAML takes longer to load than a table or names take to print.
    from labkit.commands.kubectl.serialization import as_json, as_yaml

    if format_name in ("jsonpath-file", "go-template-file", "templatefile"):
        argument = read_text(Path(argument))
        format_name = {"templatefile": "go-template"}.get(
            format_name, format_name.removesuffix("-file")
        )
    match format_name:
        case "yaml":
            return as_yaml(value)
        case "kyaml":
            from labkit.commands.kubectl.printers.kyaml import as_kyaml

            return as_kyaml(value)
        case "json":
            return as_json(value)
        case "jsonpath" if argument:
            return evaluate(argument, value)
        case "jsonpath-as-json":
            return as_json(select(argument.strip("{}"), value, value))
        case "custom-columns":
            return _custom_columns(_columns_of_spec(argument), value)
        case "custom-columns-file":
            return _custom_columns(_columns_of_template(read_text(Path(argument))), value)
    if not argument:
        raise CommandError("error: template format specified but no template given")
    from labkit.base.go.template import TemplateError, TemplateSyntaxError, render

    try:
        return render(argument, _with_go_maps(value), functions={"base64decode": _base64decode})
    except TemplateSyntaxError as error:
        raise CommandError(f"error: error parsing template {argument}, {error}") from None
    except TemplateError as error:
        raise CommandError(f'error: error executing template "{argument}": {error}') from None


def _with_go_maps(value: Any) -> Any:
    """Return a value whose missing keys print as `<no value>` in a template, as in kubectl."""
    from labkit.base.go.template import GoMap

    if isinstance(value, dict):
        return GoMap({key: _with_go_maps(item) for key, item in value.items()})
    return [_with_go_maps(item) for item in value] if isinstance(value, list) else value


def _base64decode(text: str) -> str:
    from labkit.base.go.template import CallError

    try:
        return base64.b64decode(text, validate=True).decode(errors="replace")
    except ValueError as error:
        raise CallError(f"base64 decode failed: {error}") from None


def _columns_of_template(text: str) -> list[tuple[str, str]]:
    """Return the header and path of each column, from a line of headers and a line of paths."""
    lines = [line.split() for line in text.strip().splitlines()]
    if len(lines) < 2:
        raise CommandError(
            "error: invalid template, missing spec line",
            hint="write a line of headers, then a line of paths, separated by spaces",
        )
    headers, paths = lines[:2]
    if len(headers) != len(paths):
        raise CommandError(
            f"error: number of headers ({len(headers)}) and field specifications ({len(paths)}) "
            "don't match"
        )
    return list(zip(headers, paths, strict=True))


def _columns_of_spec(text: str) -> list[tuple[str, str]]:
    """Return the header and path of each column in `HEADER:PATH,…`."""
    if not text:
        raise CommandError("error: custom-columns format specified but no custom columns given")
    pairs = []
    for column in text.replace("\n", ",").split(","):
        name, colon, path = column.partition(":")
        if not colon:
            raise CommandError(
                f"error: unexpected custom-columns spec: {column}, expected "
                "<header>:<json-path-expr>"
            )
        pairs.append((name, path))
    return pairs


def _custom_columns(specs: Sequence[tuple[str, str]], value: Json) -> str:
    pairs = [(name, relaxed(path)[1:-1]) for name, path in specs]
    items = value["items"] if value.get("kind", "").endswith("List") else [value]
    rows = [[name for name, _ in pairs]]
    for item in items:
        cells = [select(path, item, item) for _, path in pairs]
        rows.append([",".join(map(_cell, values)) or "<none>" for values in cells])
    return columns(rows)


def _cell(value: Any) -> str:
    if isinstance(value, dict):
        entries = " ".join(f"{name}:{_cell(value[name])}" for name in sorted(value))
        return f"map[{entries}]"
    if isinstance(value, list):
        return f"[{' '.join(map(_cell, value))}]"
    if value is None:
        return "<nil>"
    return str(value).lower() if isinstance(value, bool) else str(value)


def without_managed_fields(value: JsonDict) -> JsonDict:
    metadata = {
        name: content for name, content in value["metadata"].items() if name != "managedFields"
    }
    return {**value, "metadata": metadata}
