"""GET and LIST: one object or a paginated list, in full, as a Table or as metadata only."""

from __future__ import annotations

import base64
from bisect import bisect_right
from collections.abc import Iterable, Mapping, Sequence
from itertools import islice
from typing import Any

import orjson
from aiohttp import web

from labkit.base.errors import LabkitError
from labkit.base.kubeapi.errors import (
    StatusError,
    bad_request,
    expired,
    not_found,
    resource_version_too_large,
    status_of,
)
from labkit.cluster.control import Object
from labkit.cluster.kube.apiserver import metrics
from labkit.cluster.kube.apiserver.list_selectors import ObjectFilter, selector_filter
from labkit.cluster.kube.apiserver.printers.table import RowEncoder, columns_of
from labkit.cluster.kube.apiserver.resources import Resource
from labkit.cluster.kube.apiserver.schema.conversion import as_served
from labkit.cluster.kube.apiserver.schema.events import EVENTS_API, core_field_selector
from labkit.daemon.http.routing import ErrorFormat
from labkit.daemon.kube.apiserver.cluster import Cluster
from labkit.daemon.kube.apiserver.request_info import RequestInfo, ResponseFormat, seconds_of

_CONTINUE_EXPIRED = (
    "The provided continue parameter is too old to display a consistent list result. You can start "
    "a new list without the continue parameter, or use the continue token in this response to "
    "retrieve the remainder of the results."
)

_CONTINUE_S = 300.0
"""How long a paginated list can take. Kubernetes compacts etcd at this interval."""

_REASONS = {
    400: "BadRequest",
    401: "Unauthorized",
    403: "Forbidden",
    404: "NotFound",
    409: "Conflict",
    413: "RequestEntityTooLarge",
    503: "ServiceUnavailable",
}


def api_response(value: Any, status: int = 200, form: ResponseFormat | None = None) -> web.Response:
    """Return a response in JSON, or in YAML if the client requested that."""
    if form is not None and form.yaml:
        import yaml

        text = yaml.safe_dump(value, sort_keys=True).encode()
        return web.Response(body=text, status=status, content_type="application/yaml")
    text = value if isinstance(value, bytes) else orjson.dumps(value)
    return web.Response(body=text, status=status, content_type="application/json")


class StatusFormat(ErrorFormat):
    """The Kubernetes error format: an object of kind Status."""

    def answer(self, status: int, message: str, error: LabkitError | None = None) -> web.Response:
        if not isinstance(error, StatusError):
            error = StatusError(_REASONS.get(status, "InternalError"), message)
        return api_response(status_of(error), error.http_status)


def partial_object_metadata(value: Mapping[str, Any]) -> dict[str, Any]:
    """Return an object's metadata as a PartialObjectMetadata."""
    return {
        "kind": "PartialObjectMetadata",
        "apiVersion": "meta.k8s.io/v1",
        "metadata": value["metadata"],
    }


