"""A Kubernetes API client that applies the ownership rule (`labkit.client.ownership`)."""

from __future__ import annotations

import http.client
from functools import partial
from typing import Any

from labkit.client.kube_api import DEFAULT_TIMEOUT_S, KubeApi, KubeError, RepeatedHeaders
from labkit.client.kube_api import Query as Query
from labkit.client.ownership.actor import current

__all__ = ["DEFAULT_TIMEOUT_S", "KubeClient", "KubeError", "RepeatedHeaders"]


class KubeClient(KubeApi):
    """A client for one cluster with one user's credentials."""

    def request(
        self,
        method: str,
        path: str,
        query: Query = None,
        body: Any = None,
        *,
        content: str = "application/json",
        accept: str = "application/json",
    ) -> tuple[Any, http.client.HTTPMessage]:
        """Send a request and return the decoded response and its headers. Raises KubeError."""
        send = partial(super().request, method, path, query, body, content=content, accept=accept)
        actor = None if method == "GET" else current()
        if actor is None:
            return send()
        from labkit.client.ownership.kube_guard import KubeGuard

        return KubeGuard(self, actor).request(method, path, query or {}, send)
