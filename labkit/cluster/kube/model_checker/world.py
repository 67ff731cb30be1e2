"""A small model cluster for checking a PodSet controller: two nodes, one set, one unrelated pod.

A World is immutable, and each step returns a new one. The controller reads a cache that may be
stale; the nodes, the garbage collector and the API server act at once.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple, TypeAlias

from labkit.base.kubeapi.metadata import owners_of
from labkit.base.kubeapi.pods import has_ended, is_active, is_terminating, node_of
from labkit.base.kubeapi.timestamps import stamp
from labkit.base.types import JsonDict
from labkit.cluster.control import Object, Update, Write, merged
from labkit.cluster.control.controller import NEW
from labkit.cluster.kube.apiserver.resources import Catalog
from labkit.cluster.kube.apiserver.schema.decoder import DecodeError
from labkit.cluster.kube.apiserver.schema.objects import read
from labkit.cluster.kube.apiserver.validation import validate
from labkit.cluster.kube.simulation import admitted

Objects: TypeAlias = Mapping[str, Object]

KIND = "PodSet"
RESOURCE = "podsets.labkit.example"
KEY = f"{RESOURCE}/default/web"
NAME_TAKEN = "which is there already"
WANTED, FEWER = 3, 1
HAPPENINGS = ("fewer", "node", "pod", "gone")
"""The events that can occur, each at most once."""

_UNRELATED_POD = "pods/default/db-0"
_NODES = ("node-1", "node-2")
_NOW = 1_700_000_000.0
_PODS = Catalog().get("pods")


class InvalidWriteError(Exception):
    """A write that an API server would reject, which is a bug in the controller under test."""


class World(NamedTuple):
    """The state of the store and of the controller's cache."""

    there: Objects
    heard: Objects
    news: tuple[Update, ...] = ()
    """The updates that the controller has not received, oldest first."""
    own: int = 0
    """The number of pending updates up to and including the controller's own last write."""
    revision: int = 0
    coming: frozenset[str] = frozenset(HAPPENINGS)
    lost: frozenset[str] = frozenset()
    """The nodes that are unreachable."""
    may_crash: bool = True

    # -- queries ---------------------------------------------------------------------------------

    @property
    def wanted(self) -> int:
        """The desired number of pods."""
        return _desired_replicas(self.there.get(KEY))

    def desired_counts(self) -> list[int]:
        """Return every desired pod count from the cached state up to the current one."""
        pending = [_desired_replicas(update.now) for update in self.news if update.key == KEY]
        return [_desired_replicas(self.heard.get(KEY)), *pending]

    def count_unseen_failures(self) -> int:
        """Count the pods that are active in the cache but have since failed or lost their node."""
        return sum(
            is_active(pod.value) and (has_ended(now.value) or node_of(now.value) in self.lost)
            for pod in self.pods(self.heard)
            if (now := self.there.get(pod.key)) is not None
        )

    def pods(self, of: Objects | None = None) -> list[Object]:
        """Return all pods except the unrelated one."""
        objects = self.there if of is None else of
        return [
            obj for key, obj in sorted(objects.items()) if _is_pod(key) and key != _UNRELATED_POD
        ]

    def active(self) -> int:
        """Count the pods that are neither finished nor terminating."""
        return sum(is_active(pod.value) for pod in self.pods())

    def is_unrelated_pod_intact(self) -> bool:
        """Return whether the unrelated pod is unmodified."""
        pod = self.there.get(_UNRELATED_POD)
        return pod is not None and pod.revision == pod.created

    # -- transitions -----------------------------------------------------------------------------

    def deliver_updates(self, count: int) -> World:
        """Deliver the next `count` updates to the controller's cache."""
        cache = dict(self.heard)
        for update in self.news[:count]:
            if update.now is None:
                cache.pop(update.key, None)
            else:
                cache[update.key] = update.now
        return self._replace(heard=cache, news=self.news[count:], own=max(0, self.own - count))

    def crash(self) -> World:
        """Restart the controller, with a cache that equals the store."""
        return self._replace(heard=self.there, news=(), own=0, may_crash=False)

    def write(self, writes: Sequence[Write]) -> tuple[World, list[str]]:
        """Apply writes up to the first conflict, and describe each. Raises InvalidWriteError."""
        world, actions = self, []
        for write in writes:
            current = world.there.get(write.key)
            name = write.key.rpartition("/")[2]
            if write.based_on is not None and write.based_on != (
                current.revision if current else 0
            ):
                actions.append(f"is refused {name}, {NAME_TAKEN}" if write.based_on == NEW
                            else f"is refused {name}, which has changed")  # fmt: skip
                break
            if current is None and write.value is None:
                continue
            if current is None and write.based_on is None:
                if write.key in self.heard:  # the controller could not know
                    actions.append(f"is refused {name}, which is gone")
                    break
                raise InvalidWriteError(
                    f"it writes {write.key}, which is not there. A new object needs NEW: "
                    "Write(key, value, NEW)"
                )
            world = world._put(write.key, _value_after(write, current))
            verb = "ends" if write.value is None else "changes" if current else "makes"
            actions.append(f"{verb} {name}")
        return (world._replace(own=len(world.news)) if actions else world), actions

    def _put(self, key: str, value: JsonDict | None) -> World:
        current, revision = self.there.get(key), self.revision + 1
        if value is not None:
            value = admitted(value, current, revision, _NOW + revision)
        if current is not None and value == current.value:
            return self
        store = dict(self.there)
        now = None
        if value is None:
            store.pop(key, None)
        else:
            now = store[key] = Object(
                key, value, revision, current.created if current else revision
            )
        return self._replace(
            there=store, revision=revision, news=(*self.news, Update(key, now, current))
        )

    def live(self) -> World:
        """Let the rest of the cluster act: nodes start and stop pods, and ownerless pods are
        deleted.
        """
        world = self
        uids = {obj.value["metadata"]["uid"] for obj in self.there.values()}
        for key, pod in self.there.items():
            if not _is_pod(key) or key == _UNRELATED_POD:
                continue
            value = pod.value
            owners = owners_of(value)
            if owners and not any(ref.get("uid") in uids for ref in owners):
                world = world._put(key, None)
            elif is_terminating(value):
                if node_of(value) not in self.lost:
                    world = world._put(key, None)
            elif not node_of(value) and not has_ended(value):
                world = world._put(key, _running(value, world._free_node()))
        return world

    def _free_node(self) -> str:
        taken = [node_of(pod.value) for pod in self.pods()]
        return min((node for node in _NODES if node not in self.lost), key=taken.count)

    def happens(self, what: str) -> tuple[World, str]:
        """Apply one of HAPPENINGS and describe it. The description is "" if nothing changes."""
        world = self._replace(coming=self.coming - {what})
        pod_set = self.there.get(KEY)
        victims = [pod for pod in self.pods() if is_active(pod.value) and node_of(pod.value)]
        if pod_set is None or (what in ("node", "pod") and not victims):
            return world, ""
        if what == "gone":
            return world._put(KEY, None), "A user deletes the PodSet web."
        if what == "fewer":
            fewer = merged(pod_set.value, {"spec": {"replicas": FEWER}})
            return world._put(KEY, fewer), f"A user asks for {FEWER} pod instead of {WANTED}."
        if what == "pod":
            pod = victims[0]
            failed = merged(pod.value, {"status": {"phase": "Failed", "reason": "Evicted"}})
            description = f"{pod.key.rpartition('/')[2]} fails: its node had no memory left."
            return world._put(pod.key, failed), description
        node = node_of(victims[0].value)
        names = []
        for pod in victims:
            if node_of(pod.value) == node:
                names.append(pod.key.rpartition("/")[2])
                world = world._put(pod.key, merged(pod.value, _deletion_fields()))
        description = (
            f"{node} is lost. Its pods are deleted, but stay Terminating: {', '.join(names)}."
        )
        return world._replace(lost=self.lost | {node}), description


