"""A client for the public Kubernetes API, whose connections start on a lab node."""

from __future__ import annotations

import socket
import ssl
from collections.abc import AsyncIterator, Callable, Mapping
from typing import Any

import aiohttp
import orjson

from labkit.base.errors import Unavailable
from labkit.base.kubeapi.errors import StatusError
from labkit.base.kubeapi.gateway_api import GATEWAY_CLASSES, GATEWAY_GROUP, GATEWAY_RESOURCES
from labkit.base.types import Json, JsonDict
from labkit.cluster.control import View, Write
from labkit.cluster.control.controller import NEW
from labkit.cluster.kube.apiserver.resources import Catalog, Resource
from labkit.daemon.kube.kubelet.api_client import with_keepalive
from labkit.daemon.kube.upstream.manifests import API_PORT


def _catalog() -> Catalog:
    """Return the built-in resources, and the custom ones that the add-ons serve."""
    catalog = Catalog()
    for name, (kind, version) in GATEWAY_RESOURCES.items():
        plural, is_namespaced = name.partition(".")[0], name != GATEWAY_CLASSES
        catalog.add(Resource(plural, kind, GATEWAY_GROUP, version, is_namespaced))
    return catalog


CATALOG = _catalog()
_REQUEST_TIMEOUT_S = 15.0
_NETWORK_ERRORS = (OSError, TimeoutError, aiohttp.ClientError)


def path_of(key: str) -> str:
    """Return the URL path for a key such as `pods/default/web`, or for a prefix of one."""
    name, *parts = key.split("/")
    resource = CATALOG.of_key(name)
    root = f"/apis/{resource.api_version}" if resource.group else "/api/v1"
    if resource.namespaced and parts:
        root += f"/namespaces/{parts.pop(0)}"
    return "/".join([root, resource.plural, *parts])


def revision_of(obj: Json) -> int:
    """Return the etcd revision at which an object was last changed."""
    return int(obj["metadata"]["resourceVersion"])


class RestClient:
    """A REST client for one API server. Requests raise StatusError and Unavailable."""

    def __init__(
        self, address: str, tls: ssl.SSLContext, make_socket: Callable[[], socket.socket], name: str
    ) -> None:
        """Create the client. `name` is its user agent, and so its default field manager."""
        self._session = aiohttp.ClientSession(
            f"https://{address}:{API_PORT}",
            connector=aiohttp.TCPConnector(
                # No connection limit: each watch holds a connection for as long as it runs.
                ssl=tls,
                limit=0,
                socket_factory=lambda _: with_keepalive(make_socket()),
            ),
            headers={"User-Agent": name, "Accept": "application/json"},
            timeout=aiohttp.ClientTimeout(total=_REQUEST_TIMEOUT_S),
        )

    async def close(self) -> None:
        """Close all connections."""
        await self._session.close()

    async def request(
        self, method: str, path: str, body: Any = None, query: Mapping[str, str] | None = None
    ) -> JsonDict:
        """Send a request and return its JSON, or {} for plain text. PATCH is a merge patch."""
        content_type = "application/merge-patch+json" if method == "PATCH" else "application/json"
        try:
            async with self._session.request(
                method,
                path,
                params=query,
                data=None if body is None else orjson.dumps(body),
                headers={"Content-Type": content_type},
                allow_redirects=False,
            ) as response:
                text = await response.read()
        except _NETWORK_ERRORS as error:
            raise _unavailable(error) from None
        return _decode(response, text)

    async def watch(self, path: str, query: Mapping[str, str]) -> AsyncIterator[Json]:
        """Yield watch events until the server ends the watch."""
        timeout = aiohttp.ClientTimeout(total=None, sock_connect=_REQUEST_TIMEOUT_S)
        params = {**query, "watch": "true"}
        try:
            async with self._session.get(path, params=params, timeout=timeout) as response:
                if response.status != 200:
                    _decode(response, await response.read())
                buffer = b""
                async for chunk in response.content.iter_any():
                    *lines, buffer = (buffer + chunk).split(b"\n")
                    for line in lines:
                        yield orjson.loads(line)
        except _NETWORK_ERRORS as error:
            raise _unavailable(error) from None

    async def create(self, key: str, value: Json, manager: str = "") -> JsonDict:
        """Create the object with this key."""
        collection, _, name = key.rpartition("/")
        body = typed(CATALOG.of_key(key), value)
        body["metadata"] = {**value.get("metadata", {}), "name": name}
        return await self.request("POST", path_of(collection), body, _field_manager(manager))

    async def write(self, write: Write, view: View, manager: str = "") -> int:
        """Perform a controller's write, and return its revision (0 for a deletion).

        The status is a subresource: `view` shows whether the write changes it, the rest, or both.
        """
        path, query = path_of(write.key), _field_manager(manager)
        if write.value is None:
            preconditions = {"resourceVersion": str(write.based_on)} if write.based_on else {}
            try:
                await self.request("DELETE", path, {"preconditions": preconditions})
            except StatusError as error:
                if error.reason != "NotFound":
                    raise
            return 0
        if write.based_on == NEW:
            return revision_of(await self.create(write.key, write.value, manager))
        current = (view.value(write.key) if write.based_on else None) or {}
        changed = {name for name in write.value if write.value[name] != current.get(name)}
        method, revision = "PUT" if write.based_on else "PATCH", write.based_on or 0
        for subresource, fields in (("", changed - {"status"}), ("/status", changed & {"status"})):
            if fields:
                body = dict(write.value)
                if write.based_on:
                    body["metadata"] = {**body["metadata"], "resourceVersion": str(revision)}
                revision = revision_of(await self.request(method, path + subresource, body, query))
        return revision


def typed(resource: Resource, value: Json) -> JsonDict:
    """Return an object with its apiVersion and kind, which the items of a list lack."""
    return {"apiVersion": resource.api_version, "kind": resource.kind, **value}


def _field_manager(manager: str) -> dict[str, str]:
    return {"fieldManager": manager} if manager else {}


def _unavailable(error: Exception) -> Unavailable:
    return Unavailable(f"the API server does not respond: {str(error) or type(error).__name__}")


def _decode(response: aiohttp.ClientResponse, text: bytes) -> JsonDict:
    body: JsonDict = orjson.loads(text) if response.content_type == "application/json" else {}
    if response.status >= 300:
        message = body.get("message") or text.decode(errors="replace")[:500]
        raise StatusError(body.get("reason") or "", message, code=response.status)
    return body
