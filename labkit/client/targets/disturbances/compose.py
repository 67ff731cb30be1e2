"""The disturbances of a Compose service."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Callable, Collection, Mapping, Sequence
from functools import partial
from typing import NoReturn

from labkit.base.dockerapi.compose_labels import (
    ONE_OFF_LABEL,
    PROJECT_LABEL,
    SERVICE_LABEL,
    parse_dependencies,
)
from labkit.base.dockerapi.ids import new_id
from labkit.base.errors import Conflict, NotFound
from labkit.base.polling import wait_until
from labkit.base.types import JsonDict
from labkit.client import Client, LabClient
from labkit.client.targets.disturbances.container_copy import definition_of, with_image
from labkit.client.targets.disturbances.versions import Version
from labkit.client.targets.disturbances.workload import (
    MIGRATION_S,
    NotApplicable,
    Plan,
    Release,
    Workload,
    require_images,
)
from labkit.load.compose_subject import REPLACED_SUFFIX
from labkit.load.record import Replica

_ONE_MACHINE = "Compose runs on one machine"


class ComposeService(Workload):
    """A service of a Compose project, on one of the lab's engines or on another."""

    def __init__(self, client: Client, lab: LabClient | None, sender: str) -> None:
        super().__init__(f"compose {sender or client.address}", lab, sender, client.selection.paths)
        self._client = client

    def close(self) -> None:
        self._client.close()

    def engine_of(self, replica: Replica) -> Client | None:
        return super().engine_of(replica) or self._client

    def plan_crash(self, replicas: Sequence[Replica]) -> Plan:
        """Plan a SIGKILL. `docker kill` suspends the restart policy, so the plan applies it."""
        victim = replicas[0]
        container = self._inspect(victim.container)

        def kill() -> str | None:
            self.journal.add("stopped", f"the container {victim.object_name}", id=victim.container)
            self._client.request("POST", f"/containers/{victim.container}/kill")
            if container["HostConfig"]["RestartPolicy"]["Name"] in ("", "no"):
                return f"nothing restarts {victim.object_name}. Set `restart: unless-stopped`"
            self.restore()
            return None

        return Plan(f"kill the container {victim.object_name}", kill, victim.name)

    def plan_delete(self, replicas: Sequence[Replica]) -> Plan:
        """Plan what `compose down` and `up` do to a container. Anonymous volumes stay behind."""
        old = self._inspect(replicas[0].container)
        if reason := self._why_irreplaceable(old):
            raise NotApplicable(reason)
        replace = partial(self._replace, old, self._definition_of(old, keeps_volumes=False))
        return Plan(f"remove the container {_name_of(old)}, and create it again", replace)

    def plan_stop(self, replicas: Sequence[Replica]) -> Callable[[], None]:
        def stop() -> None:
            for replica in replicas:
                what = f"the container {replica.object_name}"
                self.journal.add("stopped", what, id=replica.container)
                self._client.request("POST", f"/containers/{replica.container}/stop")

        return stop

    def plan_replace(self, replicas: Sequence[Replica]) -> Callable[[], None]:
        stop = self.plan_stop(replicas)

        def restart() -> None:
            stop()
            self.restore()

        return restart

    def tolerance_s(self, _replicas: Sequence[Replica]) -> float:
        """Return 0: Compose leaves an unhealthy container alone."""
        return 0.0

    def probe_kills(self) -> Counter[str]:
        return Counter()

    def plan_release(self, version: Version, workloads: Mapping[str, Sequence[Replica]]) -> Release:
        """Plan what `compose up` does after a change of `image`."""
        require_images(version, "Compose")
        running = [self._inspect(item.container) for items in workloads.values() for item in items]
        changes = [
            (container, image)
            for container in running
            if (image := version.image_for(container["Config"]["Image"]))
        ]
        for container, image in changes:
            self._image(image)
            if reason := self._why_irreplaceable(container):
                raise Conflict(f"cannot release {image}: {reason}", hint="test it with compose up")

        def recreate() -> None:
            for container, image in changes:
                name, before = _name_of(container), self._reference_of(container)
                self.journal.add(
                    "image", f"the image of {name}", name=name, before=before, after=image
                )
                self._replace(container, self._definition_of(container, image))

        migrations = [
            Plan(f"run {_service_of(container)}", partial(self._run_copy, container, image))
            for container in self._awaited_by(running)
            if (image := version.image_for(container["Config"]["Image"]))
        ]
        names = dict.fromkeys(f"compose/{_service_of(container)}" for container, _ in changes)
        return Release(migrations, list(names), recreate)

    def _awaited_by(self, containers: Sequence[JsonDict]) -> list[JsonDict]:
        """Return a container of each service that must complete before one of these starts."""
        awaited = {}
        for labels in (container["Config"]["Labels"] for container in containers):
            for need in parse_dependencies(labels.get("com.docker.compose.depends_on", "")):
                if need["condition"] == "service_completed_successfully":
                    selectors = [f"{PROJECT_LABEL}={labels[PROJECT_LABEL]}"]
                    selectors += [f"{SERVICE_LABEL}={need['service']}", f"{ONE_OFF_LABEL}=False"]
                    query = {"all": True, "filters": json.dumps({"label": selectors})}
                    for row in self._client.json("GET", "/containers/json", query=query):
                        awaited[need["service"]] = self._inspect(row["Id"])
        return list(awaited.values())

    def _run_copy(self, container: JsonDict, image: str) -> str | None:
        """Run a service once with another image, as `compose run` does. Return how it failed."""
        service, body = _service_of(container), self._definition_of(container, image)
        body["Labels"] = {**body["Labels"], ONE_OFF_LABEL: "True"}
        body["HostConfig"] = {**body["HostConfig"], "RestartPolicy": {"Name": "no"}}
        name = f"{_name_of(container)}-{new_id()[:12]}"
        self.journal.add("created", f"the container {name}", name=name)
        self._client.request("POST", "/containers/create", query={"name": name}, json=body)
        self._client.request("POST", f"/containers/{name}/start")

        def has_exited() -> bool:
            return not self._inspect(name)["State"]["Running"]

        if not wait_until(has_exited, MIGRATION_S, every_s=0.2):
            return f"{service} has not ended after {MIGRATION_S:g} s"
        code = self._inspect(name)["State"]["ExitCode"]
        return f"{service} failed with exit code {code}" if code else None

    def _inspect(self, reference: str) -> JsonDict:
        return dict(self._client.json("GET", f"/containers/{reference}/json"))

    def _image(self, reference: str) -> JsonDict:
        response = self._client.request("GET", f"/images/{reference}/json", check=False)
        if response.status != 200:
            raise NotFound(f"the engine has no image {reference}", hint="build or pull it first")
        return dict(response.json())

    def _reference_of(self, container: JsonDict) -> str:
        """Return the name of a container's image, or its ID if that name was built again."""
        name = container["Config"]["Image"]
        image = self._client.request("GET", f"/images/{name}/json", check=False)
        is_current = image.status == 200 and image.json()["Id"] == container["Image"]
        return str(name if is_current else container["Image"])

    def _definition_of(
        self, container: JsonDict, image: str = "", *, keeps_volumes: bool = True
    ) -> JsonDict:
        body = definition_of(container, keeps_volumes=keeps_volumes)
        if not image:
            return {**body, "Image": self._reference_of(container)}
        defaults = self._image(container["Image"]).get("Config") or {}
        return with_image(body, defaults, image, self._image(image)["Id"])

    def _why_irreplaceable(self, container: JsonDict) -> str:
        for row in self._client.json("GET", "/containers/json"):
            if row["HostConfig"]["NetworkMode"] == f"container:{container['Id']}":
                return f"{row['Names'][0][1:]} uses the network of {_name_of(container)}"
        return ""

    def _replace(self, old: JsonDict, body: JsonDict) -> None:
        name, earlier = _name_of(old), len(self.journal.entries())
        self.journal.add("replaced", f"the container {name}", id=old["Id"], name=name)
        self._rename(old["Id"], name + REPLACED_SUFFIX)
        self._client.request("POST", f"/containers/{old['Id']}/stop")
        self._client.request("POST", "/containers/create", query={"name": name}, json=body)
        self.restore(keep=earlier)

    def _rename(self, identifier: str, name: str) -> None:
        self._client.request("POST", f"/containers/{identifier}/rename", query={"name": name})

    def _identifier_of(self, reference: str) -> str:
        response = self._client.request("GET", f"/containers/{reference}/json", check=False)
        return "" if response.status == 404 else str(response.json()["Id"])

    def _undo_entry(self, entry: JsonDict) -> None:
        if entry["kind"] not in ("image", "created"):
            self._start_again(entry)
        elif identifier := self._identifier_of(entry["name"]):
            container = self._inspect(identifier)
            if entry["kind"] == "created":
                self._client.request("DELETE", f"/containers/{identifier}", query={"force": True})
            elif container["Config"]["Image"] == entry["after"]:
                self._replace(container, self._definition_of(container, entry["before"]))

    def _start_again(self, entry: JsonDict) -> None:
        """Start the container, or its replacement if that was created."""
        old = self._identifier_of(entry["id"])
        current = self._identifier_of(entry["name"]) if entry["kind"] == "replaced" else old
        if old and not current:
            # The engine finishes an interrupted stop, which would end it after the start below.
            self._client.request("POST", f"/containers/{old}/stop")
            self._rename(old, entry["name"])
        if current or old:
            self._client.request("POST", f"/containers/{current or old}/start")
        if old and current not in ("", old):
            self._client.request("DELETE", f"/containers/{old}")

    def plan_scale(self, _replicas: Sequence[Replica]) -> NoReturn:
        raise NotApplicable("only Compose itself can scale a service")

    def plan_node(self, _replicas: Sequence[Replica], _store_nodes: Collection[str]) -> NoReturn:
        raise NotApplicable(_ONE_MACHINE)

    def plan_drain(self, _replicas: Sequence[Replica]) -> NoReturn:
        raise NotApplicable(_ONE_MACHINE)

    def plan_rollout(self, _replicas: Sequence[Replica]) -> NoReturn:
        raise NotApplicable("Compose replaces a container only as `delete` does")


def _name_of(container: JsonDict) -> str:
    return str(container["Name"].removeprefix("/"))


def _service_of(container: JsonDict) -> str:
    return str(container["Config"]["Labels"][SERVICE_LABEL])
