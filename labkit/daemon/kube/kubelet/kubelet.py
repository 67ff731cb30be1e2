"""The kubelet of one node. It runs beside the node's engine and talks to the API server.

The API server sends the desired set of pods, and PodLifecycle drives each pod through Workloads. If
the connection breaks, the kubelet keeps the last state that it received.
"""

from __future__ import annotations

import asyncio
import contextlib
import ipaddress
import logging
import os
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any, Protocol

from labkit.base.errors import LabkitError
from labkit.base.kubeapi.endpoint_slices import SLICES
from labkit.base.kubeapi.pods import has_ended, is_terminating
from labkit.base.kubeapi.version import VERSION
from labkit.base.tasks import describe_error, supervise
from labkit.base.types import Json
from labkit.base.wall_clock import sleep_until
from labkit.cluster.control.executor import SetVersion
from labkit.cluster.kube.kubelet.actions import Evicted, RecordEvent
from labkit.cluster.kube.kubelet.allocation import with_allocation
from labkit.cluster.kube.kubelet.pod_state import REJECTED
from labkit.cluster.kube.kubelet.pod_worker import PodLifecycle
from labkit.cluster.kube.kubelet.status import phase_of
from labkit.cluster.kube.kubelet.volume_files import referenced_objects, shows_changed_metadata
from labkit.cluster.kube.network_policy import PodPolicyGroup, from_json
from labkit.cluster.kube.scheduler.node_admission import rejections
from labkit.cluster.kube.system_pods import CLUSTER_DNS_IP, COREFILE_KEY
from labkit.daemon.kube.kubelet.eviction import NodePressure
from labkit.daemon.kube.kubelet.node_context import NodeContext
from labkit.daemon.kube.kubelet.node_paths import NodePaths
from labkit.daemon.kube.kubelet.node_status import architecture, node_status
from labkit.daemon.kube.kubelet.pod_runtime import PodRuntime
from labkit.daemon.kube.kubelet.static_pods import ManifestDirectory, mirrored_uid
from labkit.daemon.kube.kubelet.usage import Meter
from labkit.daemon.kube.kubelet.volumes import Volumes
from labkit.daemon.kube.proxy.kube_proxy import KubeProxy, Publish
from labkit.daemon.kube.proxy.sanitize import sanitize
from labkit.daemon.kube.proxy.services import host_port_problems
from labkit.daemon.workloads.containers import Containers
from labkit.daemon.workloads.images import Images
from labkit.daemon.workloads.runtime import Workloads
from labkit.host.engine.storage.node_mounts import path_on_node
from labkit.host.image.confined_fs import ConfinedRoot
from labkit.host.isolation.spec import HostNamespaces
from labkit.host.network.dns.server import Forwarder

if TYPE_CHECKING:
    from labkit.host.engine.engine import Engine


_LOG = logging.getLogger("labkit.kubelet")

_LEASE_S = 10.0
_MANIFEST_POLL_S = 1.0
_METER_S = 10.0
_METER_FIRST_S = 2.0
"""The delay after a container's first reading, which gives no rate."""
_SERVICE_PREFIXES = ("services/", f"{SLICES}/")
_TOKEN_CHECK_S = 60.0
_TOKEN_S = 2400.0
"""The interval for renewing pod tokens, which expire after an hour."""
_RETRY_DELAY_S = 0.2
_BACKOFF_MAX_S = 1.0
"""The longest retry delay. It is short because users wait for kubelets after an API outage."""


class KubeletClient(Protocol):
    """A kubelet's client for the control plane's kubelet endpoints."""

    async def ask(self, path: str, body: Any) -> Any:
        """Send a POST request below /nodes/NAME. Raises LabkitError."""

    def watch_node(self) -> AsyncIterator[Json]:
        """Yield the node's updates until the connection breaks. Raises LabkitError."""

    async def close(self) -> None:
        """Close the connection."""


