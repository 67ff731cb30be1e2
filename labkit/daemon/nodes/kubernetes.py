"""labkitd's side of the Kubernetes cluster: it manages the control process, nodes and kubelets.

LABKIT_HOME/kube/nodes.json lists the cluster's nodes and exists as long as the cluster does. The
rest of LABKIT_HOME/kube/ is the state of the control process. Most of the upstream control plane's
code is imported on first use, so that it costs a built-in cluster nothing.
"""

from __future__ import annotations

import asyncio
import gc
import json
import socket
import time
from collections.abc import Mapping, Sequence
from functools import partial
from shlex import quote
from typing import TYPE_CHECKING, Any, NamedTuple
from urllib.parse import urlencode

import aiohttp

from labkit.base.errors import Conflict, InvalidParameter, LabkitError, NotFound, Unavailable
from labkit.base.kubeapi.temporary_node import TEMPORARY_LABEL
from labkit.base.lab.paths import LabPaths
from labkit.base.tasks import supervise
from labkit.base.types import JsonDict
from labkit.daemon.controlplane.supervisor import ControlProcess, ControlProcesses
from labkit.daemon.kube.apiserver.credentials import Credentials
from labkit.daemon.kube.controlplane.kubelet_streams import serve_streams
from labkit.daemon.kube.controlplane.pod_connector import EnginePodConnector
from labkit.daemon.kube.kubelet.api_client import HttpsKubeletClient
from labkit.daemon.kube.kubelet.kubelet import Kubelet, KubeletClient
from labkit.daemon.kube.kubelet.pause_image import provide_pause
from labkit.daemon.kube.proxy.port_publisher import PortPublisher
from labkit.daemon.kube.upstream.binaries import Binaries, BinariesRequest, select_binaries
from labkit.daemon.nodes.node import Node
from labkit.daemon.nodes.registry import HOLLOW_MAX, REAL_MAX, Nodes
from labkit.daemon.nodes.upgrade_kubernetes import RECORD_VERSION, upgrade_record
from labkit.daemon.workloads.images import Images, SharedImageCache
from labkit.host.isolation.node_root import NodeMount
from labkit.host.isolation.single_id import shares_single_id

if TYPE_CHECKING:
    from labkit.daemon.docker_host.host import Host
    from labkit.daemon.kube.upstream.kubelet_client import UpstreamKubeletClient
    from labkit.daemon.kube.upstream.startup import UpstreamStartup


NAME = "kube"
_SERVE = "labkit.daemon.kube.controlplane.process:serve"
_SERVE_UPSTREAM = "labkit.daemon.kube.upstream.process:serve"
_CONTROL_PLANE = {"node-role.kubernetes.io/control-plane": ""}
_READY_TIMEOUT_S = 60.0
_HEALTH_TIMEOUT_S = 20.0
_CONTROL_PLANES_MAX = 7
_MAX_CONCURRENT_STARTS = 2
"""The number of containers that start in parallel; more would only wait for a CPU."""


class _KubeletAgent:
    """A node agent that runs a kubelet while its node is up."""

    def __init__(self, cluster: KubernetesManager, labels: Mapping[str, str]) -> None:
        self._cluster = cluster
        self._labels = labels
        self.kubelet: Kubelet | None = None
        self._streams: asyncio.Task[None] | None = None

    async def up(self, node: Node) -> None:
        await self.down()
        self.kubelet = self._cluster.create_kubelet(node, self._labels)
        serve = partial(self._cluster.serve_streams, node)
        self._streams = supervise(f"kubelet {node.name}: streams", serve)
        self.kubelet.open()

    async def down(self) -> None:
        streams, self._streams = self._streams, None
        if streams is not None:
            streams.cancel()
            await asyncio.gather(streams, return_exceptions=True)
        kubelet, self.kubelet = self.kubelet, None
        if kubelet is not None:
            await kubelet.close()
            await self._cluster.entrances.set_node_ports(kubelet.node, "", None, ())


