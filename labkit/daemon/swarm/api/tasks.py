"""Endpoints of tasks: list and inspect. Only the orchestrator creates tasks."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import cache

from aiohttp import web

from labkit.base.errors import InvalidParameter, NotFound
from labkit.cluster.control import Object, View
from labkit.cluster.swarm.objects import Task
from labkit.cluster.swarm.states import TaskState
from labkit.cluster.swarm.tasks import is_dirty
from labkit.daemon.http.call import Call, encoded_json_response, json_response, json_text
from labkit.daemon.http.routing import Route, get
from labkit.daemon.swarm.api.lookup import FilterPredicate, filter_objects, find
from labkit.daemon.swarm.api.manager import Manager
from labkit.daemon.swarm.api.responses import task_json
from labkit.host.engine.model.filters import matches_labels

_TEXTS_MAX = 1000

_DESIRED = {
    "running": (TaskState.RUNNING, TaskState.COMPLETE),
    "shutdown": (TaskState.SHUTDOWN, TaskState.REMOVE),
    "accepted": (TaskState.READY,),
    "ready": (TaskState.READY,),
}


def _filters(view: View) -> Mapping[str, FilterPredicate]:
    @cache
    def resolve_id(kind: str, reference: str) -> str:
        try:
            return str(find(view, kind, reference).value.id)
        except NotFound:
            return reference  # tasks outlive their service or node for a moment

    def is_of(kind: str, values: Sequence[str], identifier: str) -> bool:
        return any(resolve_id(kind, value) == identifier for value in values if value)

    def is_desired(values: Sequence[str], stored: Object) -> bool:
        for value in values:
            if value not in _DESIRED:
                raise InvalidParameter(f"invalid filter 'desired-state={value}'")
        return any(stored.value.desired in _DESIRED[value] for value in values)

    def is_up_to_date(_: Sequence[str], stored: Object) -> bool:
        task: Task = stored.value
        service = view.value(f"services/{task.service_id}")
        node = view.value(f"nodes/{task.node_id}")
        return service is not None and not is_dirty(service, task, node)

    return {
        "name": lambda values, stored: any(
            stored.value.name.startswith(prefix) for prefix in values
        ),
        "service": lambda values, stored: is_of("services", values, stored.value.service_id),
        "node": lambda values, stored: is_of("nodes", values, stored.value.node_id),
        "label": lambda values, stored: matches_labels(values, stored.value.service_labels),
        "desired-state": is_desired,
        "_up-to-date": is_up_to_date,
        "runtime": lambda values, _: "container" in values,
    }


async def tasks(call: Call[Manager]) -> web.Response:
    """GET /tasks."""
    view, json_cache = call.state.view, call.state.texts
    # As in Docker, an unknown node in the filter is an error, not an empty list.
    for node in call.filters().get("node", ()):
        find(view, "nodes", node)
    if len(json_cache) > _TEXTS_MAX:
        json_cache.clear()
    rows = [
        _text(task, json_cache)
        for task in filter_objects(view, "tasks", call.filters(), _filters(view))
        # A task without a service is a standalone container's network attachment.
        if task.value.service_id
    ]
    return encoded_json_response(b"[" + b",".join(rows) + b"]")


def _text(task: Object, json_cache: dict[str, tuple[int, bytes]]) -> bytes:
    revision, text = json_cache.get(task.key, (0, b""))
    if revision != task.revision:
        text = json_text(task_json(task))
        if len(json_cache) <= _TEXTS_MAX:
            json_cache[task.key] = task.revision, text
    return text


async def inspect(call: Call[Manager]) -> web.Response:
    """GET /tasks/X."""
    return json_response(task_json(find(call.state.view, "tasks", call.params["id"])))


ROUTES: tuple[Route, ...] = (get("/tasks", tasks), get("/tasks/{id}", inspect))
