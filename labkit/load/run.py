"""Load runs: a process that sends requests, and a record of how the service changes."""

from __future__ import annotations

import asyncio
import contextlib
import json
import time
from collections import Counter
from collections.abc import Awaitable, Callable, Collection, Mapping
from dataclasses import asdict, replace
from functools import partial
from typing import Protocol

from labkit.base.dockerapi.ids import new_id
from labkit.base.errors import InvalidParameter, LabkitError
from labkit.base.linux.running_kernel import is_user_mode_linux
from labkit.base.tasks import supervise
from labkit.base.types import JsonDict
from labkit.load.exchange import Target
from labkit.load.names import resolve_aims
from labkit.load.options import LoadOptions, parse_options
from labkit.load.pressure import watch_pressure
from labkit.load.process import Child, child
from labkit.load.reader import ReadJob
from labkit.load.record import LoadRecord, Loss, Replica
from labkit.load.request import new_id_prefix
from labkit.load.responses import why_untested
from labkit.load.sender import BUCKET_S, STALL_S, LateRequests
from labkit.load.settling import Unsettled, unsettled_replicas
from labkit.load.subject import LoadSubject, Observation
from labkit.load.verdict import LoadDisturbance, judge, overall_verdict, with_writes
from labkit.load.wording import explain_losses
from labkit.load.write_checker import WriteChecker

_POLL_INTERVAL_S = 0.2
_ORIGIN_POLL_S = 0.05
LOADS_MAX = 8
_SLOW_MS = 500
_OWN_KERNEL_RATE_MAX = 5.0
"""In User-Mode Linux, more requests leave servers no time for their probes, which then fail."""
_EXTRA_POLL_S = 0.4
"""How long the service is still polled after the last request."""
_LATE_S = 1.5
"""For how long a stopping Pod gets late requests during a disturbance.

The lab's nodes drop an endpoint within milliseconds. kube-proxy may wait for its minSyncPeriod of
one second, after the change has reached it.
"""
_QUIET_S_MIN, _QUIET_S_MAX, _QUIET_REQUESTS = 1.0, 3.0, 15
"""A workload has settled once it has answered for this long, and if possible this often."""


class LabNodes(Protocol):
    """The true state of the lab's nodes, which the orchestrator may not know yet."""

    def origins(self) -> dict[str, int]:
        """Return the network namespace of each running node that can send the requests."""

    def down(self) -> Collection[str]:
        """Return the names of the nodes that do not run."""

    def throttled_periods(self, replica: Replica) -> int:
        """Return how often a replica's container has used up its CPU limit, or 0 if unknown."""


