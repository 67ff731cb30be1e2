"""Execution of a plan's actions through the Engine API, with one method per kind of action."""

from __future__ import annotations

import contextlib
import io
import re
import tarfile
import threading
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from labkit.base.errors import CommandError, Conflict, LabkitError, NotFound, NotModified
from labkit.base.types import JsonDict
from labkit.commands.compose.convert import mounts
from labkit.commands.compose.convert.container import CreateOptions, create_body
from labkit.commands.compose.convert.resources import network_body, volume_body
from labkit.commands.compose.execution.conditions import wait_for
from labkit.commands.compose.execution.hooks import run_hooks
from labkit.commands.compose.execution.pre_start import PreStartHooks
from labkit.commands.compose.execution.task_runner import ReportProgress, run_tasks
from labkit.commands.compose.output.progress import DONE, FAILED, WARNING, WORKING
from labkit.commands.compose.planning.observe import read_container
from labkit.commands.compose.planning.plan import (
    Action,
    Container,
    Create,
    CreateNetwork,
    CreateVolume,
    Plan,
    Remove,
    RemoveImage,
    RemoveNetwork,
    RemoveVolume,
    Rename,
    Start,
    State,
    Stop,
    Wait,
)
from labkit.commands.compose_file.model import Project
from labkit.commands.docker.registry.credentials import add_proxy_variables

if TYPE_CHECKING:
    from labkit.client import Client
    from labkit.commands.compose.output.progress import ProgressWriter


_MULTI_ENDPOINT_API_VERSION = "1.44"  # the API version from which `create` takes several networks

_PORT_OWNER_ATTEMPTS = 10
_ANONYMOUS_VOLUME_NAME = re.compile(r"[0-9a-f]{64}")


