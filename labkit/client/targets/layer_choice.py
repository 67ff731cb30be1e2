"""The image or container that the layers view shows if none is named."""

from __future__ import annotations

from contextlib import closing, suppress
from datetime import datetime

from labkit.base.errors import NotFound
from labkit.client import Client, LabClient
from labkit.client.targets.selection import EngineTarget

_IMAGES_MAX = 50


def choose_layers(engine: EngineTarget, args: list[str], lab: LabClient) -> list[str]:
    """Return the view's arguments, with the newest container or image if they name none.

    If the lab host has none, that is a task or Pod. Raises NotFound if there is nothing at all.
    """
    if any(not arg.startswith(("-", "filter=")) for arg in args):
        return args
    lab.request("GET", "/_ping")  # starts it
    with closing(engine.client) as client:
        newest = newest_name(client) or _newest_on_a_node(lab)
    if not newest:
        raise NotFound("there is no image or container yet", hint="docker pull busybox")
    return [newest, *args]


def newest_name(client: Client) -> str:
    """Return the name of what was last created, built, pulled or tagged, or ""."""
    times: dict[str, str] = {}
    for container in client.json("GET", "/containers/json", query={"limit": 1}):
        with suppress(NotFound):
            details = client.json("GET", f"/containers/{container['Id']}/json")
            times[details["Name"].lstrip("/")] = details["Created"]
    for image in client.json("GET", "/images/json")[:_IMAGES_MAX]:
        with suppress(NotFound):
            details = client.json("GET", f"/images/{image['Id']}/json")
            name = (details["RepoTags"] or [image["Id"].removeprefix("sha256:")[:12]])[0]
            tagged = (details.get("Metadata") or {}).get("LastTagTime")
            times[name] = max(tagged or "", details.get("Created") or "1970-01-01T00:00:00Z")
    return max(times, key=lambda name: datetime.fromisoformat(times[name]), default="")


def _newest_on_a_node(lab: LabClient) -> str:
    candidates = []
    for workloads in lab.json("GET", "/v1/views/namespaces")["workloads"].values():
        for workload in workloads:
            if workload.get("container") == "POD" or workload.get("namespace") == "kube-system":
                continue
            candidates.append((workload["started_at_ns"], workload["id"]))
    return max(candidates)[1] if candidates else ""
