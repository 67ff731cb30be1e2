"""Leader election for the controller manager and the scheduler: only the Lease holder runs."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Awaitable, Callable

from labkit.base.errors import LabkitError
from labkit.cluster.kube.leader_election import RENEW_S, RETRY_S, LeaderElector
from labkit.daemon.kube.apiserver.cluster import Cluster

_LOG = logging.getLogger("labkit.kube")
_RENEW_DEADLINE_S = 3.0
"""The time after which a leader that cannot renew its lease stops. Until then, its writes either
fail or are based on current state.
"""


async def run_as_leader(
    cluster: Cluster, candidate: LeaderElector, work: Callable[[], Awaitable[None]]
) -> None:
    """Campaign for the lease until cancelled, and run `work` while this candidate holds it."""
    work_task: asyncio.Future[None] | None = None
    renewed_at = 0.0
    try:
        while True:
            started_at = time.monotonic()
            is_leader = await _try_acquire_or_renew(cluster, candidate, started_at)
            if is_leader:
                # Count from before the write: the other candidates may have seen it at any time
                # since.
                renewed_at = started_at
            if is_leader and work_task is None:
                _LOG.info("%s became the leader of %s", candidate.identity, candidate.key)
                work_task = asyncio.ensure_future(work())
            elif work_task is not None and (
                is_leader is False or time.monotonic() - renewed_at > _RENEW_DEADLINE_S
            ):
                _LOG.warning("%s lost the leadership of %s", candidate.identity, candidate.key)
                await _cancel_work(work_task)
                work_task = None
            if work_task is not None and work_task.done():
                work_task.result()  # raises the exception that ended it
            await asyncio.sleep(RETRY_S if work_task is None else RENEW_S)
    finally:
        if work_task is not None:
            await _cancel_work(work_task)


async def _try_acquire_or_renew(
    cluster: Cluster, candidate: LeaderElector, monotonic_s: float
) -> bool | None:
    """Return whether the candidate holds the lease, or None if the store does not respond."""
    write = candidate.try_acquire_or_renew(
        cluster.view.get(candidate.key), monotonic_s, cluster.now()
    )
    if write is None:
        return False
    try:
        async with asyncio.timeout(_RENEW_DEADLINE_S):
            return await cluster.commit([write]) is not None
    except (TimeoutError, LabkitError):
        return None


async def _cancel_work(work: asyncio.Future[None]) -> None:
    work.cancel()
    for outcome in await asyncio.gather(work, return_exceptions=True):
        if isinstance(outcome, Exception):
            _LOG.error("the leader's work failed: %s", outcome, exc_info=outcome)
