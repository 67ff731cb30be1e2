"""The choices that a step's outcome function names, as far as its source shows them."""

from __future__ import annotations

import ast
import inspect
import textwrap
from collections.abc import Iterator, Mapping

from labkit.lessons.outline.lesson import Lesson, Step
from labkit.lessons.outline.question import question_before


def unknown_choices(lesson: Lesson, step: Step) -> list[str]:
    """Return the texts that a step's outcome can return, and that name none of its choices.

    A text that the function computes is found only by `course check --run`.
    """
    if step.read_outcome is None:
        return []
    try:
        function = ast.parse(textwrap.dedent(inspect.getsource(step.read_outcome))).body[0]
    except (OSError, TypeError, SyntaxError):  # such as a partial function
        return []
    values: dict[str, list[ast.expr]] = {}
    results = []
    for node in _own_nodes(function):
        match node:
            case ast.Assign([ast.Name(name)], value):
                values.setdefault(name, []).append(value)
            case ast.Return(ast.expr() as result):
                results.append(result)
    # A variable that is assigned twice may hold something else before it holds the result.
    variables = {name: assigned[0] for name, assigned in values.items() if len(assigned) == 1}
    texts = dict.fromkeys(text for result in results for text in _texts(result, variables))
    names = question_before(lesson, step).names
    return [text for text in texts if text and names.words_of(text) is None]


def _own_nodes(parent: ast.AST) -> Iterator[ast.AST]:
    """Yield the nodes below a function, except those of the functions that it defines."""
    for node in ast.iter_child_nodes(parent):
        if not isinstance(node, ast.FunctionDef):
            yield node
            yield from _own_nodes(node)


def _texts(result: ast.expr, variables: Mapping[str, ast.expr]) -> Iterator[str]:
    """Yield the string literals that an expression can evaluate to."""
    alternatives: list[ast.expr] = []
    match result:
        case ast.Constant(str(text)):
            yield text
        case ast.IfExp(_, body, orelse):
            alternatives = [body, orelse]
        case ast.BoolOp(ast.Or(), operands):
            alternatives = operands
        case ast.Call(ast.Attribute(table, "get"), [_, *default]):
            alternatives = [*_values_of(table, variables), *default]
        case ast.Subscript(table):
            alternatives = _values_of(table, variables)
        case ast.Call(ast.Name("next"), [ast.GeneratorExp(ast.Name(item), [loop]), *default]):
            alternatives = [*_loop_values(item, loop, variables), *default]
    for alternative in alternatives:
        yield from _texts(alternative, variables)


def _loop_values(
    item: str, loop: ast.comprehension, variables: Mapping[str, ast.expr]
) -> list[ast.expr]:
    """Return the values of `item` in `for KEY, item in TABLE.items()`."""
    match loop.target, loop.iter:
        case ast.Tuple([_, ast.Name(name)]), ast.Call(ast.Attribute(table, "items")) if (
            name == item
        ):
            return _values_of(table, variables)
    return []


def _values_of(table: ast.expr, variables: Mapping[str, ast.expr]) -> list[ast.expr]:
    if isinstance(table, ast.Name):
        table = variables.get(table.id, table)
    return table.values if isinstance(table, ast.Dict) else []
