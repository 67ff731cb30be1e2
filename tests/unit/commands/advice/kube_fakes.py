"""A cluster of a few objects, as advice reads it through a client."""

import io
import re
from types import SimpleNamespace

import yaml

from labkit.client.diagnosis.kube_kinds import Kinds
from labkit.client.selection import Selection
from labkit.commands.advice.kube_objects import hint_after_describe
from labkit.commands.surface import BufferSurface


class FakeCluster:
    """Serves lists of objects, and the same log for every container."""

    def __init__(self, *documents, log=""):
        self.objects = [
            yaml.safe_load(text) if isinstance(text, str) else text for text in documents
        ]
        for obj in self.objects:
            defaults = {"namespace": "default", "creationTimestamp": "2026-01-01T00:00:00Z"}
            obj["metadata"] = {**defaults, "uid": obj["metadata"]["name"], **obj["metadata"]}
        self.selection = Selection.from_environment()
        self.context = SimpleNamespace(namespace="default", server="https://cluster.test")
        self.log, self.requests = log, []

    def get(self, path, **query):
        self.requests.append((path, query))
        kinds = Kinds()
        kind = kinds.kind_of(kinds.resource_of(path.rpartition("/")[2]))
        items = [obj for obj in self.objects if obj["kind"] == kind]
        if name := re.fullmatch(r"metadata.name=(.*)", query.get("fieldSelector", "")):
            items = [obj for obj in items if obj["metadata"]["name"] == name[1]]
        return {"items": items}

    def stream(self, _path):
        return io.BytesIO(self.log.encode())

    def close(self):
        pass

    def describe(self, text=""):
        """Return the advice after a `describe` of the first object, which has printed `text`."""
        obj, surface = self.objects[0], BufferSurface()
        kind = SimpleNamespace(full=Kinds().resource_of(obj["kind"]))
        hint_after_describe(SimpleNamespace(surface=surface, client=self), kind, obj, text)
        return "".join(surface.hints)
