"""Trials of the project's Compose file and stack file."""

from __future__ import annotations

import json
import shlex
from collections import defaultdict
from functools import cached_property
from pathlib import Path
from typing import Any

import yaml

from labkit.base.dockerapi.compose_labels import SERVICE_LABEL
from labkit.base.types import JsonDict
from labkit.lessons.checks.state.engine_view import Container
from labkit.load.application import FILE, Application
from labkit.load.exchange import Target
from labkit.practice.project.builds import base_images, valid_references
from labkit.practice.project.members import Member, member_of_container, member_of_task
from labkit.practice.project.runner import Unmet, require, tail
from labkit.practice.project.trial import REQUEST_S, Trial

COMPOSE_FILES = ("compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml")


def compose_file(directory: Path) -> str:
    """Return the name of a project's Compose file, or ""."""
    return next((name for name in COMPOSE_FILES if (directory / name).exists()), "")


class ComposeTrial(Trial):
    """The project under `docker compose`. `services` holds the services as the file states them."""

    services: dict[str, Any]

    @property
    def file(self) -> str:
        """The name of the project's file."""
        return next(iter(self.app.compose), compose_file(self.directory) or COMPOSE_FILES[0])

    @property
    def has_file(self) -> bool:
        """Whether the project has such a file, or names one."""
        return bool(self.app.compose or compose_file(self.directory))

    @property
    def command(self) -> str:
        """The start of a command line. With -f, Compose would leave out an override file."""
        return " ".join(["docker compose", *(f"-f {shlex.quote(p)}" for p in self.app.compose)])

    @cached_property
    def model(self) -> JsonDict:
        """The project as Compose reads it. Raises Unmet."""
        for name in self.app.compose or [self.file]:
            self.require_file(name)
        return dict(json.loads(self.render(f"{self.command} config --format json")))

    @property
    def runs_service(self) -> bool:
        """Whether there is a file for the application, and not only for its database."""
        try:
            return self.has_file and self.app.service in (self.model.get("services") or {})
        except Unmet:
            return True  # `load` reports the error

    def load(self) -> None:
        self._accept(self.model)
        if self.built_as(self.services[self.app.service].get("image") or "") != self.image:
            self.require_build()

    def require_build(self) -> None:
        """Raise Unmet unless the file builds the image of the application's service."""
        service = self.services[self.app.service]
        image = service.get("image") or "no image"
        builders = [other for other in self.services.values() if other.get("image") == image]
        require(
            any("build" in other for other in (service, *builders)),
            self.say("{service} has no `build`"),
            self.say("{service} is built from your Dockerfile"),
        )

    def _accept(self, model: dict[str, Any]) -> None:
        self.services = model.get("services") or {}
        for name in (self.app.service, *self.app.stores):
            found = f"the services are {', '.join(self.services) or 'none'}"
            require(name in self.services, found, f"a service named {name}, as {FILE} says")
        self.entry = self.app.entry if self.app.entry in self.services else self.app.service
        for name, volume in (model.get("volumes") or {}).items():
            has_options = (volume or {}).get("driver_opts")
            require(not has_options, f"{name} has driver_opts", "volumes that work on any machine")
        for name, service in self.services.items():
            for mount in service.get("volumes") or ():
                if mount["type"] == "bind":
                    source = Path(self.directory, mount["source"]).resolve()
                    is_data = mount["target"] == self.app.data_directory
                    require(
                        source.is_relative_to(self.directory) and not is_data,
                        f"{name} has a bind mount at {mount['target']}",
                        "a named volume for data, and bind mounts only of the project's files",
                    )

    def images(self) -> set[str]:
        needed, built = set(), set()
        for service in self.services.values():
            names = valid_references([service.get("image")])
            if build := service.get("build"):
                context = self.directory / build.get("context", ".")
                dockerfile = context / build.get("dockerfile", "Dockerfile")
                needed |= base_images(dockerfile, build.get("args"), build.get("target", ""))
                built |= names
            else:
                needed |= names
        return needed - built

    def published_ports(self, service: str) -> list[int]:
        """Return the ports of a service's containers that the file publishes."""
        return [port["target"] for port in self.services[service].get("ports") or ()]

    @property
    def entry_port(self) -> int:
        if self.entry == self.app.service:
            return self.app.port
        ports = self.published_ports(self.entry)
        return next((port for port in ports if port not in (443, 8443)), 80)

    def compose(self, line: str) -> None:
        """Run a Compose command on the project."""
        self.run(f"{self.command} {line}")

    def deploy(self) -> None:
        self.provide_images(self.images())
        self.run_build(f"{self.command} up -d --build")

    def remove(self) -> None:
        self.compose("down --volumes -t 0")

    def replace_data_holders(self) -> None:
        """Remove whatever may hold data outside a volume, and start it again."""
        self.compose("down")
        self.compose("up -d")

    def has_store(self) -> bool:
        return True

    def containers(self, service: str) -> list[Container]:
        return self.world.containers(label=f"{SERVICE_LABEL}={service}")

    def members(self) -> list[Member]:
        return list(map(member_of_container, self.world.containers(label=SERVICE_LABEL)))


