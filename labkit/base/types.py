"""Type aliases that every layer uses."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, TypeAlias

Json: TypeAlias = Mapping[str, Any]
"""A JSON object that the receiver must not change."""

JsonDict: TypeAlias = dict[str, Any]
"""A JSON object that the receiver may change."""
