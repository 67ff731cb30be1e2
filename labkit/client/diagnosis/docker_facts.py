"""The containers, networks and Swarm services of a set of engines, read from the API's JSON."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from functools import cached_property
from typing import NamedTuple

from labkit.base.dockerapi.task_states import (
    state_of,
)
from labkit.base.types import Json
from labkit.client.diagnosis.findings import Subject
from labkit.client.diagnosis.hops import Nodes, Server
from labkit.client.diagnosis.mentions import variables_of
from labkit.client.diagnosis.model import Observer, Outbound, Sockets
from labkit.client.targets.selection import DEFAULT_NODE

PROJECT, COMPOSE_SERVICE = "com.docker.compose.project", "com.docker.compose.service"
STACK, SWARM_SERVICE = "com.docker.stack.namespace", "com.docker.swarm.service.name"
WITHOUT_DNS = frozenset({"bridge", "host", "none", "ingress", "docker_gwbridge"})


class Binding(NamedTuple):
    """A published port. `host_port` is 0 if the engine has not chosen it yet."""

    host_ip: str
    host_port: int
    port: int
    protocol: str


class Definition(NamedTuple):
    """A service in a Compose file."""

    name: str
    file: str
    has_profile: bool


def docker_command(node: str) -> str:
    """Return the start of a command for a node's engine."""
    return "docker" if node == DEFAULT_NODE else f"docker --context {node}"


@dataclass(frozen=True, eq=False)
class Container:
    """A container's inspect document, and the node whose engine has it."""

    details: Json
    node: str = DEFAULT_NODE

    @property
    def id(self) -> str:
        return str(self.details.get("Id", ""))

    @property
    def key(self) -> str:
        return f"container/{self.id}"

    @property
    def config(self) -> Json:
        config: Json = self.details["Config"]
        return config

    @cached_property
    def variables(self) -> dict[str, str]:
        return variables_of(self.config.get("Env"))

    @property
    def name(self) -> str:
        return str(self.details.get("Name", "")).lstrip("/") or "this container"

    @property
    def title(self) -> str:
        """The name, without the ID that follows a task's name."""
        return self.name.rpartition(".")[0] if self.label(SWARM_SERVICE) else self.name

    @property
    def subject(self) -> Subject:
        """What its findings are about: the container, or else its Pod."""
        if pod := self.label("io.kubernetes.pod.name"):
            return Subject("Pod", pod, self.label("io.kubernetes.pod.namespace"))
        return Subject("container", self.title)

    @property
    def argv(self) -> list[str]:
        return [*(self.config.get("Entrypoint") or ()), *(self.config.get("Cmd") or ())]

    @property
    def state(self) -> str:
        return str(self.details.get("State", {}).get("Status", "removed"))

    @property
    def condition(self) -> str:
        """The state, as the predicate of a sentence."""
        if self.state == "exited":
            return f"is not running: it exited with code {self.details['State']['ExitCode']}"
        if self.state == "restarting":
            return f"is restarting: it exited with code {self.details['State']['ExitCode']}"
        return "was created, but never started" if self.state == "created" else f"is {self.state}"

    @property
    def is_live(self) -> bool:
        return self.state in ("running", "paused")

    @property
    def docker(self) -> str:
        """The start of a command for this container's engine."""
        return docker_command(self.node)

    @property
    def endpoints(self) -> Mapping[str, Json]:
        return self.details["NetworkSettings"].get("Networks") or {}

    @cached_property
    def bindings(self) -> list[Binding]:
        """The ports that it publishes, or is configured to."""
        ports = dict(self.details.get("HostConfig", {}).get("PortBindings") or {})
        actual = self.details["NetworkSettings"].get("Ports") or {}
        ports |= {spec: entries for spec, entries in actual.items() if entries}
        bindings = []
        for spec, entries in ports.items():
            port, _, protocol = spec.partition("/")
            for entry in entries or ():
                text, address = entry.get("HostPort") or "", entry.get("HostIp") or ""
                number = int(text) if text.isdecimal() else 0
                bindings.append(Binding(address, number, int(port), protocol or "tcp"))
        return bindings

    def label(self, name: str) -> str:
        return str((self.details["Config"].get("Labels") or {}).get(name, ""))

    def addresses(self, network: str = "") -> list[str]:
        """Return its addresses on one network, or on all."""
        addresses = []
        for name, endpoint in self.endpoints.items():
            if network in ("", name):
                addresses += [endpoint.get("IPAddress"), endpoint.get("GlobalIPv6Address")]
        return [address for address in addresses if address]

    def names_on(self, network: str) -> set[str]:
        """Return its DNS names on a network, also in the form NAME.NETWORK."""
        endpoint = self.endpoints[network]
        names = [self.name, *(endpoint.get("Aliases") or ()), *(endpoint.get("DNSNames") or ())]
        return {form.lower() for name in names for form in (name, f"{name}.{network}")}

    @cached_property
    def names(self) -> set[str]:
        """Every name by which a user may mean it."""
        names = {self.name.lower(), self.label(COMPOSE_SERVICE).lower()} - {""}
        return names.union(*map(self.names_on, self.endpoints))


