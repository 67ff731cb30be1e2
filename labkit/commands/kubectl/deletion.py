"""Waiting for deleted objects to disappear, and replacing an object by a new one."""

from __future__ import annotations

import math
import time

from labkit.base.errors import CommandError
from labkit.base.types import JsonDict
from labkit.client.kube_api import KubeError
from labkit.commands.advice.kube_objects import hint_on_deletion
from labkit.commands.kubectl.call import Call

_HINT_AFTER_S = 5.0
_POLL_INTERVAL_S = 0.1


def wait_deleted(call: Call, path: str, uid: str, deadline: float | None) -> None:
    """Wait until the object with this UID no longer exists."""
    pause, hint_at = _POLL_INTERVAL_S, time.monotonic() + _HINT_AFTER_S
    while True:
        try:
            live = call.client.get(path)
            if live["metadata"]["uid"] != uid:
                return
        except KubeError as error:
            if error.code == 404:
                return
            raise
        if deadline is not None and time.monotonic() > deadline:
            raise CommandError(
                f"error: timed out waiting for the condition on {path.split('/')[-2]}/"
                f"{path.rpartition('/')[2]}"
            )
        if time.monotonic() > hint_at and hint_on_deletion(call, call.kinds.of(live).full, live):
            hint_at = math.inf
        time.sleep(pause)
        pause = min(pause * 1.5, 1.0)


def recreate(
    call: Call, path: str, live: JsonDict, desired: JsonDict, manager: str, validation: str = ""
) -> JsonDict:
    """Replace an object that cannot be patched, unless the new one would be refused as well."""
    collection = path.rpartition("/")[0]
    query = {"dryRun": "All", "fieldValidation": validation}
    try:
        call.client.request("POST", collection, query, desired)
    except KubeError as error:
        if error.reason != "AlreadyExists":
            raise
    call.write("DELETE", path, {"propagationPolicy": "Background"})
    wait_deleted(call, path, live["metadata"]["uid"], None)
    created: JsonDict = call.write("POST", collection, desired, manager=manager)
    return created
