"""The in-memory table of a host's containers, and their state transitions."""

from __future__ import annotations

import asyncio
import contextlib
import json
import time

from labkit.base.dockerapi.container_states import Action, Change, successor
from labkit.base.dockerapi.ids import is_id_prefix
from labkit.base.errors import Conflict, InvalidParameter, NotFound, SystemFailure
from labkit.base.types import JsonDict
from labkit.host.engine.core.events import EventLog
from labkit.host.engine.core.records import Records, Write
from labkit.host.engine.core.tasks import Tasks
from labkit.host.engine.model.container import Container, Definition, Exec, State
from labkit.host.engine.model.ports import ShimPort


class ContainerTable:
    """All containers and execs of one host. Recovery fills the table; the services change it."""

    def __init__(self, records: Records, events: EventLog, tasks: Tasks) -> None:
        self._records = records
        self._events = events
        self._tasks = tasks
        self.by_id: dict[str, Container] = {}
        self.by_name: dict[str, str] = {}
        """Container IDs by name, including names reserved by a create in progress."""
        self.execs: dict[str, Exec] = {}
        self.unmounting: set[asyncio.Task[None]] = set()
        """Unmounts of exited containers that the kernel has not finished yet."""

    def detach_all(self) -> None:
        """Detach from every shim when the engine closes, leaving the processes running."""
        for container in self.by_id.values():
            for pending in container.pending:
                pending.abandon()
            shims = [container.shim, *(process.shim for process in container.execs.values())]
            for shim in shims:
                if shim is not None:
                    shim.detach()
            if container.resolver is not None:
                container.resolver.close()
            if container.outbound is not None:
                container.outbound.stop()

    def unmount(self, container: Container, shim: ShimPort) -> None:
        """Unmount an exited container in the background; only its next start waits for that."""
        task = self._tasks.spawn(shim.wait_unmounted(), f"unmount {container.name}")
        container.unmounting = task
        self.unmounting.add(task)
        task.add_done_callback(self.unmounting.discard)

    # -- lookup ----------------------------------------------------------------------------------

    def find(self, reference: str) -> Container:
        """Return the container with this ID, name or unambiguous ID prefix, tried in that order."""
        key = reference.removeprefix("/")
        if key in self.by_id:
            return self.by_id[key]
        if self.by_name.get(key) in self.by_id:  # a name is claimed before its container exists
            return self.by_id[self.by_name[key]]
        matches = (
            [identifier for identifier in self.by_id if identifier.startswith(key)]
            if is_id_prefix(key)
            else []
        )
        if len(matches) > 1:
            raise InvalidParameter(
                f"multiple IDs found with provided prefix: {key}",
                hint="type more characters of the ID, or use the container's name",
            )
        if not matches:
            raise NotFound(f"No such container: {reference}", hint="`docker ps -a` lists them all")
        return self.by_id[matches[0]]

    def claim_name(self, name: str, identifier: str) -> None:
        """Reserve `name` for a container. Raises Conflict if it is in use."""
        holder = self.by_name.get(name)
        if holder is not None:
            raise Conflict(
                f'Conflict. The container name "/{name}" is already in use by container '
                f'"{holder}". You have to remove (or rename) that container to be able to reuse '
                "that name.",
                hint=f"`docker rm {name}` removes it, or choose another --name",
            )
        self.by_name[name] = identifier

    # -- state changes ---------------------------------------------------------------------------

    async def transit(
        self,
        container: Container,
        action: Action,
        state: State,
        *,
        events: tuple[JsonDict, ...] = (),
        is_fact: bool = False,
    ) -> bool:
        """Store a state transition, then make it visible. Return whether it was stored.

        `state` has the new values; its status is replaced according to the transition table. The
        caller holds the container's lock. `is_fact` marks an irreversible change, such as a process
        exit: it becomes visible even if the write fails, and the write is retried until it
        succeeds.
        """
        new_state, change = _next_state(container, action, state)
        writes = (
            (
                "UPDATE containers SET state = ? WHERE id = ?",
                (json.dumps(new_state.to_json()), container.id),
            ),
            self.history_row(container.id, change),
            *(EventLog.insert_statement(event) for event in events),
        )
        is_durable = True
        try:
            await self._records.write(*writes)
        except SystemFailure:
            if not is_fact:
                raise
            is_durable = False
        container.state = new_state
        container.history.append(change)
        self._events.publish(*events)
        if not is_durable:
            self._tasks.spawn(self._retry_save(container, new_state), f"record {container.name}")
        return is_durable

    @staticmethod
    def transit_in_memory(container: Container, action: Action) -> None:
        """Make a transition without storing it, for changes that recovery can reconstruct."""
        container.state, change = _next_state(container, action, container.state)
        container.history.append(change)

    async def _retry_save(self, container: Container, state: State) -> None:
        """Retry storing `state` every second, until that succeeds or a newer state replaces it."""
        while container.state is state and container.id in self.by_id and not self._tasks.closing:
            await asyncio.sleep(1)
            with contextlib.suppress(SystemFailure):
                await self.save_state(container, state)
                return

    @staticmethod
    def history_row(identifier: str, change: Change) -> Write:
        return (
            "INSERT INTO history(container, state, at_ns, action) VALUES (?, ?, ?, ?)",
            (identifier, change.state, change.at_ns, change.action),
        )

    async def save_definition(self, container: Container, definition: Definition) -> None:
        """Store a changed definition, then make it visible."""
        encoded = self._records.encode_definition(definition.to_json())
        await self._records.write(
            ("UPDATE containers SET definition = ? WHERE id = ?", (encoded, container.id))
        )
        container.definition = definition

    async def save_state(self, container: Container, state: State) -> None:
        """Store values that change without a transition (counters, flags, health)."""
        container.state = state
        await self._records.write(
            (
                "UPDATE containers SET state = ? WHERE id = ?",
                (json.dumps(state.to_json()), container.id),
            )
        )


def _next_state(container: Container, action: Action, state: State) -> tuple[State, Change]:
    """Return `state` with its status from the transition table, and the history entry."""
    source = container.state.status
    target = successor(source, action)
    assert target is not None, f"no transition {action!r} from {source!r}"
    return state.changed(status=target), Change(target, time.time_ns(), action)


_MAX_NETWORK_CHAIN = 8


def network_owner_of(containers: ContainerTable, definition: Definition) -> Definition:
    """Return the definition of the container that owns this one's network namespace.

    That is the container itself, unless it has `--network container:NAME`; it then also shares the
    other's hostname, hosts and resolv.conf.
    """
    for _ in range(_MAX_NETWORK_CHAIN):
        mode, _, reference = definition.host.network_mode.partition(":")
        if mode != "container":
            break
        try:
            definition = containers.find(reference).definition
        except (NotFound, InvalidParameter):
            break  # the start reports the missing container
    return definition
