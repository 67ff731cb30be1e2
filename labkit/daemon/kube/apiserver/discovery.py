"""The discovery, OpenAPI and version endpoints."""

from __future__ import annotations

import gc
import hashlib

import orjson
from aiohttp import web

from labkit.base.kubeapi.schema_types import definitions
from labkit.cluster.kube.apiserver import discovery, openapi_v2, openapi_v3
from labkit.cluster.kube.apiserver.resources import Catalog
from labkit.daemon.kube.apiserver.get import api_response
from labkit.daemon.kube.apiserver.request_info import unknown_path

_V2_TYPE = "application/com.github.proto-openapi.spec.v2.v1.0+protobuf"


class DiscoveryHandler:
    """The handler of the endpoints that depend only on the resource catalog."""

    def __init__(self, catalog: Catalog) -> None:
        self._catalog = catalog
        self._openapi: dict[str, tuple[str, bytes]] = {}
        self._v2_protobuf = "", b""

    def answer(self, request: web.Request) -> web.Response | None:
        """Return the response for a discovery path, or None if the path is for objects."""
        path = request.path.rstrip("/") or "/"
        accept = request.headers.get("Accept", "")
        if path == "/version":
            return api_response(discovery.VERSION)
        if path in ("/api", "/apis"):
            return self._root(path == "/api", accept)
        if path == "/":
            return api_response({"paths": ["/api", "/apis", "/healthz", "/openapi/v3", "/version"]})
        if path == "/openapi/v2":
            return self._v2(request.headers.get("If-None-Match"), as_messages="protobuf" in accept)
        if path.startswith("/openapi/v3"):
            return self._v3(path.removeprefix("/openapi/v3").strip("/"))
        parts = path.strip("/").split("/")
        if parts[0] == "api" and len(parts) == 2:
            return self._resources("", parts[1])
        if parts[0] == "apis" and len(parts) == 3:
            return self._resources(parts[1], parts[2])
        if parts[0] == "apis" and len(parts) == 2:
            for group in discovery.groups(self._catalog)["groups"]:
                if group["name"] == parts[1]:
                    return api_response({"kind": "APIGroup", "apiVersion": "v1", **group})
            raise unknown_path()
        return None

    def _root(self, core: bool, accept: str) -> web.Response:
        for version in discovery.AGGREGATED:
            if f"v={version};as=APIGroupDiscoveryList" in accept.replace(" ", ""):
                response = api_response(discovery.aggregated(self._catalog, core, version))
                response.headers["Content-Type"] = (
                    f"application/json;g=apidiscovery.k8s.io;v={version};as=APIGroupDiscoveryList"
                )
                return response
        if core:
            return api_response({"kind": "APIVersions", "apiVersion": "v1", "versions": ["v1"]})
        return api_response(discovery.groups(self._catalog))

    def _resources(self, group: str, version: str) -> web.Response:
        resource_list = discovery.resources(self._catalog, group, version)
        if resource_list is None:
            raise unknown_path()
        return api_response(resource_list)

    def _v2(self, cached_tag: str | None, *, as_messages: bool) -> web.Response:
        """Return the OpenAPI v2 document.

        Its protobuf encoding is cached, because kubectl fetches it before it reports an unknown
        kind.
        """
        digest = "".join(map(self._hash, discovery.group_versions(self._catalog)))
        content_type = _V2_TYPE if as_messages else "application/json"
        identity = orjson.dumps([discovery.VERSION, content_type, digest])
        tag = f'"{hashlib.sha256(identity).hexdigest()}"'
        headers = {"Content-Type": content_type, "ETag": tag}
        if cached_tag == tag:
            return web.Response(status=304, headers=headers)
        if as_messages and self._v2_protobuf[0] == digest:
            return web.Response(body=self._v2_protobuf[1], headers=headers)
        document = openapi_v2.document(self._catalog, definitions())
        body = openapi_v2.encode_protobuf(document) if as_messages else orjson.dumps(document)
        if as_messages:
            self._v2_protobuf = digest, body
        del document
        gc.collect()  # the definitions take 10 MB
        return web.Response(body=body, headers=headers)

    def _v3(self, name: str) -> web.Response:
        group_versions = {
            f"apis/{group_version}"
            if "/" in group_version
            else f"api/{group_version}": group_version
            for group_version in discovery.group_versions(self._catalog)
        }
        if not name:
            paths = {
                path: {"serverRelativeURL": f"/openapi/v3/{path}?hash={self._hash(group_version)}"}
                for path, group_version in group_versions.items()
            }
            return api_response({"paths": paths})
        if name not in group_versions:
            raise unknown_path()
        digest = self._hash(group_versions[name])
        if self._openapi.get(name, ("", b""))[0] != digest:
            group, _, version = group_versions[name].rpartition("/")
            resources = [
                resource
                for resource in self._catalog
                if resource.group == group and version in (resource.version, *resource.served)
            ]
            document = openapi_v3.document(version, resources, definitions())
            self._openapi[name] = digest, orjson.dumps(document)
            del document
            gc.collect()  # the definitions take 10 MB
        return api_response(self._openapi[name][1])

    def _hash(self, group_version: str) -> str:
        group, _, version = group_version.rpartition("/")
        resource_list = discovery.resources(self._catalog, group, version)
        crd_schemas = [
            resource.custom.schemas
            for resource in self._catalog
            if resource.group == group and resource.custom
        ]
        text = orjson.dumps([resource_list, crd_schemas], option=orjson.OPT_SORT_KEYS)
        return hashlib.sha256(text).hexdigest()[:32].upper()
