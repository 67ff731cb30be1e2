"""Kubernetes quantities such as `500m`, `1Gi` and `1e3`: exact parsing and canonical formatting."""

from __future__ import annotations

import re
from fractions import Fraction
from functools import lru_cache
from math import ceil
from typing import Any

_FORM = re.compile(r"([+-]?)([0-9]+(?:\.[0-9]*)?|\.[0-9]+)(.*)\Z", re.DOTALL)
_ALLOWED = re.compile(r"([+-]?[0-9.]+)([eEinumkKMGTP]*[-+]?[0-9]*)\Z")
_BINARY = {"Ki": 1, "Mi": 2, "Gi": 3, "Ti": 4, "Pi": 5, "Ei": 6}
_DECIMAL = {"n": -3, "u": -2, "m": -1, "": 0, "k": 1, "M": 2, "G": 3, "T": 4, "P": 5, "E": 6}
_DECIMAL_OF = {power: suffix for suffix, power in _DECIMAL.items()}
_BINARY_OF = {power: suffix for suffix, power in _BINARY.items()}
_EXPONENT = re.compile(r"[eE]([+-]?[0-9]{1,3})\Z")


class InvalidQuantity(ValueError):
    """A string that is not a quantity. The message is that of the Kubernetes API."""


@lru_cache(maxsize=4096)
def _parse(text: str) -> tuple[Fraction, str]:
    """Return a quantity's value and its format: binary, decimal or exponent."""
    text = text.strip()
    if not text or _ALLOWED.match(text) is None:
        raise InvalidQuantity(
            "quantities must match the regular expression "
            "'^([+-]?[0-9.]+)([eEinumkKMGTP]*[-+]?[0-9]*)$'"
        )
    match = _FORM.match(text)
    suffix = match[3] if match else "?"
    exponent = _EXPONENT.match(suffix)
    if match is None or not (suffix in _BINARY or suffix in _DECIMAL or exponent):
        raise InvalidQuantity("unable to parse quantity's suffix")
    value = Fraction(match[2] if not match[2].endswith(".") else match[2] + "0")
    if match[1] == "-":
        value = -value
    if exponent:
        return value * Fraction(10) ** int(exponent[1]), "exponent"
    if suffix in _BINARY:
        return value * 1024 ** _BINARY[suffix], "binary"
    return value * Fraction(1000) ** _DECIMAL[suffix], "decimal"


def exact(quantity: Any) -> Fraction:
    """Return the exact value of a quantity. Raises InvalidQuantity."""
    return _parse(str(quantity))[0]


@lru_cache(maxsize=4096)
def millis(quantity: str | float) -> int:
    """Return a quantity in thousandths, rounded up, or 0 if it is invalid."""
    try:
        return ceil(exact(quantity) * 1000)
    except InvalidQuantity:
        return 0


def amount(quantity: str | float) -> int:
    """Return a quantity in whole units, such as bytes, rounded up."""
    return -(-millis(quantity) // 1000)


@lru_cache(maxsize=4096)
def _canonical(text: str) -> str:
    return _format(*_parse(text))


def format_quantity(amount: Fraction, *, binary: bool) -> str:
    """Format an exact value with the largest exact suffix; `binary` selects powers of 1024."""
    return _format(amount, "binary" if binary else "decimal")


def _format(value: Fraction, form: str) -> str:
    if value == 0:
        return "0"
    sign, value = ("-", -value) if value < 0 else ("", value)
    if form == "binary" and value >= 1024 and value.denominator == 1:
        mantissa, power = int(value), 0
        while mantissa % 1024 == 0 and power < 6:
            mantissa, power = mantissa // 1024, power + 1
        return f"{sign}{mantissa}{_BINARY_OF.get(power, '')}"
    # The precision is one billionth; smaller fractions are rounded up.
    mantissa, power = -(-value.numerator * 10**9 // value.denominator), -3
    while mantissa % 1000 == 0 and power < 6:
        mantissa, power = mantissa // 1000, power + 1
    if form == "exponent":
        return f"{sign}{mantissa}e{3 * power}" if power else f"{sign}{mantissa}"
    return f"{sign}{mantissa}{_DECIMAL_OF[power]}"


def canonical(quantity: Any) -> str:
    """Return the canonical form of a quantity: `0.5` becomes `500m`, and `2048Mi` becomes `2Gi`."""
    return _canonical(str(quantity))
