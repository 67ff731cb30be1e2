"""The released names of `base.lazy_dataclasses`, which are the standard library's."""

from dataclasses import dataclass, field

__all__ = ["dataclass", "field"]