class KubernetesManager:
    """The manager of the lab's single Kubernetes cluster.

    `home` is the lab's default host, whose images all nodes share.
    """

    def __init__(
        self, paths: LabPaths, controls: ControlProcesses, nodes: Nodes, home: Host
    ) -> None:
        self._paths = paths
        self._controls = controls
        self._nodes = nodes
        self._home = home
        self._file = paths.home / NAME / "nodes.json"
        self._lock = asyncio.Lock()
        self._agents: dict[str, _KubeletAgent] = {}
        self._upstream_clients: dict[str, UpstreamKubeletClient] = {}
        self._start_semaphore = asyncio.Semaphore(_MAX_CONCURRENT_STARTS)
        self.entrances = PortPublisher(paths.home / NAME / "ports.json")
        """The Service ports published on this machine."""
        self._shared_images = SharedImageCache(home.images, home.engine, self._other_stores)

    def _other_stores(self) -> list[Any]:
        return [node.host.images for node in self._nodes.all.values() if node.host is not None]

    # -- lifecycle ---------------------------------------------------------------------------------

    async def open(self) -> None:
        """Reattach to the cluster of a previous labkitd, whose control process kept running."""
        if NAME in self._controls.all:
            await self._attach()
            if self._home.namespaces is not None and self._read_record().get("stand_ins"):
                await self.start()

    async def close(self) -> None:
        """Stop the kubelets. Containers that exit from now on are not replaced."""
        agents, self._agents, self._upstream_clients = self._agents, {}, {}
        for name, agent in agents.items():
            node = self._nodes.all.get(name)
            if node is not None:
                await node.remove_agent(agent)
            else:
                await agent.down()

    def _read_record(self) -> JsonDict:
        try:
            stored = upgrade_record(json.loads(self._file.read_text()))
            return {
                **({"upstream": Binaries(*stored["upstream"])} if "upstream" in stored else {}),
                "nodes": [str(name) for name in stored["nodes"]],
                "hollow": int(stored["hollow"]),
                "control_planes": int(stored["control_planes"]),
                # The hollow nodes that took the place of real ones in a hollow lab.
                **({"stand_ins": int(stored["stand_ins"])} if "stand_ins" in stored else {}),
            }
        except FileNotFoundError:
            return {"nodes": [], "hollow": 0, "control_planes": 0}
        except (OSError, ValueError, KeyError, TypeError, AttributeError) as error:
            raise Conflict(f"cannot read {self._file}: {error}") from None

    async def _attach(self) -> None:
        record = self._read_record()
        for number, name in enumerate(record["nodes"]):
            node = self._nodes.all.get(name)
            if node is not None and name not in self._agents:
                labels = _CONTROL_PLANE if number < record["control_planes"] else {}
                agent = self._agents[name] = _KubeletAgent(self, labels)
                await node.add_agent(agent)

    def create_kubelet(self, node: Node, labels: Mapping[str, str]) -> Kubelet:
        """Create a kubelet for a running node."""
        host = node.host
        assert host is not None
        assert host.namespaces is not None
        return Kubelet(
            node.name,
            node.address,
            host.engine,
            Images(host.images, self._shared_images),
            host.namespaces,
            self._paths.host_data(node.name),
            self._kubelet_client(node, host),
            lambda: provide_pause(self._home.images),
            self._resolve_external,
            partial(self.entrances.set_node_ports, node.name, node.address, host.engine.plumbing),
            self._start_semaphore,
            labels,
            self._paths.home / NAME / "volumes",
            has_own_root=node.file_system.is_private,
            has_shared_id=shares_single_id(self._paths),
            # The upstream client reads them itself, because its API server is one of them.
            reads_manifests="upstream" not in self._read_record(),
        )

    async def serve_streams(self, node: Node) -> None:
        """Serve a kubelet's port for the built-in API servers. The upstream client has its own."""
        if "upstream" in self._read_record() or node.host is None:
            return
        connector, credentials = EnginePodConnector(self._paths), Credentials(self._file.parent)
        make_socket = partial(_socket_on, node.host)
        await serve_streams(connector, credentials, node.name, node.address, make_socket)

    def _kubelet_client(self, node: Node, host: Host) -> KubeletClient:
        record, planes = self._read_record(), list(self._control_plane_addresses().items())
        if "upstream" not in record:
            return HttpsKubeletClient(self._control(), node.name, planes, lambda: _socket_on(host))
        from labkit.daemon.kube.upstream.kubelet_client import UpstreamKubeletClient

        client = self._upstream_clients[node.name] = UpstreamKubeletClient(
            self._paths,
            Credentials(self._file.parent),
            planes[0][1],
            node.name,
            node.address,
            # A node from `join` is not recorded; it gets a pod CIDR that no recorded node can have.
            record["nodes"].index(node.name) if node.name in record["nodes"] else REAL_MAX,
            lambda: _socket_on(host),
        )
        return client

    async def _resolve_external(self, query: bytes) -> bytes | None:
        """Resolve an external DNS name through the lab's uplink, or else the machine's resolver."""
        from labkit.host.engine.networks.dns import query_machine_resolvers

        response = await self._home.engine.way_out.resolve(query)
        return response if response is not None else await query_machine_resolvers(query)

    def _control_plane_addresses(self) -> dict[str, str]:
        """Return the addresses of the nodes that run an API server, by node name."""
        record = self._read_record()
        names = record["nodes"][: record["control_planes"]]
        return {name: self._nodes.all[name].address for name in names}

    def _control(self) -> ControlProcess:
        try:
            return self._controls.get(NAME)
        except NotFound:
            raise NotFound(
                "no Kubernetes cluster runs in this lab", hint="labkit kube start"
            ) from None

    # -- operations --------------------------------------------------------------------------------

    async def start(
        self,
        nodes: int = 0,
        hollow: int = 0,
        control_planes: int = 0,
        upstream: BinariesRequest | None = None,
        mounts: Sequence[NodeMount] = (),
    ) -> JsonDict:
        """Create or restart the cluster with at least this many nodes; 0 keeps the current number.

        With `upstream`, a new cluster gets the upstream control plane. Returns the cluster's status
        once all nodes are ready.
        """
        size = _requested_size(
            _ClusterSize(nodes=nodes, hollow=hollow, control_planes=control_planes),
            is_upstream=upstream is not None,
            is_hollow_lab=self._home.namespaces is None,
        )
        async with self._lock:
            stored = await asyncio.to_thread(self._read_record)
            binaries = None
            if upstream is not None or "upstream" in stored:
                _check_upstream_options(stored, size.hollow, control_planes)
                binaries = await self._select_binaries(upstream, stored.get("upstream"))
            record = _grown_record(stored, size)
            names = record["nodes"]
            new_nodes = [name for name in names if name not in self._nodes.all]
            self._nodes.check_capacity(len(new_nodes), hollow=False)
            is_new = not await asyncio.to_thread(self._file.parent.exists)
            startup = None
            await self._nodes.share(names, mounts)  # before stopped nodes start their pods again
            try:
                if binaries is not None:
                    startup = await self._start_upstream(record, binaries, upstream is not None)
                else:
                    grows = stored["control_planes"] == 1 and record["control_planes"] > 1
                    await self._start_components(record, grows=grows)
                await self._nodes.share(new_nodes, mounts)
            except Exception:
                if is_new:
                    await self._remove(new_nodes)
                raise
            await self._attach()
            if startup is not None:
                clients = self._upstream_clients.values()
                await startup.finish(self._control(), lambda: all(c.is_ready for c in clients))
                return await self._wait_for_nodes(names)
            await self._wait_for_api_server()
            await self._control().ask("kubelets", "POST", "/hollow", {"count": record["hollow"]})
            return await self._wait_for_nodes(names)

    async def _start_components(self, record: JsonDict, *, grows: bool) -> None:
        """Start the nodes and the control process that `record` describes, and store it."""
        if record["control_planes"] == 1:
            control_start = asyncio.ensure_future(self._start_control({}))
            try:
                await self._start_nodes(record["nodes"])
            finally:
                # Even if a node fails, the caller's cleanup must not race with this start.
                await asyncio.wait([control_start])
            await control_start
            await asyncio.to_thread(self._save_record, record)
        else:  # the store's members run on these nodes
            await self._start_nodes(record["nodes"])
            if grows and NAME in self._controls.all:
                await self.close()
                await self._controls.end(NAME)
            await asyncio.to_thread(self._save_record, record)
            await self._start_control({"control_planes": self._control_plane_addresses()})

    async def _select_binaries(
        self, request: BinariesRequest | None, current: Binaries | None
    ) -> Binaries:
        binaries = await asyncio.to_thread(select_binaries, request, current)
        if binaries != current and NAME in self._controls.all:
            raise Conflict(
                "cannot change the binaries of a running cluster", hint="labkit kube stop"
            )
        return binaries

    async def _start_upstream(
        self, record: JsonDict, binaries: Binaries, restores: bool
    ) -> UpstreamStartup:
        """Start the nodes and the control process, and put the control plane on the first node."""
        from labkit.daemon.kube.upstream.installation import Installation, program_paths
        from labkit.daemon.kube.upstream.startup import UpstreamStartup

        await self._start_nodes(record["nodes"])
        node = self._nodes.all[record["nodes"][0]]
        programs = await asyncio.to_thread(program_paths, binaries)
        await self._nodes.share([node.name], [NodeMount(path, path, True) for path in programs])
        installation = Installation(self._paths.host_data(node.name), node.name, node.address)
        if NAME in self._controls.all and not installation.exists():  # a new first node
            await self.close()
            await self._controls.end(NAME)
        is_upgrade = binaries != record.get("upstream", binaries)
        startup = UpstreamStartup(installation, binaries, restores=restores or is_upgrade)
        is_running = NAME in self._controls.all
        await startup.prepare(self._file.parent, is_running=is_running, is_upgrade=is_upgrade)
        await asyncio.to_thread(self._save_record, {**record, "upstream": binaries})
        if not is_running:
            await self._attach()  # etcd starts while the control process does
            options = {"node": node.name, "address": node.address}
            await self._controls.start(NAME, _SERVE_UPSTREAM, options)
        return startup

    async def _start_control(self, options: JsonDict) -> None:
        if NAME not in self._controls.all:
            await self._controls.start(NAME, _SERVE, options)

    async def _start_nodes(self, names: list[str]) -> None:
        missing = [name for name in names if name not in self._nodes.all]
        if missing:
            await self._nodes.add(missing)
        for name in names:
            if not self._nodes.all[name].alive:
                await self._nodes.change(name, "start")

    def _save_record(self, record: JsonDict) -> None:
        from labkit.daemon.controlplane.json_file import write_json

        self._file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        write_json(self._file, {"version": RECORD_VERSION, **record})

    async def _wait_for_api_server(self) -> None:
        """Wait until an API server responds. Several servers need a quorum first."""
        deadline = time.monotonic() + _READY_TIMEOUT_S
        while True:
            try:
                await self._control().ask("kubelets", "GET", "/status")
                return
            except Unavailable:
                if time.monotonic() > deadline:
                    raise
            await asyncio.sleep(0.05)

    async def _wait_for_nodes(self, names: list[str]) -> JsonDict:
        """Wait until the kubelets have joined. Raises Unavailable."""
        deadline = time.monotonic() + _READY_TIMEOUT_S
        while True:
            status = await self._status()
            ready = {node["name"] for node in status["nodes"] if node["ready"]}
            if set(names) <= ready:
                return status
            if time.monotonic() > deadline:
                late = ", ".join(sorted(set(names) - ready))
                raise Unavailable(
                    f"not ready after {_READY_TIMEOUT_S:.0f} s: {late}", hint="labkit logs"
                )
            await asyncio.sleep(0.05)

    async def status(self) -> JsonDict:
        """Return the state of the cluster and of its nodes."""
        try:
            return await self._status()
        except Unavailable:
            # A start may be replacing the control process, even if its client was interrupted.
            async with self._lock:
                pass
            return await self._status()

    async def _status(self) -> JsonDict:
        record = await asyncio.to_thread(self._read_record)
        if NAME not in self._controls.all:
            state = "stopped" if self._file.exists() else "absent"
            return {
                "state": state,
                "nodes": [],
                "kubeconfig": "",
                "entrances": [],
                **_node_counts(record),
                **self._upstream_status(record),
            }
        status = await self._control().ask("kubelets", "GET", "/status")
        for node in status["nodes"]:
            lab_node = self._nodes.all.get(node["name"])
            node["docker_socket"] = str(lab_node.socket_path) if lab_node is not None else ""
        return {
            "state": "running",
            "kubeconfig": str(self._paths.kubeconfig),
            "entrances": self.entrances.report(),
            **status,
            **self._upstream_status(record),
        }

    def routes_to(self, pods: Sequence[JsonDict]) -> bool:
        """Return whether these pods' Services lead to them on every running node."""
        kubelets = [agent.kubelet for agent in self._agents.values() if agent.kubelet is not None]
        return all(kubelet.proxy.routes_to(pods) for kubelet in kubelets)

    async def health(self) -> JsonDict:
        """Return `status` with `problems`: what is wrong with the control plane, in sentences.

        It asks the store for a quorum, which takes seconds if there is none.
        """
        if NAME not in self._controls.all:
            return {**await self.status(), "problems": []}
        record = await asyncio.to_thread(self._read_record)
        planes = record["nodes"][: record["control_planes"]]
        down = [
            name
            for name in planes
            if name not in self._nodes.all or self._nodes.all[name].status != "running"
        ]
        problems = []
        if planes and down == planes:
            problems.append(f"no control-plane node runs ({', '.join(down)})")
        try:
            async with asyncio.timeout(_HEALTH_TIMEOUT_S):
                status = await self._status()
                health = await self._control().ask("kubelets", "GET", "/health")
                problems += health["problems"]
        except (LabkitError, TimeoutError) as error:
            problems.append(str(error) or "it does not respond")
            status = {"state": "running", "nodes": [], "kubeconfig": "", "entrances": []}
            status |= _node_counts(record) | self._upstream_status(record)
        return {**status, "problems": problems, "stopped_control_planes": down}

    def _upstream_status(self, record: JsonDict) -> JsonDict:
        if "upstream" not in record:
            return {}
        from labkit.daemon.kube.upstream.installation import kubernetes_dir

        directory = kubernetes_dir(self._paths.host_data(record["nodes"][0]))
        return {"upstream": {"version": record["upstream"].version, "directory": str(directory)}}

    async def objects(self, resource: str) -> list[JsonDict]:
        """Return all objects of a resource (`pods`, `deployments.apps`, …) for exercise checks."""
        response = await self._control().ask("kubelets", "GET", f"/objects/{resource}")
        items: list[JsonDict] = response["items"]
        return items

    def probe_failures(self) -> JsonDict:
        """Return the probes whose latest run has failed, by the UID of each pod on a kubelet."""
        failures: JsonDict = {}
        for agent in self._agents.values():
            if agent.kubelet is not None:
                failures |= agent.kubelet.probe_failures()
        return failures

    async def delete_object(self, key: str) -> None:
        """Delete an API object such as `pods/default/web`, if it exists."""
        await self._control().ask("kubelets", "POST", "/delete", {"key": key})

    async def request(self, method: str, path: str, body: Any, content_type: str) -> JsonDict:
        """Send a request to the built-in API server, and return the status `code` and `body`."""
        control, headers = self._control(), {"Content-Type": content_type}
        if self._upstream_clients:
            raise Conflict("this needs the built-in control plane, but the upstream one runs")
        try:
            async with (
                asyncio.timeout(_HEALTH_TIMEOUT_S),
                control.session("api").request(method, path, json=body, headers=headers) as reply,
            ):
                return {"code": reply.status, "body": await reply.json()}
        except (aiohttp.ClientError, TimeoutError, ValueError) as error:
            raise Unavailable(f"the API server sent no JSON for {path}: {error}") from None

    async def join(self, name: str) -> None:
        """Run a kubelet on a lab node until that is removed, and wait until the node is ready.

        The node is cordoned and not recorded: it does not return when the cluster restarts.
        """
        async with self._lock:
            self._control()
            node = self._nodes.get(name)
            if node.host is None or node.host.namespaces is None:
                raise Conflict(f"cannot join {name} to the cluster: it is hollow or not running")
            if self._agents.get(name) in node.agents:
                raise Conflict(f"cannot join {name} to the cluster: it is already a member")
            agent = self._agents[name] = _KubeletAgent(self, {TEMPORARY_LABEL: ""})
            await node.add_agent(agent)
            await self._wait_for_nodes([name])

    async def explain_scheduling(self, name: str, namespace: str) -> JsonDict:
        """Return the scheduler's evaluation of each node for a pod. Raises NotFound."""
        query = urlencode({"name": name, "namespace": namespace})
        verdicts: JsonDict | None = await self._control().ask(
            "kubelets", "GET", f"/considered?{query}"
        )
        if verdicts is None:
            message = f'pods "{name}" not found' if name else "this cluster has no pods yet"
            raise NotFound(message, hint="%kubectl get pods -A lists them")
        return verdicts

    async def workload_history(self, word: str, namespace: str, key: str, after: int) -> JsonDict:
        """Return a workload's change history and the kubelets' actions on its pods.

        Raises NotFound.
        """
        query = urlencode({"word": word, "namespace": namespace, "key": key, "after": after})
        history: JsonDict | None = await self._control().ask("kubelets", "GET", f"/past?{query}")
        if history is None:
            message = f"no workload '{word}'" if word else "no workload yet"
            raise NotFound(message, hint="kubectl create deployment web --image nginx")
        pods = {change["uid"] for change in history["changes"] if change["key"].startswith("pods/")}
        kubelets = [agent.kubelet for agent in self._agents.values() if agent.kubelet is not None]
        actions = {
            uid: [row for kubelet in kubelets for row in kubelet.actions_for(uid)] for uid in pods
        }
        return {
            **history,
            "deeds": {uid: pod_actions for uid, pod_actions in actions.items() if pod_actions},
        }

    async def stop(self) -> None:
        """Stop the pods and the control process. The stored state is kept for the next start."""
        async with self._lock:
            self._control()
            await self.close()
            await self._controls.end(NAME)
            names = [name for name in self._read_record()["nodes"] if name in self._nodes.all]
            # In parallel: each node may have containers that use their full grace period.
            await asyncio.gather(*(self._nodes.all[name].stop() for name in names))
            for name in names:
                await self._nodes.change(name, "stop")
        # A stopped node leaves reference cycles that are old, so Python would collect them only
        # after dozens of restarts, and the heap would keep the size that it had reached by then.
        gc.collect()

    async def delete(self) -> None:
        """Remove the cluster, its stored state and its nodes."""
        async with self._lock:
            record = await asyncio.to_thread(self._read_record)
            if not record["nodes"] and NAME not in self._controls.all:
                raise NotFound("this lab has no Kubernetes cluster", hint="labkit kube start")
            await self._remove(record["nodes"])

    async def _remove(self, node_names: list[str]) -> None:
        """Remove the control process, these nodes and the cluster's stored state."""
        await self.close()
        await self._controls.remove(NAME)
        await self._nodes.remove([name for name in node_names if name in self._nodes.all])
        await asyncio.to_thread(_remove_state, self._paths)

    async def load(self, image: str) -> list[str]:
        """Load an image of the default host onto every node, and return the nodes' names."""
        if self._home.images.find_id(image) is None:
            pull = f"docker pull {quote(image)}"
            raise NotFound(f"No such image: {image}", hint=f"{pull}, or docker build")
        nodes = [self._nodes.all[name] for name in self._read_record()["nodes"]]
        if not nodes:
            self._control()
        for node in nodes:
            if node.host is not None:
                await Images(node.host.images, self._shared_images).find(image)
        return [node.name for node in nodes if node.host is not None]


