"""`prune` for an owner. No filter selects a list of IDs, so the objects are removed one by one."""

from __future__ import annotations

import http.client
import json
from collections.abc import Mapping
from typing import Any

from labkit.base.errors import Conflict, Forbidden, NotFound
from labkit.client.errors import api_error
from labkit.client.ownership.data import saving_volumes
from labkit.client.ownership.engine_objects import Engine, is_anonymous, labels_of
from labkit.client.ownership.record import OwnershipEntry
from labkit.client.streams import Response

_FILTERS = {"image": ("dangling",), "volume": ("all",)}


def prune(
    engine: Engine,
    recorded: list[OwnershipEntry],
    kind: str,
    query: Mapping[str, Any],
    owner: str = "",
) -> Response:
    """Remove the unused objects among `recorded`, and return the response of Docker's `prune`."""
    given = query.get("filters") or {}
    given = json.loads(given) if isinstance(given, str) else given
    filters = {name: list(values) for name, values in given.items()}
    for name in filters.keys() - {"label", "label!", *_FILTERS.get(kind, ())}:
        raise api_error(
            400,
            f"a cell of the course cannot prune by the filter '{name}'",
            hint="run the command in a cell of your own",
        )
    deleted: list[Any] = []
    reclaimed = 0
    for summary in _unused(engine, kind, filters):
        labels = labels_of(summary)
        if (
            not engine.owns(recorded, kind, summary)
            or not all(_matches(labels, label) for label in filters.get("label", ()))
            or any(_matches(labels, label) for label in filters.get("label!", ()))
        ):
            continue
        name = summary["Name"] if kind == "volume" else summary["Id"]
        try:
            if kind == "image":
                size = _image_bytes(engine)
                for reference in _real_tags(summary) or [name]:
                    deleted += engine.send("DELETE", f"/images/{reference}")
                reclaimed += size - _image_bytes(engine)
                continue
            with saving_volumes(owner, engine, [name] if kind == "volume" else []):
                engine.send("DELETE", f"/{kind}s/{name}")
        except (Conflict, Forbidden, NotFound):  # it is in use, or went with another
            continue
        deleted.append(summary.get("Name", name))
        reclaimed += max(
            summary.get("SizeRw") or (summary.get("UsageData") or {}).get("Size", 0), 0
        )
    report = {f"{kind.title()}sDeleted": deleted or None, "SpaceReclaimed": reclaimed}
    return Response(200, http.client.HTTPMessage(), json.dumps(report).encode())


def _unused(engine: Engine, kind: str, filters: Mapping[str, list[str]]) -> list[Mapping[str, Any]]:
    if kind == "container":
        stopped = {"status": ["created", "exited", "dead"]}
        return engine.list_all(kind, size=True, filters=stopped)
    if kind == "volume":
        volumes = engine.send("GET", "/system/df", type="volume").get("Volumes") or ()
        includes_named = {"1", "true"} & {value.lower() for value in filters.get("all", ())}
        return [volume for volume in volumes if includes_named or is_anonymous(volume["Name"])]
    if kind == "image" and {"0", "false"} & set(filters.get("dangling", ())):
        used = {container["ImageID"] for container in engine.list_all("container")}
        return [image for image in engine.list_all(kind) if image["Id"] not in used]
    images = engine.list_all(kind, filters={"dangling": ["true"]})
    return [{**summary, "RepoTags": _real_tags(summary)} for summary in images]


def _real_tags(image: Mapping[str, Any]) -> list[str]:
    return [tag for tag in image.get("RepoTags") or () if tag != "<none>:<none>"]


def _image_bytes(engine: Engine) -> int:
    return int(engine.send("GET", "/system/df", type="image").get("LayersSize") or 0)


def _matches(labels: Mapping[str, str], selector: str) -> bool:
    name, has_value, value = selector.partition("=")
    return labels.get(name) == value if has_value else name in labels
