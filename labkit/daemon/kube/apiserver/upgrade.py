"""The upgrade of a cluster's store, which runs once, before an API server loads the objects."""

from __future__ import annotations

import json
import random
import time

from labkit.base.files.format_version import format_version
from labkit.base.types import JsonDict
from labkit.cluster.control import Write
from labkit.cluster.kube.apiserver.registry import STORE_PREFIX, Registry
from labkit.cluster.kube.upgrade import FORMAT_VERSION, problem_of, upgrade_objects
from labkit.cluster.store.interface import Batch, Op, Store

FORMAT_KEY = "kube-format"
"""The key of the version and of the list of invalid objects. Watches of objects do not see it."""


async def upgrade_store(store: Store, *, shared: bool) -> list[str]:
    """Bring the stored objects to today's format, and return the keys of those that were invalid.

    The version is written last, so an interrupted upgrade runs again. Every write is conditional,
    so the API servers of a `shared` store may all try at once. Raises Conflict for the store of a
    later release, and Unavailable.
    """
    while True:
        record: JsonDict = {"version": 0}
        revision = 0
        for stored in (await store.read(FORMAT_KEY)).items:
            record, revision = json.loads(stored.value), stored.revision
        if format_version(record, FORMAT_VERSION, "the cluster's store") == FORMAT_VERSION:
            return list(record["invalid"])
        invalid = await _upgrade_objects(store, shared=shared)
        if invalid is not None:
            text = json.dumps({"version": FORMAT_VERSION, "invalid": invalid}).encode()
            await store.write(Batch((Op(FORMAT_KEY, text, revision),)))


async def _upgrade_objects(store: Store, *, shared: bool) -> list[str] | None:
    """Write the upgraded objects. Return the keys of the invalid ones, or None on a conflict."""
    registry = Registry(random.SystemRandom())
    registry.load(await store.read(STORE_PREFIX))
    view = registry.view
    for group in upgrade_objects(view):
        ops: list[Op] = []
        for key, value in group.items():
            if view.get(key) is None:  # it needs a uid and the defaults of a new object
                [pending] = registry.apply_writes([Write(key, value, 0)], time.time()) or []
            else:
                pending = registry.put(key, value)
            ops += registry.batch(pending, shared=shared).wishes
        [written] = await store.write(Batch(tuple(ops)))
        if written.refused is not None:
            return None
    return [
        obj.key
        for kind in view.kinds()
        for obj in view.every(kind)
        if problem_of(registry.catalog, obj.key, registry.get_latest(obj.key))
    ]
