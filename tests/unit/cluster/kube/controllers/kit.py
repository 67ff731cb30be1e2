"""A store for a few controllers, without HTTP, validation or admission.

It takes a millisecond to set up. Use the `plane` fixture where the API server matters. The test
plays the scheduler and the kubelets, and objects are written in YAML's flow style.
"""

import random

import yaml

from labkit.base.kubeapi.pods import is_terminating, node_of, phase
from labkit.base.kubeapi.timestamps import stamp
from labkit.cluster.control import View, WorkQueue, Write, merged
from labkit.cluster.kube.apiserver.registry import metadata
from labkit.cluster.kube.apiserver.resources import Catalog
from labkit.cluster.kube.apiserver.schema.objects import read

START = 1_700_002_800.0
"""2023-11-14T23:00:00Z"""
CATALOG = Catalog()
SELECTOR = "selector: {matchLabels: {app: a}}"


def parse(fields):
    return yaml.load(f"{{{fields}}}", yaml.CSafeLoader)


def pod_spec(fields="", image="v1"):
    return f"spec: {{containers: [{{name: c, image: {image}}}], {fields}}}"


def template(fields="", image="v1"):
    return f"template: {{metadata: {{labels: {{app: a}}}}, {pod_spec(fields, image)}}}"


def name_of(key):
    return key.rpartition("/")[2]


def _with_defaults(key, value):
    value, unknown_fields = read(CATALOG.of_key(key), value)
    assert not unknown_fields
    return value


class Store:
    """Objects by their store keys. Every change runs the controllers until they rest."""

    def __init__(self, *controllers):
        self.view, self.now, self.events = View(), START, []
        self._rng = random.Random(7)
        self._queue = WorkQueue(self.view, {type(item).__name__: item for item in controllers})
        self._queue.start()

    def __getitem__(self, key):
        return self.view.get(key).value

    def __contains__(self, key):
        return self.view.get(key) is not None

    def list(self, resource):
        """Return the keys of a resource's objects, oldest first."""
        return [obj.key for obj in sorted(self.view.every(resource), key=lambda obj: obj.created)]

    def pods(self):
        """Return the keys of the pods that are not terminating, oldest first."""
        return [key for key in self.list("pods") if not is_terminating(self[key])]

    def status(self, key, *fields):
        """Return some counts of a status. The API omits most zeros."""
        return tuple(self[key]["status"].get(field, 0) for field in fields)

    def condition(self, key, type_, *fields):
        """Return a condition's status and reason, or the given fields, or None."""
        for item in self[key]["status"].get("conditions", ()):
            if item["type"] == type_:
                return tuple(item.get(field) for field in fields or ("status", "reason"))
        return None

    def messages(self, reason):
        return [event.message for event in self.events if event.reason == reason]

    def reference(self, key, **fields):
        """Return an ownerReference to an object."""
        value = self[key]
        identity = {field: value["metadata"][field] for field in ("name", "uid")}
        return {"apiVersion": value["apiVersion"], "kind": value["kind"], **identity, **fields}

    # -- the user

    def create(self, key, fields=""):
        assert self._apply(Write(key, parse(fields), 0))
        self.advance()

    def patch(self, key, fields):
        value = _with_defaults(key, merged(self[key], parse(fields)))
        self._apply(Write(key, value, self.view.get(key).revision))
        self.advance()

    def delete(self, key, propagation=""):
        value = metadata.prepare_for_delete(
            CATALOG.of_key(key), self[key], self.now, propagation=propagation
        )
        self._apply(Write(key, value, self.view.get(key).revision))
        self.advance()

    # -- the nodes

    def run(self, key, node="n", ready=True):
        """Bind a pod unless it is bound, and start it."""
        since = stamp(self.now)
        condition = f"{{type: Ready, status: '{ready}', lastTransitionTime: '{since}'}}"
        status = f"phase: Running, startTime: '{since}', conditions: [{condition}]"
        self.patch(key, f"spec: {{nodeName: {node_of(self[key]) or node}}}, status: {{{status}}}")

    def run_pending(self):
        """Start the pods that are pending now, but not those that the controllers then create."""
        for key in [key for key in self.pods() if phase(self[key]) == "Pending"]:
            if key in self:
                self.run(key)

    def finish(self, key, code=0):
        state = f"terminated: {{exitCode: {code}, finishedAt: '{stamp(self.now)}'}}"
        status = f"conditions: null, containerStatuses: [{{name: c, state: {{{state}}}}}]"
        self.patch(key, f"status: {{phase: {'Failed' if code else 'Succeeded'}, {status}}}")

    def stop_terminating(self):
        """Confirm the deletion of the pods that are terminating now."""
        for key in [key for key in self.list("pods") if is_terminating(self[key])]:
            self.patch(key, "metadata: {deletionGracePeriodSeconds: 0}")

    # -- the controllers

    def advance(self, seconds=0.0):
        """Let time pass, and run each controller when it is due."""
        end = self.now + seconds
        rounds = 0
        while (due := self._queue.next_at()) is not None and due <= end:
            rounds = 0 if due > self.now else rounds + 1
            assert rounds < 30, "the controllers do not come to rest"
            self.now = max(self.now, due)
            for decision in self._queue.decide(self.now):
                if all(map(self._apply, decision.writes)):
                    self._queue.acknowledge(decision, self.view.revision)
                    self.events += decision.events
                else:
                    self._queue.requeue_with_backoff(decision, self.now)
            assert not self._queue.failures
        self.now = end

    def _apply(self, write):
        """Apply a write as the registry does. Return False on a conflict."""
        key, value, resource = write.key, write.value, CATALOG.of_key(write.key)
        current = self.view.get(key)
        if write.based_on not in (None, current.revision if current else 0):
            return False
        if current is None:
            if write.based_on is None or value is None:
                return True
            value = self._new_object(resource, key, value)
        elif value is not None:
            value = merged(current.value, value) if write.based_on is None else value
            value = metadata.prepare_for_update(resource, current.value, value)
            if value == current.value:
                return True
        revision = self.view.revision + 1
        if value is None or metadata.is_ready_for_removal(resource, value):
            self._queue.on_update(self.view.delete(key, revision))
        else:
            self._queue.on_update(self.view.put(key, value, revision))
        self.events += [write.event] if write.event else []
        return True

    def _new_object(self, resource, key, value):
        value = metadata.prepare_for_create(resource, value, self.now, self._rng)
        value["metadata"]["name"] = name_of(key)
        if resource.namespaced:
            value["metadata"]["namespace"] = key.split("/")[1]
        return _with_defaults(key, value)
