"""Tracking of whether official images come from a registry or are stand-ins, and why.

The state reflects the last real attempt, not the configuration: a default route does not prove that
a registry is reachable. Only the absence of any route is trusted without a request.
"""

from __future__ import annotations

import os
import time
from dataclasses import dataclass
from pathlib import Path

from labkit.base.errors import LabkitError
from labkit.host.image.registry.errors import RegistryBusy, RegistryTimeout, RegistryUnreachable

_FAILURE_TTL_S = 60.0
_PROXIES = ("https_proxy", "HTTPS_PROXY", "all_proxy", "ALL_PROXY")


@dataclass(frozen=True, slots=True)
class SourceState:
    """The current source of official images.

    `source` is `registry`, `stand-in`, or `unknown` before the first request; `why` gives the
    reason.
    """

    source: str
    why: str
    failure: type[LabkitError] | None = None
    """The kind of error of the last request; None if no request was needed or it succeeded."""


_UNKNOWN = SourceState("unknown", "docker.io has not been asked yet")
_last = _UNKNOWN
_last_attempt_at = 0.0


def has_route() -> bool:
    """Return whether the host has a default route or a proxy."""
    if any(os.getenv(name) for name in _PROXIES):
        return True
    try:
        for line in Path("/proc/net/route").read_text().splitlines()[1:]:
            fields = line.split()
            # A default route has a zero destination (column 1) and mask (column 7).
            if len(fields) > 7 and fields[1] == fields[7] == "00000000":
                return True
        for line in Path("/proc/net/ipv6_route").read_text().splitlines():
            fields = line.split()
            # A default route by a real device; `lo` carries the kernel's own "unreachable" one.
            if fields[:2] == ["0" * 32, "00"] and fields[-1] != "lo":
                return True
    except OSError:
        return True  # try to connect if the routes are unknown
    return False


def is_fully_offline() -> bool:
    """Return whether the lab makes no outside requests at all (`labkit up --offline`).

    `LABKIT_OFFLINE=images` applies only to images: where Docker Hub is blocked or rate-limits a
    classroom, packages can still be downloaded.
    """
    return offline_mode() not in ("", "images")


def offline_mode() -> str:
    """Return the value of LABKIT_OFFLINE, or "" if it is unset or 0. Any value covers images."""
    value = os.getenv("LABKIT_OFFLINE", "")
    return "" if value == "0" else value


def record_attempt(source: str, why: str, failure: type[LabkitError] | None = None) -> None:
    """Record the outcome of a registry request; a failure is cached for one minute."""
    global _last, _last_attempt_at
    _last, _last_attempt_at = SourceState(source, why, failure), time.monotonic()


def record_failure(error: LabkitError) -> str:
    """Record a failed request to docker.io, and return the reason to show to the user."""
    if isinstance(error, RegistryUnreachable):
        reason = "docker.io cannot be reached"
    elif isinstance(error, RegistryTimeout):
        reason = "docker.io did not answer in time"
    else:
        reason = f"the request to docker.io failed ({error.message})"
    record_attempt(
        "registry" if isinstance(error, RegistryBusy) else "stand-in", reason, type(error)
    )
    return reason


def state(offline: bool | None = None) -> SourceState:
    """Return where a pull of an official image would get it from, without making a request."""
    if offline is None:
        offline = bool(offline_mode())
    if offline:
        return SourceState("stand-in", "LABKIT_OFFLINE is set")
    if not has_route() and not os.getenv("LABKIT_REGISTRY_MIRRORS"):
        return SourceState("stand-in", "this machine has no route to docker.io")
    if time.monotonic() - _last_attempt_at > _FAILURE_TTL_S and _last.failure is not None:
        return _UNKNOWN
    return _last


async def probe_registry() -> SourceState:
    """Return the source of official images, contacting docker.io if it is unknown."""
    current = state()
    if current.source != "unknown":
        return current
    from labkit.base.dockerapi.image_reference import parse
    from labkit.host.image.registry.client import RegistryClient
    from labkit.host.image.registry.options import RegistryOptions

    try:
        async with RegistryClient(parse("busybox"), RegistryOptions()):
            record_attempt("registry", "docker.io answers")
    except LabkitError as error:
        record_failure(error)
    return _last
