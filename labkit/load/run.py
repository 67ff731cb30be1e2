"""Load runs: a process that sends requests, and a record of how the service changes."""

from __future__ import annotations

import asyncio
import contextlib
import json
import re
import sys
import time
from collections import Counter
from collections.abc import Awaitable, Callable, Collection
from dataclasses import asdict, replace
from functools import partial
from typing import Protocol

from labkit.base.dockerapi.ids import new_id
from labkit.base.errors import InvalidParameter, LabkitError, NotFound
from labkit.base.linux.running_kernel import is_user_mode_linux
from labkit.base.tasks import supervise
from labkit.base.types import JsonDict
from labkit.load.exchange import Target
from labkit.load.pressure import watch_pressure
from labkit.load.record import LoadRecord, Loss, Replica
from labkit.load.responses import why_untested
from labkit.load.sender import BUCKET_S, STALL_S, LateRequests
from labkit.load.settling import Unsettled, unsettled_replicas
from labkit.load.subject import LoadSubject, Observation
from labkit.load.verdict import LoadDisturbance, judge, overall_verdict
from labkit.load.wording import explain_losses

_POLL_INTERVAL_S = 0.2
_ORIGIN_POLL_S = 0.05
LOADS_MAX = 8
_RATE_MAX, _SECONDS_MAX, _TIMEOUT_MAX = 500.0, 3600.0, 20.0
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
        rate: float,
        seconds: float,
        nodes: LabNodes | None = None,
    ) -> None:
        self.id = new_id()[:12]
        self.name = subject.name
        self._subject, self._target, self._nodes = subject, target, nodes
        self._rate, self._seconds = rate, seconds
        self._actual_rate = min(rate, _OWN_KERNEL_RATE_MAX) if is_user_mode_linux() else rate
        self.started_at = time.time()
        self.ended_at = 0.0
        self._buckets: list[JsonDict] = []
        self._statuses: Counter[str] = Counter()
        self._replicas: list[JsonDict] = []
        self._phases: list[JsonDict] = []
        self._problem = ""
        self._record = LoadRecord(is_swarm=not self.name.startswith("deployment/"))
        self._sample = Observation()
        self._sampled_at = 0.0
        """When the latest successful poll began."""
        self._origins: list[str] = []
        """The nodes from which the requests were sent, in order."""
        self._orders: asyncio.StreamWriter | None = None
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
            await self._send(self._subject.namespace, self._seconds)
            return
        deadline = time.monotonic() + self._seconds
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
        options = {
            "target": asdict(self._target),
            "rate": self._actual_rate,
            "requested_rate": self._rate,
            "namespace": namespace,
            "seconds": seconds,  # timed there, because its start can take as long
        }
        process = await asyncio.create_subprocess_exec(
            sys.executable, "-P", "-m", "labkit.load.sender", json.dumps(options),
            stdin=asyncio.subprocess.PIPE, stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.PIPE, limit=1 << 20,
            pass_fds=() if namespace is None else (namespace,),
        )  # fmt: skip
        assert process.stdin is not None
        assert process.stdout is not None
        assert process.stderr is not None
        self._orders = process.stdin
        reading = asyncio.create_task(self._read(process.stdout))
        try:
            while not reading.done():
                if self._ended.is_set():
                    process.stdin.close()
                await asyncio.wait([reading], timeout=_ORIGIN_POLL_S)
                if self._has_lost_origin():  # its pending failures say nothing about the service
                    return False
            await reading
            stderr = (await process.stderr.read()).decode(errors="replace").strip()
            if await process.wait():
                self._problem = f"the requests ended early: {stderr.rpartition(chr(10))[2]}"
            return True
        finally:
            reading.cancel()
            process.stdin.close()
            if process.returncode is None:
                with contextlib.suppress(ProcessLookupError):
                    process.kill()
                await process.wait()

    async def _read(self, stream: asyncio.StreamReader) -> None:
        while line := await stream.readline():
            bucket = json.loads(line)
            self._record.losses += [Loss(*fields) for fields in bucket.pop("losses")]
            self._record.stalls += [(start, end) for start, end in bucket.pop("stalls")]
            for address, sent_at in bucket.pop("backends").items():
                self._record.answers.setdefault(address, []).append(sent_at)
            self._statuses.update(bucket.pop("statuses"))
            self._buckets.append(bucket)

    # -- replicas ----------------------------------------------------------------------------------

    async def _poll_replicas(self) -> None:
        """Record changes of replicas and rollout phase. Failed polls are retried."""
        due_at = time.time()
        while True:
            with contextlib.suppress(LabkitError):
                began_at = time.time()
                self._add_sample(await self._observe())
                self._sampled_at = began_at
                # Another cluster's API may be slow just because it is far away.
                if self._nodes is not None and time.time() - due_at > STALL_S:
                    self._record.stalls.append((due_at, time.time()))
            due_at = time.time() + _POLL_INTERVAL_S
            await asyncio.sleep(_POLL_INTERVAL_S)

    async def _observe(self) -> Observation:
        try:
            return await self._subject.observe()
        except NotFound:
            uid, generation = self._sample.uid, self._sample.generation
            return Observation(uid=uid, generation=generation, is_switched_off=True)

    def _add_sample(self, sample: Observation) -> None:
        now, self._sample = time.time(), sample
        if not self._replicas or self._replicas[-1]["versions"] != sample.replicas:
            self._replicas.append({"at": now, "versions": dict(sample.replicas)})
        if sample.phase != (self._phases[-1]["phase"] if self._phases else ""):
            self._phases.append({"at": now, "phase": sample.phase})
        down = self._nodes.down() if self._nodes else ()
        before = self._record.current()
        states = [state._replace(is_node_down=state.node in down) for state in sample.states]
        self._record.add_sample(now, states)
        self._record.set_switched_off(now, is_off=sample.is_switched_off)
        for replica in before:
            if replica.is_ready and self._record.histories[replica.name][-1].replica.is_stopping:
                self._order_late_requests(replica)

    def _order_late_requests(self, replica: Replica) -> None:
        if self._disturbance is None or self._nodes is None or not replica.port:
            return
        # Counted from the poll before, so that a slow poll never lengthens the period.
        order = LateRequests(
            replica.name, replica.address, replica.port, self._sampled_at + _LATE_S
        )
        if self._orders is not None and not self._orders.is_closing():
            self._orders.write(f"{json.dumps(order)}\n".encode())

    # -- the client's actions ----------------------------------------------------------------------

    def mark(self, body: JsonDict) -> JsonDict:
        """Record what the client does to the workload. Raises InvalidParameter.

        The `event` is "prepare" before the first disturbance, and "begin" and "end" around each.
        "acted" follows any change, and starts the wait for the workload to settle. The response to
        "end" is the disturbance's result.
        """
        now = time.time()
        match body:
            case {"event": "prepare", "names": list(names)}:
                self._planned = names
            case {"event": "acted"}:
                self._acted_at = now
            case {"event": "begin", "name": str(name), "action": str(action)}:
                victim, skipped = str(body.get("victim", "")), bool(body.get("skipped"))
                self._disturbance = LoadDisturbance(
                    name, action, now, victim=victim, skipped=skipped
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

    def progress(self) -> JsonDict:
        """Return the current replicas, and what has not settled since the client last acted."""
        unsettled = self._find_unsettled()
        return {
            "running": not self.ended_at,
            "sending": bool(self._buckets and self._sampled_at),
            "sent_from": self._origins,
            "unsettled": unsettled.reason if unsettled else "",
            "timeout_s": unsettled.timeout_s if unsettled else None,
            "unchanged_s": time.time() - max(self._record.changed_at, self._acted_at),
            "replicas": [replica._asdict() for replica in self._record.current()],
            "is_waiting": not (self._statuses or self._record.losses),
            "untested": self._untested(),
        }

    def _untested(self) -> JsonDict | None:
        untested = why_untested(self._statuses, self._record)
        return untested._asdict() if untested else None

    def _find_unsettled(self) -> Unsettled | None:
        record, sample = self._record, self._sample
        if self._sampled_at <= self._acted_at:
            return Unsettled("the orchestrator has not answered")
        if self._disturbance and record.changed_at < self._disturbance.started_at:
            return Unsettled("the orchestrator has not reacted")
        if unsettled := unsettled_replicas(record, sample.desired, sample.phase):
            return unsettled
        quiet_s = min(max(_QUIET_REQUESTS / self._actual_rate, _QUIET_S_MIN), _QUIET_S_MAX)
        quiet_from = (self._buckets[-1]["at"] + BUCKET_S if self._buckets else 0.0) - quiet_s
        is_failing = record.losses and record.losses[-1].sent_at > quiet_from
        if is_failing and not record.is_switched_off:
            return Unsettled(f"requests still fail ({record.losses[-1].reason})")
        if max(record.changed_at, self._acted_at) > quiet_from:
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
        target = self._target
        summary = {
            "id": self.id,
            "service": self.name,
            "url": f"http://{target.host}:{target.port}{target.path}",
            "path": target.path,
            "host": target.name,
            "statuses": dict(self._statuses.most_common()),
            "untested": self._untested(),
            "rate": self._rate,  # what was asked for, and so what a check may judge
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
            "uid": self._sample.uid,
            "generation": self._sample.generation,
            "sent_from": self._origins,
            "unsettled": self._unsettled,
            "ended_before_command": self._is_outlasted(),
            "stalled_s": max(
                (round(end - start, 1) for start, end in self._record.stalls), default=0
            ),
            "causes": self._causes,
            "by_timing": not self._record.has_addresses,
        }
        if self._planned:
            verdict = overall_verdict(self._results, len(self._planned))
            return {**summary, "disturbances": self._results, "verdict": verdict}
        return summary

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
            "now": time.time(),
        }


