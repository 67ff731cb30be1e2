"""A running copy of the application, and this process's way to it.

The copy runs in the sandbox of the checks, which has no network. Each of its ports that is needed
gets a listener on our loopback, whose connections go through the sandbox's lab socket.
"""

from __future__ import annotations

import asyncio
import json
import socket
from collections.abc import Callable, Coroutine, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from threading import Thread
from typing import Any, NamedTuple, TypeVar

from labkit.base.errors import LabkitError, Unavailable
from labkit.base.network.local_peer import is_own_connection
from labkit.base.network.socket_relay import relay
from labkit.client.selection import Selection
from labkit.grading.sandbox.interface import BaseLab
from labkit.load.application import parse_application
from labkit.load.exchange import Target
from labkit.practice.project.runner import Unmet
from labkit.practice.project.sandbox import open_copy, run_cell
from labkit.practice.project.start.description import STAND_INS, Description
from labkit.practice.project.start.instance import Instance, Part, trial_for
from labkit.practice.project.start.model import Model
from labkit.practice.project.trial import REQUEST_S

_T = TypeVar("_T")


class Endpoint(NamedTuple):
    """A port of a service."""

    service: str
    port: int


class RunningCopy:
    """The application in a lab. Its coroutines run in a thread, while the user is being asked."""

    def __init__(self, lab: BaseLab, parts: list[Part], pending: dict[str, str]) -> None:
        self._lab, self._api = lab, lab.clients()[1]
        self.parts = {part.service: part for part in parts}
        self.pending = pending
        """For each service with a Pod that has got no node, the reason."""
        self._targets: dict[Endpoint, Target] = {}
        self._loop = asyncio.new_event_loop()
        self._thread = Thread(target=self._loop.run_forever, daemon=True)
        self._thread.start()

    def run(self, coroutine: Coroutine[Any, Any, _T]) -> _T:
        """Wait for a coroutine's result."""
        return asyncio.run_coroutine_threadsafe(coroutine, self._loop).result()

    def target(self, endpoint: Endpoint) -> Target:
        """Return the address on our loopback that leads to a port. Only this user is admitted."""
        if endpoint not in self._targets:
            listener = socket.create_server(("127.0.0.1", 0))
            listener.setblocking(False)
            asyncio.run_coroutine_threadsafe(self._accept(listener, endpoint), self._loop)
            host, port = listener.getsockname()
            self._targets[endpoint] = Target(host, port, timeout_s=REQUEST_S)
        return self._targets[endpoint]

    async def _accept(self, listener: socket.socket, endpoint: Endpoint) -> None:
        with listener:
            async with asyncio.TaskGroup() as tasks:
                while True:
                    connection, _ = await self._loop.sock_accept(listener)
                    tasks.create_task(self._forward(connection, endpoint))

    async def _forward(self, connection: socket.socket, endpoint: Endpoint) -> None:
        part = self.parts[endpoint.service]
        body = {"node": part.node, "id": part.id, "address": part.address, "port": endpoint.port}
        with connection, suppress(LabkitError):  # the client sees a connection that has ended
            if is_own_connection(connection):
                with await asyncio.to_thread(
                    self._api.upgrade, "/v1/diagnosis/connect", body
                ) as tunnel:
                    tunnel.setblocking(False)
                    await relay(connection, tunnel)

    def log_of(self, service: str) -> str:
        """Return the last output of a service."""
        return str(_call(self._lab, "instance.logs()").get(service, ""))

    def files_with(self, word: str, services: list[str]) -> dict[str, dict[str, list[str]]]:
        """Return the `files` and the `mounts` of each service that has written a word to disk."""
        return _call(self._lab, f"instance.find({word!r}, {services!r})")

    def close(self) -> None:
        async def cancel_tasks() -> None:
            tasks = asyncio.all_tasks() - {asyncio.current_task()}
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

        self.run(cancel_tasks())
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._loop.close()


def _call(lab: BaseLab, source: str) -> dict[str, Any]:
    return dict(json.loads(run_cell(lab, source).splitlines()[-1]))


def provisional_facts(model: Model, description: Description) -> dict[str, Any]:
    """Return a description with which the trials can deploy the copy. It is never saved."""
    first = min(model.built, key=lambda service: (not service.is_published, not service.ports))
    port = next(iter(first.ports), STAND_INS["port"])
    own = {"image": model.images[first.name], "service": first.name, "port": port}
    return STAND_INS | own | description.facts


@contextmanager
def running_copy(
    learner: Selection,
    directory: Path,
    model: Model,
    facts: dict[str, Any],
    notify: Callable[[str], None],
) -> Iterator[RunningCopy]:
    """Build and start the application as a check does, with no data. Raises LabkitError."""
    try:
        trial = trial_for(model.platform, directory, parse_application(facts, directory))
    except Unmet as error:
        raise Unavailable(error.reason) from None
    images = {name for name in trial.build_images() | trial.images() if not trial.built_as(name)}
    expected = {
        service.name: bool(service.ports or service.role)
        for service in model.services.values()
        if service.build or (service.role != "tool" and (service.role or service.ports))
    }
    text = Description(facts).text
    with open_copy(learner, directory, {"busybox", *images}, notify, description=text) as lab:
        run_cell(lab, f"from {Instance.__module__} import Instance; instance = Instance()")
        result = _call(lab, f"instance.start({model.platform!r}, {expected!r})")
        if "problem" in result:
            raise Unavailable(result["problem"])
        copy = RunningCopy(lab, [Part(**fields) for fields in result["parts"]], result["pending"])
        try:
            yield copy
        finally:
            copy.close()
