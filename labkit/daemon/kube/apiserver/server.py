"""The HTTP server of the Kubernetes API: one handler that dispatches every path.

`KubeApi(cluster).app()` returns an aiohttp application, for any number of listeners.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from functools import partial
from typing import Any

from aiohttp import web

from labkit.base.kubeapi.errors import ConcurrentUpdateError, StatusError
from labkit.cluster.kube.apiserver.discovery import routes_of
from labkit.cluster.kube.apiserver.rbac.authorizer import AccessAttributes, check
from labkit.cluster.kube.apiserver.rbac.users import User
from labkit.cluster.kube.apiserver.registry.verbs import Admit, RequestResult, Requests
from labkit.cluster.kube.apiserver.schema.events import EVENTS_API, to_core_event
from labkit.cluster.kube.apiserver.validation.warnings import API_DEPRECATIONS
from labkit.daemon.http.routing import FallbackHandler, Route, build_app
from labkit.daemon.kube.apiserver.authentication import Authenticator, action_of
from labkit.daemon.kube.apiserver.cluster import Cluster
from labkit.daemon.kube.apiserver.discovery import DiscoveryHandler
from labkit.daemon.kube.apiserver.get import (
    ReadHandler,
    StatusFormat,
    api_response,
    request_selector,
)
from labkit.daemon.kube.apiserver.health import check_health, is_health_path
from labkit.daemon.kube.apiserver.request_info import (
    RequestInfo,
    ResponseFormat,
    body_of,
    delete_options_of,
    duplicate_keys,
    negotiate_response_format,
    options_of,
    parse_request_info,
)
from labkit.daemon.kube.apiserver.reviews import evaluate_review
from labkit.daemon.kube.apiserver.streams.connector import PodConnector
from labkit.daemon.kube.apiserver.subresources import SubresourceHandler
from labkit.daemon.kube.apiserver.tokens import Tokens
from labkit.daemon.kube.apiserver.user_admission import admit_for_user
from labkit.daemon.kube.apiserver.watch import WatchHandler

_BODY_BYTES_MAX = 4 << 20
_WHOLE_OBJECT = ("", "approval", "ephemeralcontainers", "finalize", "resize", "status")
"""The subresources that are read and written as the object itself."""
_INVALID_WARNINGS_MAX = 10
"""Clients limit the number of a response's headers."""


def kube_app(handle: FallbackHandler, further: Iterable[Route] = ()) -> web.Application:
    """Build an application that returns errors as Kubernetes Status objects."""
    errors = StatusFormat()
    return build_app(None, further, errors=errors, otherwise=handle, body_bytes_max=_BODY_BYTES_MAX)


