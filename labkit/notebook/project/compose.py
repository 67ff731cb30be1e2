"""Trials of the project's Compose file and stack file."""

from __future__ import annotations

import json
import shlex
from functools import partial
from typing import Any

import yaml

from labkit.base.errors import Conflict
from labkit.notebook.drills.model import Shell
from labkit.notebook.grading.state.world import Container
from labkit.notebook.project.trial import PORT, Trial, require, tail

__all__ = ["ComposeTrial", "StackTrial"]


class ComposeTrial(Trial):
    """The project under `docker compose`. `services` holds the services as the file states them."""

    services: dict[str, Any]

    def load(self) -> None:
        """Read the file, and write the trial's version of it."""
        if not any(self.directory.glob("*compose.y*ml")):
            self.require_file("compose.yaml")
        self._isolate(json.loads(self.run(f"docker compose -p {self.name} config --format json")))
        require("build" in self.services["web"], "web has no `build`")

    def _isolate(self, model: dict[str, Any]) -> None:
        """Write `model` without the names and host ports that the learner's instance may hold."""
        self.services = model.get("services") or {}
        for name in ("web", "redis"):
            require(name in self.services, f"there is no service named {name}")
        model.pop("name", None)
        for kind in ("volumes", "networks", "secrets", "configs"):
            for name, definition in (model.get(kind) or {}).items():
                is_shared = {"external", "driver_opts"} & {
                    key for key, value in (definition or {}).items() if value
                }
                require(not is_shared, f"{name} is external, or tied to this machine")
                (definition or {}).pop("name", None)
        for name, service in self.services.items():
            require("network_mode" not in service, f"{name} sets network_mode")
            for mount in service.get("volumes") or ():
                require(mount["type"] != "bind", f"{name} has a bind mount; use a named volume")
            for port in service.get("ports") or ():
                port.pop("published", None)
            service.pop("container_name", None)
            if "build" in service and name != "web":
                service.pop("image", None)
            elif name == "web" and "build" in service:
                service["image"] = self.image
            else:
                service["image"] = self.own_image(service.get("image", ""))
        (self.scratch / "compose.json").write_text(json.dumps(model), encoding="utf-8")

    @property
    def file(self) -> str:
        """The trial's file, quoted for a command line."""
        return shlex.quote(str(self.scratch / "compose.json"))

    def compose(self, line: str) -> None:
        """Run a Compose command on the trial's project."""
        self.run(f"docker compose -p {self.name} -f {self.file} {line}")

    def deploy(self, options: str = "") -> None:
        self.compose(f"up -d {options}")

    def replace_redis(self) -> None:
        """Remove Redis' container, and start a new one."""
        self.compose("down")
        self.deploy()

    def containers(self, service: str) -> list[Container]:
        labels = {"project": self.name, "service": service}
        return self.world.containers(
            label=[f"com.docker.compose.{key}={value}" for key, value in labels.items()]
        )


class StackTrial(ComposeTrial):
    """The project as a stack, in the lab host's swarm or else in a temporary one."""

    def load(self) -> None:
        self.require_file("stack.yaml")
        self._isolate(yaml.safe_load(self.run("docker stack config -c stack.yaml")))
        web = self.services["web"]
        require(web["image"] == self.image and "build" not in web, "web needs `image: poll:1`")

    def deploy(self, options: str = "") -> None:
        swarm = json.loads(self.set_up("docker info -f '{{json .Swarm}}'"))
        if swarm["LocalNodeState"] == "inactive":
            self.set_up("docker swarm init")
        elif not swarm["ControlAvailable"]:
            raise Conflict(
                "cannot check the stack: the lab host is in a swarm that it does not manage",
                hint="promote it, or leave that swarm: labkit docker swarm leave",
            )
        self.run(
            f"docker stack deploy -d --resolve-image never -c {self.file} {options} {self.name}"
        )

    def update(self, service: str) -> None:
        """Replace the tasks of a service, and wait until that is done."""
        self.run(f"docker service update -q --force --no-resolve-image {self.name}_{service}")

    def replace_redis(self) -> None:
        self.update("redis")

    def shells(self, service: str) -> list[Shell]:
        label = f"com.docker.swarm.service.name={self.name}_{service}"
        nodes = [node["name"] for node in self.world.machines() if node["status"] == "running"]
        return [
            partial(engine.exec, container.id)
            for engine in map(self.world.on, {"default", *nodes})
            for container in engine.containers(all=False, label=label)
        ]

    def address(self) -> str:
        line = f"docker service inspect -f '{{{{json .Endpoint.Ports}}}}' {self.name}_web"
        ports = json.loads(self.run(line)) or ()
        published = [port.get("PublishedPort") for port in ports if port["TargetPort"] == PORT]
        return f"127.0.0.1:{published[0]}" if any(published) else ""

    def has_ended(self) -> bool:
        return False

    def diagnosis(self) -> str:
        columns = "'{{.Name}}: {{.CurrentState}} {{.Error}}'"
        return tail(self.run(f"docker stack ps --no-trunc --format {columns} {self.name}"))
