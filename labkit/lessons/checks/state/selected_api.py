"""labkit's own API as `%check` reads it: each route comes from the selected engine or cluster."""

from __future__ import annotations

from collections.abc import Mapping
from functools import cached_property
from typing import Any

from labkit.client.targets.selection import ClusterTarget, EngineTarget, NeedsLab, other_cluster
from labkit.client.targets.source import PublicApiSource
from labkit.client.targets.views import cluster_source, engine_source
from labkit.lessons.checks.state.bounded_http import BoundedHttpClient, connect_unix
from labkit.lessons.checks.state.errors import NotGradableHere


class SelectedApi(BoundedHttpClient):
    """A client of the lab's API that never answers from the lab for another target."""

    def __init__(self, engine: EngineTarget) -> None:
        super().__init__(self._connect_lab)
        self._engine = engine
        self.targets = [] if engine.node else [engine.description]
        """The descriptions of the targets outside the lab that checks have read."""

    def _connect_lab(self) -> Any:
        if not self._engine.node:
            raise NotGradableHere(self._engine.refusal("this check", "the lab").message)
        return connect_unix(self._engine.client.selection.paths.lab_socket)

    @cached_property
    def _other_cluster(self) -> ClusterTarget | None:
        if cluster := other_cluster(self._engine.client.selection):
            self.targets.append(cluster.description)
        return cluster

    @cached_property
    def _engine_source(self) -> PublicApiSource:
        return engine_source(self._engine)

    def require_lab_cluster(self) -> None:
        """Raise NotGradableHere if another cluster is selected."""
        if cluster := self._other_cluster:
            raise NotGradableHere(cluster.refusal("this check", "the lab's nodes").message)

    def get(self, path: str, query: Mapping[str, str] | None = None) -> Any:
        """Return a route's response from the lab, or from the public API of another target."""
        if path.startswith("/v1/kube") and self._other_cluster:
            source = cluster_source(self._other_cluster)
        elif not self._engine.node:
            source = self._engine_source
        else:
            return super().get(path, query)
        try:
            return source.json("GET", path, query=query)
        except NeedsLab:
            raise NotGradableHere(source.target.refusal("this check", "the lab").message) from None
