"""The resource metrics API as an aggregated API server, like metrics-server.

It reads each kubelet's /stats/summary through the API server. The API server authorizes requests
for metrics and forwards them with the front proxy's certificate, the only one accepted here.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Iterable

from aiohttp import web

from labkit.base.errors import LabkitError
from labkit.base.kubeapi.errors import not_found
from labkit.base.kubeapi.timestamps import seconds_of
from labkit.base.types import Json
from labkit.cluster.control import View
from labkit.cluster.kube.apiserver.list_selectors import selector_filter
from labkit.cluster.kube.apiserver.metrics import GROUP, Usage, metrics_objects
from labkit.daemon.http.call import Call
from labkit.daemon.http.routing import build_app, get
from labkit.daemon.kube.apiserver.get import StatusFormat, api_response
from labkit.daemon.kube.upstream.rest import CATALOG, RestClient, path_of

API_VERSION = f"{GROUP}/v1beta1"
_RESOURCES = {plural: CATALOG.of_key(f"{plural}.{GROUP}") for plural in ("nodes", "pods")}
_SCRAPE_INTERVAL_S = 3.0
_WINDOW_S = 10.0
"""The interval at which a kubelet reads the counters."""


def usage_of(summary: Json) -> dict[str, Usage]:
    """Return the usage in a kubelet's Summary, by the key of the node or pod."""
    node = summary["node"]
    if "cpu" not in node:  # the kubelet has not measured yet
        return {}

    def usage(containers: Iterable[Json]) -> Usage:
        amounts = {
            stats.get("name", ""): (
                stats["cpu"]["usageNanoCores"],
                stats["memory"]["workingSetBytes"],
            )
            for stats in containers
        }
        return Usage(seconds_of(node["cpu"]["time"]), _WINDOW_S, amounts)

    pods = {
        f"pods/{pod['podRef']['namespace']}/{pod['podRef']['name']}": usage(pod["containers"])
        for pod in summary["pods"]
    }
    return {f"nodes/{node['nodeName']}": usage([node]), **pods}


async def scrape_forever(client: RestClient, view: View) -> None:
    """Keep `view.load` equal to the usage that the reachable kubelets report."""

    async def scrape(key: str) -> dict[str, Usage]:
        with contextlib.suppress(LabkitError, TimeoutError, KeyError):
            async with asyncio.timeout(_WINDOW_S):
                return usage_of(await client.request("GET", f"{path_of(key)}/proxy/stats/summary"))
        return {}

    while True:
        await asyncio.sleep(_SCRAPE_INTERVAL_S)
        results = await asyncio.gather(*(scrape(node.key) for node in view.every("nodes")))
        view.load = {key: usage for result in results for key, usage in result.items()}


def metrics_app(view: View) -> web.Application:
    """Build the application that serves the usage in `view.load`."""
    root = f"/apis/{API_VERSION}"
    paths = ("/{plural}", "/{plural}/{name}", "/namespaces/{namespace}/{plural}")
    routes = [
        get(root, _discovery),
        *(get(root + path, _read) for path in (*paths, paths[-1] + "/{name}")),
    ]
    return build_app(view, routes, errors=StatusFormat())


async def _discovery(_: Call[View]) -> web.Response:
    resources = [
        {
            "name": plural,
            "singularName": "",
            "namespaced": resource.namespaced,
            "kind": resource.kind,
            "verbs": ["get", "list"],
        }
        for plural, resource in _RESOURCES.items()
    ]
    document = {"kind": "APIResourceList", "apiVersion": "v1", "groupVersion": API_VERSION}
    return api_response({**document, "resources": resources})


async def _read(call: Call[View]) -> web.Response:
    namespace, name = call.params.get("namespace"), call.params.get("name")
    resource = _RESOURCES.get(call.params["plural"])
    if resource is None:
        raise not_found(f"{call.params['plural']}.{GROUP}", name or "")
    prefix = f"{resource.name}/{namespace}/" if namespace else ""
    items = [obj.value for obj in metrics_objects(call.state, resource.name, prefix)]
    if name:
        for item in items:
            if item["metadata"]["name"] == name:
                return api_response(item)
        raise not_found(resource.name, name)
    query = call.request.query
    selects = selector_filter(
        resource, query.get("labelSelector", ""), query.get("fieldSelector", "")
    )
    document = {"kind": f"{resource.kind}List", "apiVersion": API_VERSION, "metadata": {}}
    return api_response({**document, "items": list(filter(selects, items))})
