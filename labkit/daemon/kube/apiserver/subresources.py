"""Subresources: scale, binding, eviction, token, logs and streams.

The server has checked the method against the route table before a handler runs.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Any, TypeAlias

from aiohttp import web

from labkit.base.kubeapi import errors, json_patch
from labkit.base.kubeapi.label_selector import matches
from labkit.base.kubeapi.pods import is_active, is_built_in, phase, with_disruption
from labkit.base.kubeapi.schema_types import type_of
from labkit.base.types import JsonDict
from labkit.cluster.control import merged
from labkit.cluster.control.executor import Request, Stream
from labkit.cluster.kube.apiserver.metrics import node_summary
from labkit.cluster.kube.apiserver.printers import cells
from labkit.cluster.kube.apiserver.registry.verbs import Requests
from labkit.cluster.kube.apiserver.resources import Resource
from labkit.cluster.kube.apiserver.schema.decoder import DecodeError, ObjectDecoder
from labkit.cluster.kube.controllers.disruption import allows_eviction, budget_status
from labkit.cluster.kube.selectors import selector_of
from labkit.daemon.kube.apiserver.authentication import STREAMS
from labkit.daemon.kube.apiserver.cluster import Cluster
from labkit.daemon.kube.apiserver.get import api_response
from labkit.daemon.kube.apiserver.request_info import (
    RequestInfo,
    body_of,
    delete_options_of,
    is_set,
    options_of,
    unknown_path,
)
from labkit.daemon.kube.apiserver.reviews import token_request
from labkit.daemon.kube.apiserver.streams.connector import PodConnector
from labkit.daemon.kube.apiserver.streams.logs import container_of, send_logs
from labkit.daemon.kube.apiserver.streams.port_forward import forward
from labkit.daemon.kube.apiserver.streams.proxy import proxy_request
from labkit.daemon.kube.apiserver.streams.remote_command import serve_remote_command
from labkit.daemon.kube.apiserver.tokens import Tokens

_SCALE_PATHS = {
    "labelSelectorPath": ".status.selector",
    "specReplicasPath": ".spec.replicas",
    "statusReplicasPath": ".status.replicas",
}
Handler: TypeAlias = Callable[[web.Request, RequestInfo], Awaitable[web.StreamResponse]]


class SubresourceHandler:
    """The handler of subresources that are more than a view of their object."""

    def __init__(
        self,
        cluster: Cluster,
        requests: Requests,
        reach: PodConnector | None,
        tokens: Tokens | None,
    ) -> None:
        self._cluster = cluster
        self._requests = requests
        self._handlers: dict[tuple[str, str], Handler] = {
            ("pods", "binding"): self._binding,
            ("pods", "eviction"): self._eviction,
            ("bindings", ""): self._binding,
            ("nodes", "proxy"): self._node_proxy,
        }
        if tokens is not None:
            self._tokens = tokens
            self._handlers["serviceaccounts", "token"] = self._token
        if reach is not None:
            self._reach = reach
            self._handlers |= {
                ("pods", "log"): self._log,
                ("pods", "exec"): self._exec_or_attach,
                ("pods", "attach"): self._exec_or_attach,
                ("pods", "portforward"): self._forward,
                ("pods", "proxy"): self._proxy,
                ("services", "proxy"): self._proxy,
            }

    async def answer(self, request: web.Request, asked: RequestInfo) -> web.StreamResponse:
        """Handle a request for a subresource. Raises NotFound."""
        if asked.part in (*STREAMS, "proxy") and "dryRun" in request.query:
            raise errors.bad_request("dryRun is not supported")
        if asked.part == "scale":
            return await self._scale(request, asked)
        handler = self._handlers.get((asked.resource.name, asked.part))
        if handler is None:
            raise unknown_path()
        return await handler(request, asked)

    def _current_object(self, asked: RequestInfo) -> JsonDict:
        obj = self._cluster.registry.get_latest(asked.key)
        if obj is None:
            raise errors.not_found(asked.resource.name, asked.name)
        return obj

    async def _token(self, request: web.Request, asked: RequestInfo) -> web.Response:
        options_of(request)  # refuses invalid options; a token is never stored
        body = _decoded("authentication.v1.TokenRequest", await body_of(request) or {})
        account = self._current_object(asked)
        return api_response(token_request(self._cluster.view, self._tokens, account, body), 201)

    # -- subresources served by the kubelet --------------------------------------------------------

    async def _log(self, request: web.Request, asked: RequestInfo) -> web.StreamResponse:
        return await send_logs(request, self._reach, self._current_object(asked))

    async def _exec_or_attach(self, request: web.Request, asked: RequestInfo) -> web.StreamResponse:
        """Handle the exec and attach subresources."""
        pod, query = self._running_pod(asked), request.query
        _check_upgrade(request)
        streams = {name: is_set(query, name) for name in ("stdin", "stdout", "stderr", "tty")}
        command = tuple(query.getall("command", []))
        if asked.part == "exec" and not command:
            raise errors.bad_request("you must specify at least 1 command for the container")
        container = container_of(pod, query.get("container", ""))
        if not _is_container_running(pod, container):
            # A kubelet reports this in plain text, and kubectl prints it unchanged.
            return web.Response(text=f'container not found ("{container}")', status=404)
        stream = await self._reach.open(
            pod,
            Request(
                asked.part,
                container,
                command,
                streams["tty"],
                streams["stdin"],
            ),
        )
        return await serve_remote_command(request, stream, streams)

    async def _forward(self, request: web.Request, asked: RequestInfo) -> web.StreamResponse:
        pod = self._running_pod(asked)
        _check_upgrade(request)

        async def open_port(port: int) -> Stream:
            return await self._reach.open(pod, Request("port", port=port))

        return await forward(request, open_port)

    async def _proxy(self, request: web.Request, asked: RequestInfo) -> web.StreamResponse:
        view, kind = self._cluster.view, asked.resource.plural
        return await proxy_request(request, view, self._reach, kind, asked.namespace, asked.name)

    async def _node_proxy(self, request: web.Request, asked: RequestInfo) -> web.Response:
        self._current_object(asked)
        if request.method != "GET" or request.path.rstrip("/").split("/")[6:] != [
            "stats",
            "summary",
        ]:
            message = "the kubelets of this lab serve only GET /stats/summary through the proxy"
            raise errors.StatusError("NotFound", message)
        return api_response(node_summary(self._cluster.view, asked.name))

    def _running_pod(self, asked: RequestInfo) -> JsonDict:
        pod = self._current_object(asked)
        if not pod["spec"].get("nodeName"):
            raise errors.bad_request(f"pod {asked.name} does not have a host assigned")
        if is_built_in(pod):
            raise errors.bad_request(
                f"cannot {asked.part} into pod {asked.name}: it shows a part of labkitd and has no "
                f"container; try `kubectl logs` or `kubectl debug node/{pod['spec']['nodeName']}`"
            )
        phase = (pod.get("status") or {}).get("phase")
        if phase in ("Succeeded", "Failed"):
            prefix = f"cannot {asked.part} into a container in a completed pod; "
            raise errors.bad_request(f"{prefix}current phase is {phase}")
        return pod

    # -- subresources that change the object -------------------------------------------------------

    async def _scale(self, request: web.Request, asked: RequestInfo) -> web.Response:
        body, options = await body_of(request), options_of(request)
        current = self._current_object(
            asked
        )  # after the body has arrived: the object may change meanwhile
        if request.method in ("GET", "HEAD"):
            return api_response(_scale_of(asked.resource, current))
        if request.method == "PUT":
            scale = body
        elif isinstance(body, list):
            scale = json_patch.patched(_scale_of(asked.resource, current), body)
        else:
            scale = merged(_scale_of(asked.resource, current), body)
        scale = _decoded("autoscaling.v1.Scale", scale)
        replicas = (scale.get("spec") or {}).get("replicas", 0)
        if replicas < 0:
            detail = "must be greater than or equal to 0"
            cause = errors.Cause(
                "FieldValueInvalid", f"Invalid value: {replicas}: {detail}", "spec.replicas"
            )
            raise errors.invalid("Scale", "autoscaling", asked.name, [cause])
        metadata = {**current["metadata"]}
        metadata.pop("resourceVersion", None)
        version = (scale.get("metadata") or {}).get("resourceVersion")
        if version and request.method == "PUT":
            metadata["resourceVersion"] = version
        fields = replicas
        for name in reversed(_scale_path(asked.resource, "specReplicasPath")):
            fields = {name: fields}
        value = {**merged(current, fields), "metadata": metadata}
        done = self._requests.change(asked.resource, asked.key, current, value, options)
        return api_response(_scale_of(asked.resource, await self._cluster.result_of(done)))

    async def _binding(self, request: web.Request, asked: RequestInfo) -> web.Response:
        binding = _decoded("core.v1.Binding", await body_of(request))
        metadata, target = binding.get("metadata", {}), binding.get("target", {})
        name, node = asked.name or metadata.get("name", ""), target.get("name")
        if metadata.get("name", name) != name:
            raise errors.bad_request("name in URL does not match name in Binding object")
        if target.get("kind") not in (None, "", "Node"):
            message = f'Unsupported value: "{target["kind"]}": supported values: "Node", "<empty>"'
            cause = errors.Cause("FieldValueNotSupported", message, "target.kind")
            raise errors.invalid("Binding", "", name, [cause])
        if not node:
            cause = errors.Cause("FieldValueRequired", "Required value", "target.name")
            raise errors.invalid("Binding", "", name, [cause])
        key = f"pods/{asked.namespace}/{name}"
        pod = self._cluster.registry.get_latest(key)
        if pod is None:
            raise errors.not_found("pods", name)
        for field, label in (("uid", "UID"), ("resourceVersion", "ResourceVersion")):
            expected, actual = metadata.get(field), pod["metadata"].get(field)
            if expected and expected != actual:
                values = f"{label} in precondition: {expected}, {label} in object meta: {actual}"
                raise errors.conflict("pods", name, f"Precondition failed: {values}")
        if annotations := metadata.get("annotations"):
            pod = merged(pod, {"metadata": {"annotations": annotations}})
        await self._cluster.result_of(self._requests.bind(key, pod, node, options_of(request)))
        return api_response(_success(), 201)

    async def _eviction(self, request: web.Request, asked: RequestInfo) -> web.Response:
        eviction = _decoded("policy.v1.Eviction", await body_of(request) or {})
        delete_options = delete_options_of(request, eviction.get("deleteOptions"))
        options = options_of(request, delete_options)
        self._check_budgets(asked, self._current_object(asked))
        done = self._requests.delete(
            asked.resource, asked.key, delete_options, options, self._mark_evicted
        )
        await self._cluster.result_of(done)
        return api_response(_success(), 201)

    def _mark_evicted(self, pod: JsonDict) -> JsonDict:
        reason, message = "EvictionByEvictionAPI", "Eviction API: evicting"
        return with_disruption(pod, reason, message, self._cluster.now())

    def _check_budgets(self, asked: RequestInfo, pod: JsonDict) -> None:
        """Raise StatusError if a PodDisruptionBudget forbids the eviction.

        Evictions that are not committed yet are counted.
        """
        if not is_active(pod) or phase(pod) == "Pending":  # it serves nothing
            return
        kind, labels = "poddisruptionbudgets.policy", pod["metadata"].get("labels")
        budgets = [
            budget.value
            for budget in self._cluster.view.every(kind, f"{kind}/{asked.namespace}/")
            if matches((budget.value.get("spec") or {}).get("selector"), labels)
        ]
        if not budgets:
            return
        if len(budgets) > 1:
            message = (
                "This pod has more than one PodDisruptionBudget, which the eviction subresource "
                "does not support."
            )
            raise errors.StatusError("", message, code=500)
        [budget] = budgets
        pods = self._cluster.registry.every("pods")
        namespace_pods = (item for item in pods if item["metadata"]["namespace"] == asked.namespace)
        status = budget_status(budget, namespace_pods, self._cluster.view)
        if not allows_eviction(budget, status, pod):
            message = (
                f"The disruption budget {budget['metadata']['name']} needs "
                f"{status['desiredHealthy']} healthy pods and has {status['currentHealthy']} "
                "currently"
            )
            raise errors.StatusError(
                "TooManyRequests",
                "Cannot evict pod as it would violate the pod's disruption budget.",
                details={"causes": [{"reason": "DisruptionBudget", "message": message}]},
            )


def _decoded(type_name: str, body: Any) -> JsonDict:
    """Return the body as a value of that API type. Raises BadRequest."""
    try:
        value: JsonDict = ObjectDecoder().read(type_of(type_name), body)
    except DecodeError as error:
        raise errors.bad_request(str(error)) from None
    return value


def _is_container_running(pod: JsonDict, container: str) -> bool:
    status = pod.get("status") or {}
    return any(
        container_status["name"] == container and "running" in (container_status.get("state") or {})
        for kind in ("containerStatuses", "initContainerStatuses", "ephemeralContainerStatuses")
        for container_status in status.get(kind) or ()
    )


def _check_upgrade(request: web.Request) -> None:
    if request.headers.get("Upgrade", "").lower() not in ("websocket", "spdy/3.1"):
        raise errors.bad_request("Upgrade request required")


def _success() -> JsonDict:
    return {"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Success"}


def _scale_path(resource: Resource, name: str) -> list[str]:
    """Return the fields that lead to a part of a Scale. A CRD chooses them itself."""
    paths = resource.custom.scale_paths if resource.custom is not None else {}
    return str(paths.get(name) or _SCALE_PATHS[name]).removeprefix(".").split(".")


def _scale_of(resource: Resource, value: JsonDict) -> JsonDict:
    def read(name: str) -> Any:
        current: Any = value
        for field in _scale_path(resource, name):
            current = current.get(field) if isinstance(current, dict) else None
        return current

    metadata = value["metadata"]
    fields = ("name", "namespace", "uid", "resourceVersion", "creationTimestamp")
    scale_status: JsonDict = {"replicas": read("statusReplicasPath") or 0}
    if resource.custom is None:
        scale_status["selector"] = cells.selector(selector_of(value))
    elif isinstance(selector := read("labelSelectorPath"), str):
        scale_status["selector"] = selector
    return {
        "kind": "Scale",
        "apiVersion": "autoscaling/v1",
        "metadata": {name: metadata[name] for name in fields if name in metadata},
        "spec": {"replicas": read("specReplicasPath") or 0},
        "status": scale_status,
    }