def _is_pod(key: str) -> bool:
    return key.startswith("pods/")


def _desired_replicas(pod_set: Object | None) -> int:
    return int(pod_set.value["spec"]["replicas"]) if pod_set is not None else 0


def _deletion_fields() -> JsonDict:
    return {"metadata": {"deletionTimestamp": stamp(_NOW), "deletionGracePeriodSeconds": 30}}


def _running(value: JsonDict, node: str) -> JsonDict:
    ready = {"type": "Ready", "status": "True", "lastTransitionTime": stamp(_NOW)}
    status = {"phase": "Running", "conditions": [ready]}
    return _merged(value, {"spec": {"nodeName": node}, "status": status})


def _merged(value: JsonDict, fields: JsonDict) -> JsonDict:
    merged_value: JsonDict = merged(value, fields)
    return merged_value


def _value_after(write: Write, current: Object | None) -> JsonDict | None:
    """Return the value that the API server would store for a write. Raises InvalidWriteError."""
    is_pod = _is_pod(write.key)
    if write.value is None:
        assert current is not None
        return _merged(current.value, _deletion_fields()) if is_pod else None
    if not isinstance(write.value, Mapping):
        raise InvalidWriteError(
            f"it writes {write.value!r:.60} under {write.key}; an object is a dict"
        )
    if current is not None:
        value = dict(write.value)
        value = _merged(current.value, value) if write.based_on is None else value
        return _validate_pod(value, write.key) if is_pod else _validate_pod_set(value)
    if not is_pod:
        raise InvalidWriteError(f"it creates {write.key}, but this controller may create only pods")
    return _validate_pod(dict(write.value), write.key)