class Load:
    """One load run. It starts when created, and ends on `stop` or when its time is up."""

    def __init__(
        self,
        subject: LoadSubject,
        target: Target,
        options: LoadOptions,
        nodes: LabNodes | None = None,
    ) -> None:
        self.id = new_id()[:12]
        self.name = subject.name
        self._subject, self._target, self._nodes, self._options = subject, target, nodes, options
        rate = options.rate
        self._actual_rate = min(rate, _OWN_KERNEL_RATE_MAX) if is_user_mode_linux() else rate
        self.started_at = time.time()
        self.ended_at = 0.0
        self._buckets: list[JsonDict] = []
        self._statuses: Counter[str] = Counter()
        self._replicas: list[JsonDict] = []
        self._phases: list[JsonDict] = []
        self._problem = ""
        self._record = LoadRecord(
            self.name, subject.orchestrator, is_behind_gateway=bool(subject.route)
        )
        self._samples = {self.name: Observation()}
        self._watched = {self.name, *options.aims}
        """The workloads that must settle."""
        self._ready: dict[str, list[list[float]]] = {}
        """By workload, each time at which its number of ready replicas changed, and that number."""
        self._sampled_at = 0.0
        """When the latest successful poll began."""
        self._origins: list[str] = []
        """The nodes from which the requests were sent, in order."""
        self._sender: Child | None = None
        self._is_paused = asyncio.Event()
        self._id_prefix = new_id_prefix()
        self._writes: WriteChecker | None = None
        if options.read:
            job = ReadJob(
                target, options.request, options.read, self._id_prefix, options.read_timeout_s
            )
            self._writes = WriteChecker(self._record, job)
        self._reading: asyncio.Task[None] | None = None
        self._acted_at = 0.0
        self._expired_at = 0.0
        """When the requests ended because their time was up."""
        self._planned: list[str] = []
        self._disturbance: LoadDisturbance | None = None
        self._results: list[JsonDict] = []
        self._causes: list[JsonDict] = []
        self._unsettled = ""
        self._ended = asyncio.Event()
        self._work = asyncio.create_task(self._run(), name=f"load-{self.id}")

    async def stop(self) -> None:
        """Stop sending requests and wait for the last responses."""
        if self._acted_at and not self._ended.is_set() and not self._is_outlasted():
            self._unsettled = self.progress()["unsettled"]
        self._ended.set()
        if self._reading:
            self._reading.cancel()
        await asyncio.shield(self._work)

    def _is_outlasted(self) -> bool:
        """Return whether the run's time was up before the client's command had ended."""
        return 0 < self._expired_at < self._acted_at

    def on_end(self, callback: Callable[[], None]) -> None:
        """Call `callback` once the run has ended."""
        self._work.add_done_callback(lambda _: callback())

    async def _run(self) -> None:
        throttling = self._nodes.throttled_periods if self._nodes else lambda _: 0
        watchers = [
            supervise(f"load {self.id} replicas", self._poll_replicas),
            supervise(
                f"load {self.id} pressure", partial(watch_pressure, self._record, throttling)
            ),
        ]
        try:
            await self._send_from_any_node()
            if not (self._ended.is_set() or self._problem):
                self._expired_at = time.time()
                await self._read_last_writes()
            await asyncio.sleep(_EXTRA_POLL_S)
        finally:
            for watcher in watchers:
                watcher.cancel()
            await asyncio.gather(*watchers, return_exceptions=True)
            record, victims = self._record, [result["victim"] for result in self._results]
            try:
                self._causes = await asyncio.to_thread(
                    explain_losses, record, record.losses, victims
                )
            finally:
                self.ended_at = time.time()

    # -- requests ----------------------------------------------------------------------------------

    async def _send_from_any_node(self) -> None:
        """Send from the first running node, and from the next if that one fails."""
        if self._nodes is None:
            await self._send(None, self._options.seconds)
            return
        deadline = time.monotonic() + self._options.seconds
        while origins := self._nodes.origins():
            node, namespace = next(iter(origins.items()))
            self._origins.append(node)
            has_finished = await self._send(namespace, deadline - time.monotonic())
            if has_finished or self._ended.is_set():
                return
        self._problem = "the requests ended early: no node is left from which to send them"

    def _has_lost_origin(self) -> bool:
        return self._nodes is not None and self._origins[-1] in self._nodes.down()

    async def _send(self, namespace: int | None, seconds: float) -> bool:
        """Run a sender to its end. Return False if its node failed first."""
        read = self._options.read
        is_direct = self._subject.orchestrator != "compose" and not self._subject.route
        options = {
            "target": asdict(self._target),
            "request": asdict(self._options.request),
            "read_path": read.path if read else "",
            "ids": (self._id_prefix, len(self._origins)),
            "rate": self._actual_rate,
            "requested_rate": self._options.rate,
            "tracks_backends": namespace is not None and is_direct,
            "seconds": seconds,  # timed there, because its start can take as long
        }
        async with child("labkit.load.sender", options, namespace) as sender:
            self._sender = sender
            reading = asyncio.create_task(self._read(sender.stdout))
            try:
                while not reading.done():
                    if self._ended.is_set():
                        sender.stdin.close()
                    await asyncio.wait([reading], timeout=_ORIGIN_POLL_S)
                    if self._has_lost_origin():  # its pending failures are not the service's
                        return False
                await reading
                if failure := await sender.failure():
                    self._problem = f"the requests ended early: {failure}"
                return True
            finally:
                reading.cancel()
                self._sender = None
                self._is_paused.set()

    async def _read(self, stream: asyncio.StreamReader) -> None:
        record = self._record
        while line := await stream.readline():
            bucket = json.loads(line)
            losses = [Loss(*fields) for fields in bucket.pop("losses")]
            record.losses += losses
            record.stalls += [(start, end) for start, end in bucket.pop("stalls")]
            record.sent_until = bucket["at"]
            slowest_ms = max(bucket["ms"], default=0)
            if slowest_ms > _SLOW_MS or any(loss.stage == "timeout" for loss in losses):
                record.slow.append((bucket["at"], time.time()))
            for address, sent_at in bucket.pop("backends").items():
                record.answers.setdefault(address, []).append(sent_at)
            self._statuses.update(bucket.pop("statuses"))
            if self._writes:
                self._writes.add(bucket.pop("writes"), bucket.pop("unknown_writes"))
            if bucket.pop("is_last_before_pause"):
                self._is_paused.set()
            self._buckets.append(bucket)

    def _order(self, order: object) -> None:
        if self._sender:
            self._sender.send(order)

    # -- writes ------------------------------------------------------------------------------------

    def _start_read_back(self, writes: WriteChecker) -> None:
        """Pause the requests, so that a queue can empty, and then read every write back."""

        async def read_back() -> None:
            if self._sender:
                self._is_paused.clear()
                self._order("pause")
                await self._is_paused.wait()
            namespace = next(iter(self._nodes.origins().values()), None) if self._nodes else None
            await writes.read_back(namespace, len(self._results) - 1 if self._results else None)

        if self._reading is None or self._reading.done():
            self._reading = asyncio.create_task(read_back(), name=f"load-{self.id}-read-back")

    async def _read_last_writes(self) -> None:
        if self._reading:
            await asyncio.wait([self._reading])
        if self._writes and not self._ended.is_set():
            self._start_read_back(self._writes)
            assert self._reading is not None
            await asyncio.wait([self._reading])

    # -- replicas ----------------------------------------------------------------------------------

    async def _poll_replicas(self) -> None:
        """Record changes of replicas and rollout phase. Failed polls are retried."""
        due_at = time.time()
        while True:
            with contextlib.suppress(LabkitError):
                began_at = time.time()
                self._add_samples(await self._subject.observe())
                self._sampled_at = began_at
                # Another cluster's API may be slow just because it is far away.
                if self._nodes is not None and time.time() - due_at > STALL_S:
                    self._record.stalls.append((due_at, time.time()))
            due_at = time.time() + _POLL_INTERVAL_S
            await asyncio.sleep(_POLL_INTERVAL_S)

    def _add_samples(self, samples: Mapping[str, Observation]) -> None:
        now, record = time.time(), self._record
        for name, sample in self._samples.items():  # unless it is still there
            removed = Observation(uid=sample.uid, generation=sample.generation)
            self._samples[name] = removed._replace(is_switched_off=True)
        self._samples |= samples
        sample, before = self._samples[self.name], record.current()
        if not self._replicas or self._replicas[-1]["versions"] != sample.replicas:
            self._replicas.append({"at": now, "versions": dict(sample.replicas)})
        if sample.phase != (self._phases[-1]["phase"] if self._phases else ""):
            self._phases.append({"at": now, "phase": sample.phase})
        for name, observation in self._samples.items():
            if name not in record.workloads:
                record.others[name] = LoadRecord(name, record.orchestrator)
            self._add_sample(record.workloads[name], now, observation)
        for replica in before:
            if replica.is_ready and record.histories[replica.name][-1].replica.is_stopping:
                self._order_late_requests(replica)

    def _add_sample(self, record: LoadRecord, now: float, sample: Observation) -> None:
        down = self._nodes.down() if self._nodes else ()
        # A node that is back at once has not reported yet that its containers have died.
        dead = {item.container for item in record.current() if item.is_node_down and item.is_ready}
        states = []
        for state in sample.states:
            is_stale = bool(self._disturbance) and state.is_ready and state.container in dead
            states.append(state._replace(is_node_down=state.node in down or is_stale))
        record.add_sample(now, states)
        record.set_switched_off(now, is_off=sample.is_switched_off)
        ready = sum(state.is_ready and not state.is_node_down for state in states)
        counts = self._ready.setdefault(record.name, [])
        if not counts or counts[-1][1] != ready:
            counts.append([now, ready])

    def _order_late_requests(self, replica: Replica) -> None:
        if self._disturbance is None or self._nodes is None or not replica.port:
            return
        # Counted from the poll before, so that a slow poll never lengthens the period.
        until = self._sampled_at + _LATE_S
        self._order(LateRequests(replica.name, replica.address, replica.port, until))

    # -- the client's actions ----------------------------------------------------------------------

    def mark(self, body: JsonDict) -> JsonDict:
        """Record what the client does to the workload. Raises InvalidParameter.

        The `event` is "prepare" before the first disturbance, and "begin" and "end" around each.
        "acted" follows any change, and starts the wait for the workload to settle. The response to
        "end" is the disturbance's result. "read" pauses the requests and starts a read-back, and
        "resume" ends the pause. "files" reports in which files of a workload the writes were found.
        """
        now = time.time()
        match body:
            case {"event": "prepare", "names": list(names)}:
                self._planned = names
                self._watch_settled()
            case {"event": "read"} if self._writes:
                self._watch_settled()
                self._start_read_back(self._writes)
            case {"event": "resume"}:
                self._order("resume")
            case {"event": "files", "workload": str(workload), "files": dict(files)}:
                self._workload(workload).data_files = files
            case {"event": "acted"}:
                self._acted_at = now
            case {"event": "begin", "name": str(name), "action": str(action)}:
                victim, skipped = str(body.get("victim", "")), bool(body.get("skipped"))
                workload = self._workload(str(body.get("workload", self.name))).name
                self._disturbance = LoadDisturbance(
                    name, action, now, victim=victim, skipped=skipped, workload=workload
                )
            case {"event": "end", "problem": str(problem)} if self._disturbance:
                ended = replace(self._disturbance, ended_at=now, problem=problem)
                self._disturbance = None
                since = ended.started_at
                answered = sum(item["answered"] for item in self._buckets if item["at"] >= since)
                self._results.append({**judge(self._record, ended), "answered": answered})
                return self._results[-1]
            case _:
                raise InvalidParameter(f"cannot mark load {self.id}: the event is not valid now")
        return {}

    def _workload(self, name: str) -> LoadRecord:
        if name not in self._record.workloads:
            raise InvalidParameter(f"cannot mark load {self.id}: it does not watch {name}")
        return self._record.workloads[name]

    def _watch_settled(self) -> None:
        """Wait for every workload from now on, except those that were broken from the start."""
        if not self._results:
            self._watched |= {name for name in self._record.others if not self._unsettled_in(name)}

    def progress(self) -> JsonDict:
        """Return the current replicas, and what has not settled since the client last acted."""
        unsettled, workloads = self._find_unsettled(), self._record.workloads
        return {
            "running": not self.ended_at,
            "sending": bool(self._buckets and self._sampled_at),
            "sent_from": self._origins,
            "unsettled": unsettled.reason if unsettled else "",
            "timeout_s": unsettled.timeout_s if unsettled else None,
            "unchanged_s": time.time() - self._changed_at(),
            "workloads": {
                name: [replica._asdict() for replica in record.current()]
                for name, record in workloads.items()
            },
            "id_prefix": self._id_prefix,
            "is_reading": bool(self._reading and not self._reading.done()),
            "is_waiting": not (self._statuses or self._record.losses),
            "untested": self._untested(),
        }

    def _untested(self) -> JsonDict | None:
        untested = why_untested(self._statuses, self._record, self._options.request)
        return untested._asdict() if untested else None

    def _changed_at(self) -> float:
        records = [item for name, item in self._record.workloads.items() if name in self._watched]
        return max(self._acted_at, *(record.changed_at for record in records))

    def _unsettled_in(self, name: str) -> Unsettled | None:
        if name not in self._samples:
            return None
        sample = self._samples[name]
        unsettled = unsettled_replicas(self._record.workloads[name], sample.desired, sample.phase)
        if unsettled and name != self.name:
            return unsettled._replace(reason=f"in {name}, {unsettled.reason}")
        return unsettled

    def _find_unsettled(self) -> Unsettled | None:
        record, disturbance = self._record, self._disturbance
        if self._sampled_at <= self._acted_at:
            return Unsettled("the orchestrator has not answered")
        if disturbance and self._workload(disturbance.workload).changed_at < disturbance.started_at:
            return Unsettled("the orchestrator has not reacted")
        for name in (self.name, *sorted(self._watched - {self.name})):
            if unsettled := self._unsettled_in(name):
                return unsettled
        quiet_s = min(max(_QUIET_REQUESTS / self._actual_rate, _QUIET_S_MIN), _QUIET_S_MAX)
        quiet_from = (self._buckets[-1]["at"] + BUCKET_S if self._buckets else 0.0) - quiet_s
        is_failing = record.losses and record.losses[-1].sent_at > quiet_from
        if is_failing and not record.is_switched_off:
            return Unsettled(f"requests still fail ({record.losses[-1].reason})")
        if self._changed_at() > quiet_from:
            return Unsettled("requests are still in flight")
        return None

    # -- reports -----------------------------------------------------------------------------------

    def summary(self) -> JsonDict:
        """Return the totals and latency percentiles, without the timeline."""
        failures: Counter[str] = Counter()
        answers: Counter[str] = Counter()
        for bucket in self._buckets:
            failures.update(bucket["failures"])
            answers.update(bucket["answers"])
        latencies_ms = sorted(latency for bucket in self._buckets for latency in bucket["ms"])
        target, request, sample = self._target, self._options.request, self._samples[self.name]
        summary = {
            "id": self.id,
            "service": self.name,
            "aims": self._options.aims or [self.name],
            "url": f"http://{target.host}:{target.port}{request.path}",
            "method": request.method,
            "path": request.path,
            "host": target.name,
            "route": self._subject.route,
            "statuses": dict(self._statuses.most_common()),
            "untested": self._untested(),
            "rate": self._options.rate,  # what was asked for, and so what a check may judge
            "actual_rate": self._actual_rate,
            "started_at": self.started_at,
            "ended_at": self.ended_at,
            "running": not self.ended_at,
            "answered": len(latencies_ms),
            "failed": failures.total(),
            "failures": dict(failures.most_common()),
            "answers": dict(answers.most_common(20)),
            "p50_ms": _percentile(latencies_ms, 0.5),
            "p99_ms": _percentile(latencies_ms, 0.99),
            "problem": self._problem,
            "uid": sample.uid,
            "generation": sample.generation,
            "sent_from": self._origins,
            "unsettled": self._unsettled,
            "ended_before_command": self._is_outlasted(),
            "stalled_s": max(
                (round(end - start, 1) for start, end in self._record.stalls), default=0
            ),
            "causes": self._causes,
            "by_timing": not self._record.has_addresses,
        }
        if self._writes:
            summary["writes"] = self._writes.summary()
        return {**summary, **self._disturbances()} if self._planned else summary

    def _disturbances(self) -> JsonDict:
        """Return the results of the disturbances, the verdict, and what was not tested."""
        results = list(self._results)
        for index, writes in self._writes.by_disturbance().items() if self._writes else ():
            results[index] = with_writes(results[index], writes)
        aims = self._options.aims or [self.name]
        verdict = overall_verdict(results, len(self._planned) * len(aims))
        if self._writes and verdict != "failed" and (own := self._writes.verdict()) != "passed":
            verdict = own
        disturbed = {result["workload"] for result in results if not result["skipped"]}
        left_alone = [name for name in self._record.workloads if name not in disturbed]
        return {"disturbances": results, "verdict": verdict, "left_alone": left_alone}

    def _during_command(self) -> JsonDict:
        """Return the counts and changes up to the end of COMMAND in `load SERVICE -- COMMAND`.

        The run goes on until the service has settled, but checks judge only this part.
        """
        end = self._acted_at
        if self._planned or not end:
            return {}
        failures = Counter(loss.reason for loss in self._record.losses if loss.sent_at <= end)
        # The requests in flight at that moment are awaited, and the polls go on meanwhile.
        seen_until = end
        for bucket in self._buckets:
            if bucket["at"] <= end:
                seen_until = max(seen_until, bucket["at"] + max(bucket["ms"], default=0) / 1000)
        seen_until += BUCKET_S + _EXTRA_POLL_S
        return {
            "answered": sum(bucket["answered"] for bucket in self._buckets if bucket["at"] <= end),
            "failed": failures.total(),
            "failures": dict(failures.most_common()),
            "replicas": [item for item in self._replicas if item["at"] <= seen_until],
            "phases": [item for item in self._phases if item["at"] <= seen_until],
        }

    def timeline(self) -> JsonDict:
        """Return the summary with the timeline of requests, replicas and phases."""
        buckets = [
            {
                "at": entry["at"],
                "answered": entry["answered"],
                "failed": sum(entry["failures"].values()),
                "slowest_ms": max(entry["ms"], default=None),
            }
            for entry in sorted(self._buckets, key=lambda bucket: float(bucket["at"]))
        ]
        return {
            **self.summary(),
            "during_command": self._during_command(),
            "buckets": buckets,
            "replicas": self._replicas,
            "phases": self._phases,
            "ready": self._ready,
            "write_buckets": self._writes.buckets() if self._writes else [],
            "now": time.time(),
        }


async def start_load(
    body: JsonDict,
    find: Callable[[LoadOptions], Awaitable[tuple[LoadSubject, LabNodes | None]]],
) -> Load:
    """Validate a request and start its run; `find` resolves the names. Raises LabkitError."""
    options = parse_options(body)
    subject, nodes = await find(options)
    target = await subject.target(options.port)
    target = replace(target, name=options.host or target.name, timeout_s=options.timeout_s)
    if options.aims:
        workloads = dict.fromkeys([subject.name, *await subject.observe()])
        options = replace(options, aims=resolve_aims(options.aims, workloads))
    return Load(subject, target, options, nodes)


def _percentile(ordered: list[float], fraction: float) -> float:
    """Return the value below which `fraction` of the sorted values lie."""
    return ordered[min(len(ordered) - 1, int(fraction * len(ordered)))] if ordered else 0.0
