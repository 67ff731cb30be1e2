"""The names that an author's Python file uses and never defines. Loading it does not show them."""

from __future__ import annotations

import ast
import builtins
import socket
import symtable
from collections.abc import Iterator
from difflib import get_close_matches
from importlib.util import decode_source
from pathlib import Path

from labkit.lessons.checks.state.bounded_http import BoundedHttpClient
from labkit.lessons.checks.state.world import World


def undefined_names(path: Path) -> Iterator[str]:
    """Yield a sentence on each misspelt name, such as `expcet(…)` or `world.contaner(…)`."""
    try:
        source = path.read_bytes()
        tree, module = ast.parse(source), symtable.symtable(decode_source(source), "", "exec")
    except (OSError, SyntaxError, ValueError):  # loading the file reports that
        return
    defined, used = set(dir(builtins)), set[str]()
    for scope in _scopes(module):
        for symbol in scope.get_symbols():
            if scope is module or symbol.is_global():
                is_bound = symbol.is_assigned() or symbol.is_imported()
                (defined if is_bound else used).add(symbol.get_name())
    if any(isinstance(node, ast.alias) and node.name == "*" for node in ast.walk(tree)):
        used.clear()
    sentences: dict[str, str] = {}
    for node in ast.walk(tree):
        if isinstance(node, ast.Name) and node.id in used - defined and node.id[:2] != "__":
            sentences.setdefault(node.id, _sentence(path, node, node.id, defined))
    for node in _world_attributes(tree):
        if node.attr not in (members := _members_of_world()):
            sentence = _sentence(path, node, node.attr, members, prefix="world.")
            sentences.setdefault(f"world.{node.attr}", sentence)
    yield from sentences.values()


def _scopes(scope: symtable.SymbolTable) -> Iterator[symtable.SymbolTable]:
    yield scope
    for child in scope.get_children():
        yield from _scopes(child)


def _world_attributes(tree: ast.Module) -> Iterator[ast.Attribute]:
    """Yield each `world.NAME` that a function with the decorator `@check(…)` reads."""
    for function in tree.body:
        match function:
            case ast.FunctionDef(decorator_list=[ast.Call(ast.Name("check"))]):
                for node in ast.walk(function):
                    match node:
                        case ast.Attribute(ast.Name("world"), ctx=ast.Load()):
                            yield node


def _members_of_world() -> set[str]:
    return set(dir(World(BoundedHttpClient(socket.socket))))  # it never connects


def _sentence(path: Path, node: ast.expr, name: str, known: set[str], prefix: str = "") -> str:
    # The prefix is not compared, as it would make any two names look alike.
    similar = "".join(f"; did you mean {prefix}{m}?" for m in get_close_matches(name, known, 1))
    return f"{path.name}, line {node.lineno}: {prefix}{name} is not defined{similar}"
