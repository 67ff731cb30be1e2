"""The traffic of a load run: it keeps a sender running on a node, and tallies its results."""

from __future__ import annotations

import asyncio
import time
from dataclasses import asdict, replace

from labkit.load.exchange import Target
from labkit.load.process import Child, child
from labkit.load.sender import Bucket, LateRequests, SendJob
from labkit.load.session import SessionState
from labkit.load.subject import LabNodes
from labkit.load.tally import Tally

_ORIGIN_POLL_S = 0.05


class Traffic:
    """The senders of one run. Without `nodes`, one sends from this machine."""

    def __init__(self, job: SendJob, nodes: LabNodes | None, tally: Tally) -> None:
        self.job, self._nodes, self._tally = job, nodes, tally
        self.origins: list[str] = []
        """The nodes from which the requests were sent, in order."""
        self.problem = ""
        self.is_stopped = False
        """Set it to end the requests before their time is up."""
        self._sender: Child | None = None
        self._is_paused = asyncio.Event()

    async def run(self) -> None:
        """Send from the first running node, and from the next if that one fails."""
        if self._nodes is None:
            await self._send(None, self.job.seconds)
            return
        deadline = time.monotonic() + self.job.seconds
        while origins := self._nodes.origins():
            node, namespace = next(iter(origins.items()))
            self.origins.append(node)
            has_finished = await self._send(namespace, deadline - time.monotonic())
            if has_finished or self.is_stopped:
                return
        self.problem = "the requests ended early: no node is left from which to send them"

    def namespace(self) -> int | None:
        """Return a network namespace from which the service can be reached now."""
        return next(iter(self._nodes.origins().values()), None) if self._nodes else None

    async def pause(self) -> None:
        """Stop sending until `resume`, and wait for the requests in flight."""
        if self._sender:
            self._is_paused.clear()
            self._sender.send("pause")
            await self._is_paused.wait()

    def resume(self) -> None:
        if self._sender:
            self._sender.send("resume")

    def use_session(self, state: SessionState) -> None:
        """Go on with the login that a read-back has left."""
        self.job = replace(self.job, session=state)
        if self._sender:
            self._sender.send({"session": asdict(state)})

    def retarget(self, target: Target) -> None:
        """Use another address or timeout from now on, also for the read-backs."""
        self.job = replace(self.job, target=target)
        if self._sender:
            self._sender.send({"target": asdict(target)})

    def send_late(self, order: LateRequests) -> None:
        if self._sender:
            self._sender.send(order)

    async def _send(self, namespace: int | None, seconds: float) -> bool:
        """Run a sender to its end. Return False if its node failed first."""
        series = len(self.origins) + 1  # 0 is that of the controls
        job = replace(self.job, seconds=seconds, ids=(self.job.id_prefix, series))
        async with child("labkit.load.sender", asdict(job), namespace) as sender:
            self._sender = sender
            reading = asyncio.create_task(self._read_buckets(sender.stdout))
            try:
                while not reading.done():
                    if self.is_stopped:
                        sender.stdin.close()
                    await asyncio.wait([reading], timeout=_ORIGIN_POLL_S)
                    if self._has_lost_origin():  # its pending failures are not the service's
                        return False
                await reading
                if failure := await sender.failure():
                    self.problem = f"the requests ended early: {failure}"
                return True
            finally:
                reading.cancel()
                self._sender = None
                self._is_paused.set()

    def _has_lost_origin(self) -> bool:
        return self._nodes is not None and self.origins[-1] in self._nodes.down()

    async def _read_buckets(self, stream: asyncio.StreamReader) -> None:
        while line := await stream.readline():
            bucket = Bucket.from_line(line)
            if bucket.session:
                self.job = replace(self.job, session=SessionState.from_json(bucket.session))
                bucket.session = None
            self._tally.add(bucket)
            if bucket.is_last_before_pause:
                self._is_paused.set()
