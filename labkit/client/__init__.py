"""Clients of the Docker Engine API, the Kubernetes API and labkit's own API.

This package also starts and selects labs, and limits the course's cleanup (`ownership`, `trash`).
`targets` says which engine or cluster is selected, `diagnosis` finds out what is wrong there, and
`controller` runs a learner's own controller.
"""

from __future__ import annotations

from importlib import import_module
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from labkit.client.client import Client, LabClient
    from labkit.client.encoding import encode_query
    from labkit.client.engine_api import API_VERSION_MAX
    from labkit.client.errors import ApiError, ConnectFailed, api_error
    from labkit.client.spawn import ensure_daemon, is_daemon_running
    from labkit.client.streams import HijackedStream, Response, StreamResponse

__all__ = [
    "API_VERSION_MAX",
    "ApiError",
    "Client",
    "ConnectFailed",
    "HijackedStream",
    "LabClient",
    "Response",
    "StreamResponse",
    "api_error",
    "encode_query",
    "ensure_daemon",
    "is_daemon_running",
]

_MODULES = {
    "API_VERSION_MAX": "engine_api",
    "ApiError": "errors",
    "Client": "client",
    "ConnectFailed": "errors",
    "HijackedStream": "streams",
    "LabClient": "client",
    "Response": "streams",
    "StreamResponse": "streams",
    "api_error": "errors",
    "encode_query": "encoding",
    "ensure_daemon": "spawn",
    "is_daemon_running": "spawn",
}


if not TYPE_CHECKING:

    def __getattr__(name: str) -> Any:
        """Import the Docker client on first use, because kubectl does not need it."""
        if name not in __all__:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        return getattr(import_module(f"{__name__}.{_MODULES[name]}"), name)