def _validate_pod(value: JsonDict, key: str) -> JsonDict:
    """Validate a pod, and check that its name matches its key."""
    assert _PODS is not None
    parts = key.split("/")
    if len(parts) != 3:
        raise InvalidWriteError(f"it writes {key}; the key of a pod is pods/NAMESPACE/NAME")
    _, namespace, name = parts
    metadata = value.get("metadata")
    if not isinstance(metadata, Mapping) or not metadata.get("name"):
        raise InvalidWriteError(f"the new pod {name} has no metadata.name")
    if (metadata["name"], metadata.get("namespace", namespace)) != (name, namespace):
        raise InvalidWriteError(f"it writes a pod called {metadata['name']} under the key {key}")
    pod = {**value, "metadata": {**metadata, "namespace": namespace}}
    try:
        read(_PODS, pod)
        causes = validate(_PODS, pod)
    except DecodeError as error:
        raise InvalidWriteError(f"the new pod {name} is invalid: {error}") from None
    if causes:
        raise InvalidWriteError(
            f"the new pod {name} is invalid: {causes[0].field}: {causes[0].message}"
        )
    return pod


def _validate_pod_set(value: JsonDict) -> JsonDict:
    metadata, spec = value.get("metadata"), value.get("spec")
    if not isinstance(metadata, Mapping) or not isinstance(spec, Mapping) or "uid" not in metadata:
        raise InvalidWriteError(
            "it changes the PodSet into something that has no metadata or no spec"
        )
    if type(spec.get("replicas")) is not int:
        raise InvalidWriteError(
            "it removes spec.replicas from the PodSet, or sets it to something other "
            "than an integer"
        )
    return value


def first_world(happenings: Collection[str] = HAPPENINGS) -> World:
    """Return the initial world: three pods are desired, and only the unrelated pod exists."""
    labels = {"app": "web"}
    container = {"name": "web", "image": "nginx"}
    pod_set = {
        "apiVersion": "labkit.example/v1",
        "kind": KIND,
        "metadata": {"name": "web", "namespace": "default"},
        "spec": {
            "replicas": WANTED,
            "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": {"containers": [container]}},
        },
    }
    unrelated = _running(
        {
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {"name": "db-0", "namespace": "default", "labels": {"app": "db"}},
            "spec": {"containers": [{"name": "db", "image": "postgres"}]},
        },
        _NODES[1],
    )
    world = (
        World({}, {}, coming=frozenset(happenings))
        ._put(_UNRELATED_POD, unrelated)
        ._put(KEY, pod_set)
    )
    return world.deliver_updates(len(world.news))
