"""`up` without -d: show the containers' combined output, and stop them on interrupt."""

from __future__ import annotations

import contextlib
import signal
import threading
import time
from collections.abc import Iterator
from typing import TYPE_CHECKING

from labkit.base.errors import CommandError, LabkitError
from labkit.commands.compose.execution.convergence import (
    CreatedServices,
    UpOptions,
    create_services,
    start_services,
)
from labkit.commands.compose.execution.executor import PlanExecutor
from labkit.commands.compose.invocation import check_services, service_dependencies
from labkit.commands.compose.output.log_follower import ContainerExit, LogFollower
from labkit.commands.compose.output.log_printer import LogPrinter, wants_colour
from labkit.commands.compose.output.progress import ProgressWriter
from labkit.commands.compose.planning.down import stop_in_order
from labkit.commands.compose.planning.observe import containers_of
from labkit.commands.compose.planning.plan import Container, Plan

if TYPE_CHECKING:
    from labkit.commands.compose.invocation import ComposeCall
    from labkit.commands.compose.subcommands.watch import Watcher
    from labkit.commands.compose_file.model import Project


_INTERRUPTED = 130
_POLL_INTERVAL_S = 0.5
_START_JOIN_TIMEOUT_S = 30.0


def up_attached(call: ComposeCall, project: Project, wish: UpOptions) -> int:
    """Create and start the containers, and show their output until they exit or Ctrl-C
    stops them.
    """
    exit_code_from = str(call.flags["exit-code-from"] or "")
    check_services([exit_code_from] if exit_code_from else [], project.services)
    board = call.board()
    try:
        created = create_services(call, project, wish, board)
    finally:
        board.close()
    with _termination_as_interrupt(call):
        return _AttachedSession(call, project, wish, created, exit_code_from).run()


@contextlib.contextmanager
def _termination_as_interrupt(call: ComposeCall) -> Iterator[None]:
    """Make SIGTERM stop the project as Ctrl-C does.

    This is not done in a notebook, where the signal is meant for the kernel and containers outlive
    it.
    """
    can_handle_signal = (
        threading.current_thread() is threading.main_thread()
        and signal.getsignal(signal.SIGTERM) is signal.SIG_DFL
        and not call.program.startswith("%")
    )
    if not can_handle_signal:
        yield
        return

    def interrupt(_number: int, _frame: object) -> None:
        raise KeyboardInterrupt

    signal.signal(signal.SIGTERM, interrupt)
    try:
        yield
    finally:
        signal.signal(signal.SIGTERM, signal.SIG_DFL)


