"""The part of an exercise's files on which marks depend: no comments, hints, prose or outputs."""

from __future__ import annotations

import ast
from contextlib import suppress
from pathlib import Path

from labkit.base.errors import InvalidParameter
from labkit.coursefiles.incident_files import VARIANTS_TABLE
from labkit.coursefiles.notebook_file import read_notebook


def graded_content(path: Path) -> bytes:
    """Return what stands for a file in its exercise's digest."""
    with suppress(InvalidParameter):  # the self-check reports a damaged notebook
        if _is_own(path, "solution.ipynb", f"{path.parent.name}.ipynb"):
            cells = read_notebook(path).code
            return ascii([(c.source, c.grade_id, c.solution, c.tags) for c in cells]).encode()
    if _is_own(path, "exercise.toml"):
        # Lists change only with the notebook's edition. Marks from before there were any stay.
        return VARIANTS_TABLE.sub("", path.read_bytes().decode("latin-1")).encode("latin-1")
    if not _is_own(path, "checks.py"):
        return path.read_bytes()
    tree = _parse_checks(path)
    for hint in _verdict_hints(tree):
        hint.value = ""
    return ast.dump(tree).encode()


def hint_texts(path: Path) -> list[str]:
    """Return the hints that reports quote. Equal `graded_content` has them in the same places."""
    if not _is_own(path, "checks.py"):
        return []
    return [str(hint.value) for hint in _verdict_hints(_parse_checks(path))]


def _is_own(path: Path, *names: str) -> bool:
    """Return whether a file is an exercise's or an exam task's own, with one of these names."""
    return path.name in names and path.with_name(f"{path.parent.name}.ipynb").is_file()


def _parse_checks(path: Path) -> ast.Module:
    """Parse a checks.py, without its docstrings and the hints that only `%hint` shows."""
    tree = ast.parse(path.read_bytes())
    for node in ast.walk(tree):
        match node:
            case ast.Module() | ast.FunctionDef() | ast.ClassDef() if ast.get_docstring(node):
                del node.body[0]
            case ast.Call(ast.Name("check")):
                node.keywords = [keyword for keyword in node.keywords if keyword.arg != "hint"]
    return tree


def _verdict_hints(tree: ast.Module) -> list[ast.Constant]:
    """Return the string literals that are used only as the `hint` of a verdict."""
    arguments: list[ast.expr] = []
    assigned: list[tuple[str, ast.expr]] = []
    variables: list[ast.Name] = []
    for node in ast.walk(tree):
        match node:
            case ast.Call(ast.Name(name)) if name.startswith("expect"):
                arguments += [keyword.value for keyword in node.keywords if keyword.arg == "hint"]
            case ast.Assign([ast.Name(name)], value):
                assigned.append((name, value))
            case ast.Name(ctx=ast.Load()):
                variables.append(node)
    hint_names = {variable.id for variable in variables if variable in arguments}
    hint_names -= {variable.id for variable in variables if variable not in arguments}
    arguments += [value for name, value in assigned if name in hint_names]
    return [node for node in arguments if isinstance(node, ast.Constant)]