class ReadHandler:
    """The handler of GET and LIST requests, served from the watch cache without blocking."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self.rows = RowEncoder()
        self._snapshot: tuple[tuple[str, int, str], Sequence[Object]] = ("", 0, ""), ()
        """The most recent list that was built for an earlier revision."""

    def get_object(
        self, asked: RequestInfo, form: ResponseFormat, query: Mapping[str, str]
    ) -> web.Response:
        """Respond to a GET of one object. Raises NotFound."""
        view = self._cluster.view
        if asked.resource.group == metrics.GROUP:
            samples = metrics.metrics_objects(view, asked.resource.name, asked.key)
            obj = next((metric for metric in samples if metric.key == asked.key), None)
        else:
            obj = view.get(asked.key)
        if obj is None:
            raise not_found(asked.resource.name, asked.name)
        return self.object_response(asked, form, query, obj.value)

    def object_response(
        self,
        asked: RequestInfo,
        form: ResponseFormat,
        query: Mapping[str, str],
        value: Any,
        status: int = 200,
    ) -> web.Response:
        """Return the response for one object in the requested format."""
        if form.shape == "Table":
            include = query.get("includeObject", "Metadata")
            row = self.rows.encode_one(asked.resource, value, self._cluster.now(), include)
            metadata = {"resourceVersion": value["metadata"].get("resourceVersion", "")}
            return api_response(self.table_of(asked.resource, metadata, [row]), status)
        if form.shape:
            return api_response(partial_object_metadata(value), status, form)
        return api_response(as_served(asked.resource, asked.version, value), status, form)

    @staticmethod
    def table_of(resource: Resource, own: Mapping[str, Any], rows: Sequence[bytes]) -> bytes:
        """Build a Table from rows that are already encoded."""
        columns = orjson.dumps(columns_of(resource))
        head = b'{"kind":"Table","apiVersion":"meta.k8s.io/v1","metadata":' + orjson.dumps(own)
        return head + b',"columnDefinitions":' + columns + b',"rows":[' + b",".join(rows) + b"]}"

    def list_objects(
        self, asked: RequestInfo, form: ResponseFormat, query: Mapping[str, str]
    ) -> web.Response:
        """Respond to a LIST of a resource, in one namespace or in all."""
        selector, prefix = request_selector(asked, query), asked.prefix
        revision, after, began_at = self._position(query)
        limit = int(seconds_of(query.get("limit", "")))
        view, name = self._cluster.view, asked.resource.name
        snapshot: Sequence[Object] | None = None
        objects: Iterable[Object]
        if asked.resource.group == metrics.GROUP:
            objects = (
                metric
                for metric in metrics.metrics_objects(view, name, prefix)
                if metric.key > after
            )
        elif revision == view.revision:
            objects = view.every(name, prefix, after)
        else:
            snapshot = self._as_of(name, revision, prefix, after)
            objects = islice(snapshot, bisect_right(snapshot, after, key=_key), None)
        if selector is not None:
            objects = (obj for obj in objects if selector(obj.value))
        # One object beyond the limit shows whether another page follows.
        page = list(islice(objects, limit + 1 if limit else None))
        list_metadata: dict[str, Any] = {"resourceVersion": str(revision)}
        if limit and len(page) > limit:
            last = page[limit - 1].key
            list_metadata["continue"] = _continue_token(revision, last, began_at)
            if selector is None:
                list_metadata["remainingItemCount"] = (
                    view.behind(name, prefix, last)
                    if snapshot is None
                    else len(snapshot) - bisect_right(snapshot, last, key=_key)
                )
            page.pop()
        elif snapshot is not None:
            self._snapshot = ("", 0, ""), ()  # the last page was served
        return self._list_response(asked, form, query, page, list_metadata)

    def _position(self, query: Mapping[str, str]) -> tuple[int, str, float]:
        """Return the revision of a list, the key after which it continues, and when it began."""
        now = self._cluster.now()
        if query.get("continue"):
            try:
                fields = orjson.loads(base64.urlsafe_b64decode(query["continue"]))
                revision, after, began_at = int(fields[0]), str(fields[1]), float(fields[2])
            except (ValueError, TypeError, LookupError):
                raise bad_request("continue key is not valid") from None
            # Revision 0 marks the token of `_continue_expired`.
            if not revision:
                return self._cluster.view.revision, after, now
            if now - began_at > _CONTINUE_S and revision != self._cluster.view.revision:
                raise _continue_expired(after)
            return revision, after, began_at
        current, requested = (
            self._cluster.view.revision,
            int(seconds_of(query.get("resourceVersion", ""))),
        )
        if requested > current:
            raise resource_version_too_large(requested, current)
        return (requested if query.get("resourceVersionMatch") == "Exact" else current), "", now

    def _as_of(self, name: str, revision: int, prefix: str, after: str) -> Sequence[Object]:
        """Return the objects at an earlier revision, cached for the following pages."""
        cache_key = name, revision, prefix
        if self._snapshot[0] != cache_key:
            registry = self._cluster.registry
            objects = registry.history.as_of(name, revision, registry.view.every(name))
            if objects is None:
                raise _continue_expired(after)
            self._snapshot = cache_key, [obj for obj in objects if obj.key.startswith(prefix)]
        return self._snapshot[1]

    def _list_response(
        self,
        asked: RequestInfo,
        form: ResponseFormat,
        query: Mapping[str, str],
        page: Sequence[Object],
        list_metadata: Mapping[str, Any],
    ) -> web.Response:
        if form.shape == "Table":
            include, now = query.get("includeObject", "Metadata"), self._cluster.now()
            if include == "Metadata":
                rows = self.rows.encode(asked.resource, page, now)
            else:
                rows = [
                    self.rows.encode_one(asked.resource, obj.value, now, include) for obj in page
                ]
            return api_response(self.table_of(asked.resource, list_metadata, rows))
        resource, version = asked.resource, asked.version
        items = [partial_object_metadata(obj.value) if form.shape else obj.value for obj in page]
        kind, api_version = f"{resource.kind}List", resource.api_version
        if (version != resource.version or resource.custom) and not form.shape:
            items = [as_served(resource, version, obj) for obj in items]
            api_version = f"{resource.group}/{version}".lstrip("/")
        if form.shape:
            kind, api_version = "PartialObjectMetadataList", "meta.k8s.io/v1"
        return api_response(
            {"kind": kind, "apiVersion": api_version, "metadata": list_metadata, "items": items},
            200,
            form,
        )


def _continue_token(revision: int, after: str, began_at: float) -> str:
    return base64.urlsafe_b64encode(orjson.dumps([revision, after, int(began_at)])).decode()


def _continue_expired(after: str) -> StatusError:
    """Return the error for an old revision, with a token that continues at the current one."""
    error = expired(_CONTINUE_EXPIRED)
    error.list_metadata = {"continue": _continue_token(0, after, 0)}
    return error


def _key(obj: Object) -> str:
    return obj.key


def request_selector(asked: RequestInfo, query: Mapping[str, str]) -> ObjectFilter | None:
    """Return a predicate for the request's label and field selectors. Raises BadRequest."""
    fields = query.get("fieldSelector", "")
    if asked.version == EVENTS_API:
        fields = core_field_selector(fields)
    return selector_filter(asked.resource, query.get("labelSelector", ""), fields)
