"""Removal of the hidden checks from the source of a checks.py."""

from __future__ import annotations

import ast
import io
import tokenize
from collections.abc import Collection, Iterable
from importlib.util import decode_source
from itertools import accumulate


def without_checks(source: bytes, hidden: Collection[str], visible: Collection[str]) -> str:
    """Return the source without the `hidden` functions and the definitions that only they use.

    Comments and docstrings are dropped too, because they may describe a solution. The rest is
    cut from the source: `ast.unparse` can write syntax that an older Python does not read.
    """
    source = _without_docstrings(_without_comments(decode_source(source)).encode())
    tree = ast.parse(source)
    roots = [node for node in tree.body if _defined(node) & set(hidden)]
    private = _reachable(roots, tree.body)
    public_roots = [
        node for node in tree.body if node not in private or _defined(node) & set(visible)
    ]
    candidates = [node for node in tree.body if node not in roots]
    # A statement that mentions a hidden check, such as a list of all checks, goes with it.
    public = _reachable([n for n in public_roots if not _used(n) & set(hidden)], candidates)
    offsets, pieces, start = _line_offsets(source), [], 0
    for node in tree.body:
        end = _span(node, offsets)[1]
        if node in public and not _is_string(node):
            # From the end of the previous statement, to include decorators and blank lines.
            pieces.append(source[start:end].lstrip(b"; \t").removeprefix(b"\n"))
        start = end
    return b"\n".join(pieces).decode().lstrip() + "\n"


def _without_comments(source: str) -> str:
    lines = io.StringIO(source).readlines()
    for token in tokenize.generate_tokens(io.StringIO(source).readline):
        if token.type == tokenize.COMMENT:
            row, column = token.start
            code = lines[row - 1][:column].rstrip()
            lines[row - 1] = f"{code}\n" if code else ""
    return "".join(lines)


def _without_docstrings(source: bytes) -> bytes:
    """Empty the strings that are statements. Removing one could leave its block without any."""
    offsets = _line_offsets(source)
    statements = [node for node in ast.walk(ast.parse(source)) if isinstance(node, ast.stmt)]
    spans = [_span(node, offsets) for node in statements if _is_string(node)]
    for start, end in sorted(spans, reverse=True):
        source = source[:start] + b'""' + source[end:]
    return source


def _is_string(node: ast.stmt) -> bool:
    match node:
        case ast.Expr(ast.Constant(str())):
            return True
    return False


def _line_offsets(source: bytes) -> list[int]:
    return list(accumulate(map(len, source.splitlines(keepends=True)), initial=0))


def _span(node: ast.stmt, line_offsets: list[int]) -> tuple[int, int]:
    assert node.end_lineno is not None
    assert node.end_col_offset is not None
    start = line_offsets[node.lineno - 1] + node.col_offset
    return start, line_offsets[node.end_lineno - 1] + node.end_col_offset


def _reachable(roots: Iterable[ast.stmt], statements: Collection[ast.stmt]) -> set[ast.stmt]:
    """Return `roots` and the statements that define what they use, transitively."""
    reached, pending = set[ast.stmt](), list(roots)
    while pending:
        if (node := pending.pop()) not in reached:
            reached.add(node)
            names = _used(node)
            pending += [other for other in statements if _defined(other) & names]
    return reached


def _defined(node: ast.AST) -> set[str]:
    """Return the names that a top-level statement binds or modifies, apart from imports."""
    match node:
        case ast.FunctionDef(name=name) | ast.ClassDef(name=name):
            return {name}
        case ast.Assign(targets=targets):
            return {name for target in targets for name in _used(target)}
        case ast.AnnAssign(target=target) | ast.AugAssign(target=target):
            return _used(target)
        case ast.Expr(ast.Call(ast.Attribute(ast.Name(name)))):  # ANSWERS.append(…)
            return {name}
        case ast.If() | ast.For() | ast.With() | ast.Try():
            return {name for child in ast.iter_child_nodes(node) for name in _defined(child)}
    return set()


def _used(node: ast.AST) -> set[str]:
    return {child.id for child in ast.walk(node) if isinstance(child, ast.Name)}
