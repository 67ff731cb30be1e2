"""The `format` of strings in a CRD's schema, where jsonschema lacks it or judges it otherwise."""

from __future__ import annotations

import base64
import ipaddress
import re
from collections.abc import Callable, Mapping
from contextlib import suppress

from labkit.base.dockerapi.quantities import parse_duration_ns
from labkit.base.errors import InvalidParameter

_HEX = "[0-9a-f]"
_LABEL = "[a-z0-9]([a-z0-9-]*[a-z0-9])?"
_NUMBER_AND_UNIT = re.compile(
    r"\d\s*(([nuµm]?s|m|hr?|d|wk?)(?![a-zµ])|nano|micro|milli|sec|min|hour|day|week)", re.IGNORECASE
)


def _matching(pattern: str) -> Callable[[str], object]:
    return lambda text: re.fullmatch(pattern, text, re.ASCII | re.IGNORECASE | re.DOTALL)


def _uuid(version: str, variant: str) -> Callable[[str], object]:
    return _matching(
        f"{_HEX}{{8}}-?{_HEX}{{4}}-?{version}{_HEX}{{3}}-?{variant}{_HEX}{{3}}-?{_HEX}{{12}}"
    )


def _is_duration(text: str) -> bool:
    """Return whether a text is a duration as Go writes it, or one in words such as `3 days`."""
    with suppress(InvalidParameter):
        parse_duration_ns(text)
        return True
    return _NUMBER_AND_UNIT.search(text) is not None


def _is_hostname(text: str) -> bool:
    is_label = _matching(r"(?!-)([a-z0-9$+<=>^`|~-]|[^\x00-\x7f]){1,63}")
    return len(text) <= 255 and all(map(is_label, text.split(".")))


def _is_mac(text: str) -> bool:
    separated = f"{_HEX}{{2}}((:{_HEX}{{2}})+|(-{_HEX}{{2}})+)|{_HEX}{{4}}(\\.{_HEX}{{4}})+"
    return bool(_matching(separated)(text)) and len(re.sub("[:.-]", "", text)) in (12, 16, 40)


_DATE_TIME = _matching(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)")
STRING_FORMATS: Mapping[str, Callable[[str], object]] = {
    "bsonobjectid": _matching(f"{_HEX}{{24}}"),
    "byte": lambda text: not text or base64.b64decode(text, validate=True),
    "cidr": lambda text: "/" in text and ipaddress.ip_network(text, strict=False),
    "date-time": _DATE_TIME,
    "datetime": _DATE_TIME,
    "duration": _is_duration,
    "hexcolor": _matching(f"#?({_HEX}{{3}}){{1,2}}"),
    "hostname": _is_hostname,
    "k8s-long-name": lambda text: (
        len(text) <= 253 and re.fullmatch(rf"{_LABEL}(\.{_LABEL})*", text)
    ),
    "k8s-short-name": lambda text: len(text) <= 63 and re.fullmatch(_LABEL, text),
    "mac": _is_mac,
    "uri": _matching(r"\*|(/|[a-z][a-z0-9+.-]*:)[^\x00-\x1f\x7f]*"),
    "uuid": _uuid(_HEX, _HEX),
    "uuid3": _uuid("3", _HEX),
    "uuid4": _uuid("4", "[89ab]"),
    "uuid5": _uuid("5", "[89ab]"),
}
"""By format, a test that returns a false value or raises ValueError for an invalid text."""
