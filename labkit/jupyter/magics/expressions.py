"""Python expressions such as `{images[0]}` in a magic's line, as opposed to sh or JSON braces."""

from __future__ import annotations

import ast
import builtins
import re
import warnings
from collections.abc import Mapping

from labkit.jupyter.magics.quotes import GrammarError
from labkit.jupyter.magics.results import Lines

_LONGEST = 300
# Shell braces such as {a,b}, and JSON such as {"a": b}, are these in Python, and are kept.
_NOT_PYTHON = (ast.Tuple, ast.Dict, ast.Set)
# A bare width is left out, because {a:1} is more often JavaScript or jq.
_FORMAT = re.compile(
    r"(![rsa])?(:(?![1-9]\d*\Z|0\Z)(?!\Z)(.?[<>^])?[+#]?\d*[,_]?(\.\d+)?[bdefgosxX%]?)?\Z"
)
_ATTRIBUTE = re.compile(r"\.([^\W\d]\w*)")


def fill(
    text: str, start: int, namespace: Mapping[str, object]
) -> tuple[str | list[str], int] | None:
    """Evaluate the `{…}` expression at `start`, and return its value and end position.

    Return None unless it is a Python expression whose names the notebook defines. Raises
    GrammarError if the evaluation fails.
    """
    field = _find_field(text, start, namespace)
    if field is None:
        return None
    tree, form, end = field
    try:
        # As globals, because a comprehension does not see the locals of eval.
        value = eval(compile(tree, "<line>", "eval"), dict(namespace))  # noqa: S307 - it stands in the cell
        return f"{{{form}}}".format(value) if form else as_words(value), end
    except Exception as error:  # noqa: BLE001 - whatever the notebook's own code raises
        expression = text[start:end]
        raise GrammarError(
            f"{expression} cannot be filled in: {type(error).__name__}: {error}",
            hint=f"in single quotes it stays as it is: '{expression}'",
        ) from None


def first_expression(text: str, namespace: Mapping[str, object]) -> str:
    """Return the first `{…}` that looks meant for the notebook's Python, or "". Evaluates none."""
    if re.search(r"""\bf["']""", text):  # a program's own f-string
        return ""
    for brace in re.finditer(r"(?<![{$%])\{(?!\{)", text):
        if field := _find_field(text, brace.start(), namespace):
            expression = text[brace.start() : field[2]]
            if not callable(namespace.get(expression.strip("{ }"))):  # awk's {exit}
                return expression
    return ""


def follow_attributes(value: object, text: str, start: int) -> tuple[object, int]:
    """Apply the `.name` after a `$variable`. One that is no data attribute is a file's suffix."""
    while (match := _ATTRIBUTE.match(text, start)) and hasattr(value, match[1]):
        attribute = getattr(value, match[1])
        if callable(attribute):
            break
        value, start = attribute, match.end()
    return value, start


def _find_field(
    text: str, start: int, namespace: Mapping[str, object]
) -> tuple[ast.Expression, str, int] | None:
    """Return the expression at `start`, its conversion and format, and its end."""
    end = start
    while (end := text.find("}", end + 1, start + _LONGEST)) >= 0:
        source = text[start + 1 : end]
        form = _FORMAT.search(source)
        assert form is not None  # it may be empty
        try:
            with warnings.catch_warnings(action="ignore"):  # the text may be another language
                tree = ast.parse(source[: form.start()].strip(), mode="eval")
        except (SyntaxError, ValueError):
            continue  # the brace may belong to something inside
        return (tree, form[0], end + 1) if _is_for_notebook(tree.body, namespace) else None
    return None


def _is_for_notebook(expression: ast.expr, namespace: Mapping[str, object]) -> bool:
    nodes = list(ast.walk(expression))
    variables = [node for node in nodes if isinstance(node, ast.Name)]
    if not variables:  # arithmetic such as {60 * 60}, but not a range such as {0-9}
        return isinstance(expression, ast.BinOp) and not isinstance(expression.op, ast.Sub)
    bound = {node.id for node in variables if isinstance(node.ctx, ast.Store)}
    bound |= {node.arg for node in nodes if isinstance(node, ast.arg)}
    names = {node.id for node in variables} - bound
    defined = {name for name in names if name in namespace}
    is_known = all(hasattr(builtins, name) for name in names - defined)
    return bool(defined or bound) and is_known and not isinstance(expression, _NOT_PYTHON)


def as_words(value: object) -> str | list[str]:
    """Convert a value for substitution into a line: a list gives one word per item."""
    if isinstance(value, Lines):  # without the padding of `ps` or `wc`, as after `$(…)` in a shell
        return [line.strip() for line in value]
    if isinstance(value, list | tuple | set | frozenset):
        return [str(item) for item in value]
    return str(value)
