"""A load run: it starts its parts, takes the client's events, and reports on the whole."""

from __future__ import annotations

import asyncio
import time
from collections import Counter
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import replace
from functools import partial

from labkit.base.dockerapi.ids import new_id
from labkit.base.errors import InvalidParameter
from labkit.base.linux.running_kernel import is_user_mode_linux
from labkit.base.tasks import supervise
from labkit.load.exchange import Target
from labkit.load.names import resolve_aims
from labkit.load.options import LoadOptions, parse_options
from labkit.load.pressure import watch_pressure
from labkit.load.reader import ReadJob
from labkit.load.record import LoadRecord, Replica, Step
from labkit.load.request import new_id_prefix
from labkit.load.responses import why_mostly_failed, why_untested
from labkit.load.results import (
    DisturbanceResult,
    DuringCommand,
    LoadProgress,
    LoadSummary,
    LoadTimeline,
    RequestLoss,
)
from labkit.load.sender import BUCKET_S, LateRequests, SendJob
from labkit.load.settling import Unsettled, broken_version, failing_requests
from labkit.load.steps import HANG, HANG_TIMEOUT_S, RELEASE_STEPS, REPLACE
from labkit.load.subject import LabNodes, LoadSubject
from labkit.load.tally import Tally
from labkit.load.traffic import Traffic
from labkit.load.verdict import ClientActions, LoadDisturbance, judge, overall_verdict, with_writes
from labkit.load.watcher import WorkloadWatcher
from labkit.load.wording import explain_losses
from labkit.load.write_checker import WriteChecker

LOADS_MAX = 8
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


