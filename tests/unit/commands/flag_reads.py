"""Static analysis that finds the flag names which a command's handler can read.

Starting at the handler, it follows references to module-level names through `labkit.commands`
and collects the string literals that may be used as a key of the parsed flags.
"""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator
from functools import cache
from pathlib import Path

import labkit

_ROOT = Path(labkit.__file__).parent.parent
_FOLLOWED = re.compile(
    r"labkit\.(commands(?!\.grammar)|cli\.(completion|doctor)|jupyter\.lab_and_view_commands"
    r"|instructor\.authoring\.(\w+\.cli|exercise\.variants_command|course\.machine_test)"
    r"|instructor\.gradebook\.(cli|grade_cli|grade_options)|grading\.handin\.(hand_in|rehearsal))"
)
Symbol = tuple[str, str]


@cache
def _definitions(module: str) -> tuple[dict[str, ast.AST], dict[str, Symbol]]:
    """Return a module's top-level definitions, and the names that it imports anywhere."""
    path = _ROOT.joinpath(*module.split("."))
    path = path / "__init__.py" if path.is_dir() else path.with_suffix(".py")
    if not _FOLLOWED.match(module) or not path.exists():
        return {}, {}
    tree = ast.parse(path.read_text())
    definitions: dict[str, ast.AST] = {}
    for node in tree.body:
        if isinstance(node, ast.FunctionDef | ast.ClassDef):
            definitions[node.name] = node
        elif isinstance(node, ast.Assign | ast.AnnAssign):
            for target in node.targets if isinstance(node, ast.Assign) else [node.target]:
                definitions[ast.unparse(target)] = node
    imports = {
        alias.asname or alias.name: (node.module or "", alias.name)
        for node in ast.walk(tree)
        if isinstance(node, ast.ImportFrom)
        for alias in node.names
    }
    return definitions, imports


def _is_flags(node: ast.AST) -> bool:
    return getattr(node, "id", getattr(node, "attr", "")) in ("flags", "options")


def _keys(root: ast.AST) -> Iterator[str]:
    """Yield each literal that may be a key of the parsed flags; f-strings with `{}` in them."""
    other_keys: set[ast.AST] = set()
    for node in ast.walk(root):
        if isinstance(node, ast.Subscript) and not _is_flags(node.value):
            other_keys.add(node.slice)
        elif isinstance(node, ast.Call) and isinstance(node.func, ast.Attribute):
            is_other_lookup = node.func.attr == "get" and not _is_flags(node.func.value)
            other_keys.update(node.args if is_other_lookup else ())
        elif isinstance(node, ast.JoinedStr):
            other_keys.update(node.values)
            template = "".join(
                str(part.value) if isinstance(part, ast.Constant) else "{}" for part in node.values
            )
            if "-" in template and re.fullmatch("[a-z{}-]+", template):
                yield template
        elif isinstance(node, ast.Constant) and node not in other_keys:
            yield from re.findall(r"\A[A-Za-z0-9-]+\Z", str(node.value))


@cache
def _scan(symbol: Symbol) -> tuple[frozenset[str], frozenset[Symbol]]:
    """Return the keys in one definition, and the symbols that it refers to."""
    module, name = symbol
    definitions, imports = _definitions(module)
    if name not in definitions:
        return frozenset(), frozenset([imports[name]] if name in imports else [])
    references = set()
    for node in ast.walk(definitions[name]):
        if isinstance(node, ast.Name):
            references.add((module, node.id))
        elif isinstance(node, ast.ImportFrom):
            references |= {(node.module or "", alias.name) for alias in node.names}
        elif isinstance(node, ast.Attribute) and getattr(node.value, "id", "") in imports:
            references.add((".".join(imports[ast.unparse(node.value)]), node.attr))
    is_table = name in ("COMMANDS", "TABLE", "VALIDATORS", "_VALIDATORS")
    return (
        (frozenset(), frozenset())
        if is_table
        else (frozenset(_keys(definitions[name])), frozenset(references))
    )


def unread_flags(flags: list[str], *entry_points: Symbol) -> list[str]:
    """Return the flags whose names occur in no code that is reachable from the entry points."""
    if not flags:
        return []
    keys: set[str] = set()
    visited: set[Symbol] = set()
    pending = list(entry_points)
    while pending:
        symbol = pending.pop()
        if symbol not in visited:
            visited.add(symbol)
            literals, references = _scan(symbol)
            keys |= literals
            pending += references
    unmatched = [flag for flag in flags if flag not in keys]
    any_literal = f"(?:{'|'.join(key.lower() for key in keys if '{' not in key)})"
    patterns = [key.replace("{}", any_literal) for key in keys if "{" in key]
    return [flag for flag in unmatched if not any(re.fullmatch(p, flag) for p in patterns)]