class Kubelet:
    """The kubelet of one node. It runs from `open` to `close`, and its pods outlive it."""

    def __init__(
        self,
        node: str,
        address: str,
        engine: Engine,
        images: Images,
        host: HostNamespaces,
        folder: Path,
        line: KubeletClient,
        provide_pause: Callable[[], None],
        outside: Forwarder,
        publish: Publish,
        turns: asyncio.Semaphore,
        labels: Mapping[str, str],
        provisioned: Path | None = None,
        *,
        has_own_root: bool = False,
        has_shared_id: bool = False,
        reads_manifests: bool = False,
    ) -> None:
        """Create a kubelet.

        `folder` is the node's data directory, and `provisioned` holds the data of claims. `outside`
        resolves external DNS names, `publish` makes Services reachable from the machine, and
        `turns` limits how many containers start at once. Without `has_own_root`, the node's /etc
        and /var/log are the machine's and stay untouched.
        """
        self._has_own_root = has_own_root
        self._has_shared_id = has_shared_id
        self._reads_manifests = reads_manifests
        self._manifests = ManifestDirectory(folder / "kubernetes" / "manifests", node)
        self._static_pods: dict[str, Json] = {}
        self._mirror_pods: dict[str, Json] = {}
        self._provisioned = provisioned
        self.node = node
        self._address = address
        self._engine = engine
        self._images = images
        self._host = host
        self._data_dir = folder
        self._client = line
        self._provide_pause = provide_pause
        self._labels = dict(labels)
        self.proxy = KubeProxy(node, host.net, outside, publish, folder)
        self._containers = Containers(engine, turns)
        self._meter = Meter(self._containers, engine.containers)
        self._tasks: list[asyncio.Task[None]] = []
        self._desired_pods: dict[str, Json] = {}
        self._known_pods: dict[str, Json] = {}
        """The last known objects of the desired pods and of those that are terminating."""
        self._objects: dict[str, Json] = {}
        self._events: list[tuple[str, str, str, bool]] = []
        self._events_pending = asyncio.Event()
        self._last_api_error = ""
        self._node_context: NodeContext | None = None
        self._pressure: NodePressure | None = None
        self._workloads: Workloads[Json, Json] | None = None
        self._runner: PodRuntime | None = None
        self._routes: Mapping[str, str] = {}
        self._policy_rules: list[PodPolicyGroup] = []
        self._balancer_addresses: list[str] = []
        self._network_lock = asyncio.Lock()
        self._retries: dict[str, asyncio.Task[None]] = {}

    # -- lifecycle ---------------------------------------------------------------------------------

    def open(self) -> None:
        """Start the kubelet. It registers as soon as the API server responds."""
        self._tasks = [supervise(f"kubelet {self.node}: registration", self._register_and_start)]

    async def close(self) -> None:
        """Stop the kubelet. Its pods keep running, and the next kubelet adopts them."""
        tasks, self._tasks, self._retries = [*self._tasks, *self._retries.values()], [], {}
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        if self._workloads is not None:
            await self._workloads.close()
        if self._node_context is not None:
            self._node_context.close()
        await self.proxy.close()
        await self._client.close()

    async def _register_and_start(self) -> None:
        delay_s = _RETRY_DELAY_S
        while True:
            try:
                await self._register()
                break
            except LabkitError as error:
                _LOG.info("%s cannot join its cluster yet: %s", self.node, error)
            await asyncio.sleep(delay_s)
            delay_s = min(delay_s * 2, _BACKOFF_MAX_S)
        if self._reads_manifests:
            await self._read_manifests()  # first, or the API's pods would displace the static ones
            self._tasks.append(supervise(f"kubelet {self.node}: static pods", self._manifest_loop))
        for name, loop in (
            ("pod sync", self._sync_loop),
            ("pod status", self._report_status_loop),
            ("events", self._send_events_loop),
            ("lease renewal", self._renew_lease_loop),
            ("container exits", self._watch_exits),
            ("token renewal", self._renew_tokens),
            ("resource usage", self._measure),
        ):
            self._tasks.append(supervise(f"kubelet {self.node}: {name}", loop))

    async def _status(self) -> dict[str, Any]:
        disk = os.statvfs(self._data_dir)
        return node_status(
            self.node,
            self._address,
            await self._engine.system.info(),
            await self._engine.images.list(),
            disk.f_blocks * disk.f_frsize,
            VERSION,
        )

    async def _register(self) -> None:
        status = await self._status()
        labels = {
            "kubernetes.io/arch": architecture(),
            "kubernetes.io/hostname": self.node,
            "kubernetes.io/os": "linux",
            **self._labels,
        }
        registration = await self._client.ask("", {"status": status, "labels": labels})
        if self._node_context is None:
            await self._initialize(registration, status["allocatable"])

    async def _initialize(self, registration: Json, allocatable: Mapping[str, str]) -> None:
        node_context = NodeContext(
            self.node,
            self._address,
            registration["cluster"],
            self._host,
            ipaddress.IPv4Network(registration["pods"]),
            ipaddress.IPv4Network(registration["every_pod"]),
            allocatable,
        )
        volumes = Volumes(self._host, self._provisioned, has_shared_id=self._has_shared_id)
        node_paths = None
        try:
            if self._has_own_root:
                node_paths = NodePaths(ConfinedRoot(path_on_node(self._host, "/")))
                await asyncio.to_thread(node_paths.create)
            await volumes.open()
            await node_context.links.open()
            await self.proxy.open()
            node_context.names = (CLUSTER_DNS_IP,)
            runner = PodRuntime(
                node_context,
                self._engine,
                self._containers,
                self._images,
                volumes,
                self._provide_pause,
                self._allocated_pod,
                self._record_event,
                self._confirm_deletion,
                self._token,
                self._active_pods,
                node_paths,
            )
            file = self._data_dir / "kubelet" / "set.json"
            workloads: Workloads[Json, Json] = Workloads(
                PodLifecycle(), runner.perform, file, on_error=self._on_pod_error
            )
            # Subscribe first, so that no exit is lost between the listing and the watch.
            self._exits = await runner.watch()
            workloads.adopt_existing(await runner.recover())
        except BaseException:
            node_context.close()
            raise
        self._node_context, self._runner, self._workloads = node_context, runner, workloads
        self._pressure = NodePressure(self._data_dir, volumes)

    def _allocated_pod(self, uid: str) -> Json:
        """Return a pod with its allocated resources, which lag behind its spec in a resize."""
        pod = self._known_pods.get(uid) or {}
        state = self._workloads.state(uid) if self._workloads is not None else None
        return with_allocation(pod, state.allocation) if pod and state and state.allocation else pod

    def _active_pods(self) -> list[Json]:
        assert self._workloads is not None
        states = {uid: self._workloads.state(uid) for uid in self._desired_pods}
        return [
            self._allocated_pod(uid)
            for uid, state in states.items()
            if state and not state.is_resting
        ]

    def probe_failures(self) -> dict[str, list[Json]]:
        """Return each pod's probes whose latest run has failed, by UID. Events are rate limited."""
        failures: dict[str, list[Json]] = {}
        for uid in self._desired_pods:
            state = self._workloads.state(uid) if self._workloads is not None else None
            failures[uid] = []
            for container in state.parts if state else ():
                failures[uid] += [
                    {
                        "container": container.name,
                        "kind": probe.kind,
                        "message": probe.problem,
                        "has_passed": probe.has_passed,
                        "is_stopping": container.is_unhealthy and probe.kind != "readiness",
                    }
                    for probe in container.checks
                    if probe.problem
                ]
        return failures

    def actions_for(self, uid: str) -> list[Any]:
        """Return the recent actions for a pod, with their times."""
        return self._runner.action_log.of(uid) if self._runner is not None else []

    # -- static pods -------------------------------------------------------------------------------

    async def _read_manifests(self) -> None:
        assert self._workloads is not None
        if await asyncio.to_thread(self._manifests.reload):
            _merge(self._desired_pods, dict.fromkeys(self._static_pods) | self._manifests.pods)
            self._static_pods = self._manifests.pods
            self._known_pods.update(self._static_pods)
            self._workloads.assign_partially(self._desired_pods)

    async def _manifest_loop(self) -> None:
        """Follow the manifests, and have the API server show their pods as mirror pods."""
        reported: set[str] = set()
        while True:
            await asyncio.sleep(_MANIFEST_POLL_S)
            await self._read_manifests()
            mirrors = self._mirror_pods.values()
            is_complete = set(map(mirrored_uid, mirrors)) == set(self._static_pods)
            if is_complete and not any(map(is_terminating, mirrors)):
                continue
            try:
                response = await self._client.ask("/mirrors", {"pods": self._static_pods})
            except LabkitError as error:
                self._log_api_error(error)
                continue
            for message in set(response["errors"]) - reported:
                self._record_warning(f"nodes/{self.node}", "FailedMirrorPod", message)
            reported = set(response["errors"])

    # -- updates from the API server ---------------------------------------------------------------

    async def _sync_loop(self) -> None:
        delay_s = _RETRY_DELAY_S
        while True:
            try:
                async for message in self._client.watch_node():
                    delay_s, self._last_api_error = _RETRY_DELAY_S, ""
                    await self._apply_update(message)
            except LabkitError as error:
                self._log_api_error(error)
            await asyncio.sleep(delay_s)
            delay_s = min(delay_s * 2, _BACKOFF_MAX_S)

    def _log_api_error(self, error: LabkitError) -> None:
        """Log why the API server is unreachable, once for each new reason."""
        if error.message != self._last_api_error:
            self._last_api_error = error.message
            _LOG.info("%s cannot reach its API server: %s", self.node, error)

    async def _apply_update(self, message: Json) -> None:
        assert self._node_context is not None
        assert self._workloads is not None
        if "static_pods" in message:  # the API server, which may be among them, is not up yet
            self._desired_pods = dict(message["static_pods"])
            self._known_pods.update(self._desired_pods)
            self._workloads.assign_partially(self._desired_pods)
            return
        relabelled = {
            uid
            for uid, pod in message["pods"].items()
            if pod
            and uid in self._known_pods
            and shows_changed_metadata(self._known_pods[uid], pod)
        }
        if message["whole"]:
            self._objects = {}
            self._workloads.report_again()
        if "routes" in message:
            self._routes = message["routes"]
            await self._sync_network("routes", self._sync_routes)
        changed = _merge(self._objects, message["objects"])
        # One invalid entry must not keep the proxy from programming the other Services.
        self._sanitize(changed)
        self._node_context.objects = self._objects
        proxy_inputs = (*_SERVICE_PREFIXES, COREFILE_KEY)
        if message["whole"] or any(key.startswith(proxy_inputs) for key in changed):
            await self._sync_network("service proxy", lambda: self.proxy.replace(self._objects))
        if "guards" in message:
            node_context, self._policy_rules = self._node_context, from_json(message["guards"])
            await self._sync_network(
                "network policies", lambda: node_context.set_network_policies(self._policy_rules)
            )
        if "carries" in message:
            self._balancer_addresses = message["carries"]
            await self._sync_network(
                "load balancers",
                lambda: self.proxy.set_load_balancer_addresses(self._balancer_addresses),
            )
        for pod in filter(None, message["pods"].values()):
            for problem in host_port_problems(pod):
                self._record_warning(_key(pod), "InvalidHostPort", problem)
        if message["pods"] or message["whole"]:
            self._merge_pods(message["pods"], is_whole=message["whole"])
            self._known_pods.update(self._desired_pods)
            self._admit_new_pods(message.get("node"))
            version = SetVersion(self._node_context.cluster, 0, message["revision"])
            self._workloads.assign(version, self._desired_pods)
            for uid in [uid for uid in self._known_pods if uid not in self._workloads]:
                del self._known_pods[uid]
            await self._open_ports()
        if changed or relabelled:
            await self._refresh_volumes(changed, relabelled)

    def _merge_pods(self, changes: Mapping[str, Json | None], *, is_whole: bool) -> None:
        """Apply the API's changes. A static pod runs from its manifest, not from its mirror pod."""
        assert self._workloads is not None
        if is_whole:
            self._desired_pods, self._mirror_pods = dict(self._static_pods), {}
        for uid, pod in changes.items():
            self._mirror_pods.pop(uid, None)
            if pod is None:
                self._desired_pods.pop(uid, None)
            elif mirrored_uid(pod):
                self._mirror_pods[uid] = pod
                self._workloads.report_again()  # a new mirror pod has no status
            else:
                self._desired_pods[uid] = pod

    def _admit_new_pods(self, node: Json | None) -> None:
        """Mark the new pods that this node rejects as failed, so that they never start.

        A pod with a start time was admitted by an earlier kubelet. Static pods are not checked.
        """
        assert self._workloads is not None
        new_pods, admitted = [], []
        for uid, pod in self._desired_pods.items():
            state, status = self._workloads.state(uid), pod.get("status") or {}
            if state is not None:
                if phase_of(state) not in ("Succeeded", "Failed"):
                    admitted.append(self._allocated_pod(uid))
            elif status.get("startTime") or has_ended(pod) or _is_static(pod):
                admitted.append(pod)
            elif not is_terminating(pod):
                new_pods.append(pod)
        if not new_pods:
            return
        for uid, (reason, message) in rejections(new_pods, admitted, node).items():
            pod = self._desired_pods[uid]
            status = {"phase": "Failed", "reason": reason, "message": REJECTED + message}
            self._desired_pods[uid] = {**pod, "status": status}
            self._record_warning(_key(pod), reason, message)

    def _sanitize(self, keys: Iterable[str]) -> None:
        """Strip invalid entries from these Services and slices, with an event for each."""
        for key in keys:
            if key.startswith(_SERVICE_PREFIXES) and key in self._objects:
                self._objects[key], problems = sanitize(key, self._objects[key])
                for problem in problems:
                    self._record_warning(key, "InvalidEntry", problem)

    async def _sync_network(self, name: str, sync: Callable[[], Awaitable[None]]) -> None:
        """Program one part of the node's network from the current state.

        If that fails, it is retried as a supervised task, so that pods keep starting meanwhile.
        """

        async def attempt() -> None:
            async with self._network_lock:
                await sync()

        try:
            await attempt()
        except Exception:  # noqa: BLE001  the retry logs and lists a failure that lasts
            if name not in self._retries or self._retries[name].done():
                self._retries[name] = supervise(f"kubelet {self.node}: {name}", attempt)

    async def _sync_routes(self) -> None:
        assert self._node_context is not None
        for cidr, error in (await self._node_context.links.route(self._routes)).items():
            message = f"Could not create route {cidr} via {self._routes.get(cidr)}: {error}"
            self._record_warning(f"nodes/{self.node}", "FailedToCreateRoute", message)

    async def _open_ports(self) -> None:
        await self._sync_network("host ports", self._sync_host_ports)

    async def _sync_host_ports(self) -> None:
        """Open the hostPorts of the pods that have an address by now."""
        assert self._runner is not None
        pods = [(pod, self._runner.address_of(uid)) for uid, pod in self._known_pods.items()]
        await self.proxy.open_ports(pods)

    async def _refresh_volumes(self, changed: set[str], relabelled: set[str]) -> None:
        """Update the volumes that are built from the changed objects, and those of these pods."""
        assert self._runner is not None
        assert self._workloads is not None
        for uid, pod in list(self._desired_pods.items()):
            namespace = pod["metadata"]["namespace"]
            referenced = {f"{kind}/{namespace}/{name}" for kind, name in referenced_objects(pod)}
            state = self._workloads.state(uid)
            is_mounted = state is not None and (state.is_mounted or self._runner.has_volumes(uid))
            if (
                (referenced & changed or uid in relabelled)
                and is_mounted
                and not (state and state.is_left)
            ):
                await self._remount(pod)

    async def _remount(self, pod: Json) -> bool:
        """Update the files of a pod's volumes. A failure leaves them, and returns False."""
        assert self._runner is not None
        try:
            await self._runner.mount(pod)
        except LabkitError as error:  # usually an object that was deleted
            _LOG.info("the volumes of %s are not updated: %s", _key(pod), error)
        except Exception as error:  # noqa: BLE001  the other pods are still updated
            _LOG.exception("cannot update the volumes of %s", _key(pod))
            self._record_warning(_key(pod), "FailedMount", describe_error(error))
        else:
            return True
        return False

    # -- reports to the API server -----------------------------------------------------------------

    async def _post_with_retry(self, path: str, body: Any) -> Any:
        """Send a POST request, retrying with back-off until it succeeds."""
        delay_s = _RETRY_DELAY_S
        while True:
            try:
                return await self._client.ask(path, body)
            except LabkitError as error:
                self._log_api_error(error)
            await asyncio.sleep(delay_s)
            delay_s = min(delay_s * 2, _BACKOFF_MAX_S)

    async def _report_status_loop(self) -> None:
        assert self._workloads is not None
        self._workloads.report_again()  # a restart repeats the batch that failed
        async for changes in self._workloads.reports():
            await self._open_ports()
            statuses = [
                (_key(self._known_pods[uid]), uid, self._with_host(status))
                for uid, status in changes.items()
                if uid in self._known_pods
            ]
            if statuses:
                await self._post_with_retry("/reports", {"statuses": statuses})

    def _with_host(self, status: Json) -> Json:
        return {**status, "hostIP": self._address, "hostIPs": [{"ip": self._address}]}

    def _record_event(self, pod: Json, pod_event: RecordEvent) -> None:
        if pod:
            event = (
                f"{_key(pod)}{_field_path(pod, pod_event.container)}",
                pod_event.reason,
                pod_event.message,
                pod_event.is_warning,
            )
            self._events.append(event)
            self._events_pending.set()

    def _record_warning(self, key: str, reason: str, message: str) -> None:
        self._events.append((key, reason, message, True))
        self._events_pending.set()

    def _on_pod_error(self, uid: str, error: Exception) -> None:
        if uid in self._known_pods:
            message = f"error syncing pod: {describe_error(error)}"
            self._record_warning(_key(self._known_pods[uid]), "FailedSync", message)

    async def _send_events_loop(self) -> None:
        while True:
            await self._events_pending.wait()
            self._events_pending.clear()
            events, self._events = self._events, []
            if events:
                await self._post_with_retry("/reports", {"events": events})

    async def _confirm_deletion(self, pod: Json) -> None:
        """Report a pod's final status and then its deletion, so that watchers see how it ended."""
        assert self._workloads is not None
        if pod:
            uid = pod["metadata"]["uid"]
            final_status = PodLifecycle().report(self._workloads.state(uid)) or {}
            body = {
                "statuses": [(_key(pod), uid, self._with_host(final_status))],
                "gone": [(_key(pod), uid)],
            }
            await self._client.ask("/reports", body)

    async def _token(self, pod: Json, audience: str) -> str:
        response = await self._client.ask("/token", {"pod": _key(pod), "audience": audience})
        return str(response["token"])

    async def _renew_tokens(self) -> None:
        assert self._workloads is not None
        assert self._runner is not None
        renewed_at: dict[str, float] = {}
        while True:
            # A pod that is new here is due at once: an earlier kubelet may have issued its token.
            await sleep_until(time.time() + _TOKEN_CHECK_S)
            renewed_at = {uid: at for uid, at in renewed_at.items() if uid in self._desired_pods}
            for uid, pod in list(self._desired_pods.items()):
                state, now = self._workloads.state(uid), time.time()
                is_running = state is not None and state.is_mounted and not state.is_resting
                # The age is negative after the clock was set back, and the token then looks issued
                # in the future.
                is_due = not 0 <= now - renewed_at.get(uid, 0.0) < _TOKEN_S
                if is_running and is_due and await self._remount(pod):
                    renewed_at[uid] = now

    async def _renew_lease_loop(self) -> None:
        while True:
            await asyncio.sleep(_LEASE_S)
            response = await self._post_with_retry("/alive", {})
            if not response.get("known"):
                with contextlib.suppress(LabkitError):  # the Node object was deleted
                    await self._register()

    async def _measure(self) -> None:
        """Report the pods' resource usage, and evict pods when the node is under pressure."""
        assert self._pressure is not None
        since, rules = time.monotonic(), None
        has_cgroups = (await self._engine.system.info()).get("MemoryLimit", True)
        while True:
            await asyncio.sleep(_METER_FIRST_S if self._meter.is_partial else _METER_S)
            pods = await self._meter.read()
            shortages = await asyncio.to_thread(self._pressure.shortages, rules)
            now = time.monotonic()
            used = [usage for containers in pods.values() for usage in containers.values()]
            total = [sum(cpu for cpu, _ in used), sum(memory for _, memory in used)]
            is_measured = used or (has_cgroups and not self._meter.is_partial)
            body = {
                "window_s": now - since,
                "pods": pods,
                "node": total if is_measured else [],
                "lacking": [shortage.resource for shortage in shortages],
            }
            with contextlib.suppress(LabkitError):  # the next report replaces this one
                rules = (await self._client.ask("/usage", body))["eviction"]
            since = now
            desired = list(self._desired_pods.values())
            written = await self._meter.written_bytes(desired)
            evictions = await asyncio.to_thread(
                self._pressure.pods_to_evict, shortages, desired, pods, written
            )
            for uid, reason in evictions.items():
                if self._workloads is not None:
                    self._workloads.happened(uid, Evicted(reason))

    async def _watch_exits(self) -> None:
        """Pass unexpected container exits on to the pod workers."""
        assert self._workloads is not None
        async for uid, event in self._exits:
            self._workloads.happened(uid, event)


def _key(pod: Json) -> str:
    metadata = pod["metadata"]
    return f"pods/{metadata['namespace']}/{metadata['name']}"


def _field_path(pod: Json, container: str) -> str:
    """Return the suffix of a pod's key for an event about a container, or "" for the whole pod."""
    for field in ("containers", "initContainers", "ephemeralContainers"):
        if any(spec["name"] == container for spec in pod["spec"].get(field) or ()):
            return f"#spec.{field}{{{container}}}"
    return ""


def _is_static(pod: Json) -> bool:
    """Return whether a pod comes from a manifest file. An API client cannot choose a pod's uid."""
    metadata = pod["metadata"]
    return bool(
        (metadata.get("annotations") or {}).get("kubernetes.io/config.hash") == metadata["uid"]
    )


def _merge(into: dict[str, Json], changes: Mapping[str, Json | None]) -> set[str]:
    """Apply additions and deletions (None) to a dictionary, and return the changed keys."""
    for key, value in changes.items():
        if value is None:
            into.pop(key, None)
        else:
            into[key] = value
    return set(changes)