class Service(NamedTuple):
    """A Swarm service with its tasks. `aliases` and `virtual_ips` are by network name."""

    details: Json
    tasks: Sequence[Json]
    aliases: Mapping[str, Sequence[str]]
    virtual_ips: Mapping[str, str]

    @property
    def name(self) -> str:
        return str(self.details["Spec"]["Name"])

    @property
    def key(self) -> str:
        return f"swarm/{self.name}"

    @property
    def subject(self) -> Subject:
        return Subject("service", self.name)

    @property
    def stack(self) -> str:
        return str((self.details["Spec"].get("Labels") or {}).get(STACK, ""))

    @property
    def short_name(self) -> str:
        return self.name.removeprefix(f"{self.stack}_")

    @property
    def running_tasks(self) -> list[Json]:
        return [task for task in self.tasks if state_of(task) == "running"]

    @property
    def ports(self) -> Sequence[Json]:
        return self.details.get("Endpoint", {}).get("Ports") or ()

    def names_on(self, network: str) -> set[str]:
        names = [self.name, *self.aliases.get(network, ())]
        forms = [(name, f"tasks.{name}", f"{name}.{network}") for name in names]
        return {form.lower() for group in forms for form in group}

    @property
    def names(self) -> set[str]:
        return self.names_on("").union(*map(self.names_on, self.aliases))


def services_of(
    services: Sequence[Json], tasks: Sequence[Json], networks: Sequence[Json]
) -> list[Service]:
    """Join a manager's lists of services, tasks and networks."""
    names = {network["Id"]: network["Name"] for network in networks}
    tasks_by_service: dict[str, list[Json]] = {}
    for task in sorted(tasks, key=lambda task: task["CreatedAt"], reverse=True):
        tasks_by_service.setdefault(task.get("ServiceID", ""), []).append(task)
    result = []
    for service in services:
        spec, aliases, addresses = service["Spec"], {}, {}
        for entry in spec["TaskTemplate"].get("Networks") or spec.get("Networks") or ():
            aliases[names.get(entry["Target"], entry["Target"])] = entry.get("Aliases") or ()
        for entry in service.get("Endpoint", {}).get("VirtualIPs") or ():
            addresses[names.get(entry["NetworkID"], "")] = entry.get("Addr", "").partition("/")[0]
        result.append(Service(service, tasks_by_service.get(service["ID"], ()), aliases, addresses))
    return result


@dataclass
class Engines:
    """The facts for a walk through Docker and Swarm. `networks` is by node and name."""

    containers: Sequence[Container] = ()
    networks: Mapping[tuple[str, str], Json] = field(default_factory=dict)
    services: Sequence[Service] = ()
    nodes: Nodes = field(default_factory=Nodes)
    observe: Observer = field(default=lambda _node, _id: None)
    is_swarm_unseen: bool = False
    """True if no manager has listed the services."""
    machine: Callable[[], Sockets | None] = field(default=lambda: None)
    """The sockets of the machine that runs the lab."""
    manager_node: str = DEFAULT_NODE
    definitions: Callable[[Container], Mapping[str, Definition]] = field(default=lambda _: {})
    """The services of a container's Compose files by DNS name, if those can be read."""
    outbound: Outbound = field(default=lambda _: None)
    tunnels: Callable[[], Sequence[Json]] = field(default=lambda: ())
    """The VXLAN devices that users have created by hand, with their forwarding entries."""

    @property
    def manager(self) -> str:
        """The start of a command for a manager of the swarm."""
        return docker_command(self.manager_node)

    @cached_property
    def names(self) -> set[str]:
        """The names of all containers and services."""
        names = {name for container in self.containers for name in container.names}
        return names.union(*(service.names for service in self.services))

    def network(self, container: Container, name: str) -> Json:
        return self.networks.get((container.node, name), {})

    def tunnel(self, container: Container) -> Json | None:
        """Return a hand-made VXLAN device on the bridge of one of a container's networks."""
        for tunnel in self.tunnels():
            if tunnel["node"] == container.node and tunnel["network"] in container.endpoints:
                return tunnel
        return None

    def owner(self, container: Container) -> Container:
        """Return the container whose network namespace this one uses."""
        mode = container.details.get("HostConfig", {}).get("NetworkMode", "")
        if mode.startswith("container:"):
            for other in self.containers:
                if other.node == container.node and mode[10:] in (other.id, other.name):
                    return other
        return container

    def has_lost_network(self, container: Container) -> bool:
        """Return whether a running container has joined another's network namespace, and that one
        has since stopped, been removed or started in a new namespace."""
        mode = container.details.get("HostConfig", {}).get("NetworkMode", "")
        if not (container.is_live and mode.startswith("container:")):
            return False
        owner = self.owner(container)
        if owner is container or not owner.is_live:
            return True
        owner_started, started = (item.details["State"]["StartedAt"] for item in (owner, container))
        return datetime.fromisoformat(owner_started) > datetime.fromisoformat(started)

    def is_isolated(self, container: Container) -> bool:
        """Return whether a container has networks, and all of them are internal."""
        networks = [self.network(container, name) for name in container.endpoints]
        return bool(networks) and all(network.get("Internal") for network in networks)

    def shares(self, source: Container, target: Container, network: str) -> bool:
        """Return whether both are on a network. Bridges on two nodes share only their name."""
        spans_nodes = self.network(source, network).get("Driver") == "overlay"
        is_on_both = network in source.endpoints and network in target.endpoints
        return is_on_both and (spans_nodes or source.node == target.node)

    def server(self, container: Container) -> Server:
        sockets = self.observe(container.node, container.id) if container.is_live else None
        return Server(container.title, f"{container.docker} exec {container.name}", sockets)

    def shared_server(self, container: Container) -> Server:
        """Return `server`, named for all containers in its network namespace: a socket there may
        belong to any of them."""
        owner = self.owner(container)
        others = [item for item in self.containers if item.is_live and item.id != container.id]
        others = [item for item in others if not self.has_lost_network(item)]
        titles = [item.title for item in (container, *others) if self.owner(item).id == owner.id]
        return self.server(container)._replace(name=" or ".join(titles))
