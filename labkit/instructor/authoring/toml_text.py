"""Writing settings as TOML. The comments of the original file are not copied."""

from __future__ import annotations

import tomli_w


def toml_lines(**values: object) -> str:
    """Return the values that are not None as TOML. Tables come last."""
    return tomli_w.dumps({key: value for key, value in values.items() if value is not None})
