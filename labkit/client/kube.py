"""A Kubernetes API client that applies the ownership rule (`labkit.client.ownership`)."""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from typing import TYPE_CHECKING, Any

from labkit.client.kube_api import DEFAULT_TIMEOUT_S, KubeApi, Query
from labkit.client.kubeconfig import KubeContext
from labkit.client.selection import Selection

if TYPE_CHECKING:
    import http.client


class KubeClient(KubeApi):
    """A client for one cluster with one user's credentials, which acts for a `selection`."""

    def __init__(
        self,
        context: KubeContext,
        headers: Mapping[str, str | tuple[str, ...]] | None = None,
        patience_s: float = DEFAULT_TIMEOUT_S,
        *,
        selection: Selection,
    ) -> None:
        super().__init__(context, headers, patience_s)
        self.selection = selection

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
        actor = None if method == "GET" else self.selection.actor
        if actor is None:
            return send()
        from labkit.client.ownership.kube_guard import KubeGuard

        return KubeGuard(self, actor, self.selection).request(method, path, query or {}, send)
