"""Durations and ages in the short format of `kubectl get`."""

from __future__ import annotations


def human_duration(seconds: float) -> str:
    """Format a duration in one or two units, like HumanDuration: `45s`, `3m20s`, `5h`, `2d4h`."""
    whole_seconds = int(seconds)
    if whole_seconds < 0:
        return "0s" if seconds > -2 else "<invalid>"
    if whole_seconds < 120:
        return f"{whole_seconds}s"
    minutes = whole_seconds // 60
    if minutes < 10:
        return _two_units(minutes, "m", whole_seconds % 60, "s")
    if minutes < 180:
        return f"{minutes}m"
    hours = minutes // 60
    if hours < 8:
        return _two_units(hours, "h", minutes % 60, "m")
    if hours < 48:
        return f"{hours}h"
    days = hours // 24
    if days < 8:
        return _two_units(days, "d", hours % 24, "h")
    if days < 2 * 365:
        return f"{days}d"
    if days < 8 * 365:
        return _two_units(days // 365, "y", days % 365, "d")
    return f"{days // 365}y"


def _two_units(first: int, unit: str, second: int, smaller: str) -> str:
    return f"{first}{unit}{second}{smaller}" if second else f"{first}{unit}"
