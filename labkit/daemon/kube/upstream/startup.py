"""labkitd's steps to start the upstream control plane: its files, and the wait until it works."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable
from pathlib import Path

from labkit.base.errors import SystemFailure, Unavailable
from labkit.base.files.disk_space import require_free_space
from labkit.daemon.controlplane.supervisor import ControlProcess
from labkit.daemon.kube.apiserver.credentials import Credentials
from labkit.daemon.kube.upstream.binaries import Binaries
from labkit.daemon.kube.upstream.installation import Installation
from labkit.daemon.kube.upstream.manifests import START_TIMEOUT_S

_POLL_S = 0.25
_ETCD_MIB = 128
"""etcd preallocates the current and the next segment of its write-ahead log, 64 MB each."""


class UpstreamStartup:
    """One start of the control plane. With `restores`, missing manifests are written again."""

    def __init__(self, installation: Installation, binaries: Binaries, *, restores: bool) -> None:
        self._installation = installation
        self._binaries = binaries
        is_installed = installation.exists() and not installation.incomplete.exists()
        self._restores = restores or not is_installed

    async def prepare(self, home: Path, *, is_running: bool, is_upgrade: bool) -> None:
        """Write the certificates, and the manifests of etcd and the API server.

        `home` holds the cluster's CA. A running API server keeps its certificates, because it
        drops its connections to the kubelets when they change.
        """

        def write() -> None:
            home.mkdir(mode=0o700, parents=True, exist_ok=True)
            self._installation.write_certificates(Credentials(home))
            if is_upgrade:
                self._installation.retire_manifests()

        if not is_running:
            await self._check_space(_ETCD_MIB)
        if self._restores:
            await self._write(self._mark_incomplete)
        if not is_running:
            await self._write(write)
        await self._restore_manifests("etcd", "kube-apiserver")

    async def finish(self, control: ControlProcess, has_kubelets: Callable[[], bool]) -> None:
        """Start the other components, and wait until the cluster can run pods.

        They come last because they exit, or back off, while the API server does not respond.
        """
        deadline = time.monotonic() + START_TIMEOUT_S

        async def pause(waiting_for: str) -> None:
            await self._check_space(1)
            if time.monotonic() > deadline:
                raise Unavailable(
                    f"cannot start the cluster: waited {START_TIMEOUT_S} s for {waiting_for}",
                    hint='eval "$(labkit kube docker-env)"; docker ps -a lists the control '
                    "plane's containers; labkit kube start --upstream restores missing manifests",
                )
            await asyncio.sleep(_POLL_S)

        while not (await control.ask("kubelets", "GET", "/status"))["api_ready"]:
            await self._require_manifests("etcd", "kube-apiserver")
            await pause("kube-apiserver")
        await self._restore_manifests("kube-controller-manager", "kube-scheduler")
        await self._write(lambda: self._installation.incomplete.unlink(missing_ok=True))
        while not has_kubelets():
            await pause("a kubelet")
        while waiting_for := (await control.ask("kubelets", "GET", "/pending"))["waiting_for"]:
            if waiting_for == "kube-controller-manager":
                await self._require_manifests(waiting_for)
            await pause(waiting_for)

    def _mark_incomplete(self) -> None:
        """Record that missing manifests are this start's doing, in case it is interrupted."""
        self._installation.incomplete.parent.mkdir(mode=0o700, exist_ok=True)
        self._installation.incomplete.touch()

    async def _require_manifests(self, *components: str) -> None:
        if missing := await asyncio.to_thread(self._installation.missing_manifests, components):
            raise Unavailable(
                f"cannot start the cluster: {self._installation.manifests} has no valid manifest "
                f"of {missing[0]}",
                hint="correct it; or remove it, and labkit kube start --upstream writes it again",
            )

    async def _check_space(self, needed_mib: int) -> None:
        """Raise SystemFailure for a full disk, on which etcd would only crash again and again."""
        directory = self._installation.manifests.parent
        await asyncio.to_thread(require_free_space, "start etcd", directory, needed_mib=needed_mib)

    async def _restore_manifests(self, *components: str) -> None:
        if self._restores:
            await self._write(
                lambda: self._installation.write_manifests(components, self._binaries)
            )

    async def _write(self, write: Callable[[], None]) -> None:
        try:
            await asyncio.to_thread(write)
        except OSError as error:
            raise SystemFailure(f"cannot write the control plane's files: {error}") from error
