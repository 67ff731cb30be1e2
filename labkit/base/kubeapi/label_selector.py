"""Parsing and matching of label selectors, such as `app=web,tier in (a, b)`."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from labkit.base.kubeapi.errors import bad_request
from labkit.base.types import Json

_REQUIREMENT = re.compile(
    r"\s*(?:(?P<absent>!)\s*(?P<gone>[^\s=!,()<>]+)"
    r"|(?P<key>[^\s=!,()<>]+)\s*"
    r"(?:(?P<set>in|notin)\s*\((?P<values>[^()]*)\)|(?P<sign>==|=|!=|>|<)\s*(?P<value>[^\s,()]*))?"
    r")\s*(?:,|$)"
)
_OPERATORS = {"=": "In", "==": "In", "!=": "NotIn", ">": "Gt", "<": "Lt"}


def parse_label_selector(text: str) -> list[dict[str, Any]]:
    """Parse a label selector into matchExpressions. Raises BadRequest."""
    expressions = []
    position = 0
    while position < len(text):
        match = _REQUIREMENT.match(text, position)
        if match is None or match.end() == position:
            raise bad_request(
                f'unable to parse requirement: found "{text[position:].strip()}", '
                "expected: a key, optionally with an operator and values"
            )
        position = match.end()
        if match["absent"]:
            expressions.append({"key": match["gone"], "operator": "DoesNotExist"})
        elif match["set"]:
            operator = "In" if match["set"] == "in" else "NotIn"
            values = [value.strip() for value in match["values"].split(",")]
            expressions.append({"key": match["key"], "operator": operator, "values": values})
        elif match["sign"]:
            operator = _OPERATORS[match["sign"]]
            expressions.append(
                {"key": match["key"], "operator": operator, "values": [match["value"]]}
            )
        else:
            expressions.append({"key": match["key"], "operator": "Exists"})
    return expressions


def format_label_selector(selector: Json | None) -> str:
    """Format a LabelSelector as `--selector` takes it, sorted by key: `a=b,c in (d,e)`."""
    labels = (selector or {}).get("matchLabels") or {}
    requirements = [(key, f"{key}={value}") for key, value in labels.items()]
    for expression in (selector or {}).get("matchExpressions") or ():
        key, values = expression.get("key", ""), ",".join(sorted(expression.get("values") or ()))
        forms = {
            "In": f"{key} in ({values})",
            "NotIn": f"{key} notin ({values})",
            "DoesNotExist": f"!{key}",
        }
        requirements.append((key, forms.get(expression.get("operator", ""), key)))
    return ",".join(text for _, text in sorted(requirements))


def matches(selector: Json | None, labels: Mapping[str, str] | None) -> bool:
    """Return whether a LabelSelector matches the labels. None matches nothing; {} matches all."""
    if selector is None:
        return False
    present = labels or {}
    required = selector.get("matchLabels") or {}
    return all(
        present.get(name) == value for name, value in required.items()
    ) and matches_expressions(selector.get("matchExpressions") or (), present)


def matches_expressions(expressions: Iterable[Json], labels: Mapping[str, str]) -> bool:
    """Return whether the labels meet all requirements: In, NotIn, Exists, DoesNotExist, Gt, Lt."""
    return all(_matches_expression(expression, labels) for expression in expressions)


def _matches_expression(expression: Json, labels: Mapping[str, str]) -> bool:
    value = labels.get(expression.get("key", ""))
    values: Sequence[str] = expression.get("values") or ()
    match expression.get("operator"):
        case "In":
            return value is not None and value in values
        case "NotIn":
            return value is None or value not in values
        case "Exists":
            return value is not None
        case "DoesNotExist":
            return value is None
        case "Gt" | "Lt" as operator:
            try:
                left, right = int(value or ""), int(values[0])
            except (ValueError, IndexError):
                return False
            return left > right if operator == "Gt" else left < right
    return False
