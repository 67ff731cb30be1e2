"""Trials of the project's Compose file and stack file."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import yaml

from labkit.lessons.checks.state.engine_view import Container
from labkit.practice.project.builds import base_images, valid_references
from labkit.practice.project.trial import PORT, Trial, require, tail

_COMPOSE_FILES = ("compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml")


class ComposeTrial(Trial):
    """The project under `docker compose`. `services` holds the services as the file states them."""

    services: dict[str, Any]

    @property
    def file(self) -> str:
        """The name of the project's file."""
        names = (name for name in _COMPOSE_FILES if (self.directory / name).exists())
        return next(names, _COMPOSE_FILES[0])

    def load(self) -> None:
        self.require_file(self.file)
        self._accept(json.loads(self.render("docker compose config --format json")))
        require(
            "build" in self.services["web"],
            "web has no `build`",
            "web is built from your Dockerfile",
        )

    def _accept(self, model: dict[str, Any]) -> None:
        self.services = model.get("services") or {}
        for name in ("web", "redis"):
            found = f"the services are {', '.join(self.services) or 'none'}"
            require(name in self.services, found, f"a service named {name}")
        for name, volume in (model.get("volumes") or {}).items():
            has_options = (volume or {}).get("driver_opts")
            require(not has_options, f"{name} has driver_opts", "volumes that work on any machine")
        for name, service in self.services.items():
            for mount in service.get("volumes") or ():
                if mount["type"] == "bind":
                    source = Path(self.directory, mount["source"]).resolve()
                    require(
                        source.is_relative_to(self.directory) and mount["target"] != "/data",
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

    def compose(self, line: str) -> None:
        """Run a Compose command on the project."""
        self.run(f"docker compose {line}")

    def deploy(self, options: str = "") -> None:
        self.provide_images(self.images())
        self.run_build(f"docker compose up -d --build {options}")

    def replace_redis(self) -> None:
        """Remove Redis' container, and start a new one."""
        self.compose("down")
        self.compose("up -d")

    def containers(self, service: str) -> list[Container]:
        return self.world.containers(label=f"com.docker.compose.service={service}")


class StackTrial(ComposeTrial):
    """The project as a stack, in a swarm of one node."""

    @property
    def file(self) -> str:
        return "stack.yaml"

    def load(self) -> None:
        self.require_file(self.file)
        self._accept(yaml.safe_load(self.render(f"docker stack config -c {self.file}")))
        image = self.services["web"].get("image") or "no image"
        expected = f"web has the image {self.image}, which the check builds; a stack builds nothing"
        require(self.own_image(image) == self.image, f"web has {image}", expected)

    def images(self) -> set[str]:
        return valid_references(service.get("image") for service in self.services.values())

    def deploy(self, options: str = "") -> None:
        self.provide_images(self.images())
        if self.set_up("docker info -f {{.Swarm.LocalNodeState}}").strip() == "inactive":
            self.set_up("docker swarm init")
        line = f"docker stack deploy -d --resolve-image never -c {self.file} {options}"
        self.run(f"{line.strip()} {self.name}")

    def update(self, service: str) -> None:
        """Replace the tasks of a service, and wait until that is done."""
        self.run(f"docker service update -q --force --no-resolve-image {self.name}_{service}")

    def replace_redis(self) -> None:
        self.update("redis")

    def containers(self, service: str) -> list[Container]:
        return self.world.containers(label=f"com.docker.swarm.service.name={self.name}_{service}")

    def address(self) -> str:
        endpoint = self.world.service(f"{self.name}_web").details.get("Endpoint") or {}
        for port in endpoint.get("Ports") or ():
            if port["TargetPort"] == PORT and port.get("PublishedPort"):
                return f"127.0.0.1:{port['PublishedPort']}"
        return ""

    def has_ended(self) -> bool:
        return False

    def is_up(self) -> bool:
        return all(task.state == "running" for task in self.world.tasks(f"{self.name}_web"))

    def diagnosis(self) -> str:
        columns = "'{{.Name}}: {{.CurrentState}} {{.Error}}'"
        tasks = self.set_up(f"docker stack ps --no-trunc --format {columns} {self.name}")
        return f"{tail(tasks)}\n{super().diagnosis()}"
