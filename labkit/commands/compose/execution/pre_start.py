"""The `pre_start` hooks: init containers that run to completion before a service starts."""

from __future__ import annotations

import contextlib
import threading
from typing import TYPE_CHECKING

from labkit.base.errors import CommandError, LabkitError
from labkit.base.output.sanitize import for_terminal
from labkit.base.types import JsonDict
from labkit.commands.compose import labels
from labkit.commands.compose.execution.images import find_image, pull_task
from labkit.commands.compose.planning.observe import containers_of

if TYPE_CHECKING:
    from labkit.client import Client
    from labkit.commands.compose.execution.task_runner import ReportProgress
    from labkit.commands.compose_file.model import Project


class PreStartHooks:
    """The runner of a project's hooks for one command, in which replicas start in parallel."""

    def __init__(self, client: Client, project: Project) -> None:
        self.client = client
        self.project = project
        self._locks = {name: threading.Lock() for name in project.services}
        self._results: dict[str, LabkitError | None] = {}

    def run_once(self, service: str, container: str, report: ReportProgress) -> None:
        """Run a service's hooks unless they have run or a replica is running.

        They share the volumes and networks of `container`. Raises their error for every replica.
        """
        if not (self.project.services.get(service) or {}).get("pre_start"):
            return
        with self._locks[service]:
            if service not in self._results:
                try:
                    self._run_all(service, container, report)
                except LabkitError as error:
                    self._results[service] = error
                else:
                    self._results[service] = None
        if (failure := self._results[service]) is not None:
            raise failure

    def _run_all(self, service: str, container: str, report: ReportProgress) -> None:
        hooks = self.project.services[service]["pre_start"]
        for index, hook in enumerate(hooks):
            if hook.get("per_replica"):
                raise CommandError(
                    f'service "{service}" pre_start[{index}]: per_replica is not yet supported; '
                    "remove per_replica or set it to false"
                )
        replicas = containers_of(self.client, self.project.name, [service], one_off=False)
        if any(replica.is_up for replica in replicas):
            return
        details = self.client.json("GET", f"/containers/{container}/json")
        for index, hook in enumerate(hooks):
            body = self._create_body(service, hook, details)
            if find_image(self.client, body["Image"]) is None:
                pull = pull_task(self.client, service, body["Image"], {}, quiet=True)
                pull(report, threading.Event())
            self._run(f'service "{service}" pre_start[{index}]', body, details)

    def _create_body(self, name: str, hook: JsonDict, details: JsonDict) -> JsonDict:
        service = self.project.services[name]
        has_own_image = hook.get("image") not in (None, service.get("image"))
        environment = {**(service.get("environment") or {}), **(hook.get("environment") or {})}
        return {
            "Image": hook["image"] if has_own_image else details["Image"],
            "Cmd": hook.get("command"),
            "User": hook.get("user") or ("" if has_own_image else service.get("user") or ""),
            "WorkingDir": hook.get("working_dir") or service.get("working_dir") or "",
            "Env": [f"{key}={value}" for key, value in environment.items() if value is not None],
            "Labels": {
                labels.PROJECT: self.project.name,
                labels.SERVICE: name,
                labels.ONE_OFF: "True",
            },
            "HostConfig": {
                "VolumesFrom": [details["Id"]],
                "NetworkMode": details["HostConfig"]["NetworkMode"],
                "Privileged": bool(hook.get("privileged")),
            },
        }

    def _run(self, title: str, body: JsonDict, details: JsonDict) -> None:
        hook_id = self.client.json("POST", "/containers/create", body)["Id"]
        path = f"/containers/{hook_id}"
        try:
            for network in details["NetworkSettings"].get("Networks") or ():
                if network != body["HostConfig"]["NetworkMode"]:
                    connect = {"Container": hook_id}
                    self.client.request("POST", f"/networks/{network}/connect", json=connect)
            query = {"stream": True, "stdout": True, "stderr": True}
            with self.client.hijack(f"{path}/attach", query=query) as stream:
                self.client.request("POST", f"{path}/start")
                tail = b""
                for _, data in stream.frames():
                    tail = (tail + data)[-500:]
            if code := self.client.json("POST", f"{path}/wait")["StatusCode"]:
                output = for_terminal(tail.decode(errors="replace").strip())
                raise CommandError(f"{title} exited with code {code}", hint=output or None)
        finally:
            with contextlib.suppress(LabkitError):  # must not hide the hook's own error
                self.client.request("DELETE", path, query={"force": True, "v": True})