class _AttachedSession:
    def __init__(
        self,
        call: ComposeCall,
        project: Project,
        wish: UpOptions,
        made: CreatedServices,
        leader: str,
    ) -> None:
        self.call = call
        self.project = project
        self.wish = wish
        self.made = made
        self.leader = leader
        flags = call.flags
        self.names = list(project.services)
        self.unwanted = threading.Event()
        self.failure: BaseException | None = None
        self.starter = threading.Thread(target=self._start, name="labkit-compose-up", daemon=True)
        colour = wants_colour(call.surface, call.ansi, no_colour=flags["no-color"])
        printer = LogPrinter(
            call.surface,
            prefix=not flags["no-log-prefix"],
            colour=colour,
            apart=True,
            stamps=flags["timestamps"],
        )
        display_name = call.naming(project.name).short
        self.heard = self._attached_services()
        # An empty list would select all services, so pass a name that matches none.
        self.follower = LogFollower(
            call.client, project.name, printer, display_name, self.heard or ["/"]
        )
        self.looked_at = 0.0
        self.watcher: Watcher | None = None
        if flags["watch"]:
            from labkit.commands.compose.subcommands.watch import Watcher

            self.watcher = Watcher(call, project)
        # The session ends when these services exit: the named ones, else the attached ones.
        self.awaited = set(wish.services or self.heard or self.names)

    def _attached_services(self) -> list[str]:
        """Return the services whose output is shown."""
        flags = self.call.flags
        check_services([*flags["attach"], *flags["no-attach"]], self.project.services)
        selected = list(flags["attach"]) or (
            self.names
            if flags["attach-dependencies"] or not self.wish.services
            else list(self.wish.services)
        )
        silent = {name for name in self.names if self.project.services[name].get("attach") is False}
        silent = silent - set(flags["attach"]) | set(flags["no-attach"])
        return [name for name in selected if name not in silent]

    def _start(self) -> None:
        board = ProgressWriter(
            self.call.surface, mode="quiet"
        )  # the containers' output replaces progress lines
        try:
            self.made.actor.unwanted = self.unwanted
            start_services(self.call, self.made, self.wish, board)
        except BaseException as error:  # noqa: BLE001 - raised again in the command's thread
            self.failure = error

    def run(self) -> int:
        """Attach to the containers, start them, and return the command's exit code."""
        containers = self._containers()
        attached = [container for container in containers if container.service in self.heard]
        names = [self.follower.shown(container.name) for container in attached]
        self.call.surface.out(f"Attaching to {', '.join(names)}\n")
        try:
            self.follower.watch()
            for name in names:
                self.follower.printer.register(name)
            for container in attached:
                if container.is_up:
                    now = f"{time.time():.9f}"
                    self.follower.logs(container.id, container.name, {"follow": True, "since": now})
                else:
                    self.follower.attach(container)
            self.starter.start()
            if self.watcher is not None:
                self.starter.join()
                self.watcher.start()
            with self.call.surface.foreground():
                return self._stream_until_exit()
        except KeyboardInterrupt:
            self._stop_all("Gracefully stopping... (press Ctrl+C again to force)")
            return _INTERRUPTED
        finally:
            self.unwanted.set()
            self.follower.close()

    def _stream_until_exit(self) -> int:
        flags = self.call.flags
        on_failure = flags["abort-on-container-failure"]
        aborts = flags["abort-on-container-exit"] or (self.leader and not on_failure)
        for exit_event in self.follower.run(until=self._is_finished):
            if exit_event.service not in self.names:
                continue
            if exit_event.service in self.heard:
                name = self.follower.shown(exit_event.name)
                self.follower.printer.status(name, f"exited with code {exit_event.code}")
            if aborts or (on_failure and exit_event.code):
                return self._abort(exit_event)
        if self.failure is not None:
            raise self.failure
        # The last containers can be seen to have exited before their events arrive.
        return self._leader_exit_code() if self.leader else 0

    def _abort(self, first: ContainerExit) -> int:
        self._stop_all("Aborting on container exit...")
        if not self.leader or self.leader == first.service:
            return first.code
        return self._leader_exit_code()

    def _leader_exit_code(self) -> int:
        for container in self._containers():
            if container.service == self.leader:
                details = self.call.client.json("GET", f"/containers/{container.id}/json")
                return int(details["State"].get("ExitCode") or 0)
        raise CommandError(f"service {self.leader} has no container")

    def _is_finished(self) -> bool:
        """Return whether all awaited containers have exited and no more will be started."""
        if self.failure is not None:
            return True
        if self.starter.is_alive() or time.monotonic() - self.looked_at < _POLL_INTERVAL_S:
            return False
        self.looked_at = time.monotonic()
        if self.watcher is not None:
            self.watcher.poll()
        containers = [
            container for container in self._containers() if container.service in self.awaited
        ]
        return not any(container.is_up for container in containers) and self.follower.has_drained(
            [container.id for container in containers]
        )

    def _containers(self) -> list[Container]:
        name = self.project.name
        return containers_of(self.call.client, name, self.names, one_off=False)

    def _stop_all(self, message: str) -> None:
        """Stop the containers in reverse dependency order. A second interrupt kills them."""
        self.unwanted.set()
        self.call.surface.out(f"{message}\n")
        if self.starter.is_alive():
            self.starter.join(
                _START_JOIN_TIMEOUT_S
            )  # a container that is starting must be stopped too
        services = self.wish.services or self.names
        running = [
            container
            for container in self._containers()
            if container.is_up and container.service in services
        ]
        plan = Plan()
        stop_in_order(plan, running, service_dependencies(self.project, running))
        board = self.call.board()
        executor = PlanExecutor(self.call.client, self.project, timeout_s=self.wish.timeout_s)
        try:
            executor.execute_plan(plan, board)
        except KeyboardInterrupt:
            for container in running:
                try:
                    self.call.client.request("POST", f"/containers/{container.id}/kill")
                except LabkitError:
                    continue  # it has exited in the meantime
        finally:
            board.close()
            self.follower.drain()
