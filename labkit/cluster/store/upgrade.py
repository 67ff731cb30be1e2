"""The upgrade of the store's log entries and snapshots, which were text before 0.1.0.

`daemon/upgrade.py` applies it to the journals of a home.
"""

from __future__ import annotations

import json
from typing import Any

from labkit.base.errors import InvalidParameter
from labkit.cluster.store.codec import Group, pack_group
from labkit.cluster.store.interface import Batch, Op, Stored
from labkit.cluster.store.state_machine import Capture


def upgrade_command(data: Any) -> bytes:
    """Return the data of a log entry in today's format. Raises InvalidParameter."""
    return data if isinstance(data, bytes) else pack_group(_read_command(data))


def _read_command(packed: Any) -> Group:
    """Convert a command such as `["once", client, number, ["put", key, value, lease]]`.

    Other commands were never in a lab's log. Raises InvalidParameter for them.
    """
    try:
        name, *values = packed
        if name == "once":
            client, number, command = values
            return _read_command(command)._replace(client=str(client), number=int(number))
        if name == "put":
            key, value, _ = values
            return Group((Batch((Op(str(key), str(value).encode()),)),))
        if name == "delete" and values[1] is None:
            return Group((Batch((Op(str(values[0]), None),)),))
    except (TypeError, ValueError, IndexError, RecursionError):
        pass
    raise InvalidParameter(f"not a command of the store: {packed!r:.80}")


def upgrade_snapshot(data: bytes) -> bytes:
    """Return a snapshot in today's format. Raises InvalidParameter."""
    if not data.startswith(b"{"):
        return data
    try:
        state = json.loads(data)
        items = []
        for key, versions in state["keys"]:
            revision, _, created, _, value, _ = versions[-1]
            if value is not None:
                items.append(Stored(key, value.encode(), revision, created))
        # The following log continues these sequence numbers; no client awaits the responses.
        sessions: list[Any] = [[client, number, []] for client, number, _ in state["sessions"]]
        return b"".join(Capture(int(state["revision"]), sessions, items).pieces())
    except (TypeError, ValueError, KeyError, IndexError) as error:
        raise InvalidParameter(f"cannot read an old snapshot: {error!r}") from None
