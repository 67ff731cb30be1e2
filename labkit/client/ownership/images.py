"""The record of the images and tags that a build, pull, load, import, commit or tag creates."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

from labkit.client.chapter_scope import Request
from labkit.client.ownership import record
from labkit.client.ownership.engine_objects import Engine
from labkit.client.ownership.guard import Guard
from labkit.client.ownership.record import OwnershipEntry

_ID = re.compile(rb"(?:sha256:|-(?:>|\\u003e) |Running in )([0-9a-f]{12})")
_NEW_STEP = re.compile(rb'"state": ?"DONE", ?"image": ?"(sha256:[0-9a-f]{64})"')
_LOADED = re.compile(rb"Loaded image: ([\w.:/@-]+)")
_LOOPBACK = re.compile(r"(localhost|127\.[\d.]+)(:\d+)?/")


def _tags(images: list[Mapping[str, Any]]) -> dict[str, str]:
    return {tag: image["Id"] for image in images for tag in image.get("RepoTags") or ()}


class ImageRecorder:
    """A reader of one response. What it names is recorded, unless it was there before."""

    def __init__(self, guard: Guard, engine: Engine, request: Request, tags: list[str]) -> None:
        self._guard = guard
        self._engine = engine
        self._request = request
        self._tags = set(tags)
        self._before = engine.list_all("image", all=True)
        is_build = request.path == "/build"
        self._containers = {c["Id"] for c in engine.list_all("container")} if is_build else None
        self._named: set[str] = set()
        self._steps: set[str] = set()
        self._unread = b""

    def read(self, data: bytes) -> None:
        """Collect the IDs and tags in the next piece of the response."""
        text = self._unread + data
        self._named.update(prefix.decode() for prefix in _ID.findall(text))
        self._steps.update(step.decode() for step in _NEW_STEP.findall(text))
        if self._request.path == "/images/load":
            self._tags.update(tag.decode() for tag in _LOADED.findall(text))
        self._unread = text[-512:]

    def finish(self) -> None:
        """Record the new images and tags. Raises ApiError if a load took the learner's tag."""
        guard, engine = self._guard, self._engine
        images = engine.list_all("image")
        before, after = _tags(self._before), _tags(images)
        pulled = str(self._request.query.get("fromImage") or "")
        # Base images are a cache that all chapters, and the learner, go on using.
        detail = {"engine": engine.id, "is_cache": bool(pulled) and not _LOOPBACK.match(pulled)}
        added: list[OwnershipEntry] = []
        taken = []
        for tag in sorted(self._tags & after.keys()):
            previous = before.get(tag)
            if previous == after[tag]:
                continue
            if previous is None or self._owned(tag, previous):
                added.append(guard.entry("tag", after[tag], tag, previous=previous, **detail))
            elif self._request.path == "/images/load":  # its tags are unknown until it has run
                repository, _, name = tag.rpartition(":")
                engine.send("POST", f"/images/{previous}/tag", repo=repository, tag=name)
                taken.append(tag)
        known = {image["Id"] for image in self._before}
        tagged = {after[tag] for tag in self._tags & after.keys()}
        for image in images:
            short_id = image["Id"].removeprefix("sha256:")[:12]
            if image["Id"] not in known and (image["Id"] in tagged or short_id in self._named):
                added.append(guard.entry("image", image["Id"], short_id, **detail))
        if engine.id == "lab":  # other nodes copy them, so they outlive the node that built them
            added = [
                entry._replace(place="default", detail={**entry.detail, "on_any_node": True})
                for entry in added
            ]
        # Without its cached steps, a chapter that starts again builds as it did the first time.
        added += [guard.entry("image", step, step[7:19], **detail) for step in sorted(self._steps)]
        record.add(*added, *self._failed_steps(), paths=self._guard.selection.paths)
        if taken:
            raise guard.refusal(f"image {taken[0]}")

    def _owned(self, tag: str, identifier: str) -> bool:
        details = {"Id": identifier, "RepoTags": [tag]}
        return self._engine.owns(self._guard.permitted, "image", details, tag)

    def _failed_steps(self) -> list[OwnershipEntry]:
        """Return the containers that a build has left."""
        if self._containers is None:
            return []
        return [
            self._guard.entry("container", container["Id"], container["Names"][0].lstrip("/"))
            for container in self._engine.list_all("container")
            if container["Id"] not in self._containers and container["Id"][:12] in self._named
        ]