class _ClusterSize(NamedTuple):
    """The least numbers of nodes that a start asks for."""

    nodes: int
    hollow: int
    control_planes: int
    stand_ins: int | None = None
    """Only in a hollow lab: how many of the hollow nodes take the place of real ones."""


def _requested_size(size: _ClusterSize, *, is_upstream: bool, is_hollow_lab: bool) -> _ClusterSize:
    """Return the size to start in this kind of lab. Raises InvalidParameter."""
    if (fewest := min(size.nodes, size.hollow)) < 0:
        raise InvalidParameter(f"invalid number of nodes: {fewest}", hint="--nodes 3")
    if not 0 <= size.control_planes <= _CONTROL_PLANES_MAX:
        raise InvalidParameter(
            f"a cluster has 1 to {_CONTROL_PLANES_MAX} control-plane nodes, not "
            f"{size.control_planes}",
            hint="use 3 or 5: an even number tolerates no more failures than one fewer",
        )
    if is_hollow_lab and (size.control_planes > 1 or is_upstream):
        planes = (
            "several control planes" if size.control_planes > 1 else "the upstream control plane"
        )
        raise InvalidParameter(
            f"cannot start {planes}: a lab without containers has no real nodes",
            hint="`labkit doctor` shows what real nodes need",
        )
    if is_hollow_lab:  # nothing runs in it, nor on its nodes
        stand_ins = min(max(size.nodes, 0 if size.hollow else 1), REAL_MAX)
        size = size._replace(nodes=0, hollow=max(size.nodes, size.hollow, 1), stand_ins=stand_ins)
    if size.nodes > REAL_MAX or size.hollow > HOLLOW_MAX:
        raise InvalidParameter(
            f"cannot start {size.nodes if size.nodes > REAL_MAX else size.hollow} nodes: a lab has "
            f"at most {REAL_MAX} real nodes and {HOLLOW_MAX} hollow ones",
            hint="labkit kube start --nodes 3 --hollow 100",
        )
    return size


