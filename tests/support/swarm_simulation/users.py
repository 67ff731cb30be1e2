"""Simulated users who create, change and remove services and record the acknowledged specs."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from labkit.base.environment.interfaces import Rng
from labkit.base.errors import LabkitError
from labkit.base.types import Json
from labkit.cluster.control import Object, View, Write
from labkit.cluster.swarm.api.nodes import update_node
from labkit.cluster.swarm.api.services import create_service, remove_service, update_service
from tests.support.control_simulation import Simulation
from tests.support.swarm_simulation.nodes import Fleet

NETWORK = "net-shop"
SECRETS = ("key", "password", "token")
_SECOND = 10**9
_SERVICES_MAX = 5
_MODES: Sequence[Callable[[Rng], Json]] = (
    lambda rng: {"Replicated": {"Replicas": rng.randrange(8)}},
    lambda rng: {"Replicated": {"Replicas": rng.randrange(8)}},
    lambda _: {"Global": {}},
    lambda rng: {
        "ReplicatedJob": {
            "MaxConcurrent": rng.randrange(3) + 1,
            "TotalCompletions": rng.randrange(5) + 1,
        }
    },
    lambda _: {"GlobalJob": {}},
)


@dataclass
class SimulatedUsers:
    """A generator of random operations. `agreed` holds each service's last two accepted specs, by
    ID.
    """

    world: Simulation
    fleet: Fleet
    rng: Rng
    agreed: dict[str, list[Json]] = field(default_factory=dict)
    done: dict[str, int] = field(default_factory=dict)
    """The count of each operation and fault, by name."""
    made: int = 0

    def act(self) -> None:
        """Run one random user operation or node fault."""
        actions = (
            self.create, self.create, self.scale, self.scale, self.update, self.update, self.back,
            self.remove, self.drain, self.activate, self.cut_off, self.cut_off, self.lose_power,
        )  # fmt: skip
        action = self.rng.choice(actions)
        try:
            action()
        except LabkitError:  # a valid rejection: no previous spec, a job with a port
            self._count(f"refused to {action.__name__}")
        else:
            self._count(action.__name__)

    def _count(self, name: str) -> None:
        self.done[name] = self.done.get(name, 0) + 1

    def _write(self, writes: Sequence[Write]) -> None:
        assert self.world.write("user", writes) is not None, "it was decided from what stands there"

    @property
    def _truth(self) -> View:
        return self.world.truth

    # -- services --------------------------------------------------

    def create(self) -> None:
        """`docker service create`."""
        if len(self.agreed) >= _SERVICES_MAX:
            return
        self.made += 1
        name = f"s{self.made}"
        mode = self.rng.choice(_MODES)(self.rng)
        is_job = "Job" in next(iter(mode))
        container: dict[str, object] = {"Image": "once" if is_job else "web:1"}
        template: dict[str, object] = {
            "ContainerSpec": container,
            "RestartPolicy": {
                "Condition": "on-failure" if is_job else "any",
                "Delay": _SECOND // 2,
            },
        }
        if self.rng.random() < 0.5:
            secret = self.rng.choice(SECRETS)
            file = {"Name": secret, "UID": "0", "GID": "0", "Mode": 0o444}
            container["Secrets"] = [{"SecretID": secret, "SecretName": secret, "File": file}]
        if self.rng.random() < 0.5:
            template["Networks"] = [{"Target": NETWORK}]
        spec: dict[str, object] = {"Name": name, "TaskTemplate": template, "Mode": mode}
        if not is_job:
            spec["UpdateConfig"] = {
                "Parallelism": self.rng.randrange(3),
                "Monitor": _SECOND,
                "FailureAction": self.rng.choice(("pause", "continue", "rollback")),
                "Order": self.rng.choice(("stop-first", "start-first")),
            }
            if self.rng.random() < 0.5:
                spec["EndpointSpec"] = {"Ports": [{"TargetPort": 80, "Protocol": "tcp"}]}
        self._write(create_service(self._truth, name, spec, 0.0))
        self.agreed[name] = [spec]

    def _get_service(self, name: str) -> Object:
        service = self._truth.get(f"services/{name}")
        assert service is not None, f"service {name} is lost"
        return service

    def _change(self, change: Callable[[Json], Json], *, rollback: bool = False) -> None:
        if self.agreed:
            self._change_one(self.rng.choice(list(self.agreed)), change, rollback=rollback)

    def _change_one(self, name: str, change: Callable[[Json], Json], *, rollback: bool) -> None:
        service = self._get_service(name)
        spec = change(service.value.spec)
        writes = update_service(
            self._truth, service, service.revision, spec, 0.0, rollback=rollback
        )
        self._write(writes)
        self.agreed[name] = [service.value.spec, writes[0].value.spec]

    def scale(self) -> None:
        """`docker service scale`."""

        def change(spec: Json) -> Json:
            if "Replicated" not in spec["Mode"]:
                return spec
            return {**spec, "Mode": {"Replicated": {"Replicas": self.rng.randrange(10)}}}

        self._change(change)

    def update(self) -> None:
        """Simulate `docker service update --image`, sometimes with an unavailable image."""

        image = self.rng.choice(("web:1", "web:2", "web:3", "bad"))
        self._change(lambda spec: spec if "Job" in next(iter(spec["Mode"])) else _with(spec, image))

    def back(self) -> None:
        """`docker service rollback`."""
        self._change(lambda spec: spec, rollback=True)

    def remove(self) -> None:
        """`docker service rm`."""
        if self.agreed:
            name = self.rng.choice(list(self.agreed))
            self._write(remove_service(self._truth, self._get_service(name)))
            del self.agreed[name]

    # -- nodes --------------------------------------------------

    def _set_availability(self, name: str, availability: str) -> None:
        node = self._truth.get(f"nodes/{name}")
        assert node is not None
        spec = {**node.value.spec, "Availability": availability}
        self._write(update_node(self._truth, name, node.revision, spec, 0.0))

    def drain(self) -> None:
        """Simulate `docker node update --availability drain`, or `pause`."""
        self._set_availability(
            self.rng.choice(list(self.fleet)), self.rng.choice(("drain", "pause"))
        )

    def activate(self) -> None:
        """Simulate `docker node update --availability active`."""
        self._set_availability(self.rng.choice(list(self.fleet)), "active")

    def cut_off(self) -> None:
        """Disconnect a node, either briefly or for a long time."""
        seconds = self.rng.choice((0.5, 3.0, 16.0, 30.0))
        self.fleet.away(self.rng.choice(list(self.fleet)), seconds, power=True)

    def lose_power(self) -> None:
        """Crash a node and restart it later."""
        seconds = self.rng.choice((2.0, 20.0))
        self.fleet.away(self.rng.choice(list(self.fleet)), seconds, power=False)

    def make_peace(self) -> None:
        """Activate all nodes and replace images that cannot be pulled."""
        for name in self.fleet:
            self._set_availability(name, "active")
        for name in self.agreed:
            spec = self._get_service(name).value.spec
            if spec["TaskTemplate"]["ContainerSpec"]["Image"] == "bad":
                self._change_one(name, lambda spec: _with(spec, "web:4"), rollback=False)


def _with(spec: Json, image: str) -> Json:
    """Return a copy of a service spec with another image."""
    container = {**spec["TaskTemplate"]["ContainerSpec"], "Image": image}
    return {**spec, "TaskTemplate": {**spec["TaskTemplate"], "ContainerSpec": container}}
