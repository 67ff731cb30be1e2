"""Filters of list, prune and events requests: `{"name": ["value", ...]}`.

The API accepts two JSON forms: lists (docker-py) and sets (`{"value": true}`, the CLI). `parse`
handles both. An unknown filter name is an error, as in Docker.
"""

from __future__ import annotations

import re
import time
from collections.abc import Collection, Mapping, Sequence
from datetime import UTC, datetime
from functools import lru_cache

from labkit.base.dockerapi.quantities import time_before_ns
from labkit.base.errors import InvalidParameter
from labkit.base.go.regexp import PatternSet

Filters = Mapping[str, Sequence[str]]

_RFC3339 = re.compile(
    r"(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d)(?::(\d\d)(?:\.(\d{1,9}))?)?)?(Z|[+-]\d\d:\d\d)?\Z"
)


def check_names(filters: Filters, known: Collection[str]) -> None:
    """Raise InvalidParameter if a filter name is not in `known`."""
    for name in filters:
        if name not in known:
            raise InvalidParameter(
                f"invalid filter '{name}'", hint=f"supported filters:{', '.join(sorted(known))}"
            )


def matches_boolean(filters: Filters, name: str, *, default: bool) -> bool:
    """Return the value of a boolean filter. Raises InvalidParameter if it is not a boolean."""
    values = filters.get(name)
    if not values:
        return default
    booleans = {"1": True, "true": True, "0": False, "false": False}
    parsed = {booleans.get(value.lower()) for value in values}
    if len(parsed) != 1 or None in parsed:
        raise InvalidParameter(f"invalid filter '{name}=[{' '.join(values)}]'")
    return bool(parsed.pop())


def matches_labels(wanted: Sequence[str], labels: Mapping[str, str]) -> bool:
    """Return whether `labels` has every `key` and matches every `key=value`."""
    for entry in wanted:
        key, separator, value = entry.partition("=")
        if key not in labels or (separator and labels[key] != value):
            return False
    return True


def matches_pattern(wanted: Sequence[str], texts: Sequence[str]) -> bool:
    """Return whether a filter value equals a text or matches it as a Go regular expression.

    An empty filter matches everything. Raises InvalidParameter for an oversized pattern.
    """
    if not wanted or any(text in wanted for text in texts):
        return True
    patterns = _compile_patterns(tuple(wanted))
    return any(patterns.search(text) for text in texts)


_compile_patterns = lru_cache(maxsize=8)(PatternSet)


def parse_time_ns(text: str, now_ns: int) -> int:
    """Parse `1700000000.5`, RFC 3339 or a duration before now (`10m`) to Unix nanoseconds."""
    if re.fullmatch(r"-?\d+(\.\d{1,9})?", text):
        integer, _, fraction = text.partition(".")
        return int(integer) * 1_000_000_000 + int((fraction or "0").ljust(9, "0"))
    match = _RFC3339.match(text)
    if match:
        day, clock, seconds, fraction, zone = match.groups()
        try:
            timestamp = datetime.fromisoformat(
                f"{day}T{clock or '00:00'}:{seconds or '00'}{(zone or 'Z').replace('Z', '+00:00')}"
            )
        except ValueError:
            raise InvalidParameter(f'failed to parse "{text}" as a time') from None
        since_epoch = timestamp - datetime(1970, 1, 1, tzinfo=UTC)
        epoch_s = since_epoch.days * 86_400 + since_epoch.seconds
        return epoch_s * 1_000_000_000 + int((fraction or "0").ljust(9, "0"))
    return time_before_ns(text, now_ns)


def check_until(filters: Filters) -> None:
    """Raise InvalidParameter for an invalid `until`, even if there is nothing to prune."""
    until = filters.get("until") or ()
    if len(until) > 1:
        raise InvalidParameter('more than one "until" filter found')
    if until:
        parse_time_ns(until[0], time.time_ns())


def matches_prune_filters(
    filters: Filters, labels: dict[str, str], created_ns: int, now_ns: int
) -> bool:
    """Return whether an object matches the prune filters `until`, `label` and `label!`."""
    until = filters.get("until") or ()
    if until and created_ns >= parse_time_ns(until[0], now_ns):
        return False
    if not matches_labels(filters.get("label", ()), labels):
        return False
    unwanted = filters.get("label!", ())
    return not unwanted or not matches_labels(unwanted, labels)