def _grown_record(stored: JsonDict, size: _ClusterSize) -> JsonDict:
    """Return a cluster's record with at least the nodes of `size`. Raises Conflict."""
    record, nodes = dict(stored), size.nodes
    if size.stand_ins is not None:
        record["stand_ins"] = max(size.stand_ins, record.get("stand_ins", 0))
    else:  # otherwise pods would be scheduled to nodes that run nothing
        stand_ins = record.pop("stand_ins", 0)
        nodes, record["hollow"] = max(nodes, stand_ins), record["hollow"] - stand_ins
    plane_count = size.control_planes or record["control_planes"] or 1
    if record["control_planes"] not in (0, 1, plane_count):
        raise Conflict(
            f"this cluster has {record['control_planes']} control-plane nodes, and that "
            "cannot be changed: only a single control plane can grow to several",
            hint=f"labkit kube delete; labkit kube start --control-planes {plane_count}",
        )
    min_nodes = plane_count if plane_count > 1 or not size.hollow else 0
    node_count = max(nodes, len(record["nodes"]), min_nodes)
    return record | {
        "nodes": [f"{NAME}-{number + 1}" for number in range(node_count)],
        "hollow": max(size.hollow, record["hollow"]),
        "control_planes": plane_count,
    }


def _check_upstream_options(record: JsonDict, hollow: int, control_planes: int) -> None:
    """Raise an error for what the upstream control plane cannot do."""
    if record["control_planes"] and "upstream" not in record:
        raise Conflict(
            "this cluster has the built-in control plane, and that cannot be changed",
            hint="labkit kube delete; labkit kube start --upstream",
        )
    if hollow or control_planes > 1:
        option = "--hollow" if hollow else "--control-planes"
        raise InvalidParameter(
            f"cannot use {option} with the upstream control plane: it runs on one node and "
            "manages only real nodes",
            hint=f"use a cluster with the built-in control plane for {option}",
        )


def _socket_on(host: Host) -> socket.socket:
    from labkit.host.network.namespaces import NamespaceWorker

    assert host.namespaces is not None
    return NamespaceWorker.run_nowait(
        host.namespaces.net, lambda: socket.socket(socket.AF_INET, socket.SOCK_STREAM)
    )


def _node_counts(record: JsonDict) -> JsonDict:
    return {"wanted": len(record["nodes"]), "hollow": record["hollow"]}


def _remove_state(paths: LabPaths) -> None:
    import shutil

    shutil.rmtree(paths.home / NAME, ignore_errors=True)
