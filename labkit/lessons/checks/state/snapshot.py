"""A lab's objects as its APIs described them, for checks to read after the lab is gone."""

from __future__ import annotations

import json
import re
import socket
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import partial
from typing import Any
from urllib.parse import urlencode

from labkit.base.errors import LabkitError, NotFound
from labkit.lessons.checks.state.bounded_http import BoundedHttpClient
from labkit.lessons.checks.state.errors import NotGradableHere
from labkit.lessons.checks.state.world import World

_MAX_BYTES = 4 << 20
_MANAGED = frozenset({"com.docker.swarm.task.id", "io.kubernetes.pod.uid"})
# Secrets are left out, because a snapshot is stored.
_RESOURCES = (
    *("namespaces", "nodes", "pods", "services", "configmaps", "serviceaccounts"),
    *("resourcequotas", "limitranges", "persistentvolumes", "persistentvolumeclaims"),
    *("deployments.apps", "replicasets.apps", "statefulsets.apps", "daemonsets.apps"),
    *("jobs.batch", "cronjobs.batch", "horizontalpodautoscalers.autoscaling"),
    *("ingresses.networking.k8s.io", "networkpolicies.networking.k8s.io"),
    *("roles.rbac.authorization.k8s.io", "rolebindings.rbac.authorization.k8s.io"),
    "poddisruptionbudgets.policy",
)


def _refuse_connection() -> socket.socket:
    raise NotGradableHere("a snapshot has no other nodes")


def _without_managed(listing: bytes) -> bytes:
    """Drop the containers of pods and tasks, whose variables and logs may hold a Secret's value."""
    containers = [c for c in json.loads(listing) if _MANAGED.isdisjoint(c.get("Labels") or ())]
    return json.dumps(containers).encode()


class _SnapshotApi(BoundedHttpClient):
    """An API that answers from `responses`, which it fills from `source` if there is one."""

    def __init__(self, responses: dict[str, str], source: BoundedHttpClient | None = None) -> None:
        super().__init__(_refuse_connection)
        self._responses = responses
        self._source = source

    def read(
        self,
        method: str,
        path: str,
        *,
        query: Mapping[str, str] | None = None,
        body: Mapping[str, Any] | None = None,
    ) -> bytes:
        key = f"{method} {path}?{urlencode(query or {})}"
        if key in self._responses:
            return self._responses[key].encode("latin-1")
        if self._source is None:
            if re.fullmatch("/containers/[^/]+/json", path):
                raise NotFound("the snapshot has no such container")
            raise NotGradableHere(f"the snapshot has no response to {method} {path}")
        data = self._source.read(method, path, query=query, body=body)
        if path == "/containers/json":
            data = _without_managed(data)
        if len(data) + sum(map(len, self._responses.values())) <= _MAX_BYTES:
            self._responses[key] = data.decode("latin-1")
        return data


def take_snapshot(docker: BoundedHttpClient, lab: BoundedHttpClient) -> dict[str, str]:
    """Return the responses to the requests that checks commonly send. Raises LabkitError."""
    responses: dict[str, str] = {}
    world = World(_SnapshotApi(responses, docker), _SnapshotApi(responses, lab))
    containers, activity = world.containers(), lab.get("/v1/activity")
    queries: list[Callable[[], object]] = [partial(world.find, c.name) for c in containers]
    queries += [world.status, world.volumes, world.networks, world.machines]
    queries.append(partial(world.containers, all=False))
    for image in world.images():
        for tag in image.get("RepoTags") or ():
            queries += [partial(world.build_steps, n) for n in (tag, tag.removesuffix(":latest"))]
    if activity["has_kubernetes"]:
        queries += [partial(world.objects, resource) for resource in _RESOURCES]
        queries.append(partial(world.pod, ""))
    if activity["has_swarm"]:
        with suppress(LabkitError):  # the lab host is no manager
            queries += [partial(world.tasks, service.name) for service in world.services()]
    for container in containers:
        queries += [partial(world.changes, container.name), partial(world.logs, container.name)]
    for query in queries:
        with suppress(LabkitError):  # a check that needs it will not be judged
            query()
    return responses


def snapshot_world(responses: dict[str, str], seed: int) -> World:
    """Return a snapshot as checks see it. One that needs more, such as `exec`, is not judged."""
    return World(_SnapshotApi(responses), _SnapshotApi(responses), seed=seed)
