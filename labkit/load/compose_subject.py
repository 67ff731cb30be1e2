"""A Compose service as the subject of a load run, with the other services of its project."""

from __future__ import annotations

import re
from collections import defaultdict
from typing import Protocol

from labkit.base.dockerapi.compose_labels import ONE_OFF_LABEL, PROJECT_LABEL, SERVICE_LABEL
from labkit.base.errors import Conflict, InvalidParameter, NotFound
from labkit.base.types import JsonDict
from labkit.load.exchange import Target
from labkit.load.record import Orchestrator, Replica, Scope
from labkit.load.subject import LoadSubject, Observation, Versions

REPLACED_SUFFIX = "-replaced"
"""A container has this at the end of its name while a disturbance replaces it."""
_ANONYMOUS = re.compile(r"[0-9a-f]{64}")
_WILDCARDS = ("", "0.0.0.0", "::")  # noqa: S104  # they are recognized, not bound


class Containers(Protocol):
    """The containers of one engine."""

    async def inspect_all(self, label: str) -> list[JsonDict]:
        """Return the details of each container that has a label, given as `KEY=VALUE`."""


def is_anonymous(volume: str) -> bool:
    """Return whether the engine has chosen a volume's name."""
    return bool(_ANONYMOUS.fullmatch(volume))


async def find_project(engine: Containers, service: str, project: str) -> str:
    """Return the project in which a service runs; `project` may be "". Raises LabkitError."""
    containers = await engine.inspect_all(f"{SERVICE_LABEL}={service}")
    running = [item for item in containers if item["State"]["Running"]]
    projects = sorted({item["Config"]["Labels"].get(PROJECT_LABEL, "") for item in running})
    projects = [name for name in projects if project in ("", name)]
    if not projects:
        place = f" in the project {project}" if project else ""
        raise NotFound(f"no Compose service {service} is running{place}", hint="docker compose ls")
    if len(projects) > 1:
        raise InvalidParameter(
            f"the Compose projects {', '.join(projects)} all have a service {service}",
            hint=f"choose one with -n {projects[0]}",
        )
    return str(projects[0])


class ComposeSubject(LoadSubject):
    """A Compose service, reached at its published port on `address`, the engine's machine."""

    orchestrator: Orchestrator = "compose"
    route = ""

    def __init__(
        self, engine: Containers, project: str, service: str, node: str, address: str
    ) -> None:
        self._engine, self._project, self._service = engine, project, service
        self._node, self._address = node, address
        self.name = f"compose/{service}"
        self._versions: defaultdict[str, Versions] = defaultdict(Versions)
        self._identifiers: defaultdict[str, list[str]] = defaultdict(list)
        self._names: dict[str, str] = {}
        self._first_port = 0
        self._port = ""
        """The container's port that gets the requests, such as `80/tcp`."""
        self._starts: defaultdict[str, set[str]] = defaultdict(set)

    async def _by_service(self) -> dict[str, list[JsonDict]]:
        """Return the containers that have run during this run. A finished migration is not one."""
        services: dict[str, list[JsonDict]] = {}
        for container in await self._engine.inspect_all(f"{PROJECT_LABEL}={self._project}"):
            labels = container["Config"]["Labels"]
            has_run = container["State"]["Running"] or container["Id"] in self._names
            if has_run and labels.get(ONE_OFF_LABEL) != "True":
                services.setdefault(labels.get(SERVICE_LABEL, ""), []).append(container)
        return dict(sorted(services.items()))

    async def target(self, port: int) -> Target:
        for container in (await self._by_service()).get(self._service, ()):
            for key, bindings in (container["NetworkSettings"].get("Ports") or {}).items():
                for binding in bindings or () if key.endswith("/tcp") else ():
                    published, address = int(binding["HostPort"]), binding["HostIp"]
                    if port in (0, published, int(key.removesuffix("/tcp"))):
                        self._port, self._first_port = key, published
                        is_anywhere = address in _WILDCARDS or address.startswith("127.")
                        return Target(self._address if is_anywhere else address, published)
        raise Conflict(
            f"cannot send requests to {self.name}: it publishes no such TCP port",
            hint="give it `ports`; to disturb a worker or a store, send the requests to the "
            f"service in front, and add --aim {self._service}",
        )

    async def observe(self) -> dict[str, Observation]:
        observations = {}
        for service, containers in (await self._by_service()).items():
            states = [self._replica_of(service, container) for container in containers]
            desired = sum(not state.is_stopping for state in states) or 1
            uid = f"{self._project}/{service}"
            if service == self._service:
                self._follow_port(containers)
            observations[f"compose/{service}"] = Observation("", states, desired, uid)
        return observations

    def _follow_port(self, containers: list[JsonDict]) -> None:
        """Note the published port. With `ports: [80]`, the engine chooses one at every start."""
        ports = [
            int(binding["HostPort"])
            for container in containers
            for binding in (container["NetworkSettings"].get("Ports") or {}).get(self._port) or ()
        ]
        if ports and (self.moved_port or self._first_port) not in ports:
            self.moved_port = ports[0]

    def _replica_of(self, service: str, container: JsonDict) -> Replica:
        identifier, state, config = container["Id"], container["State"], container["Config"]
        name = container["Name"].removeprefix("/")
        if identifier not in self._names:
            self._identifiers[name].append(identifier)
            count = len(self._identifiers[name])
            self._names[identifier] = f"{name} #{count}" if count > 1 else name
        self._starts[identifier].add(state["StartedAt"])
        is_running, is_stopping = state["Status"] == "running", name.endswith(REPLACED_SUFFIX)
        has_exited = state["Status"] in ("exited", "restarting") and not is_stopping
        return Replica(
            name=self._names[identifier],
            node=self._node,
            version=self._versions[service].name(config["Image"], container["Image"]),
            is_ready=is_running and not is_stopping,
            is_stopping=is_stopping,
            crashes=len(self._starts[identifier]) - 1 + has_exited,
            exit_code=state["ExitCode"] if has_exited else None,
            grace_s=config.get("StopTimeout") or 10,
            container=identifier,
            mounts=_mounts_of(container),
        )


def _mounts_of(container: JsonDict) -> tuple[tuple[str, Scope], ...]:
    mounts: list[tuple[str, Scope]] = []
    for mount in container.get("Mounts") or ():
        if mount["Type"] in ("volume", "bind") and mount.get("RW", True):
            is_lasting = not is_anonymous(mount.get("Name", ""))
            mounts.append((mount["Destination"], "lasting" if is_lasting else "replica"))
    return tuple(sorted(mounts))
