"""One API server instance: its watch cache, its endpoints and the controllers beside it."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

from labkit.cluster.control import Update, WorkQueue
from labkit.cluster.kube.controller_manager import UNWATCHED_RESOURCES, controllers
from labkit.cluster.kube.controllers.node_lifecycle import NodeLifecycleController
from labkit.cluster.kube.controllers.service_account_token import TokenController
from labkit.cluster.kube.volumes import VOLUME_ROOT, provisioned_directory
from labkit.daemon.common.files import remove_directory
from labkit.daemon.controlplane.context import Context
from labkit.daemon.controlplane.runner import Runner
from labkit.daemon.kube.apiserver.cluster import Cluster
from labkit.daemon.kube.apiserver.credentials import Credentials
from labkit.daemon.kube.apiserver.server import KubeApi
from labkit.daemon.kube.apiserver.tokens import Tokens
from labkit.daemon.kube.controlplane.csr_signer import sign_requests
from labkit.daemon.kube.controlplane.kubelet_endpoints import KubeletEndpoints
from labkit.daemon.kube.controlplane.kubelet_streams import KubeletConnector
from labkit.daemon.kube.controlplane.node_listener import NodeListener

SCHEDULER = "default-scheduler"
_HEARTBEAT_CHECK_INTERVAL_S = 1.0


class ApiServer:
    """An API server. It serves as soon as it is created; `run_controllers` reconciles objects."""

    def __init__(
        self,
        context: Context,
        cluster: Cluster,
        credentials: Credentials,
        measured: Callable[[Mapping[str, Any]], None] | None = None,
    ) -> None:
        """Create the server. `measured` receives pod metrics; by default they stay in this
        server.
        """
        self.cluster = cluster
        self.gone: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        """A future that completes when the server's node stops."""
        self._context = context
        self._credentials = credentials
        tokens = self._tokens = Tokens(credentials.authority.key, cluster.view, cluster.now)
        self.kubelets = KubeletEndpoints(
            cluster, context.away_s, tokens, measured or self.set_metrics
        )
        self.listener = NodeListener(
            context.paths, lambda: self.api.app(self.kubelets.routes()), credentials.server
        )
        connector = KubeletConnector(cluster.view, credentials, self.listener.make_socket)
        self.api: KubeApi = KubeApi(cluster, connector, tokens)

    def set_metrics(self, load: Mapping[str, Any]) -> None:
        """Store the resource usage of all pods."""
        self.cluster.view.load = load

    async def run_controllers(self, chosen: Callable[[str], bool] = lambda _: True) -> None:
        """Run the controllers whose names `chosen` accepts, until cancelled."""
        cluster, volumes_dir = self.cluster, self._context.home / "volumes"
        authority = self._credentials.authority
        all_controllers = controllers(
            cluster.registry.catalog,
            authority.certificate.decode(),
            VOLUME_ROOT,
            self._credentials.default_ingress_certificate,
        )
        all_controllers["serviceaccount-token-controller"] = TokenController(
            authority.certificate.decode(), self._tokens.issue_for_secret
        )
        selected = {
            name: controller for name, controller in all_controllers.items() if chosen(name)
        }
        driver = WorkQueue(cluster.view, selected, UNWATCHED_RESOURCES)
        runner = Runner(driver, cluster.commit, cluster.record, cluster.now)

        loop = asyncio.get_running_loop()

        def on_update(update: Update) -> None:
            if update.now is None and update.key.startswith("persistentvolumes/"):
                remove_volume_directory(update, volumes_dir)
            driver.on_update(update)
            loop.call_soon(runner.wake)  # the writer's response goes out first

        stops = [cluster.subscribe(on_update)]
        if chosen("certificate-controller"):
            stops.append(sign_requests(cluster, authority))
        if any(isinstance(controller, NodeLifecycleController) for controller in selected.values()):
            self.kubelets.start_grace_period()
        # Queue all existing objects for an initial reconcile.
        driver.start(tuple(cluster.view.kinds()))
        running = asyncio.create_task(runner.run())
        try:
            while not running.done():
                cluster.view.silence = self.kubelets.heartbeat_ages()
                await asyncio.wait([running], timeout=_HEARTBEAT_CHECK_INTERVAL_S)
            running.result()
        finally:
            running.cancel()
            for stop in stops:
                stop()


def remove_volume_directory(update: Update, volumes_dir: Path) -> None:
    """Remove the directory that was provisioned for a deleted PersistentVolume."""
    if update.before is not None and (directory := provisioned_directory(update.before.value)):
        task = asyncio.get_running_loop().run_in_executor(
            None, remove_directory, volumes_dir / directory
        )
        # Nothing awaits the removal; retrieving its error keeps asyncio from logging it.
        task.add_done_callback(lambda done: done.exception())
