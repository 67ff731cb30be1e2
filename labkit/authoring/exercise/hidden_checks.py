"""Removal of the hidden checks from the source of a checks.py."""

from __future__ import annotations

import ast
from collections.abc import Collection, Iterable

__all__ = ["without_checks"]


def without_checks(source: bytes, hidden: Collection[str], visible: Collection[str]) -> str:
    """Return the source without the `hidden` functions and the definitions that only they use.

    Comments and docstrings are dropped too, because they may describe a hidden check.
    """
    tree = ast.parse(source)
    roots = [node for node in tree.body if _defined(node) & set(hidden)]
    private = _reachable(roots, tree.body)
    public_roots = [
        node for node in tree.body if node not in private or _defined(node) & set(visible)
    ]
    candidates = [node for node in tree.body if node not in roots]
    # A statement that mentions a hidden check, such as a list of all checks, goes with it.
    public = _reachable([n for n in public_roots if not _used(n) & set(hidden)], candidates)
    tree.body = [node for node in tree.body if node in public]
    for node in ast.walk(tree):
        if isinstance(node, ast.Module | ast.FunctionDef | ast.ClassDef) and ast.get_docstring(
            node
        ):
            node.body = node.body[1:] or [ast.Pass()]
    return ast.unparse(tree) + "\n"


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
