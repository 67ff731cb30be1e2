"""Loading of object history from the store, for revisions before this process started."""

from __future__ import annotations

import asyncio
import contextlib
import logging

from labkit.base.errors import LabkitError
from labkit.cluster.kube.apiserver.registry import STORE_PREFIX, Registry
from labkit.cluster.kube.apiserver.registry.history_recovery import recover_entries
from labkit.cluster.kube.apiserver.registry.watch_history import KEPT_MAX
from labkit.cluster.store.errors import Compacted
from labkit.cluster.store.interface import Change, Store

_LOG = logging.getLogger("labkit.kube")
_BATCH_SIZE = 100


async def load_history(store: Store, registry: Registry) -> None:
    """Load the store's retained changes into the registry's history."""
    history = registry.history
    try:
        after, changes = await _changes(store, history.began)
    except LabkitError as error:
        _LOG.warning("cannot read the store's history: %s", error)
        return
    entries = []
    for entry in recover_entries(changes, registry.read):
        entries.append(entry)
        if len(entries) % _BATCH_SIZE == 0:
            # Decoding a long history must not hold up requests.
            await asyncio.sleep(0)
    history.backfill(entries, after)


async def _changes(store: Store, until: int) -> tuple[int, list[Change]]:
    """Return the revision after which the retained changes start, and those up to `until`."""
    after = 0
    while True:
        try:
            async with contextlib.aclosing(store.watch(STORE_PREFIX, after)) as batches:
                first = await anext(batches)
                changes = [change for change in first.changes if change.revision <= until]
        except Compacted as error:
            if error.oldest <= after:
                raise
            after = error.oldest
            continue
        if len(changes) > KEPT_MAX:
            after = changes[-KEPT_MAX - 1].revision
        return after, changes[-KEPT_MAX:]
