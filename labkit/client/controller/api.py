"""The API requests of a PodSet controller."""

from __future__ import annotations

from typing import Any, Protocol

from labkit.base.kubeapi.merge_patch import merge_patched
from labkit.base.types import Json, JsonDict
from labkit.client.kube_api import KubeError, Query
from labkit.cluster.control import Write
from labkit.cluster.control.controller import NEW
from labkit.cluster.kube.model_checker import KIND, RESOURCE

MERGE_PATCH = "application/merge-patch+json"
_PLURAL, _, _GROUP = RESOURCE.partition(".")
_DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"


class _Client(Protocol):
    def request(
        self, method: str, path: str, query: Query = ..., body: Any = ..., *, content: str = ...
    ) -> tuple[Any, Any]: ...


def definition() -> JsonDict:
    """Return the CustomResourceDefinition of PodSet."""
    anything = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
    spec = {
        "type": "object",
        "required": ["replicas", "template"],
        "properties": {
            "replicas": {"type": "integer", "minimum": 0},
            "selector": anything,
            "template": anything,
        },
    }
    schema = {"type": "object", "properties": {"spec": spec, "status": anything}}
    columns = [
        {"name": "Wanted", "type": "integer", "jsonPath": ".spec.replicas"},
        {"name": "Age", "type": "date", "jsonPath": ".metadata.creationTimestamp"},
    ]
    version = {
        "name": "v1",
        "served": True,
        "storage": True,
        "schema": {"openAPIV3Schema": schema},
        "additionalPrinterColumns": columns,
    }
    names = {"plural": _PLURAL, "singular": KIND.lower(), "kind": KIND, "shortNames": ["pset"]}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": RESOURCE},
        "spec": {"group": _GROUP, "scope": "Namespaced", "names": names, "versions": [version]},
    }


def define_pod_sets(client: _Client) -> None:
    """Add the kind PodSet to a cluster that lacks it."""
    try:
        client.request("POST", _DEFINITIONS, None, definition())
    except KubeError as error:
        if error.reason != "AlreadyExists":
            raise


def collection_path(resource: str, namespace: str = "") -> str:
    """Return the path of a resource of version v1, such as `pods` or `podsets.labkit.example`."""
    plural, _, group = resource.partition(".")
    root = f"/apis/{group}/v1" if group else "/api/v1"
    return f"{root}/namespaces/{namespace}/{plural}" if namespace else f"{root}/{plural}"


def key_of(resource: str, value: Json) -> str:
    metadata = value["metadata"]
    return f"{resource}/{metadata['namespace']}/{metadata['name']}"


def send_write(client: _Client, write: Write) -> JsonDict | None:
    """Send a write, and return the stored object unless it is gone. Raises KubeError."""
    resource, namespace, name = write.key.split("/")
    collection = collection_path(resource, namespace)
    path, query = f"{collection}/{name}", {"fieldManager": "podset-controller"}
    if write.value is None:
        try:
            response, _ = client.request("DELETE", path, query)
        except KubeError as error:
            if error.reason == "NotFound":
                return None
            raise
        return None if response.get("kind") == "Status" else dict(response)
    if write.based_on == NEW:
        response, _ = client.request("POST", collection, query, write.value)
    elif write.based_on is None:
        response, _ = client.request("PATCH", path, query, write.value, content=MERGE_PATCH)
    else:
        body = merge_patched(write.value, {"metadata": {"resourceVersion": str(write.based_on)}})
        response, _ = client.request("PUT", path, query, body)
    return dict(response)