class ServiceTrial(ComposeTrial):
    """The project's image with the settings and the neighbours that its Compose file gives it."""

    def deploy(self) -> None:
        self.entry = self.app.service
        super().deploy()


def image_trial(directory: Path, application: Application) -> Trial:
    """Return the trial for an image, which may be unable to start without its database."""
    trial = ServiceTrial(directory, application)
    has_company = not application.standalone and trial.runs_service
    return trial if has_company else Trial(directory, application)


class StackTrial(ComposeTrial):
    """The project as a stack, in a swarm of one node."""

    @property
    def file(self) -> str:
        return "stack.yaml"

    @property
    def has_file(self) -> bool:
        return (self.directory / self.file).exists()

    def load(self) -> None:
        self.require_file(self.file)
        self._accept(yaml.safe_load(self.render(f"docker stack config -c {self.file}")))
        service = self.app.service
        image = self.services[service].get("image") or "no image"
        require(
            self.built_as(image) == self.image,
            f"{service} has {image}",
            f"{service} has the image {self.image}, which the check builds; a stack builds nothing",
        )

    def images(self) -> set[str]:
        return valid_references(service.get("image") for service in self.services.values())

    def deploy(self) -> None:
        self.provide_images(self.images())
        self.set_up("docker swarm init")
        self.run(f"docker stack deploy -d --resolve-image never -c {self.file} {self.name}")

    def update(self, service: str) -> None:
        """Replace the tasks of a service, and wait until that is done."""
        self.run(f"docker service update -q --force --no-resolve-image {self.name}_{service}")

    def replace_data_holders(self) -> None:
        for service in (*self.app.stores, self.app.service):
            self.update(service)

    def containers(self, service: str) -> list[Container]:
        return self.world.containers(label=f"com.docker.swarm.service.name={self.name}_{service}")

    def members(self) -> list[Member]:
        members = []
        for service in self.services:
            slots: defaultdict[object, list[JsonDict]] = defaultdict(list)
            for task in self.world.tasks(f"{self.name}_{service}"):
                slots[task.details.get("Slot")].append(dict(task.details))
            members += [member_of_task(service, tasks) for tasks in slots.values()]
        return members

    def address(self) -> str:
        endpoint = self.world.service(f"{self.name}_{self.entry}").details.get("Endpoint") or {}
        for port in endpoint.get("Ports") or ():
            if port["TargetPort"] == self.entry_port and port.get("PublishedPort"):
                return f"127.0.0.1:{port['PublishedPort']}"
        return ""

    def target(self) -> Target:
        host, _, port = self.address().partition(":")
        require(port, "it does not", f"{self.entry} publishes its port {self.entry_port}")
        return Target(host, int(port), timeout_s=REQUEST_S)

    def has_ended(self) -> bool:
        return False

    def is_up(self) -> bool:
        tasks = self.world.tasks(f"{self.name}_{self.entry}")
        return all(task.state == "running" for task in tasks)

    def diagnosis(self) -> str:
        columns = "'{{.Name}}: {{.CurrentState}} {{.Error}}'"
        tasks = self.set_up(f"docker stack ps --no-trunc --format {columns} {self.name}")
        return f"{tail(tasks)}\n{super().diagnosis()}"
