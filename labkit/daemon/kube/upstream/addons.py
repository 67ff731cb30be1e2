"""The lab's add-ons on an upstream cluster: their objects, and their controllers as API clients."""

from __future__ import annotations

import asyncio
import base64
from collections.abc import Iterator, Sequence
from pathlib import Path

from labkit.base.kubeapi.errors import StatusError
from labkit.base.types import JsonDict
from labkit.cluster.control import Controller, Update, WorkQueue, Write
from labkit.cluster.control.controller import NEW
from labkit.cluster.kube.apiserver.bootstrap import bootstrap_objects
from labkit.cluster.kube.apiserver.metrics import GROUP
from labkit.cluster.kube.controllers.ingress import IngressController
from labkit.cluster.kube.controllers.load_balancer import LoadBalancerController
from labkit.cluster.kube.controllers.persistent_volume import ExternalProvisioner
from labkit.cluster.kube.volumes import CLASSES, VOLUME_ROOT
from labkit.daemon.controlplane.runner import Runner
from labkit.daemon.kube.apiserver.credentials import Credentials
from labkit.daemon.kube.controlplane.instance import remove_volume_directory
from labkit.daemon.kube.upstream.events import EventSink
from labkit.daemon.kube.upstream.informers import Informers, sync_when_set
from labkit.daemon.kube.upstream.kubelet_client import NODE_RESOURCES
from labkit.daemon.kube.upstream.rest import CATALOG, RestClient, path_of

METRICS_NAME = "metrics-server.kube-system.svc"
METRICS_PORT = 4443
API_SERVICE = f"apiservices.apiregistration.k8s.io/v1beta1.{GROUP}"
_RBAC = "rbac.authorization.k8s.io"
_NODE_ROLE = f"clusterroles.{_RBAC}/labkit:node"
_CONTROL_PLANE_ROLE = "node-role.kubernetes.io/control-plane"
_SHARED_WITH_BUILT_IN = ("services/kube-system/kube-dns", CLASSES, "ingressclasses.")


def addon_objects(authority: bytes) -> Iterator[Write]:
    """Yield the objects that the lab adds to a new cluster, whose CA has this certificate."""
    rules = [
        {"apiGroups": [resource.group], "resources": [resource.plural], "verbs": ["list", "watch"]}
        for resource in map(CATALOG.of_key, NODE_RESOURCES)
    ]
    yield Write(_NODE_ROLE, {"rules": rules}, NEW)
    binding = {
        "roleRef": {"apiGroup": _RBAC, "kind": "ClusterRole", "name": "labkit:node"},
        "subjects": [{"apiGroup": _RBAC, "kind": "Group", "name": "system:nodes"}],
    }
    yield Write(f"clusterrolebindings.{_RBAC}/labkit:node", binding, NEW)
    yield from (
        write for write in bootstrap_objects() if write.key.startswith(_SHARED_WITH_BUILT_IN)
    )
    # The metrics server listens beside the API server, on the loopback of its node.
    service: JsonDict = {"spec": {"type": "ExternalName", "externalName": "127.0.0.1"}}
    yield Write("services/kube-system/metrics-server", service, NEW)
    spec = {
        "group": GROUP,
        "version": "v1beta1",
        "service": {"namespace": "kube-system", "name": "metrics-server", "port": METRICS_PORT},
        "caBundle": base64.b64encode(authority).decode(),
        "groupPriorityMinimum": 100,
        "versionPriority": 100,
    }
    yield Write(API_SERVICE, {"spec": spec}, NEW)


class Addons:
    """The volume provisioner, load balancer and nginx controller of an upstream cluster."""

    def __init__(
        self, client: RestClient, informers: Informers, credentials: Credentials, node: str
    ) -> None:
        """Create the add-ons. `node` runs the control plane."""
        self._client = client
        self._informers = informers
        self._view = informers.view
        self._credentials = credentials
        self._node_key = f"nodes/{node}"
        self.events = EventSink(client, informers.view)
        self._installed_in = ""
        """The uid of kube-system when the objects were created; a new etcd has another."""

    @property
    def is_installed(self) -> bool:
        """True once the add-ons' objects exist and the control-plane node has its role."""
        node = self._view.value(self._node_key) or {"metadata": {}}
        return bool(self._installed_in) and _CONTROL_PLANE_ROLE in node["metadata"].get(
            "labels", {}
        )

    async def install_forever(self) -> None:
        """Create the add-ons' objects and label the node, and again whenever etcd was emptied."""
        wakeup = asyncio.Event()

        def on_update(update: Update) -> None:
            if update.key in ("namespaces/kube-system", self._node_key):
                wakeup.set()

        unsubscribe = self._informers.subscribe(on_update)
        try:
            await sync_when_set(wakeup, self._install, "add-ons")
        finally:
            unsubscribe()

    async def _install(self) -> None:
        namespace = self._view.value("namespaces/kube-system")
        if namespace is None:
            return
        if namespace["metadata"]["uid"] != self._installed_in:
            for write in addon_objects(self._credentials.authority.certificate):
                await self._create_if_missing(write)
            self._installed_in = namespace["metadata"]["uid"]
        if self._view.get(self._node_key) is not None and not self.is_installed:
            patch = {"metadata": {"labels": {_CONTROL_PLANE_ROLE: ""}}}
            await self._client.request("PATCH", path_of(self._node_key), patch)

    async def _create_if_missing(self, write: Write) -> None:
        # Read first: a Service that exists is refused for its address, not for its name.
        try:
            current = await self._client.request("GET", path_of(write.key))
        except StatusError as error:
            if error.reason != "NotFound":
                raise
            await self._client.create(write.key, write.value)
        else:
            # Like kube-apiserver's own roles, it is restored: kubelets stop without these rules.
            if write.key == _NODE_ROLE and current.get("rules") != write.value["rules"]:
                await self._client.request("PATCH", path_of(write.key), write.value)

    async def run_controllers(self, volumes_dir: Path) -> None:
        """Run the controllers until cancelled. `volumes_dir` holds the provisioned volumes."""
        controllers: dict[str, Controller] = {
            "labkit-provisioner": ExternalProvisioner(VOLUME_ROOT),
            "nginx-ingress-controller": IngressController(
                *self._credentials.default_ingress_certificate
            ),
            "service-controller": LoadBalancerController(),
        }
        queue = WorkQueue(self._view, controllers)

        async def commit(writes: Sequence[Write], controller: str) -> int | None:
            revision = 0
            for write in writes:
                before = self._view.get(write.key)
                try:
                    revision = await self._client.write(write, self._view, controller) or revision
                except StatusError as error:
                    if error.reason in ("AlreadyExists", "Conflict"):
                        return None
                    raise
                # Only here: a volume also leaves the view when an older snapshot is restored.
                if write.value is None and write.key.startswith("persistentvolumes/"):
                    remove_volume_directory(Update(write.key, None, before), volumes_dir)
            return revision

        runner = Runner(queue, commit, self.events.record)

        def on_update(update: Update) -> None:
            queue.on_update(update)
            runner.wake()

        unsubscribe = self._informers.subscribe(on_update)
        try:
            queue.start(tuple(self._view.kinds()))
            await runner.run()
        finally:
            unsubscribe()
