"""Defaults and validation for a SwarmSpec."""

from __future__ import annotations

from typing import Any

from labkit.base.errors import Unsupported
from labkit.base.types import Json
from labkit.cluster.swarm.errors import invalid
from labkit.cluster.swarm.objects import EMPTY

_SECOND = 10**9
_EXPIRY_LEAST = 3600 * _SECOND
_DEFAULTS: Json = {
    "Name": "default",
    "Labels": {},
    "Orchestration": {"TaskHistoryRetentionLimit": 5},
    "Raft": {
        "SnapshotInterval": 10_000,
        "KeepOldSnapshots": 0,
        "LogEntriesForSlowFollowers": 500,
        "ElectionTick": 10,
        "HeartbeatTick": 1,
    },
    "Dispatcher": {"HeartbeatPeriod": 5 * _SECOND},
    "CAConfig": {"NodeCertExpiry": 90 * 24 * 3600 * _SECOND},
    "TaskDefaults": {},
    "EncryptionConfig": {"AutoLockManagers": False},
}
_SECRET = ("SigningCACert", "SigningCAKey")
"""Write-only fields, which are applied but never returned."""
_ZERO_MEANS_ZERO = ("TaskHistoryRetentionLimit", "KeepOldSnapshots", "AutoLockManagers")


def complete_swarm_spec(spec: Json, before: Json = EMPTY) -> Json:
    """Return a SwarmSpec with omitted fields filled from `before` or Docker's defaults.

    Raises InvalidParameter with SwarmKit's messages, and Unsupported for an external CA.
    """
    defaults = {**_DEFAULTS, **before}
    merged: dict[str, Any] = {}
    for name, default in defaults.items():
        given = spec.get(name)
        if isinstance(default, dict) and name not in ("Labels", "TaskDefaults"):
            if given is not None and not isinstance(given, dict):
                raise invalid(f"{name} must be an object")
            overrides = {
                key: value
                for key, value in (given or EMPTY).items()
                if value is not None and (value or key in _ZERO_MEANS_ZERO) and key not in _SECRET
            }
            merged[name] = {**default, **overrides}
        else:
            merged[name] = given if given is not None and given != "" else default
    _check(merged)
    return merged


def _check(spec: Json) -> None:
    if spec["Name"] != "default":
        raise invalid('swarm spec must be named "default"')
    numbers = [
        *((name, spec["Raft"][name]) for name in ("SnapshotInterval", "ElectionTick")),
        ("HeartbeatPeriod", spec["Dispatcher"]["HeartbeatPeriod"]),
        ("NodeCertExpiry", spec["CAConfig"]["NodeCertExpiry"]),
        ("TaskHistoryRetentionLimit", spec["Orchestration"]["TaskHistoryRetentionLimit"]),
    ]
    for name, value in numbers:
        if type(value) is not int:
            raise invalid(f"{name} must be a number")
    if spec["Dispatcher"]["HeartbeatPeriod"] < 0:
        raise invalid("heartbeat time period cannot be a negative duration")
    if spec["CAConfig"].get("ExternalCAs"):
        raise Unsupported(
            "external CAs (--external-ca) are not supported: a lab's swarm signs its certificates",
            hint="docker swarm ca --rotate --ca-cert FILE --ca-key FILE brings a root of your own",
        )
    if spec["CAConfig"]["NodeCertExpiry"] < _EXPIRY_LEAST:
        raise invalid("minimum certificate expiry time is: 1h0m0s")
