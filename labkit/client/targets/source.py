"""The stand-in for labkit's own API that views read when another target is selected."""

from __future__ import annotations

import http.client
import re
from collections.abc import Callable, Mapping
from typing import Any, NoReturn

from labkit.base.errors import SystemFailure, Unavailable
from labkit.client import LabClient
from labkit.client.targets.selection import ClusterTarget, EngineTarget, NeedsLab

TIMEOUT_S = 60.0
Query = Mapping[str, Any]
Handler = Callable[[Query], Any]


class PublicApiSource(LabClient):
    """A LabClient that computes its responses from a target's public API.

    It never connects to the lab: a route without a handler raises NeedsLab.
    """

    def __init__(self, target: EngineTarget | ClusterTarget, routes: Mapping[str, Handler]) -> None:
        super().__init__(target.client.selection)
        self.target = target
        self._routes = routes

    def json(
        self,
        method: str,
        path: str,
        body: Any = None,
        *,
        query: Query | None = None,
        timeout_s: float | None = None,  # noqa: ARG002 - the target's client has its own
    ) -> Any:
        """Return the response of the handler for `METHOD PATH`, given the request's parameters."""
        handler, params = self._find_route(f"{method} {path}")
        try:
            return handler({**(body or query or {}), **params})
        except (OSError, http.client.HTTPException) as error:
            raise Unavailable(f"cannot read from {self.target.description}: {error}") from error
        except (LookupError, RecursionError, TypeError, ValueError, AttributeError) as error:
            raise SystemFailure(
                f"{self.target.description} sent a response of an unexpected form: {error!r}",
                hint="check that the address is that of a Docker Engine or a Kubernetes API server",
            ) from error

    def _find_route(self, request: str) -> tuple[Handler, dict[str, str]]:
        for route, handler in self._routes.items():
            if match := re.fullmatch(re.sub(r"\{(\w+)\}", r"(?P<\1>[^/]+)", route), request):
                return handler, match.groupdict()
        raise self._refusal()

    def _new_connection(self, timeout_s: float | None, *, duplex: bool = False) -> NoReturn:  # noqa: ARG002
        raise self._refusal()

    def _refusal(self) -> NeedsLab:
        return self.target.refusal("this view", "data that only the lab records")
