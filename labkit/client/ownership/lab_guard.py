"""The ownership rule for requests to the lab's API: boxes, nodes, the swarm and the cluster."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextlib import AbstractContextManager, closing, suppress
from typing import Any

from labkit.base.errors import LabkitError
from labkit.base.lab.paths import LabPaths
from labkit.client.actor import Actor
from labkit.client.ownership import data, record
from labkit.client.ownership.guard import Guard
from labkit.client.ownership.lab_objects import Lab
from labkit.client.selection import Selection
from labkit.client.streams import Response

_GUARDED = re.compile(r"/v1/(boxes(/[^/]+)?|nodes(/.+)?|swarm(/clock)?|kube(/stop)?|chaos)")
_CREATE = ("/v1/nodes", "/v1/swarm", "/v1/kube")
_creations: set[Future[Response]] = set()


def finish_creations() -> None:
    """Wait until what interrupted requests are still creating has been recorded."""
    wait(_creations.copy())


class LabGuard(Guard):
    """The check of one request that changes something, and the record of what it creates."""

    def __init__(self, actor: Actor, selection: Selection) -> None:
        super().__init__(selection, actor, "")
        self._lab = Lab(selection.paths)

    def request(
        self, method: str, path: str, body: Mapping[str, Any], send: Callable[[], Response]
    ) -> Response:
        """Check a request, send it and record what it created. Raises ApiError."""
        if not _GUARDED.fullmatch(path):
            return send()
        if path.startswith("/v1/boxes"):
            return self._box_request(method, path, body, send)
        if self.is_shared:
            self._check(method, path, body, self._lab.inventory())
        if (method, path) == ("POST", "/v1/swarm") and self._lab.swarm():
            with self._saving(path, {}):  # an earlier run's, or another chapter's
                self._lab.send("DELETE", "/v1/swarm")
        if method == "DELETE":
            return data.send_deletion(self._saving(path, body), send)
        if method != "POST" or path not in _CREATE:
            return send()
        # The lab finishes creating even if the cell is interrupted, so the record must too.
        executor = ThreadPoolExecutor(1)
        try:
            creation = executor.submit(self._create, path, send)
            _creations.add(creation)
            creation.add_done_callback(_creations.discard)
            return creation.result()
        finally:
            executor.shutdown(wait=False)

    def _saving(self, path: str, body: Mapping[str, Any]) -> AbstractContextManager[None]:
        if path == "/v1/kube":
            return data.saving_cluster(self.actor.owner, self.selection.paths)
        return data.saving(
            self.actor.owner,
            self.selection.paths,
            swarm=path == "/v1/swarm",
            nodes=body.get("names", []),
        )

    def _box_request(
        self, method: str, path: str, body: Mapping[str, Any], send: Callable[[], Response]
    ) -> Response:
        for box in self._lab.send("GET", "/v1/boxes") if method == "DELETE" else ():
            is_named = path.rpartition("/")[2] in (box["id"], box["name"])
            if self.is_shared and is_named and box["id"] not in self.ids("box"):
                raise self.refusal(f"box {box['name']}")
        response = send()
        if method == "POST" and response.status < 300:
            record.add(
                self.entry("box", response.json()["id"], body.get("name", "")),
                paths=self.selection.paths,
            )
        return response

    def _check(
        self, method: str, path: str, body: Mapping[str, Any], inventory: Mapping[str, Any]
    ) -> None:
        if path.startswith("/v1/swarm"):
            self._check_swarm(path, body)
        elif path.startswith("/v1/kube"):
            self._check_cluster(method, path, body, inventory)
        elif path == "/v1/chaos":
            self._check_fault(body, inventory)
        elif method == "DELETE":
            for name in body.get("names", ()):
                self._require_node(name, inventory)
                self._require_empty(f"node {name}", self._lab.foreign_on_node(self.permitted, name))
        elif path != "/v1/nodes":
            self._require_node(path.split("/")[3], inventory)

    def _require_empty(self, subject: str, foreign: list[str]) -> None:
        if foreign:
            reason = f"it holds what {self.actor.title} did not create: {foreign[0]}"
            raise self.refusal(subject, reason)

    def _require_node(self, name: str, inventory: Mapping[str, Any]) -> None:
        if name in inventory["nodes"] and inventory["nodes"][name] not in self.ids("node"):
            raise self.refusal(f"node {name}")
        if name in inventory["cluster_nodes"]:
            record.add(self.entry("change", inventory["cluster"], name), paths=self.selection.paths)

    def _check_fault(self, body: Mapping[str, Any], inventory: Mapping[str, Any]) -> None:
        names = [name for word in body.get("nodes", ()) for name in re.split(r"[,|/ ]+", word)]
        if not names or not inventory["nodes"].keys() >= set(names):
            # The lab resolves a role, such as `leader`, among the swarm's or the cluster's nodes.
            members = [node["name"] for node in self._lab.swarm().get("nodes", ())]
            names += members or inventory["cluster_nodes"] or list(inventory["nodes"])
        for name in names:
            self._require_node(name, inventory)

    def _check_swarm(self, path: str, body: Mapping[str, Any]) -> None:
        swarm = self._lab.swarm()
        if not swarm or (path == "/v1/swarm/clock" and not body.get("clock")):
            return
        if swarm["id"] not in self.ids("swarm"):
            raise self.refusal("the swarm")
        if path == "/v1/swarm":
            self._require_empty("the swarm", self._lab.foreign_in_swarm(self.permitted, swarm))

    def _check_cluster(
        self, method: str, path: str, body: Mapping[str, Any], inventory: Mapping[str, Any]
    ) -> None:
        only_starts = (method, path) == ("POST", "/v1/kube") and (
            body.get("nodes", 0) <= len(inventory["cluster_nodes"])
            and not any(body.get(name) for name in ("hollow", "control_planes", "upstream"))
        )
        if not inventory["cluster"] or only_starts:
            return
        if inventory["cluster"] not in self.ids("cluster"):
            raise self.refusal("the cluster")
        if method == "DELETE":
            self._require_empty("the cluster", self._lab.foreign_in_cluster(self.permitted))
        record.add(self.entry("change", inventory["cluster"], path), paths=self.selection.paths)

    def _create(self, path: str, send: Callable[[], Response]) -> Response:
        before = self._lab.inventory()
        response = send()
        after = self._lab.inventory()
        added = []
        if path == "/v1/kube":  # one that did not become ready exists too
            names, part_of = after["cluster_nodes"], "cluster"
            if after["cluster"] and not before["cluster"]:
                added.append(
                    self.entry(
                        "cluster",
                        after["cluster"],
                        "",
                        initial=_initial_objects(self.selection.paths),
                    )
                )
        elif response.status >= 300:
            return response
        elif path == "/v1/swarm":
            names, part_of = [node["name"] for node in response.json()["nodes"]], "swarm"
            added.append(self.entry("swarm", after["swarm"] or response.json()["id"], ""))
        else:
            names, part_of = [node["name"] for node in response.json()], ""
        new = [name for name in names if name in after["nodes"].keys() - before["nodes"].keys()]
        record.add(
            *added,
            *(self.entry("node", after["nodes"][n], n, of=part_of) for n in new),
            paths=self.selection.paths,
        )
        return response


def _initial_objects(paths: LabPaths) -> list[str]:
    """Return the UIDs of the objects that a new cluster comes with."""
    from labkit.client.ownership.kube_objects import lab_cluster

    if cluster := lab_cluster(paths):
        with closing(cluster.client), suppress(LabkitError):
            return [value["metadata"]["uid"] for value in cluster.everything()]
    return []
