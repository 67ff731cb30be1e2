"""Readers for the text-based log and snapshot formats of the first releases."""

from __future__ import annotations

import json
from typing import Any

from labkit.base.errors import InvalidParameter
from labkit.cluster.store.codec import Group
from labkit.cluster.store.interface import Batch, Op, Stored


def old_group(packed: Any) -> Group:
    """Convert a legacy command, such as `["once", client, number, ["put", key, value, lease]]`.

    Other commands were never in a lab's log. Raises InvalidParameter for them.
    """
    try:
        name, *values = packed
        if name == "once":
            client, number, command = values
            # Legacy responses had another format, so a retry is rejected as outdated.
            return old_group(command)._replace(client=str(client), number=int(number))
        if name == "put":
            key, value, _ = values
            return Group((Batch((Op(str(key), str(value).encode()),)),))
        if name == "delete" and values[1] is None:
            return Group((Batch((Op(str(values[0]), None),)),))
    except (TypeError, ValueError, IndexError, RecursionError):
        pass
    raise InvalidParameter(f"not a command of the store: {packed!r:.80}")


def old_snapshot(data: bytes) -> tuple[int, list[Any], list[Stored]]:
    """Return the revision, sessions and keys of a legacy snapshot."""
    try:
        state = json.loads(data)
        items = []
        for key, versions in state["keys"]:
            revision, _, created, _, value, _ = versions[-1]
            if value is not None:
                items.append(Stored(key, value.encode(), revision, created))
        # The following log continues these sequence numbers; no client awaits the responses.
        sessions: list[Any] = [[client, number, []] for client, number, _ in state["sessions"]]
        return int(state["revision"]), sessions, items
    except (TypeError, ValueError, KeyError, IndexError) as error:
        raise InvalidParameter(f"cannot read an old snapshot: {error!r}") from None
