"""Type checks for configuration that was read from JSON or YAML.

A shape is `str`, `int` or `bool`; `[shape]` for a list; `{"field": shape}` for a mapping, in which
`"field!"` is required and `"*"` stands for every field. Fields that are not listed are ignored.
"""

from __future__ import annotations

from typing import Any

_TYPE_NAMES = {
    str: "a string",
    int: "a whole number",
    float: "a number",
    bool: "true or false",
    list: "a list",
    dict: "a mapping",
    type(None): "empty",
}


def shape_error(value: Any, shape: Any, path: str = "") -> str | None:
    """Return a sentence about the first part of `value` that does not match `shape`, or None.

    The sentence quotes no values, which may be secrets.
    """
    actual = type(value)
    expected = shape if isinstance(shape, type) else type(shape)
    if actual is not expected:
        advice = "; put it in quotes" if expected is str and isinstance(value, int | float) else ""
        return (
            f"{path or 'the document'} must be {_TYPE_NAMES[expected]}, but is "
            f"{_TYPE_NAMES[actual]}{advice}"
        )
    children = []
    if isinstance(shape, list):
        children = [(item, shape[0], f"{path}[{index}]") for index, item in enumerate(value)]
    elif isinstance(shape, dict):
        for key, field_shape in shape.items():
            for field in value if key == "*" else [key.removesuffix("!")]:
                field_path = f"{path}.{field}" if path else field
                if value.get(field) is not None:
                    children.append((value[field], field_shape, field_path))
                elif key.endswith("!"):
                    return f"{field_path} is missing"
    return next(filter(None, (shape_error(*child) for child in children)), None)
