"""The label `labkit.chapter`, which shows the chapter that created an object.

Images and containers inherit labels, so no removal depends on it: see `labkit.client.ownership`.
"""

from __future__ import annotations

import contextlib
import json
import re
from collections.abc import Callable, Mapping
from typing import Any, NamedTuple

from labkit.base.errors import LabkitError, NotFound

_VOLUME_NAME = re.compile(r"[a-zA-Z0-9][a-zA-Z0-9_.-]+")  # anything else is a path, or wrong
_CREATE = ("/containers/create", "/volumes/create", "/networks/create")

Send = Callable[..., Any]
"""A function like `Client.request`."""


class Request(NamedTuple):
    """The path, query and JSON body of a request that changes something."""

    path: str
    query: Mapping[str, Any]
    body: Any


def with_labels(send: Send | None, request: Request, labels: Mapping[str, str]) -> Request:
    """Return a POST request with `labels` added to the object that it creates, if any.

    With `send`, a container's named volumes are created in advance, with the labels.
    """
    path, query, body = request
    if path in _CREATE and isinstance(body, Mapping):
        if send is not None and path == "/containers/create":
            _create_named_volumes(send, body, labels)
        return request._replace(body={**body, "Labels": {**labels, **(body.get("Labels") or {})}})
    if path == "/build":  # the build options are JSON in the query string
        merged = {**labels, **json.loads(query.get("labels") or "{}")}
        return request._replace(
            query={**query, "labels": json.dumps(merged, separators=(",", ":"))}
        )
    if path == "/commit" or (path == "/images/create" and query.get("fromSrc")):
        changes = query.get("changes") or []
        changes = [changes] if isinstance(changes, str) else list(changes)
        added = [f"LABEL {name}={value}" for name, value in labels.items()]
        changes = [*(change for change in added if change not in changes), *changes]
        return request._replace(query={**query, "changes": changes})
    return request


def _create_named_volumes(send: Send, body: Mapping[str, Any], labels: Mapping[str, str]) -> None:
    """Create a container's named volumes in advance, which is the only way to label them."""
    for name in named_volumes(body.get("HostConfig") or {}, with_options=False):
        try:
            send("GET", f"/volumes/{name}")
        except NotFound:
            with contextlib.suppress(LabkitError):  # the container's own error is clearer
                send("POST", "/volumes/create", json={"Name": name, "Labels": dict(labels)})
        except LabkitError:
            return


def named_volumes(host: Mapping[str, Any], *, with_options: bool) -> list[str]:
    """Return the volumes named by `-v NAME:/path` and `--mount source=NAME`."""
    sources = [str(bind).split(":")[0] for bind in host.get("Binds") or [] if ":" in str(bind)]
    sources += [
        str(mount.get("Source", ""))
        for mount in host.get("Mounts") or []
        if mount.get("Type") == "volume" and (with_options or not mount.get("VolumeOptions"))
    ]
    return [name for name in sources if _VOLUME_NAME.fullmatch(name)]