async def start_load(
    body: JsonDict,
    find: Callable[[str, str], Awaitable[LoadSubject]],
    find_nodes: Callable[[LoadSubject], Awaitable[LabNodes | None]] | None = None,
) -> Load:
    """Validate a request and start its run; `find` resolves a name and a namespace."""
    rate = _number(body, "rate", 50.0, _RATE_MAX)
    seconds = _number(body, "seconds", 10.0, _SECONDS_MAX)
    port, path = body.get("port") or 0, body.get("path") or "/"
    if type(port) is not int or not 0 <= port <= 65535:
        raise InvalidParameter("port must be a number between 1 and 65535")
    if not isinstance(path, str) or not path.startswith("/") or not path.isprintable():
        raise InvalidParameter("path must begin with /", hint="--path /health")
    if " " in path:
        raise InvalidParameter("path must not contain spaces: write %20")
    host = body.get("host") or ""
    if not isinstance(host, str) or not re.fullmatch(r"[\w.:\[\]-]{0,260}", host, re.ASCII):
        raise InvalidParameter(
            "host must be a name, with or without a port", hint="--host shop.test"
        )
    namespace = str(body.get("namespace") or "default")
    subject = await find(str(body.get("service") or ""), namespace)
    target = await subject.target(port, path)
    timeout_s = _number(body, "timeout", target.timeout_s, _TIMEOUT_MAX)
    nodes = await find_nodes(subject) if find_nodes else None
    target = replace(target, name=host or target.name, timeout_s=timeout_s)
    return Load(subject, target, rate, seconds, nodes)


def _percentile(ordered: list[float], fraction: float) -> float:
    """Return the value below which `fraction` of the sorted values lie."""
    return ordered[min(len(ordered) - 1, int(fraction * len(ordered)))] if ordered else 0.0


def _number(body: JsonDict, name: str, default: float, maximum: float) -> float:
    value = body.get(name, default)
    if isinstance(value, bool) or not isinstance(value, int | float) or not 0 < value <= maximum:
        raise InvalidParameter(f"{name} must be between 0 and {maximum:.0f}")
    return float(value)