class KubeApi:
    """The Kubernetes API of one cluster.

    Without `reach` there are no logs, exec or port forwarding; without `tokens` every request is
    allowed.
    """

    def __init__(
        self, cluster: Cluster, reach: PodConnector | None = None, tokens: Tokens | None = None
    ) -> None:
        self.cluster = cluster
        self.requests = Requests(cluster.registry, cluster.now)
        self.reading = ReadHandler(cluster)
        self.watching = WatchHandler(cluster, self.reading)
        self.documents = DiscoveryHandler(cluster.registry.catalog)
        self.parts = SubresourceHandler(cluster, self.requests, reach, tokens)
        self.identity = Authenticator(cluster.view, tokens)
        self._tokens = tokens

    def app(self, further: Iterable[Route] = ()) -> web.Application:
        """Build an application for one listener, with the extra routes `further`."""
        return kube_app(self.handle, further)

    async def handle(self, request: web.Request) -> web.StreamResponse:
        """Handle a request from any listener, retrying on write conflicts. Raises LabkitError."""
        while True:
            try:
                return await self._dispatch(request)
            except ConcurrentUpdateError:
                # Nothing was written. A request with a resourceVersion fails with Conflict on the
                # retry.
                await self.cluster.read_barrier()

    async def _dispatch(self, request: web.Request) -> web.StreamResponse:
        path = request.path
        view, user = self.cluster.view, self.identity.user(request)
        document = self.documents.answer(request)
        if self._tokens is not None and (issuer_document := self._tokens.issuer_document(path)):
            document = api_response(issuer_document)
        if document is not None or is_health_path(path):
            verb = "get" if request.method == "HEAD" else request.method.lower()
            check(view, user, AccessAttributes(verb, path=path))
            if verb != "get":
                raise _method_not_allowed()
            return await check_health(self.cluster, request) if document is None else document
        # resourceVersion=0 means that the client accepts stale data.
        if request.query.get("resourceVersion") != "0":
            await self.cluster.read_barrier()
        info = parse_request_info(self.cluster.registry.catalog, path)
        action = action_of(request, info)
        check(view, user, action)
        if not _is_routed(request.method, action.verb, info):
            raise _method_not_allowed()
        response = await self._serve_resource(request, info, action.verb, user)
        deprecation = API_DEPRECATIONS.get((info.resource.name, info.version))
        if deprecation and not response.prepared:
            # client-go shows only warnings with the code 299.
            response.headers.add("Warning", f'299 - "{deprecation}"')
        if action.verb in ("get", "list") and not info.part:
            self._warn_of_invalid_objects(info, action.name, response)
        return response

    def _warn_of_invalid_objects(
        self, info: RequestInfo, name: str, response: web.StreamResponse
    ) -> None:
        """Add a warning, which kubectl prints, for each invalid object that a request may read."""
        problems = self.cluster.invalid_objects(info.prefix or f"{info.resource.name}/")
        warnings = [text for key, text in problems.items() if name in ("", key.rpartition("/")[2])]
        for warning in warnings[:_INVALID_WARNINGS_MAX]:
            response.headers.add("Warning", f'299 - "{_quoted(warning)}"')

    async def _serve_resource(
        self, request: web.Request, info: RequestInfo, verb: str, user: User
    ) -> web.StreamResponse:
        view = self.cluster.view
        if info.resource.name == "bindings":
            return await self.parts.answer(request, info)
        # The remaining create-only resources are the reviews, which are never stored.
        if info.resource.verbs == ("create",):
            negotiate_response_format(request.headers.get("Accept", ""), has_metadata=False)
            body = await body_of(request, self.cluster.registry.catalog)
            return api_response(evaluate_review(view, self._tokens, info, body, user), 201)
        if info.part not in _WHOLE_OBJECT:
            return await self.parts.answer(request, info)
        form = negotiate_response_format(request.headers.get("Accept", ""))
        admit = partial(admit_for_user, view, user, info)
        if info.resource.api_version == EVENTS_API:
            core_events = self.cluster.registry.catalog.of_key("events/")
            info = info._replace(resource=core_events, version=EVENTS_API)
        match verb:
            case "watch":
                return await self.watching.serve(request, info, form)
            case "get":
                return self.reading.get_object(info, form, request.query)
            case "list":
                return self.reading.list_objects(info, form, request.query)
            case "delete" | "deletecollection":
                return await self._delete(request, info, form)
        return await self._write(request, info, form, admit)

    async def _write(
        self, request: web.Request, info: RequestInfo, form: ResponseFormat, admit: Admit
    ) -> web.Response:
        received_at = self.cluster.now()
        body = await body_of(request, self.cluster.registry.catalog)
        if info.version == EVENTS_API:
            body = to_core_event(body)
        options = options_of(request)._replace(asked_at=received_at, admit=admit)
        if options.checking == "Strict":
            options = options._replace(duplicates=await duplicate_keys(request))
        resource = info.resource
        if resource.custom is not None:  # each version has its own schema
            resource = resource._replace(version=info.version)
        if request.method == "POST":
            done = self.requests.create(resource, info.namespace, body, options)
        elif request.method == "PUT":
            done = self.requests.replace(resource, info.key, body, options, info.part)
        else:
            patch_type = request.content_type
            done = self.requests.patch(resource, info.key, body, patch_type, options, info.part)
        return await self._write_response(done, request.query, info, form)

    async def _write_response(
        self, done: RequestResult, query: Mapping[str, str], info: RequestInfo, form: ResponseFormat
    ) -> web.Response:
        value = await self.cluster.result_of(done)
        status = 201 if done.created else 200
        response = self.reading.object_response(info, form, query, value, status)
        for warning in done.warnings:
            response.headers.add("Warning", f'299 - "{_quoted(warning)}"')
        return response

    async def _delete(
        self, request: web.Request, info: RequestInfo, form: ResponseFormat
    ) -> web.Response:
        received_at = self.cluster.now()
        body = await body_of(request, self.cluster.registry.catalog)
        delete_options = delete_options_of(request, body)
        options = options_of(request, delete_options)._replace(asked_at=received_at)
        query = request.query
        if info.name:
            done = self.requests.delete(info.resource, info.key, delete_options, options)
            return self._delete_response(info, form, query, await self.cluster.result_of(done))
        selector = request_selector(info, query)
        deleted = []
        for obj in list(self.cluster.view.every(info.resource.name, info.prefix)):
            is_selected = selector is None or selector(obj.value)
            if is_selected and self.cluster.registry.get_latest(obj.key) is not None:
                done = self.requests.delete(info.resource, obj.key, delete_options, options)
                deleted.append(await self.cluster.result_of(done))
        kind = f"{info.resource.kind}List"
        metadata = {"resourceVersion": str(self.cluster.view.revision)}
        envelope = {"kind": kind, "apiVersion": info.resource.api_version, "metadata": metadata}
        return api_response({**envelope, "items": deleted}, 200, form)

    def _delete_response(
        self,
        info: RequestInfo,
        form: ResponseFormat,
        query: Mapping[str, str],
        value: Mapping[str, Any],
    ) -> web.Response:
        # Like kube-apiserver, return the object while it terminates, and a pod in any case
        # (ReturnDeletedObject).
        if self.cluster.registry.get_latest(info.key) is not None or info.resource.name == "pods":
            return self.reading.object_response(info, form, query, value)
        details = {"name": info.name, "group": info.resource.group, "kind": info.resource.plural}
        details["uid"] = value["metadata"]["uid"]
        status = {"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Success"}
        return api_response(
            {**status, "details": {k: v for k, v in details.items() if v}}, 200, form
        )


def _is_routed(method: str, verb: str, info: RequestInfo) -> bool:
    """Return whether the route table has this verb at this path."""
    if info.part == "proxy":
        return bool(verb) or method == "OPTIONS"
    if verb not in routes_of(info.resource)[info.part]:
        return False
    if info.name:
        return verb != "create" or bool(info.part)
    if info.resource.namespaced and not info.namespace:
        return verb in ("list", "watch")
    return verb not in ("update", "patch")


def _method_not_allowed() -> StatusError:
    message = "the server does not allow this method on the requested resource"
    return StatusError("MethodNotAllowed", message)


def _quoted(text: str) -> str:
    """Return the content of a header's quoted string. HTTP forbids control characters in it."""
    printable = "".join(char if char.isprintable() else repr(char)[1:-1] for char in text)
    return printable.replace("\\", "\\\\").replace('"', '\\"')
