"""A proxy for calling a notebook's controller from another process.

A check passes the proxy to `labkit.controller.judge`, which runs out of the learner's reach. Each
view is sent to the notebook's process, and the writes come back as JSON.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any, TypeAlias

from labkit.base.types import JsonDict
from labkit.lessons.checks.state.errors import Missing

if TYPE_CHECKING:
    from labkit.controller import View


Reconcile: TypeAlias = Callable[["View", str, float], Any]
Ask: TypeAlias = Callable[[JsonDict, float], JsonDict]
"""Sends a request to the notebook's process, with a timeout. Raises Missing if it is gone."""


def missing(name: str) -> Missing:
    """Return the error for a function that the notebook does not define."""
    return Missing(
        f"a function {name}",
        found="the notebook defines none",
        look=f"def {name}(view, key, now): …",
    )


def remote_controller(name: str, ask: Ask, limit_s: float) -> Reconcile:
    """Return a proxy for the notebook's function `name`, with `limit_s` seconds for all calls.

    Raises Missing.
    """
    if not ask({"name": name}, limit_s).get("defined"):
        raise missing(name)
    used_s = 0.0

    def reconcile(view: View, key: str, now: float) -> Any:
        nonlocal used_s
        left_s = limit_s - used_s
        if left_s <= 0:
            raise TimeoutError(f"it was asked again and again, and took more than {limit_s:g} s")
        objects = [list(obj) for kind in view.kinds() for obj in view.every(kind)]
        begin = time.monotonic()
        response = ask({"name": name, "objects": objects, "key": key, "now": now}, left_s)
        used_s += time.monotonic() - begin
        if "error" in response:
            raise RuntimeError(str(response["error"])[:500])
        return _writes(response.get("writes"))

    return reconcile


def _writes(writes: Any) -> Any:
    """Decode the untrusted writes that the notebook's process sent."""
    from labkit.controller import Write

    if not isinstance(writes, list):
        return writes
    return [
        Write(*write) if isinstance(write, list) and len(write) == 3 else write for write in writes
    ]


def handle_controller_request(names: Mapping[str, Any], request: JsonDict) -> JsonDict:
    """Handle a proxy request in the notebook's process. `names` is the notebook's namespace."""
    function = names.get(request["name"])
    if "objects" not in request:
        return {"defined": callable(function)}
    from labkit.controller import Outcome, View, Write

    view = View()
    for obj in request["objects"]:
        view.put(*obj)
    try:
        writes = function(view, request["key"], request["now"])  # type: ignore[misc]
        writes = writes.writes if isinstance(writes, Outcome) else writes
        if writes is None:
            return {"writes": None}
        return {"writes": [list(w[:3]) if isinstance(w, Write) else repr(w) for w in writes]}
    except BaseException as error:  # noqa: BLE001 - whatever a learner's code raises, exit() too
        return {"error": f"{type(error).__name__}: {error}"}
