"""Linking of a view's ES modules into one.

A widget is one module, and an import would need an address that every front end and every saved
page can reach. So each file becomes a function that returns its exports. Only these forms are
supported, and no import cycles:

    import { a, b } from "./file.js";
    import CSS from "./file.css" with { type: "text" };
    export const a    export function a    export class A    export default
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable
from pathlib import Path

from labkit.views.common.style import read_css

_IMPORT = re.compile(r'^import (\{(?:\s*\w+,)*\s*\w*\s*\}) from "(\.[^"]+)";', re.MULTILINE)
_CSS_IMPORT = re.compile(r'^import (\w+) from "(\.[^"]+\.css)" with .*;', re.MULTILINE)
_EXPORT = re.compile(r"^export ((?:const|class|function|async function) (\w+))", re.MULTILINE)
_DEFAULT = re.compile(r"^export default\b", re.MULTILINE)
_UNSUPPORTED = re.compile(r"^(?:import|export)\b.*", re.MULTILINE)


def link(entries: Iterable[Path]) -> str:
    """Return one module that holds `entries` and all that they import, and has their exports."""
    output: list[str] = []
    exports: dict[Path, list[str]] = {}

    def include(path: Path) -> str:
        """Add a file after its imports, once. Return the variable that holds its exports."""
        variable = re.sub(r"\W", "_", f"lk_{path.parent.name}_{path.stem}")
        if path in exports:
            return variable
        source = _DEFAULT.sub("export const lk_default =", path.read_text("utf-8"))
        exports[path] = [name for _, name in _EXPORT.findall(source)]
        for statement in _IMPORT.finditer(source):
            imported = include((path.parent / statement[2]).resolve())
            source = source.replace(statement[0], f"const {statement[1]} = {imported};")
        for statement in _CSS_IMPORT.finditer(source):
            css = json.dumps(read_css(path.parent / statement[2]))
            source = source.replace(statement[0], f"const {statement[1]} = {css};")
        source = _EXPORT.sub(r"\1", source)
        if unsupported := _UNSUPPORTED.search(source):
            raise ValueError(f"cannot link {path}: {unsupported[0]} is not a form of {__name__}")
        names = ", ".join(exports[path])
        output.append(f"const {variable} = (() => {{\n{source}\nreturn {{ {names} }};\n}})();")
        return variable

    for entry in map(Path.resolve, entries):
        variable = include(entry)
        output.append(f"export const {{ {', '.join(exports[entry])} }} = {variable};")
        if "lk_default" in exports[entry]:
            output.append("export default lk_default;")
    return "\n".join(output) + "\n"
