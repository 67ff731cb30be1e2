"""Python expressions such as `{images[0]}` in a magic's line, as opposed to sh or JSON braces."""

from __future__ import annotations

import ast
import builtins
import re
from collections.abc import Mapping
from types import CodeType

from labkit.jupyter.magics.quotes import GrammarError
from labkit.jupyter.magics.results import Lines

_LONGEST = 300
# Only these expressions are expanded. Shell braces such as {a,b} and {"json": 1} are kept.
_KINDS = (ast.Name, ast.Attribute, ast.Subscript, ast.Call, ast.BinOp)


def fill(
    text: str, start: int, namespace: Mapping[str, object]
) -> tuple[str | list[str], int] | None:
    """Evaluate the `{…}` expression at `start`, and return its value and end position.

    Return None unless it is a Python expression whose names the notebook defines. Raises
    GrammarError if the evaluation fails.
    """
    compiled = _code(text, start, namespace)
    if compiled is None:
        return None
    code, end = compiled
    try:
        return as_words(eval(code, {}, dict(namespace))), end  # noqa: S307 - it stands in the cell
    except Exception as error:  # noqa: BLE001 - whatever the notebook's own code raises
        expression = text[start:end]
        raise GrammarError(
            f"{expression} cannot be filled in: {type(error).__name__}: {error}",
            hint=f"in single quotes it stays as it is: '{expression}'",
        ) from None


def _code(text: str, start: int, namespace: Mapping[str, object]) -> tuple[CodeType, int] | None:
    end = start
    while (end := text.find("}", end + 1, start + _LONGEST)) >= 0:
        source = text[start + 1 : end]
        if not re.match(r"[^\W\d]", source):
            return None
        try:
            tree = ast.parse(source, mode="eval")
        except (SyntaxError, ValueError):
            continue  # the brace may belong to something inside
        names = {node.id for node in ast.walk(tree) if isinstance(node, ast.Name)}
        defined = {name for name in names if name in namespace}
        is_ours = defined and all(hasattr(builtins, name) for name in names - defined)
        if not is_ours or not isinstance(tree.body, _KINDS):
            return None
        return compile(tree, "<line>", "eval"), end + 1
    return None


def as_words(value: object) -> str | list[str]:
    """Convert a value for substitution into a line: a list gives one word per item."""
    if isinstance(value, Lines):  # without the padding of `ps` or `wc`, as after `$(…)` in a shell
        return [line.strip() for line in value]
    if isinstance(value, list | tuple | set | frozenset):
        return [str(item) for item in value]
    return str(value)
