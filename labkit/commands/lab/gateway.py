"""`labkit kube gateway`: the Gateway API's definitions and the GatewayClass `nginx`."""

from __future__ import annotations

import time

from labkit.base.errors import CommandError
from labkit.base.kubeapi.conditions import is_condition_true
from labkit.base.kubeapi.gateway_api import CONTROLLER_NAME, GATEWAY_GROUP, GATEWAY_RESOURCES
from labkit.base.types import JsonDict
from labkit.client.kube_api import KubeApi, KubeError
from labkit.client.kubeconfig import read_context
from labkit.client.selection import Selection
from labkit.commands.lab.gateway_crds import APPROVAL, definitions

GATEWAY_CLASS = "nginx"
_DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
_CLASS_PATH = f"/apis/{GATEWAY_GROUP}/v1/gatewayclasses/{GATEWAY_CLASS}"
_ADDON = {"labkit.io/addon": "gateway"}
_TIMEOUT_S = 60.0
_POLL_S = 0.1


def enable(kubeconfig: str, *, is_upstream: bool = False, selection: Selection) -> list[str]:
    """Install what is missing, and return the names of the CRDs that are not the lab's own.

    The objects belong to the cluster and to no chapter, so the client records no owner. Raises
    CommandError.
    """
    api = KubeApi(read_context(selection, config=kubeconfig))
    try:
        foreign = []
        installed = []
        for definition in definitions(with_cel=is_upstream):
            name = definition["metadata"]["name"]
            current = _read(api, f"{_DEFINITIONS}/{name}")
            if (
                not current
                or APPROVAL.items() <= current["metadata"].get("annotations", {}).items()
            ):
                _apply(api, f"{_DEFINITIONS}/{name}", definition)
                installed.append(name)
            else:
                foreign.append(name)
        for name in installed:
            _wait_for_discovery(api, name)
        _ensure_class(api)
        return foreign
    finally:
        api.close()


def _read(api: KubeApi, path: str) -> JsonDict:
    try:
        return dict(api.get(path))
    except KubeError as error:
        if error.code != 404:
            raise
        return {}


def _apply(api: KubeApi, path: str, obj: JsonDict) -> None:
    """Apply as kubectl, so that `kubectl apply --server-side` replaces it without a conflict."""
    annotations = {**obj["metadata"].get("annotations", {}), **_ADDON}
    body = {**obj, "metadata": {**obj["metadata"], "annotations": annotations}}
    query = {"fieldManager": "kubectl", "force": "true"}
    api.request("PATCH", path, query, body, content="application/apply-patch+yaml")


def _wait_for_discovery(api: KubeApi, name: str) -> None:
    """Wait until kubectl can find a CRD's kind; kube-apiserver publishes each one separately."""
    kind, version = GATEWAY_RESOURCES[name]
    deadline = time.monotonic() + _TIMEOUT_S
    while time.monotonic() < deadline:
        resources = _read(api, f"/apis/{GATEWAY_GROUP}/{version}").get("resources") or ()
        if any(resource["kind"] == kind for resource in resources):
            return
        time.sleep(_POLL_S)
    raise CommandError(
        f"the API server does not serve the kind {kind} after {_TIMEOUT_S:.0f} s",
        hint=f"kubectl describe crd {name}",
    )


def _ensure_class(api: KubeApi) -> None:
    """Create the GatewayClass once its resource is served, and wait until it is accepted."""
    gateway_class = {
        "apiVersion": f"{GATEWAY_GROUP}/v1",
        "kind": "GatewayClass",
        "metadata": {"name": GATEWAY_CLASS},
        "spec": {"controllerName": CONTROLLER_NAME},
    }
    deadline = time.monotonic() + _TIMEOUT_S
    while time.monotonic() < deadline:
        current = _read(api, _CLASS_PATH)
        if not current and _read(api, _CLASS_PATH.rpartition("/")[0]):
            _apply(api, _CLASS_PATH, gateway_class)
        elif current and current["spec"]["controllerName"] != CONTROLLER_NAME:
            raise CommandError(
                f'GatewayClass "{GATEWAY_CLASS}" belongs to {current["spec"]["controllerName"]}',
                hint=f"create a GatewayClass of another name with controllerName {CONTROLLER_NAME}",
            )
        if is_condition_true(current.get("status"), "Accepted"):
            return
        time.sleep(_POLL_S)
    raise CommandError(
        f'GatewayClass "{GATEWAY_CLASS}" is not accepted after {_TIMEOUT_S:.0f} s',
        hint=f"kubectl describe gatewayclass {GATEWAY_CLASS}",
    )
