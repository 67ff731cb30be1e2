"""What each entry of the members' logs changes, in a few words for the Raft view.

Entries are read only when a view asks, so writes pay nothing. A summary names objects and states,
and never their contents, which may be secret.
"""

from __future__ import annotations

from collections.abc import Mapping

from labkit.base.errors import InvalidParameter
from labkit.cluster.raft.log import Log
from labkit.cluster.raft.types import Entry, EntryKind
from labkit.cluster.store.codec import unpack_group
from labkit.cluster.store.interface import Op

_ENTRIES_MAX, _NAMES_MAX, _OPS_MAX = 256, 2048, 3


class EntrySummaries:
    """The summaries of the latest entries. An index and a term identify an entry in every log."""

    def __init__(self) -> None:
        self.by_entry: dict[tuple[int, int], str] = {}
        self._names: dict[str, str] = {}
        """The names of objects by key, because a deletion has only the key."""

    def read(self, log: Log, members: Mapping[int, str]) -> None:
        """Summarize the entries of a log that are new."""
        first = max(log.first_index, log.last_index - _ENTRIES_MAX + 1)
        for entry in log.slice(first, log.last_index + 1):
            if (entry.index, entry.term) not in self.by_entry:
                self.by_entry[entry.index, entry.term] = self._summarize(entry, members)
        while len(self.by_entry) > len(members) * _ENTRIES_MAX:
            del self.by_entry[next(iter(self.by_entry))]
        while len(self._names) > _NAMES_MAX:
            del self._names[next(iter(self._names))]

    def _summarize(self, entry: Entry, members: Mapping[int, str]) -> str:
        if entry.kind is EntryKind.NOOP:
            return "no change; a new leader begins with an empty entry"
        if entry.kind is EntryKind.CONFIG:
            voters, outgoing, learners = (
                ", ".join(sorted(members.get(node, f"S{node}") for node in group))
                for group in entry.data
            )
            text = f"the voters {'become' if outgoing else 'are'} {voters}"
            return f"{text}; catching up: {learners}" if learners else text
        try:
            ops = [op for batch in unpack_group(entry.data).batches for op in batch.wishes]
        except InvalidParameter:
            return "a write that cannot be read"
        # A claim only reserves the name, address or port of an object.
        ops = [op for op in ops if not op.key.startswith("swarm/claims/")] or ops
        more = f"; and {len(ops) - _OPS_MAX} more" if len(ops) > _OPS_MAX else ""
        return "; ".join(map(self._describe, ops[:_OPS_MAX])) + more

    def _describe(self, op: Op) -> str:
        key = op.key.removeprefix("swarm/").removeprefix("kube/")
        if op.value is None:
            return f"delete {self._names.get(key, key)}"
        if op.key.startswith("/"):  # written through the view, or for a hollow node
            return f"set {key} to {op.value[:60].decode(errors='replace')!r}"
        verb = "create" if op.based_on == 0 else "update"
        if not op.key.startswith("swarm/"):
            return f"{verb} {key}"
        self._names[key], state = self._swarm_object(key, op.value)
        return f"{verb} {self._names[key]}" + (f" ({state})" if state else "")

    def _swarm_object(self, key: str, value: bytes) -> tuple[str, str]:
        """Return an object's kind and name, and its state."""
        from labkit.cluster.swarm.objects import Claim, Node, Service, Task, decode

        record = decode(key, value)
        if isinstance(record, Task):
            state = record.status.state.name.lower()
            if node := self._names.get(f"nodes/{record.node_id}"):
                state += f" on {node}"
            if not record.is_wanted:
                state += f", desired state {record.desired.name.lower()}"
            return f"task {record.service_name}" + (f".{record.slot}" if record.slot else ""), state
        if isinstance(record, Node):
            state = f"{record.role}, {record.state}, {record.spec.get('Availability', 'active')}"
            return f"node {record.description.get('Hostname', record.id)}", state
        if isinstance(record, Service):
            container = record.spec["TaskTemplate"].get("ContainerSpec") or {}
            image = container.get("Image", "").partition("@")[0]
            replicas = ((record.spec.get("Mode") or {}).get("Replicated") or {}).get("Replicas")
            state = image if replicas is None else f"{image}, replicas: {replicas}"
            return f"service {record.name}", state
        if isinstance(record, Claim):
            return f"the reservation of {record.id.rpartition(':')[2]}", ""
        name = getattr(record, "spec", {}).get("Name", record.id)
        return f"{record.kind.removesuffix('s')} {name}", ""
