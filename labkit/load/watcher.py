"""The watcher of a load run: it polls the application's workloads, and records their changes."""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import Callable, Iterable, Mapping

from labkit.base.errors import LabkitError
from labkit.load.activities import note_jobs, rollouts_of
from labkit.load.record import LoadRecord, Replica
from labkit.load.results import Activity, PhaseChange, ReplicaChange
from labkit.load.sender import STALL_S
from labkit.load.settling import Unsettled, unsettled_replicas
from labkit.load.subject import LabNodes, LoadSubject, Observation

_POLL_INTERVAL_S = 0.2


class WorkloadWatcher:
    """The replicas of an application over time. It calls `on_stopping` as one begins to stop."""

    def __init__(
        self,
        subject: LoadSubject,
        nodes: LabNodes | None,
        record: LoadRecord,
        *,
        aims: Iterable[str],
        is_disturbed: Callable[[], bool],
        on_stopping: Callable[[Replica], None],
        on_sample: Callable[[], None],
    ) -> None:
        self._subject, self._nodes, self._record = subject, nodes, record
        self._is_disturbed, self._on_stopping = is_disturbed, on_stopping
        self._on_sample = on_sample
        self._jobs: list[Activity] = []
        self._awaited = {subject.name, *aims}
        """The workloads that must settle."""
        self.samples = {subject.name: Observation()}
        self.sampled_at = 0.0
        """When the latest successful poll began."""
        self.replicas: list[ReplicaChange] = []
        self.phases: list[PhaseChange] = []
        self.ready: dict[str, list[list[float]]] = {}

    async def run(self) -> None:
        """Poll until cancelled. Failed polls are retried."""
        due_at = time.time()
        while True:
            with contextlib.suppress(LabkitError):
                began_at = time.time()
                self._add_samples(await self._subject.observe())
                self.sampled_at = began_at
                note_jobs(self._jobs, self._subject.jobs, time.time())
                self._on_sample()
                # Another cluster's API may be slow just because it is far away.
                if self._nodes is not None and time.time() - due_at > STALL_S:
                    self._record.stalls.append((due_at, time.time()))
            due_at = time.time() + _POLL_INTERVAL_S
            await asyncio.sleep(_POLL_INTERVAL_S)

    def _add_samples(self, samples: Mapping[str, Observation]) -> None:
        now, record = time.time(), self._record
        for name, sample in self.samples.items():  # unless it is still there
            removed = Observation(uid=sample.uid, generation=sample.generation)
            self.samples[name] = removed._replace(is_switched_off=True)
        self.samples |= samples
        sample, before = self.samples[record.name], record.current()
        if not self.replicas or self.replicas[-1]["versions"] != sample.replicas:
            self.replicas.append(ReplicaChange(at=now, versions=dict(sample.replicas)))
        if sample.phase != (self.phases[-1]["phase"] if self.phases else ""):
            self.phases.append(PhaseChange(at=now, phase=sample.phase))
        for name, observation in self.samples.items():
            if name not in record.workloads:
                record.others[name] = LoadRecord(name, record.orchestrator)
            self._add_sample(record.workloads[name], now, observation)
        for replica in before:
            if replica.is_ready and record.histories[replica.name][-1].replica.is_stopping:
                self._on_stopping(replica)

    def _add_sample(self, record: LoadRecord, now: float, sample: Observation) -> None:
        down = self._nodes.down() if self._nodes else ()
        # A node that is back at once has not reported yet that its containers have died.
        dead = {item.container for item in record.current() if item.is_node_down and item.is_ready}
        states = []
        for state in sample.states:
            is_stale = self._is_disturbed() and state.is_ready and state.container in dead
            states.append(state._replace(is_node_down=state.node in down or is_stale))
        record.add_sample(now, states)
        record.set_switched_off(now, is_off=sample.is_switched_off)
        ready = sum(state.is_ready and not state.is_node_down for state in states)
        counts = self.ready.setdefault(record.name, [])
        if not counts or counts[-1][1] != ready:
            counts.append([now, ready])

    def activities(self) -> list[Activity]:
        """Return the application's rollouts and Jobs so far, in order."""
        workloads = self._record.workloads.values()
        rollouts = [rollout for record in workloads for rollout in rollouts_of(record)]
        return sorted([*self._jobs, *rollouts], key=lambda activity: activity["started_at"])

    def await_all_settled(self) -> None:
        """Wait from now on for every workload that is settled now. The others were broken."""
        self._awaited |= {name for name in self._record.others if not self._unsettled_in(name)}

    def changed_at(self) -> float:
        """Return when a replica of an awaited workload last changed."""
        workloads = self._record.workloads
        return max(record.changed_at for name, record in workloads.items() if name in self._awaited)

    def unsettled(self) -> Unsettled | None:
        """Return what the orchestrator has yet to do for an awaited workload, if anything."""
        entry = self._record.name
        if unsettled := self._unsettled_in(entry):
            return unsettled
        for name in sorted(self._awaited - {entry}):
            if unsettled := self._unsettled_in(name):
                return unsettled._replace(reason=f"in {name}, {unsettled.reason}")
        return None

    def _unsettled_in(self, name: str) -> Unsettled | None:
        if name not in self.samples:
            return None
        sample = self.samples[name]
        return unsettled_replicas(self._record.workloads[name], sample.desired, sample.phase)