class PlanExecutor:
    """The executor of the plans of one project.

    `images` maps each service to its image's name and inspect data, and `hashes` to its
    configuration hash. `timeout_s` overrides the containers' own stop timeout. If `inherit` is
    false, a recreated container gets new anonymous volumes.
    """

    def __init__(
        self,
        client: Client,
        project: Project,
        *,
        images: Mapping[str, tuple[str, JsonDict]] | None = None,
        hashes: Mapping[str, str] | None = None,
        state: State | None = None,
        timeout_s: int | None = None,
        inherit: bool = True,
    ) -> None:
        self.client = client
        self.project = project
        self.images = images or {}
        self.hashes = hashes or {}
        self.timeout_s = timeout_s
        self.inherit = inherit
        # The monotonic deadline for health waits, and the error message for when it passes.
        self.wait_until: float | None = None
        self.wait_text = ""
        # When this event is set, no further actions are started.
        self.unwanted: threading.Event | None = None
        self.failed: Action | None = None  # the first action that failed
        self._lock = threading.Lock()
        self._pre_start = PreStartHooks(client, project)
        # A container of each service, for those that share its namespaces or link to it by name.
        self._containers = state.containers if state is not None else ()
        self._owners: dict[str, str] = {}
        self._names: dict[str, str] = {}
        self._index_containers(self._containers, set())

    def _index_containers(self, containers: Iterable[Container], removed_ids: set[str]) -> None:
        """Record one container per service, skipping those that will be removed."""
        for container in containers:
            if (
                not container.is_one_off
                and not container.is_interim
                and container.id not in removed_ids
            ):
                self._owners.setdefault(container.service, container.id)
                self._names.setdefault(container.service, container.name)

    def set_wait_timeout(self, seconds: int) -> None:
        """Set a deadline, `seconds` from now, for all health waits."""
        self.wait_until = time.monotonic() + seconds
        self.wait_text = f"application not healthy after {seconds}s"

    def execute_plan(
        self,
        plan: Plan,
        board: ProgressWriter,
        *,
        at_most: int = 0,
    ) -> None:
        """Run all actions of `plan`, in parallel where its dependencies allow (see `run_tasks`)."""
        removed_ids = {action.container.id for action in plan.actions if isinstance(action, Remove)}
        self._owners, self._names = {}, {}
        self._index_containers(self._containers, removed_ids)

        def task_for(action: Action) -> Callable[[ReportProgress, threading.Event], None]:
            def work(report: ReportProgress, cancelled: threading.Event) -> None:
                try:
                    self.execute_action(action, report, cancelled)
                except LabkitError:
                    self.failed = self.failed or action
                    raise

            return work

        work = [(task_for(step.action), step.after) for step in plan]
        run_tasks(work, board, at_most=at_most, unwanted=self.unwanted)

    def execute_action(
        self, action: Action, tell: ReportProgress, unwanted: threading.Event
    ) -> None:
        """Run one action. Engine errors are raised, with a hint where one is known."""
        match action:
            case CreateNetwork() | CreateVolume():
                self._create_resource(action, tell)
            case RemoveNetwork() | RemoveVolume() | RemoveImage():
                self._remove_resource(action, tell)
            case Create():
                self._create(action, tell)
            case Stop():
                self._stop(action, tell)
            case Remove():
                self._remove(action, tell)
            case Rename():
                query = {"name": action.name}
                self.client.request("POST", f"/containers/{action.old}/rename", query=query)
                tell(f"Container {action.name}", "Recreated", DONE)
            case Start():
                self._start(action, tell)
            case Wait():
                wait_for(self.client, action, tell, unwanted, self.wait_until, self.wait_text)

    # -- networks, volumes, images -------------------------------------------------------------

    def _create_resource(
        self, action: CreateNetwork | CreateVolume, report: ReportProgress
    ) -> None:
        is_network = isinstance(action, CreateNetwork)
        label = f"Network {action.name}" if is_network else f'Volume "{action.name}"'
        build_body = network_body if is_network else volume_body
        report(label, "Creating", WORKING)
        kind = "networks" if is_network else "volumes"
        try:
            body = build_body(self.project, action.key)
            response = self.client.request("POST", f"/{kind}/create", json=body).json()
        except Conflict:
            raise  # another client created it in the meantime
        except LabkitError as error:
            report(label, "Error", FAILED)
            reason = getattr(error, "sentence", error.message)
            message = f"failed to create {label[0].lower()}{label[1:]}: {reason}"
            raise CommandError(message, hint=error.hint) from None
        report(label, "Created", DONE)
        if response.get("Warning"):
            report(label, response["Warning"], WARNING)

    def _remove_resource(
        self, action: RemoveNetwork | RemoveVolume | RemoveImage, report: ReportProgress
    ) -> None:
        kind = type(action).__name__.removeprefix("Remove")
        label = f"{kind} {action.name}"
        report(label, "Removing", WORKING)
        try:
            self.client.request("DELETE", f"/{kind.lower()}s/{action.name}")
        except NotFound:
            report(label, "No resource found to remove", WARNING)
        except LabkitError as error:
            # The engine answers 403 for a network with endpoints and 409 for the others.
            if not isinstance(error, Conflict) and "active endpoints" not in error.message:
                report(label, "Error", FAILED)
                raise
            report(label, "Resource is still in use", WARNING)
        else:
            report(label, "Removed", DONE)

    # -- containers ----------------------------------------------------------------------------

    def _create(self, action: Create, report: ReportProgress) -> None:
        old = action.instead_of
        label = f"Container {old.name if old else action.name}"
        report(label, "Recreate" if old else "Creating", WORKING)
        try:
            container_id = self.create(action, tell=report)
        except LabkitError:
            report(label, "Error", FAILED)
            raise
        with self._lock:
            if old is not None or action.service not in self._owners:
                self._owners[action.service] = container_id
        if old is None:
            report(label, "Created", DONE)

    def create(
        self,
        action: Create,
        *,
        service: JsonDict | None = None,
        tell: ReportProgress | None = None,
        **more: Any,
    ) -> str:
        """Create a container without starting it, and return its id.

        `service` overrides the definition in the file, `more` is passed to `CreateOptions`, and
        `tell` is called with the engine's warnings. If a later step fails, the container is
        removed.
        """
        service = self.project.services[action.service] if service is None else service
        image_name, image = self.images[action.service]
        old = action.instead_of
        name = action.name
        if old is not None:  # aliases use the final name, not the temporary one
            name = name.partition("_")[2]
        with self._lock:
            owners = dict(self._owners)
            linked = dict(self._names)
            if service is self.project.services.get(action.service):
                self._names.setdefault(action.service, name)
        options = CreateOptions(
            name=name,
            image_name=image_name,
            image=image,
            config_hash=self.hashes.get(action.service, ""),
            number=action.number,
            inherited=old.mounts if old and self.inherit else (),
            owners=owners,
            linked=linked,
            replaces=old.name if old else "",
            **more,
        )
        request_body = create_body(self.project, action.service, service, options)
        add_proxy_variables(request_body, self.client.address, self.client.selection)
        deferred_endpoints = self._pop_deferred_endpoints(request_body)
        query = {"name": action.name, "platform": service.get("platform") or None}
        created = self.client.request(
            "POST", "/containers/create", query=query, json=request_body
        ).json()
        container_id = str(created["Id"])
        for warning in created.get("Warnings") or ():
            if tell is not None:
                tell(action.service, warning, WARNING)
        try:
            for network, endpoint in deferred_endpoints.items():
                connect_body = {"Container": container_id, "EndpointConfig": endpoint}
                self.client.request("POST", f"/networks/{network}/connect", json=connect_body)
            copy_in(self.client, container_id, mounts.copied_files(self.project, service))
        except BaseException:
            self.client.request("DELETE", f"/containers/{container_id}", query={"force": True})
            raise
        return container_id

    def _pop_deferred_endpoints(self, request_body: JsonDict) -> JsonDict:
        """Remove from the body and return the endpoints that an older engine connects one
        by one.
        """
        endpoints = (request_body.get("NetworkingConfig") or {}).get("EndpointsConfig") or {}
        if len(endpoints) < 2 or not self.client.is_older_than(_MULTI_ENDPOINT_API_VERSION):
            return {}
        first = request_body["HostConfig"]["NetworkMode"]
        return {name: endpoints.pop(name) for name in list(endpoints) if name != first}

    def _stop(self, action: Stop, report: ReportProgress) -> None:
        label = f"Container {action.container.name}"
        if not action.quietly:
            report(label, "Stopping", WORKING)
        if action.container.state == "running":
            run_hooks(self.client, action.container.id, self._hooks(action.container, "pre_stop"))
        query = {"t": self.timeout_s}
        try:
            self.client.request("POST", f"/containers/{action.container.id}/stop", query=query)
        except (NotFound, NotModified):
            pass  # already removed or stopped
        except LabkitError:
            report(label, "Error while Stopping", FAILED)
            raise
        if not action.quietly:
            report(label, "Stopped", DONE)

    def _hooks(self, container: Container, key: str) -> Sequence[JsonDict]:
        service = self.project.services.get(container.service) or {}
        return () if container.is_one_off else service.get(key) or ()

    def _remove(self, action: Remove, report: ReportProgress) -> None:
        label = f"Container {action.container.name}"
        if not action.quietly:
            report(label, "Removing", WORKING)
        query = {"force": True, "v": action.volumes}
        try:
            self.client.request("DELETE", f"/containers/{action.container.id}", query=query)
        except (NotFound, Conflict):
            pass  # another client is removing it
        except LabkitError:
            report(label, "Error while Removing", FAILED)
            raise
        if action.volumes:
            self._remove_anonymous_volumes(action.container)
        if not action.quietly:
            report(label, "Removed", DONE)

    def _remove_anonymous_volumes(self, container: Container) -> None:
        """Remove the anonymous volumes that a container inherited when it was recreated.

        They were mounted by name, so the engine treats them as named volumes and keeps them.
        """
        for mount in container.mounts:
            if mount.get("Type") == "volume" and _ANONYMOUS_VOLUME_NAME.fullmatch(
                str(mount.get("Name"))
            ):
                with contextlib.suppress(LabkitError):  # already removed, or still in use
                    self.client.request("DELETE", f"/volumes/{mount['Name']}")

    def _start(self, action: Start, report: ReportProgress) -> None:
        label = f"Container {action.name}"
        if not action.is_paused:
            self._pre_start.run_once(action.service, action.name, report)
        report(label, "Starting", WORKING)
        verb = "unpause" if action.is_paused else "start"
        try:
            self.client.request("POST", f"/containers/{action.name}/{verb}")
        except NotModified:
            pass
        except LabkitError as error:
            report(label, "Error", FAILED)
            error.hint = error.hint or self._port_conflict_hint(action, error.message)
            raise
        if not action.is_paused:
            service = self.project.services.get(action.service) or {}
            run_hooks(self.client, action.name, service.get("post_start") or ())
        report(label, "Started", DONE)

    def _port_conflict_hint(self, action: Start, message: str) -> str | None:
        """Return a hint if `message` reports a host port conflict, otherwise None."""
        lowered = message.lower()
        if not any(phrase in lowered for phrase in ("already allocated", "address already in use")):
            return None
        ports = (self.project.services.get(action.service) or {}).get("ports") or ()
        fixed = [mapping for mapping in ports if str(mapping.get("published") or "").isdecimal()]
        if not fixed:
            return None
        # If the service publishes several ports, the error message names the one in conflict.
        named = [mapping for mapping in fixed if f":{mapping['published']}" in message]
        port, target = (named or fixed)[0]["published"], (named or fixed)[0]["target"]
        owner = self._describe_port_owner(port, lowered)
        return (
            f"host port {port} is already used by {owner}, and only one container can publish it. "
            f'To run several replicas of {action.service}, omit the host port ("{target}") or '
            f'give a range ("{port}-{int(port) + 9}:{target}")'
        )

    def _describe_port_owner(self, port: str, message: str) -> str:
        """Return the name of the container that uses a host port, or a description of the user."""
        if "already allocated" not in message:
            return "a program outside the lab"
        query = {"filters": {"publish": [port]}}
        for _ in range(_PORT_OWNER_ATTEMPTS):
            with contextlib.suppress(LabkitError):
                for row in self.client.json("GET", "/containers/json", query=query):
                    return read_container(row).name
            time.sleep(0.1)  # the container has bound the port but is still starting
        return "another container"


def copy_in(client: Client, container: str, files: list[mounts.CopiedFile]) -> None:
    """Copy small files into a container that has not been started."""
    if not files:
        return
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as archive:
        for path, content, mode, user, group in files:
            entry = tarfile.TarInfo(path.lstrip("/"))
            entry.size, entry.mode, entry.mtime = len(content), mode, int(time.time())
            entry.uid, entry.gid = user, group
            archive.addfile(entry, io.BytesIO(content))
    client.request(
        "PUT",
        f"/containers/{container}/archive",
        query={"path": "/"},
        body=buffer.getvalue(),
        headers={"Content-Type": "application/x-tar"},
    )
