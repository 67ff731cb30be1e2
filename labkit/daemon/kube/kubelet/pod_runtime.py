"""The pod runtime of one node: performs PodLifecycle's actions on the node's engine.

This corresponds to the kubelet's kuberuntime manager. Each container is labelled with its pod and
its cluster. A kubelet uses the labels to recover the containers of a previous kubelet, and touches
no others.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from typing import TYPE_CHECKING, Any

from labkit.base.dockerapi.mount_rows import POD_MOUNT_LABEL
from labkit.base.errors import LabkitError, NotFound
from labkit.base.kubeapi.pods import NOT_IMPLEMENTED
from labkit.base.kubeapi.timestamps import seconds_of
from labkit.base.types import Json
from labkit.cluster.control.executor import ObservedContainer
from labkit.cluster.kube.apiserver.unimplemented import unenforceable_on_node, unimplemented_on_node
from labkit.cluster.kube.kubelet import actions
from labkit.cluster.kube.kubelet.actions import (
    ActionFailure,
    ContainerExit,
    NetworkLost,
    RecoveredContainer,
    RecoveredPod,
    SandboxStatus,
)
from labkit.cluster.kube.kubelet.allocation import lack_of_room, with_allocation
from labkit.cluster.kube.kubelet.environment import command_line, environment
from labkit.cluster.kube.kubelet.volume_files import mount_sources
from labkit.daemon.kube.kubelet import container_config
from labkit.daemon.kube.kubelet.action_log import ActionLog
from labkit.daemon.kube.kubelet.images import PodImages
from labkit.daemon.kube.kubelet.mounts import PodMounts
from labkit.daemon.kube.kubelet.node_context import NodeContext
from labkit.daemon.kube.kubelet.node_paths import NodePaths
from labkit.daemon.kube.kubelet.pod_cgroups import PodCgroups
from labkit.daemon.kube.kubelet.probes import HandlerRunner, remaining_grace_s
from labkit.daemon.kube.kubelet.sandboxes import PodSandboxes
from labkit.daemon.kube.kubelet.volumes import Volumes
from labkit.daemon.workloads.containers import Containers
from labkit.daemon.workloads.images import Images
from labkit.daemon.workloads.memory_reserve import InsufficientMemory
from labkit.host.network.pod_network import POD_ADDRESS

if TYPE_CHECKING:
    from labkit.host.engine.engine import Engine


_LOG = logging.getLogger("labkit.kubelet")

# The limits in "Determine the Reason for Pod Failure" at kubernetes.io.
_TERMINATION_MESSAGE_MAX = 4096
_TAIL_BYTES = 2048
_TAIL_LINES = 80


class PodRuntime:
    """The executor of pod actions. `pod_of` returns a pod by its uid, and `active_pods` those
    that take room on the node; both with the resources that are allocated to them.
    """

    def __init__(
        self,
        place: NodeContext,
        engine: Engine,
        containers: Containers,
        images: Images,
        volumes: Volumes,
        provide_pause: Callable[[], None],
        pod_of: Callable[[str], Json],
        tell: Callable[[Json, actions.RecordEvent], None],
        bury: Callable[[Json], Awaitable[None]],
        token_for: Callable[[Json, str], Awaitable[str]],
        active_pods: Callable[[], Iterable[Json]] = tuple,
        node_paths: NodePaths | None = None,
    ) -> None:
        self._node_paths = node_paths
        self._active_pods = active_pods
        self._cgroups = PodCgroups(engine)
        self._can_remap_users = engine.ports.probe.mode == "rootful"
        self._resize_lock = asyncio.Lock()
        self._node = place
        self._engine = engine
        self._containers = containers
        self._images = PodImages(engine, images, place)
        self._volumes = volumes
        self._pod_of = pod_of
        self._record_event = tell
        self._confirm_deletion = bury
        self._handlers = HandlerRunner(engine, place)
        self._label = f"{container_config.CLUSTER_LABEL}={place.cluster}"
        self._sandboxes = PodSandboxes(
            place, containers, self._images, provide_pause, self._cgroups, self._can_remap_users
        )
        self._mounts = PodMounts(
            place, volumes, self._sandboxes.runtime_info, token_for, self._images
        )
        self._stopping: set[str] = set()
        self.action_log = ActionLog()

    def address_of(self, uid: str) -> str:
        """Return a pod's IP address, or "" if it has no sandbox."""
        return self._sandboxes.address_of(uid)

    def has_volumes(self, uid: str) -> bool:
        """Return whether a pod's volumes are set up, or are being set up from possibly stale
        objects.
        """
        return self._mounts.has_volumes(uid)

    async def mount(self, pod: Json) -> None:
        """Create a pod's volumes, and update those that are built from API objects."""
        await self._mounts.mount(pod)

    # -- observed state ----------------------------------------------------------------------------

    async def recover(self) -> dict[str, RecoveredPod]:
        """Return the sandboxes and containers that a previous kubelet left, by pod uid."""
        by_pod: dict[str, list[Json]] = {}
        for container in await self._containers.find(self._label):
            with contextlib.suppress(NotFound):
                inspected = await self._engine.containers.inspect(container.id)
                state = inspected["State"]
                if state["Status"] == "created" and not state["Error"]:
                    # That kubelet died before it started it. Its exit code of 0 is no success.
                    await self._containers.remove(container.id)
                    continue
                uid = container.labels.get("io.kubernetes.pod.uid", "")
                by_pod.setdefault(uid, []).append(inspected)
        for uid, items in list(by_pod.items()):
            name = items[0]["Config"]["Labels"]["io.kubernetes.container.name"]
            if name == "POD" and len(items) == 1 and items[0]["State"]["Running"]:
                # Only a container in it would prove that the sandbox got its network.
                await self._containers.remove(items[0]["Id"])
                by_pod[uid] = []
        return {uid: self._recover_pod(uid, items) for uid, items in by_pod.items()}

    def _recover_pod(self, uid: str, items: list[Json]) -> RecoveredPod:
        network, containers = None, []
        for item in items:
            labels = item["Config"]["Labels"]
            name = labels["io.kubernetes.container.name"]
            if name == "POD":
                address = labels.get(POD_ADDRESS, "")
                if item["State"]["Running"]:
                    network = self._sandboxes.by_uid[uid] = SandboxStatus(item["Id"], address)
                    self._node.uid_by_address[address] = uid
                self._node.addresses.take(address)
                continue
            running = item["State"]["Running"]
            attempt = int(labels.get(container_config.ATTEMPT, 0))
            started = seconds_of(item["State"]["StartedAt"])
            end = None if running else _exit(item, name, attempt)
            containers.append(RecoveredContainer(name, attempt, item["Id"], started, end))
        return RecoveredPod(network, tuple(containers))

    async def watch(self) -> AsyncIterator[tuple[str, Any]]:
        """Subscribe to unexpected exits, and return an iterator of (pod uid, ContainerExit or
        NetworkLost).
        """
        return self._exits(await self._containers.watch(self._label))

    async def _exits(
        self, changes: AsyncIterator[ObservedContainer]
    ) -> AsyncIterator[tuple[str, Any]]:
        async for container in changes:
            uid = container.labels.get("io.kubernetes.pod.uid", "")
            name = container.labels.get("io.kubernetes.container.name", "")
            if container.is_live or not name:
                continue
            if name == "POD":
                sandbox = self._sandboxes.by_uid.get(uid)
                if sandbox is not None and sandbox.id == container.id:
                    del self._sandboxes.by_uid[uid]
                    yield uid, NetworkLost()
                continue
            yield (
                uid,
                await self._inspect_exit(
                    container.id, name, int(container.labels.get(container_config.ATTEMPT, 0))
                ),
            )

    async def _inspect_exit(self, reference: str, container: str, attempt: int) -> ContainerExit:
        try:
            inspected = await self._engine.containers.inspect(reference)
        except NotFound:  # it was removed by hand
            # 128 + SIGKILL, which is what the kubelet reports for a container that has vanished.
            return ContainerExit(container, attempt, 137, time.time())
        end = _exit(inspected, container, attempt)
        uid = inspected["Config"]["Labels"].get("io.kubernetes.pod.uid", "")
        try:
            return end._replace(message=await self._termination_message(uid, inspected, end))
        except (LabkitError, OSError) as error:  # report the exit without a message
            _LOG.warning("cannot read the termination message of %s: %s", reference, error)
            return end

    async def _termination_message(self, uid: str, inspected: Json, end: ContainerExit) -> str:
        name = f"{end.container}.{end.attempt}"
        text = await asyncio.to_thread(
            self._volumes.read_own_file, uid, name, _TERMINATION_MESSAGE_MAX
        )
        policy = inspected["Config"]["Labels"].get(container_config.TERMINATION_MESSAGE_POLICY)
        if text or not end.code or policy != "FallbackToLogsOnError":
            return text
        return await self._tail(inspected["Id"])

    async def _tail(self, reference: str) -> str:
        from labkit.cluster.control.executor import Logs

        lines = await self._containers.logs(reference, Logs(tail=_TAIL_LINES))
        text = b""
        while (line := await lines.read()) is not None:
            text += line[1]
        return text[-_TAIL_BYTES:].decode("utf-8", "replace")

    # -- actions -----------------------------------------------------------------------------------

    async def perform(self, uid: str, action: Any) -> Any:
        """Perform an action and return its result or an ActionFailure. Raises LabkitError."""
        began = time.time()
        try:
            return await self._perform(uid, action)
        finally:
            self.action_log.add(uid, action, began)

    async def _perform(self, uid: str, action: Any) -> Any:
        match action:
            case actions.RecordEvent():
                self._record_event(self._pod_of(uid), action)
            case actions.MountVolumes():
                await self.mount(self._pod_of(uid))
                await self._apply_fs_group(self._pod_of(uid))
                self._report_unimplemented(self._pod_of(uid))
            case actions.RunSandbox(attempt):
                return await self._sandboxes.make(uid, self._pod_of(uid), attempt)
            case actions.ResizePod():
                return await self._resize(uid, action)
            case actions.StopSandbox():
                await self._sandboxes.end(uid)
            case actions.RemovePod():
                await self._remove_pod(uid)
            case actions.ConfirmDeletion():
                await self._confirm_deletion(self._pod_of(uid))
            case _:
                return await self._perform_on_container(uid, action)
        return None

    async def _perform_on_container(self, uid: str, action: Any) -> Any:
        match action:
            case actions.InspectImage(_, image):
                return await self._images.inspect_if_present(image)
            case actions.PullImage(_, image):
                return await self._images.pull(self._pod_of(uid), image)
            case actions.CreateContainer(container, attempt):
                return await self._create(uid, self._pod_of(uid), container, attempt)
            case actions.StartContainer(_, _, reference):
                return await self._start(reference)
            case actions.RunPostStartHook(container, _):
                return await self._run_post_start_hook(uid, container)
            case actions.RunProbe(container, _, kind):
                return await self._probe(uid, container, kind)
            case actions.StopContainer():
                return await self._stop(uid, action)
            case actions.RemoveContainers(ids):
                await self._remove_containers(ids)
        return None

    async def _remove_containers(self, ids: Iterable[str]) -> None:
        for container_id in ids:
            await self._containers.remove(container_id)
            if self._node_paths is not None:
                await asyncio.to_thread(self._node_paths.unlink_log, container_id)

    async def _remove_pod(self, uid: str) -> None:
        await self._sandboxes.remove_all(uid)
        await self._mounts.remove(uid)
        if self._node_paths is not None:
            await asyncio.to_thread(self._node_paths.unlink_pod_logs, uid)

    async def _apply_fs_group(self, pod: Json) -> None:
        for note in await self._mounts.apply_fs_group(pod):
            self._record_event(pod, actions.RecordEvent("FSGroupNotApplied", note, True))

    def _report_unimplemented(self, pod: Json) -> None:
        """Record an event for each field of a pod that has no effect on this node."""
        reason = "this lab's kubelet does not implement it, so you can leave it out"
        messages = [f"{path} has no effect: {reason}" for path in unimplemented_on_node(pod)]
        if pod["spec"].get("hostUsers") is False and not self._can_remap_users:
            messages.append(
                "spec.hostUsers has no effect: in a rootless lab all pods share one user namespace"
            )
        messages += self._cgroups.warnings_for(pod)
        for message in messages:
            self._record_event(pod, actions.RecordEvent(NOT_IMPLEMENTED, message, True))

    async def _resize(self, uid: str, action: actions.ResizePod) -> ActionFailure | None:
        async with self._resize_lock:  # or two pods could take the same room
            current = self._pod_of(uid)
            desired = with_allocation(current, action.allocation)
            others = [pod for pod in self._active_pods() if pod["metadata"]["uid"] != uid]
            if failure := lack_of_room(desired, current, others, self._node.allocatable):
                return failure
            if container_config.cgroup_parent(desired) != container_config.cgroup_parent(current):
                message = "this lab cannot add pod-level resources to a running pod: recreate it"
                return ActionFailure("Infeasible", message)
            await self._cgroups.resize(desired, action.container_ids)
            return None

    # -- containers --------------------------------------------------

    async def _create(self, uid: str, pod: Json, name: str, attempt: int) -> str | ActionFailure:
        container = container_config.container_of(pod, name)
        is_ephemeral = container in (pod["spec"].get("ephemeralContainers") or ())
        # The upstream API server accepts these rules, and a stored pod may have them.
        for path, way_on in unenforceable_on_node(pod):
            if is_ephemeral or not path.startswith("spec.ephemeralContainers"):
                message = f"{path} would have no effect in this lab; {way_on}"
                return ActionFailure("CreateContainerConfigError", message)
        try:
            if is_ephemeral and container.get("volumeMounts"):  # it may be a volume's first user
                await self.mount(pod)
            env, skipped = environment(
                pod,
                container,
                self._node.lookup(pod),
                self._sandboxes.runtime_info(pod),
                self._node.variables(pod),
            )
            user = await self._images.run_as(pod, container)
            binds = await asyncio.to_thread(self._mounts.binds, pod, container, attempt, env)
            mounts = await asyncio.to_thread(self._mounts.sub_path_mounts, pod, container, env)
            profile = await asyncio.to_thread(self._seccomp_profile, pod, container)
            notes = self._mounts.unshared_notes(pod, container)
        except LabkitError as error:
            return ActionFailure("CreateContainerConfigError", error.message)
        for note in notes:
            self._record_event(pod, actions.RecordEvent("HostPathNotShared", note, True, name))
        if skipped:
            message = f"Keys [{', '.join(skipped)}] were skipped since they are considered invalid"
            self._record_event(
                pod, actions.RecordEvent("InvalidEnvironmentVariableNames", message, True, name)
            )
        command, args = command_line(container, env)
        body = container_config.container_body(
            pod,
            container,
            labels=container_config.labels_of(pod, name, attempt, self._node.cluster)
            | {
                container_config.TERMINATION_MESSAGE_POLICY: container.get(
                    "terminationMessagePolicy"
                )
                or "File"
            },
            sandbox=self._sandboxes.by_uid[uid].id,
            environment=env,
            command=command,
            args=args,
            binds=binds,
            user=user,
            node=self._node.node,
            names=self._node.names,
        )
        body["HostConfig"]["Mounts"] = mounts
        for path, source in mount_sources(pod, container).items():
            body["Labels"][POD_MOUNT_LABEL + path] = source
        body["HostConfig"]["SecurityOpt"] += [f"seccomp={profile}"] if profile else []
        body["HostConfig"]["UsernsMode"] = self._sandboxes.userns_mode(pod, self.address_of(uid))
        try:
            if target := container.get("targetContainerName"):  # `kubectl debug --target`
                body["HostConfig"]["PidMode"] = (
                    f"container:{await self._running_container_id(uid, target)}"
                )
            container_name = container_config.container_name(pod, name, attempt)
            # The environment may hold the values of Secrets.
            container_id = await self._containers.make(container_name, body, is_confidential=True)
        except InsufficientMemory as error:
            return ActionFailure(actions.INSUFFICIENT_MEMORY, error.message)
        except LabkitError as error:
            return ActionFailure(
                "CreateContainerError", f"Error response from daemon: {error.message}"
            )
        if self._node_paths is not None:
            await asyncio.to_thread(self._node_paths.link_log, pod, name, attempt, container_id)
        return container_id

    def _seccomp_profile(self, pod: Json, container: Json) -> str:
        """Return the text of a container's Localhost profile, or "". Raises InvalidParameter."""
        profile = container_config.security_setting(pod, container, "seccompProfile") or {}
        is_privileged = (container.get("securityContext") or {}).get("privileged")
        if profile.get("type") != "Localhost" or is_privileged:
            return ""
        return self._volumes.seccomp_profile(profile["localhostProfile"])

    async def _start(self, reference: str) -> ActionFailure | None:
        try:
            await self._containers.start(reference)
        except InsufficientMemory as error:
            return ActionFailure(actions.INSUFFICIENT_MEMORY, error.message)
        except LabkitError as error:
            return ActionFailure("RunContainerError", f"failed to start container: {error.message}")
        return None

    # -- hooks, probes and termination -------------------------------------------------------------

    async def _running_container_id(self, uid: str, container: str) -> str:
        """Return the id of a container's running instance. Raises NotFound."""
        for candidate in await self._sandboxes.containers_of(uid):
            if (
                candidate.labels.get("io.kubernetes.container.name") == container
                and candidate.is_live
            ):
                return candidate.id
        raise NotFound(f"container {container} is not running")

    async def _run_post_start_hook(self, uid: str, name: str) -> ActionFailure | None:
        container = container_config.container_of(self._pod_of(uid), name)
        hook = container["lifecycle"]["postStart"]
        failure = await self._handlers.run(
            hook,
            container,
            await self._running_container_id(uid, name),
            self._sandboxes.by_uid[uid].address,
            None,
        )
        return ActionFailure("PostStartHookError", failure) if failure else None

    async def _probe(self, uid: str, name: str, kind: str) -> str:
        container = container_config.container_of(self._pod_of(uid), name)
        probe = container[f"{kind}Probe"]

        def warn(output: str) -> None:
            message = f"{kind.capitalize()} probe warning: {output}"
            event = actions.RecordEvent("ProbeWarning", message, True, name)
            self._record_event(self._pod_of(uid), event)

        return await self._handlers.run(
            probe,
            container,
            await self._running_container_id(uid, name),
            self._sandboxes.by_uid[uid].address,
            float(probe.get("timeoutSeconds") or 1),
            is_probe=True,
            warn=warn,
        )

    async def _stop(self, uid: str, action: actions.StopContainer) -> ContainerExit:
        """Stop a container. The preStop hook and the signal share one grace period.

        A repeated stop, with a shorter grace period, does not run the hook again.
        """
        pod, grace_s = self._pod_of(uid), action.grace_s
        hook = None
        container: Json = {}
        is_first = action.id not in self._stopping
        self._stopping.add(action.id)
        if pod and is_first:
            container = container_config.container_of(pod, action.container)
            hook = (container.get("lifecycle") or {}).get("preStop")
        if hook and grace_s > 0 and uid in self._sandboxes.by_uid:
            since = time.monotonic()
            try:
                failure = await self._handlers.run(
                    hook, container, action.id, self._sandboxes.by_uid[uid].address, grace_s
                )
            except LabkitError as error:
                failure = error.message
            if failure:
                message = f"PreStopHook failed: {failure}"
                self._record_event(
                    pod, actions.RecordEvent("FailedPreStopHook", message, True, action.container)
                )
            grace_s = remaining_grace_s(grace_s, since)
        await self._containers.stop(action.id, round(grace_s))
        self._stopping.discard(action.id)
        return await self._inspect_exit(action.id, action.container, action.attempt)


def _exit(inspected: Json, container: str, attempt: int) -> ContainerExit:
    state = inspected["State"]
    finished_at = seconds_of(state["FinishedAt"], time.time())
    return ContainerExit(
        container, attempt, state["ExitCode"], finished_at, bool(state["OOMKilled"])
    )
