"""Variable interpolation (`$NAME`, `${NAME:-default}` and so on) in Compose and `.env` files.

    $X ${X}            the value; empty, with a warning, where X is not set
    ${X:-d} ${X-d}     d where X is unset or empty / only where it is unset
    ${X:?e} ${X?e}     an error with the text e instead
    ${X:+a} ${X+a}     a where X is set and not empty / set at all, else nothing
    $$                 one dollar, as is a $ before anything but a letter, "_" or "{"

Source: Compose Specification, "Interpolation".
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from typing import Any, NamedTuple

_NAME = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")
_NESTING_MAX = 20
_LENGTH_MAX = 1 << 20

Unset = Callable[[str], None]


class InvalidTemplate(ValueError):
    """A `${` that is unclosed or has no name. The argument is the text from that point."""


class MissingVariable(ValueError):
    """`${X:?text}` with X unset. The argument is the complete error message."""


class Variable(NamedTuple):
    """How a file uses a variable: whether it is required, and its default and alternate values."""

    is_required: bool
    default: str
    alternate: str


def substitute(
    text: str, values: Mapping[str, str], unset: Unset, depth: int = 0, *, nests: bool = True
) -> str:
    """Return `text` with its variables substituted, calling `unset` for each unset name.

    Without `nests`, the rules are a stack file's: a default value is literal text, there is no
    `${X:+…}`, and a `$` without a name is an error.
    Raises InvalidTemplate or MissingVariable.
    """
    parts: list[str] = []
    length = position = 0
    while (dollar := text.find("$", position)) >= 0:
        parts.append(text[position:dollar])
        value, position = _expand_variable(text, dollar + 1, values, unset, depth, nests)
        parts.append(value)
        length += len(value)
        if length > _LENGTH_MAX:
            raise InvalidTemplate(text[:40] + "… (the result is too long)")
    parts.append(text[position:])
    return "".join(parts)


def _expand_variable(
    text: str, start: int, values: Mapping[str, str], unset: Unset, depth: int, nests: bool
) -> tuple[str, int]:
    """Return the value of the expression after a `$`, and the position that follows it."""
    if text.startswith("$", start):
        return "$", start + 1
    braced = text.startswith("{", start)
    name = _NAME.match(text, start + braced)
    if name is None and not braced and nests:
        return "$", start  # a `$` without a name is literal: awk '{print $1}'
    if name is None or depth > _NESTING_MAX:
        raise InvalidTemplate(text[start - 1 :])
    if not braced:
        return _lookup(name.group(), values, unset), name.end()
    end = _find_closing_brace(text, name.end())
    if end < 0:
        raise InvalidTemplate(text[start - 1 :])
    modifier = text[name.end() : end]
    if not modifier:
        return _lookup(name.group(), values, unset), end + 1
    colon = modifier.startswith(":")
    operator, operand = modifier[colon : colon + 1], modifier[colon + 1 :]
    value = values.get(name.group())
    is_set = bool(value) if colon else value is not None
    if operator == "-" and not nests:
        return (value or "") if is_set else operand, end + 1
    if operator == "-":
        return (value or "") if is_set else substitute(operand, values, unset, depth + 1), end + 1
    if operator == "+" and nests:
        return substitute(operand, values, unset, depth + 1) if is_set else "", end + 1
    if operator == "?":
        if is_set:
            return value or "", end + 1
        reason = substitute(operand, values, unset, depth + 1)
        raise MissingVariable(
            f"required variable {name.group()} is missing a value" + (reason and f": {reason}")
        )
    raise InvalidTemplate(text[start - 1 :])


def _lookup(name: str, values: Mapping[str, str], unset: Unset) -> str:
    value = values.get(name)
    if value is None:
        unset(name)
        return ""
    return value


def _find_closing_brace(text: str, position: int) -> int:
    """Return the index of the brace that closes a `${`, skipping nested ones, or -1."""
    depth = 1
    while position < len(text):
        if text.startswith("${", position):
            depth += 1
            position += 2
            continue
        if text[position] == "}":
            depth -= 1
            if not depth:
                return position
        position += 1
    return -1


def variables(value: Any) -> dict[str, Variable]:
    """Return the variables that `value` uses, by name, for `config --variables`.

    `value` is a string or a nested structure of strings. Malformed expressions are skipped.
    """
    used: dict[str, Variable] = {}
    if isinstance(value, str):
        _collect(value, used)
    elif isinstance(value, dict | list):
        for child in value.values() if isinstance(value, dict) else value:
            for name, variable in variables(child).items():
                used.setdefault(name, variable)
    return used


def _collect(text: str, used: dict[str, Variable]) -> None:
    position = 0
    while (dollar := text.find("$", position)) >= 0:
        position = dollar + 1
        if text.startswith("$", position):
            position += 1
            continue
        braced = text.startswith("{", position)
        name = _NAME.match(text, position + braced)
        if name is None:
            continue
        position = name.end()
        end = _find_closing_brace(text, position) if braced else -1
        modifier = text[position:end].removeprefix(":") if end >= 0 else ""
        operator, operand = modifier[:1], modifier[1:]
        used.setdefault(
            name.group(),
            Variable(
                is_required=operator == "?",
                default=operand if operator == "-" else "",
                alternate=operand if operator == "+" else "",
            ),
        )
        if operator and operator in "-+?":
            _collect(operand, used)
            position = end + 1
