"""The Controller protocol: map each change to keys, then reconcile one key at a time.

`reconcile` is a function of the view, the key and the time. It keeps no state between calls:
anything it needs later (a restart count, the start of an update) is written into the objects.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, NamedTuple, Protocol, TypeAlias

from labkit.base.kubeapi.merge_patch import merge_patched
from labkit.cluster.control.view import IndexOf, Update, View

NEW = 0
"""The value of `based_on` for a create: the object must not exist yet."""
ANY = None
"""The value of `based_on` for an unconditional patch: `value` holds the fields to set."""


class Write(NamedTuple):
    """A write of a value (None deletes), on condition that the object's revision is `based_on`.

    With `ANY`, `value` is a mapping of fields to set and the other fields are kept (see `merged`);
    an object that was deleted in the meantime is not recreated.
    """

    key: str
    value: Any
    based_on: int | None = ANY
    event: Event | None = None
    """An event that is recorded only if the write succeeds."""


class Event(NamedTuple):
    """An event about an object, for users to read, such as `Scheduled` or `BackOff`."""

    about: str
    reason: str
    message: str
    warning: bool = False


class Outcome(NamedTuple):
    """The result of a reconcile: writes, events, and the time at which to requeue the key."""

    writes: Sequence[Write] = ()
    again_at: float | None = None
    events: Sequence[Event] = ()


Reconciled: TypeAlias = Outcome | Sequence[Write]


class Controller(Protocol):
    """A control loop for one concern of a cluster, such as keeping the desired number of
    replicas.
    """

    @property
    def indexes(self) -> Mapping[str, Mapping[str, IndexOf]]:
        """The indexes that the controller needs, by kind: {"tasks": {"node": node_of}}."""

    def keys(self, view: View, update: Update) -> Iterable[str]:
        """Return the keys to reconcile after a change. The key "" means one pass over all pending
        work.
        """

    def reconcile(self, view: View, key: str, now: float) -> Reconciled:
        """Return the writes that move `key` toward its desired state. `now` is Unix time in
        seconds.
        """


def merged(value: Any, fields: Mapping[str, Any]) -> Any:
    """Return a copy of a record or a JSON value with the given fields set.

    In plain JSON, mappings are merged at every depth and None removes a field (RFC 7386).
    """
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        return dataclasses.replace(value, **fields)
    if hasattr(value, "_replace"):
        return value._replace(**fields)
    return merge_patched(value, fields)