class Load:
    """One load run. It starts when created, and ends on `stop` or when its time is up."""

    def __init__(
        self,
        subject: LoadSubject,
        target: Target,
        options: LoadOptions,
        nodes: LabNodes | None = None,
    ) -> None:
        self.id, self.name = new_id()[:12], subject.name
        self.started_at, self.ended_at = time.time(), 0.0
        self._route, self._aims = subject.route, options.aims or [subject.name]
        self._subject, self._nodes = subject, nodes
        self._timeout_s = target.timeout_s
        self._record = record = LoadRecord(
            self.name, subject.orchestrator, is_behind_gateway=bool(subject.route)
        )
        self._actions = ClientActions()
        self._tally = Tally(record)
        job = _send_job(subject, target, options, is_in_lab=nodes is not None)
        self._traffic = Traffic(job, nodes, self._tally)
        self._watcher = WorkloadWatcher(
            subject,
            nodes,
            record,
            aims=options.aims,
            is_disturbed=lambda: self._actions.disturbance is not None,
            on_stopping=self._order_late_requests,
            on_sample=self._retarget,
        )
        self._writes: WriteChecker | None = None
        if options.read:
            read_job = ReadJob(
                target=target,
                scenario=options.scenario,
                id_prefix=job.id_prefix,
                timeout_s=options.read_timeout_s,
                rate=job.rate,
            )
            self._writes = WriteChecker(record, self._tally.writes, read_job, self._traffic)
        self._expired_at = 0.0
        """When the requests ended because their time was up."""
        self._unsettled_at_stop = ""
        self._causes: list[RequestLoss] = []
        self._work = asyncio.create_task(self._run(), name=f"load-{self.id}")

    async def stop(self) -> None:
        """Stop sending requests and wait for the last responses."""
        if self._actions.acted_at and not self._traffic.is_stopped and not self._is_outlasted():
            self._unsettled_at_stop = self.progress()["unsettled"]
        self._traffic.is_stopped = True
        if self._writes:
            self._writes.cancel()
        await asyncio.shield(self._work)

    def _is_outlasted(self) -> bool:
        """Return whether the run's time was up before the client's command had ended."""
        return 0 < self._expired_at < self._actions.acted_at

    def on_end(self, callback: Callable[[], None]) -> None:
        """Call `callback` once the run has ended."""
        self._work.add_done_callback(lambda _: callback())

    async def _run(self) -> None:
        record, traffic = self._record, self._traffic
        throttling = self._nodes.throttled_periods if self._nodes else lambda _: 0
        watchers = [
            supervise(f"load {self.id} replicas", self._watcher.run),
            supervise(f"load {self.id} pressure", partial(watch_pressure, record, throttling)),
        ]
        try:
            await traffic.run()
            if not (traffic.is_stopped or traffic.problem):
                self._expired_at = time.time()
                if self._writes:
                    await self._writes.read_last(self._actions)
            await asyncio.sleep(_EXTRA_POLL_S)
        finally:
            for watcher in watchers:
                watcher.cancel()
            await asyncio.gather(*watchers, return_exceptions=True)
            victims = [result["victim"] for result in self._actions.results]
            try:
                self._causes = await asyncio.to_thread(
                    explain_losses, record, record.losses, victims
                )
            finally:
                self.ended_at = time.time()

    def _order_late_requests(self, replica: Replica) -> None:
        if self._actions.disturbance is None or self._nodes is None or not replica.port:
            return
        # Counted from the poll before, so that a slow poll never lengthens the period.
        until = self._watcher.sampled_at + _LATE_S
        self._traffic.send_late(LateRequests(replica.name, replica.address, replica.port, until))

    def _retarget(self) -> None:
        """Follow a port that has moved, and let requests wait longer for a frozen dependency."""
        target, disturbance = self._traffic.job.target, self._actions.disturbance
        is_hanging = disturbance and disturbance.name == HANG
        timeout_s = max(self._timeout_s, HANG_TIMEOUT_S if is_hanging else 0)
        desired = replace(target, port=self._subject.moved_port or target.port, timeout_s=timeout_s)
        if desired != target:
            self._traffic.retarget(desired)

    # -- the client's actions ----------------------------------------------------------------------

    def mark(self, body: Mapping[str, object]) -> DisturbanceResult | dict[str, object]:
        """Record what the client does to the workload. Raises InvalidParameter.

        The `event` is "prepare" before the first disturbance, and "begin" and "end" around each.
        "acted" follows any change, and starts the wait for the workload to settle. The response to
        "end" is the disturbance's result. "read" pauses the requests and starts a read-back, and
        "resume" ends the pause. "files" reports in which files of a workload the writes were found.
        "returned" ends the absence of a dependency, and "phase" names the version that now writes.
        """
        now, actions = time.time(), self._actions
        match body:
            case {"event": "prepare", "names": list(names)}:
                actions.planned = names
                self._await_settled_workloads()
            case {"event": "read"} if self._writes:
                self._await_settled_workloads()
                self._writes.start_read_back(
                    actions,
                    after_replacement=bool(body.get("after_replacement")),
                    may_sample=bool(body.get("may_sample")),
                )
            case {"event": "phase", "name": str(name)}:
                if self._writes:
                    self._writes.begin_phase(name)
            case {"event": "resume"}:
                self._traffic.resume()
            case {"event": "files", "workload": str(workload), "files": dict(files)}:
                self._workload(workload).data_files = files
            case {"event": "acted"}:
                actions.acted_at = now
            case {"event": "returned"} if actions.disturbance:
                self._record.steps[-1].returned_at = now
            case {"event": "begin", "name": str(name), "action": str(action)}:
                actions.disturbance = LoadDisturbance(
                    name=name,
                    action=action,
                    started_at=now,
                    victim=str(body.get("victim", "")),
                    skipped=bool(body.get("skipped")),
                    workload=self._workload(str(body.get("workload", self.name))).name,
                )
                self._retarget()
                step = Step(name, actions.disturbance.workload, now)
                step.timeout_s = self._traffic.job.target.timeout_s
                self._record.steps.append(step)
            case {"event": "end", "problem": str(problem)} if actions.disturbance:
                self._record.steps[-1].ended_at = now
                if isinstance(unhealthy := body.get("unhealthy"), list):
                    self._record.steps[-1].unhealthy = unhealthy
                begun, actions.disturbance = actions.disturbance, None
                answered = self._tally.answered_since(begun.started_at)
                ended = replace(begun, ended_at=now, problem=problem, answered=answered)
                actions.results.append(judge(self._record, ended))
                return actions.results[-1]
            case _:
                raise InvalidParameter(f"cannot mark load {self.id}: the event is not valid now")
        return {}

    def _workload(self, name: str) -> LoadRecord:
        if name not in self._record.workloads:
            raise InvalidParameter(f"cannot mark load {self.id}: it does not watch {name}")
        return self._record.workloads[name]

    def _await_settled_workloads(self) -> None:
        if not self._actions.results:  # only before the first disturbance
            self._watcher.await_all_settled()

    def progress(self) -> LoadProgress:
        """Return the current replicas, and what has not settled since the client last acted."""
        unsettled, record, tally = self._find_unsettled(), self._record, self._tally
        return LoadProgress(
            running=not self.ended_at,
            sending=bool(tally.buckets and self._watcher.sampled_at),
            sent_from=self._traffic.origins,
            unsettled=unsettled.reason if unsettled else "",
            timeout_s=unsettled.timeout_s if unsettled else None,
            unchanged_s=time.time() - self._changed_at(),
            is_changing=self._watcher.sampled_at <= self._actions.acted_at
            or self._watcher.unsettled() is not None,
            complete_s=tally.complete_until - self._actions.acted_at,
            workloads={
                name: [replica._asdict() for replica in workload.current()]
                for name, workload in record.workloads.items()
            },
            id_prefix=self._traffic.job.id_prefix if self._traffic.job.request.has_id else "",
            is_reading=self._writes is not None and self._writes.is_reading,
            waiting_for=self._writes.waiting_for if self._writes else "",
            is_waiting=not (tally.statuses or record.losses),
            untested=why_untested(tally.statuses, record, self._traffic.job.request),
        )

    def _changed_at(self) -> float:
        return max(self._actions.acted_at, self._watcher.changed_at())

    def _find_unsettled(self) -> Unsettled | None:
        record, disturbance = self._record, self._actions.disturbance
        if self._watcher.sampled_at <= self._actions.acted_at:
            return Unsettled("the orchestrator has not answered")
        if (
            disturbance
            and disturbance.name not in (HANG, *RELEASE_STEPS)  # these may change no replica
            and self._workload(disturbance.workload).changed_at < disturbance.started_at
        ):
            return Unsettled("the orchestrator has not reacted")
        if disturbance and disturbance.name in RELEASE_STEPS:
            for workload in record.workloads.values():
                if unsettled := broken_version(workload, disturbance.started_at):
                    return unsettled
        if unsettled := self._watcher.unsettled():
            return unsettled
        quiet_s = min(max(_QUIET_REQUESTS / self._traffic.job.rate, _QUIET_S_MIN), _QUIET_S_MAX)
        quiet_from = self._tally.complete_until - quiet_s
        is_failing = record.losses and record.losses[-1].sent_at > quiet_from
        if is_failing and not record.is_switched_off:
            is_release = disturbance is not None and disturbance.name in RELEASE_STEPS
            return failing_requests(record.losses[-1], is_release=is_release)
        if self._changed_at() > quiet_from:
            return Unsettled("requests are still in flight")
        return None

    # -- reports -----------------------------------------------------------------------------------

    def summary(self) -> LoadSummary:
        """Return the totals and latency percentiles, without the timeline."""
        record, tally, job = self._record, self._tally, self._traffic.job
        latencies_ms, sample = tally.latencies_ms(), self._watcher.samples[self.name]
        summary = LoadSummary(
            id=self.id,
            service=self.name,
            aims=self._aims,
            url=f"http://{job.target.host}:{job.target.port}{job.request.path}",
            method=job.request.method,
            path=job.request.path,
            host=job.target.name,
            route=self._route,
            statuses=dict(tally.statuses.most_common()),
            untested=why_untested(tally.statuses, record, job.request)
            or why_mostly_failed(tally.statuses, record, is_disturbed=self._expects_failures()),
            rate=job.requested_rate,
            actual_rate=job.rate,
            started_at=self.started_at,
            ended_at=self.ended_at,
            running=not self.ended_at,
            answered=len(latencies_ms),
            failed=tally.failures.total(),
            failures=dict(tally.failures.most_common()),
            answers=dict(tally.answers.most_common(20)),
            p50_ms=_percentile(latencies_ms, 0.5),
            p99_ms=_percentile(latencies_ms, 0.99),
            problem=self._traffic.problem,
            uid=sample.uid,
            generation=sample.generation,
            sent_from=self._traffic.origins,
            unsettled=self._unsettled_at_stop,
            ended_before_command=self._is_outlasted(),
            stalled_s=max((round(end - start, 1) for start, end in record.stalls), default=0),
            causes=self._causes,
            by_timing=not record.has_addresses,
        )
        if self._writes:
            summary["writes"] = self._writes.summary()
        if self._actions.planned:
            results = self._disturbance_results()
            planned = len(self._actions.planned)
            tests = [item for item in results if not item["skipped"] and item["name"] != REPLACE]
            disturbed = {result["workload"] for result in tests}
            summary["disturbances"] = results
            summary["verdict"] = overall_verdict(results, planned, summary.get("writes"))
            if summary["untested"] and summary["verdict"] == "passed":
                summary["verdict"] = "inconclusive"
            summary["left_alone"] = [name for name in record.workloads if name not in disturbed]
        return summary

    def _expects_failures(self) -> bool:
        """Return whether the run was to count the failures of a change, which is over now."""
        actions = self._actions
        return bool(actions.planned or (actions.acted_at and not self._unsettled_at_stop))

    def _disturbance_results(self) -> list[DisturbanceResult]:
        results = list(self._actions.results)
        if self._writes:
            for index, writes in self._writes.by_disturbance().items():
                results[index] = with_writes(results[index], writes)
        return results

    def _during_command(self) -> DuringCommand:
        """Return the part that checks judge. The run goes on until the service has settled."""
        end = self._actions.acted_at
        if self._actions.planned or not end:
            return DuringCommand()
        failures = Counter(loss.reason for loss in self._record.losses if loss.sent_at <= end)
        buckets = [bucket for bucket in self._tally.buckets if bucket.at <= end]
        # The requests in flight at that moment are awaited, and the polls go on meanwhile.
        answered_by = [bucket.at + max(bucket.ms, default=0) / 1000 for bucket in buckets]
        seen_until = max([end, *answered_by]) + BUCKET_S + _EXTRA_POLL_S
        return DuringCommand(
            answered=sum(bucket.answered for bucket in buckets),
            failed=failures.total(),
            failures=dict(failures.most_common()),
            replicas=[change for change in self._watcher.replicas if change["at"] <= seen_until],
            phases=[change for change in self._watcher.phases if change["at"] <= seen_until],
        )

    def timeline(self) -> LoadTimeline:
        """Return the summary with the timeline of requests, replicas and phases."""
        return LoadTimeline(
            **self.summary(),
            during_command=self._during_command(),
            buckets=self._tally.timeline(),
            replicas=self._watcher.replicas,
            phases=self._watcher.phases,
            ready=self._watcher.ready,
            activities=self._watcher.activities(),
            write_buckets=self._writes.buckets() if self._writes else [],
            now=time.time(),
        )


def _send_job(
    subject: LoadSubject, target: Target, options: LoadOptions, *, is_in_lab: bool
) -> SendJob:
    return SendJob(
        target=target,
        scenario=options.scenario,
        keeps_connections=options.keeps_connections,
        ids=(new_id_prefix(), 0),
        rate=min(options.rate, _OWN_KERNEL_RATE_MAX) if is_user_mode_linux() else options.rate,
        requested_rate=options.rate,
        tracks_backends=is_in_lab and subject.orchestrator != "compose" and not subject.route,
        seconds=options.seconds,
    )


async def start_load(
    body: Mapping[str, object],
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
