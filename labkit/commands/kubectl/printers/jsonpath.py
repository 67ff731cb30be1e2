"""kubectl's JSONPath dialect: `{.items[*].metadata.name}`, `{range …}{end}` and filters."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from typing import Any

from labkit.base.errors import CommandError
from labkit.base.go import NESTING_MAX

_FILTER = r"@?(?P<path>[^=!<>]*?)\s*(?:(?P<sign>==|!=|<=|>=|<|>)\s*(?P<value>.+))?\Z"


def relaxed(text: str) -> str:
    """Normalize `metadata.name` or `.metadata.name` to `{.metadata.name}`."""
    inner = text.removeprefix("{").removesuffix("}")
    return "{" + (inner if inner.startswith((".", "[", "$", "@")) else f".{inner}") + "}"


def evaluate(template: str, value: Any) -> str:
    """Render a JSONPath template for a value. Raises CommandError."""
    pieces = _split(template)
    depth = 0
    for is_action, piece in pieces:
        depth += is_action * (piece.startswith("range") - (piece == "end"))
        if depth > NESTING_MAX:
            raise CommandError(f"error: error parsing jsonpath: over {NESTING_MAX} nested ranges")
    text, end = _render(pieces, 0, value, value)
    if end != len(pieces):
        raise CommandError("error: error parsing jsonpath: not in range, nothing to end")
    return text


def _split(template: str) -> list[tuple[bool, str]]:
    """Split a template into (is_action, text) pieces; an action is the text inside braces."""
    pieces: list[tuple[bool, str]] = []
    position = 0
    while position < len(template):
        start = template.find("{", position)
        if start < 0:
            pieces.append((False, template[position:]))
            break
        if start > position:
            pieces.append((False, template[position:start]))
        end, quote = start + 1, ""
        while end < len(template) and (quote or template[end] != "}"):
            if quote:
                quote = "" if template[end] == quote else quote
            elif template[end] in "'\"":
                quote = template[end]
            end += 1
        if end == len(template):
            raise CommandError(f"error: error parsing jsonpath {template}, unclosed action")
        pieces.append((True, template[start + 1 : end].strip()))
        position = end + 1
    return pieces


def _render(
    pieces: list[tuple[bool, str]], position: int, value: Any, root: Any
) -> tuple[str, int]:
    text = ""
    while position < len(pieces):
        is_action, piece = pieces[position]
        position += 1
        if not is_action:
            text += piece
        elif piece == "end":
            return text, position - 1
        elif piece.startswith("range"):
            items = select(piece.removeprefix("range").strip(), value, root)
            end = position
            if not items:
                _, end = _render(pieces, position, None, root)
            for item in items:
                rendered, end = _render(pieces, position, item, root)
                text += rendered
            position = end + 1
        elif piece[:1] in "'\"" and piece:
            try:
                text += json.loads('"' + piece[1:-1].replace("\\'", "'") + '"', strict=False)
            except ValueError:
                raise CommandError(
                    f"error: error parsing jsonpath, invalid string {piece}"
                ) from None
        else:
            text += " ".join(map(format_value, select(piece, value, root)))
    return text, position


def format_value(value: Any) -> str:
    """Return a selected value as `-o jsonpath` prints it."""
    if isinstance(value, str):
        return value
    if value is None:
        return ""
    return json.dumps(value, separators=(",", ":"), ensure_ascii=False)


def _steps(path: str) -> Iterator[str]:
    """Split a path such as `.a['b.c'][0]..d` into steps; subscripts keep their brackets."""
    position = 0
    while position < len(path):
        if path.startswith("..", position):
            yield ".."
            position += 1 if path[position + 2 : position + 3] != "[" else 2
        elif path[position] == ".":
            match = re.match(r"\.((?:\\.|[^.\[\\])*)", path[position:])
            assert match is not None
            if match[1]:
                yield re.sub(r"\\(.)", r"\1", match[1])
            position += match.end()
        elif path[position] == "[":
            depth, end = 0, position
            while end < len(path):
                depth += {"[": 1, "]": -1}.get(path[end], 0)
                end += 1
                if not depth:
                    break
            yield path[position:end]
            position = end
        else:
            raise CommandError(f"error: error parsing jsonpath {{{path}}}, unrecognized character")


def select(path: str, value: Any, root: Any = None) -> list[Any]:
    """Return all values that match a JSONPath expression."""
    if path.startswith("$"):
        value, path = root if root is not None else value, path[1:]
    matches = [value]
    for step in _steps(path.removeprefix("@")):
        matches = [child for parent in matches for child in _apply_step(parent, step)]
    return matches


def _apply_step(value: Any, step: str) -> Iterator[Any]:
    if step == "..":
        yield value
        children = value.values() if isinstance(value, dict) else value
        if isinstance(value, dict | list):
            for child in children:
                yield from _apply_step(child, "..")
    elif step == "*":
        if isinstance(value, dict | list):
            yield from value.values() if isinstance(value, dict) else value
    elif not step.startswith("["):
        if isinstance(value, dict) and step in value:
            yield value[step]
    elif step.startswith("[?("):
        if isinstance(value, list):
            yield from (item for item in value if _matches_filter(step[3:-2], item))
    else:
        try:
            yield from _subscript(value, step[1:-1].strip())
        except (TypeError, ValueError):
            raise CommandError(
                f"error: error parsing jsonpath, invalid array index {step}"
            ) from None


def _subscript(value: Any, subscript: str) -> Iterator[Any]:
    if subscript[:1] in ("'", '"'):
        for name in re.findall(r"'([^']*)'|\"([^\"]*)\"", subscript):
            yield from _apply_step(value, name[0] or name[1])
        return
    if not isinstance(value, list):
        if subscript == "*":
            yield from _apply_step(value, "*")
        return
    if subscript == "*":
        yield from value
    elif ":" in subscript:
        yield from value[slice(*(int(bound) if bound else None for bound in subscript.split(":")))]
    else:
        for number in subscript.split(","):
            position = int(number or "0")  # `[]` is the first item
            if not -len(value) <= position < len(value):
                raise CommandError(
                    f"error: error executing jsonpath: array index out of bounds: index "
                    f"{position}, length {len(value)}"
                )
            yield value[position]


def _matches_filter(condition: str, value: Any) -> bool:
    match = re.match(_FILTER, condition.strip())
    if match is None:
        raise CommandError(f"error: error parsing jsonpath filter {condition}")
    values = select(match["path"].strip(), value)
    if not match["sign"]:
        return bool(values)
    literal = match["value"].strip()
    try:
        operand = literal[1:-1] if literal[:1] in ("'", '"') else json.loads(literal)
    except ValueError:
        raise CommandError(
            f"error: error parsing jsonpath {condition}, unrecognized identifier {literal}",
            hint="quote the string, and put the whole path in the other kind of quotes",
        ) from None
    return any(_compare(actual, match["sign"], operand) for actual in values)


def _compare(left: Any, operator: str, right: Any) -> bool:
    if operator in ("==", "!="):
        return (left == right) is (operator == "==")
    if not isinstance(left, type(right)) or not isinstance(left, int | float | str):
        return False
    return bool(
        {"<": left < right, ">": left > right, "<=": left <= right, ">=": left >= right}[operator]
    )
