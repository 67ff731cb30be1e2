"""`exec`, `run`, `attach`, `cp`, `commit` and `export`: docker commands that take a
service name.
"""

from __future__ import annotations

import os
import secrets
import shlex
import threading
import time
from collections.abc import Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from labkit.base.errors import CommandError, LabkitError
from labkit.base.output.sanitize import for_terminal
from labkit.base.types import JsonDict
from labkit.base.variables import ENVIRONMENT
from labkit.commands.compose import labels
from labkit.commands.compose.convert import desired_state
from labkit.commands.compose.execution.convergence import (
    UpOptions,
    converge,
    ensure_networks_and_volumes,
)
from labkit.commands.compose.execution.executor import PlanExecutor
from labkit.commands.compose.execution.hooks import run_hooks
from labkit.commands.compose.execution.images import ensure_images
from labkit.commands.compose.output.progress import ProgressWriter
from labkit.commands.compose.planning.observe import observe
from labkit.commands.compose.planning.plan import COMPLETED, HEALTHY, Create, Plan, State, Wait
from labkit.commands.compose_file.dotenv import read_variables
from labkit.commands.compose_file.locate import read_source
from labkit.commands.compose_file.model import Project
from labkit.commands.docker.interactive import needs_keyboard

if TYPE_CHECKING:
    from labkit.commands.compose.invocation import ComposeCall


_START_TIMEOUT_S = 120
# Programs that read from the keyboard when they are run without arguments.


def _wants_terminal(call: ComposeCall) -> bool:
    """Return whether to allocate a TTY: by default if there is a terminal, never with `-T`."""
    flags = call.flags
    is_disabled = flags["no-tty"] or flags["no-TTY"] or not flags["tty"]
    return bool(call.surface.is_terminal and not is_disabled)


def docker_exec_args(call: ComposeCall, *, terminal: bool) -> list[str]:
    """Return the `docker exec` arguments that correspond to a `compose exec`."""
    flags = call.flags
    container = call.one_container(call.args[0], flags["index"])
    args = ["exec"]
    if flags["detach"]:
        args.append("-d")
    elif flags["interactive"]:
        args.append("-it" if terminal else "-i")
    elif terminal:
        args.append("-t")
    for text in flags["env"]:
        args += ["-e", text]
    for name in ("user", "workdir"):
        args += [f"--{name}", flags[name]] if flags[name] else []
    args += ["--privileged"] if flags["privileged"] else []
    return [*args, container.name, *call.args[1:]]


def _is_interactive_command(call: ComposeCall) -> bool:
    """Return whether the command needs keyboard input even though there is no terminal.

    That is the case with an explicit `-t`, or for a shell or REPL without arguments.
    """
    flags = call.flags
    if flags["no-tty"] or flags["no-TTY"] or flags["detach"] or not flags["tty"]:
        return False
    command = call.args[1:]
    is_bare_shell = len(command) == 1 and needs_keyboard(command)
    if flags.given("tty") and command and not needs_keyboard(command):
        return call.surface.has_sessions  # -it by habit must not keep the command from running
    return flags.given("tty") or is_bare_shell


def _run_in_session(call: ComposeCall, args: list[str]) -> int | None:
    """Run a command in an interactive session; return its exit code, or None if unsupported."""
    return call.surface.open_session(args)


def execute(call: ComposeCall) -> int:
    """Run a command in a running container of a service."""
    if not call.surface.is_terminal and _is_interactive_command(call) and not call.is_dry:
        code = _run_in_session(call, docker_exec_args(call, terminal=True))
        if code is not None:
            return code
    return call.docker(*docker_exec_args(call, terminal=_wants_terminal(call)))


def commit(call: ComposeCall) -> int:
    """Create an image from a service's container."""
    flags = call.flags
    container = call.one_container(call.args[0], flags["index"])
    args = ["commit", *([] if flags["pause"] else ["--pause=false"])]
    args += [f"--change={text}" for text in flags["change"]]
    args += [f"--{name}={flags[name]}" for name in ("author", "message") if flags[name]]
    return call.docker(*args, container.name, *call.args[1:])


def export(call: ComposeCall) -> int:
    """Export the file system of a service's container as a tar archive."""
    container = call.one_container(call.args[0], call.flags["index"])
    args = ["--output", call.flags["output"]] if call.flags["output"] else []
    return call.docker("export", *args, container.name)


def attach(call: ComposeCall) -> int:
    """Attach to the input and output of a service's running container."""
    flags = call.flags
    container = call.one_container(call.args[0], flags["index"])
    args = ["attach"]
    args += ["--no-stdin"] if flags["no-stdin"] else []
    args += [] if flags["sig-proxy"] else ["--sig-proxy=false"]
    args += ["--detach-keys", flags["detach-keys"]] if flags["detach-keys"] else []
    return call.docker(*args, container.name)


def copy(call: ComposeCall) -> int:
    """Copy files between a service's container and the local file system."""
    flags = call.flags
    source, target = call.args
    services = [text.partition(":")[0] for text in (source, target) if _is_remote(text)]
    if len(services) != 1:
        message = (
            "copying between services is not supported" if services else "unknown copy direction"
        )
        raise CommandError(
            message, hint=f"{call.program} cp SERVICE:PATH PATH, or cp PATH SERVICE:PATH"
        )
    _, _, containers = call.containers(services, one_off=flags["all"])
    containers = [
        container
        for container in containers
        if not flags["index"] or container.number == flags["index"]
    ]
    if not containers:
        raise CommandError(f'no container found for service "{services[0]}"')
    options = [f"--{name}" for name in ("archive", "follow-link") if flags[name]]
    if _is_remote(source):
        path = source.partition(":")[2]
        return call.docker("cp", *options, f"{containers[0].name}:{path}", target)
    selected = containers if flags["all"] or not flags["index"] else containers[:1]
    path = target.partition(":")[2]
    return max(
        call.docker("cp", *options, source, f"{container.name}:{path}") for container in selected
    )


def _is_remote(text: str) -> bool:
    """Return whether `text` is a container path such as `web:/etc/hosts`, not `./a:b` or `-`."""
    name, colon, _ = text.partition(":")
    return bool(colon and name and not name.startswith((".", "/")))


# -- run -----------------------------------------------------------------------------------


def run(call: ComposeCall) -> int:
    """Run a command in a one-off container of a service, after starting its dependencies."""
    flags = call.flags
    name = call.args[0]
    if flags["service-ports"] and flags["publish"]:
        raise CommandError("--service-ports and --publish are incompatible")
    project = call.project([name], dependencies=not flags["no-deps"])
    needs_session = not call.surface.is_terminal and _is_interactive_command(call)
    terminal = needs_session or _wants_terminal(call)
    service = _apply_run_overrides(call, project, project.services[name], terminal=terminal)
    dependencies = replace(
        project,
        services={key: spec for key, spec in project.services.items() if key != name},
        disabled={**project.disabled, name: project.services[name]},
    )
    options = UpOptions(
        build=True if flags["build"] else None,
        pull=flags["pull"],
        quiet_pull=flags["quiet-pull"],
        remove_orphans=call.removes_orphans,
    )
    if dependencies.services or options.remove_orphans:
        converge(call, dependencies, options)
    if call.skips(f"One-off container of service {name}"):
        return 0
    container = _create_one_off(call, project, name, service)
    hooks = service.get("post_start") or ()
    if flags["detach"]:
        call.client.request("POST", f"/containers/{container}/start")
        run_hooks(call.client, container, hooks)
        call.surface.out(f"{container}\n")
        return 0
    # From here `docker start` does the work: attach, start, forward signals, return the code.
    ended = threading.Event()
    if hooks:
        threading.Thread(
            target=_run_hooks_once_started, args=(call, container, hooks, ended), daemon=True
        ).start()
    if needs_session:
        code = _run_in_session(call, ["start", "-ai", container])
        if code is not None:
            return code  # the session may outlive this command, and so may the hooks
    args = ["start", "--attach"]
    args += ["--interactive"] if flags["interactive"] and (terminal or call.surface.stdin) else []
    try:
        return call.docker(*args, container)
    finally:
        ended.set()


def _run_hooks_once_started(
    call: ComposeCall, container: str, hooks: Sequence[JsonDict], ended: threading.Event
) -> None:
    """Wait for a one-off container to start, and run its `post_start` hooks beside its command."""
    deadline = time.monotonic() + _START_TIMEOUT_S
    try:
        while (
            call.client.json("GET", f"/containers/{container}/json")["State"]["Status"] == "created"
        ):
            if ended.wait(0.02):
                return
            if time.monotonic() > deadline:
                raise CommandError("the container has not started")
        run_hooks(call.client, container, hooks)
    except LabkitError as error:
        if not ended.is_set():
            call.warn(f"post_start failed: {error.message}")


def _create_one_off(call: ComposeCall, project: Project, name: str, service: JsonDict) -> str:
    """Create the one-off container once its resources and dependencies are ready; return its id."""
    flags = call.flags
    is_quiet = flags["quiet"] or flags["quiet-build"]
    board = ProgressWriter(call.surface, mode="quiet") if is_quiet else call.board()
    try:
        images = ensure_images(
            call,
            project,
            [name],
            board,
            build=flags["build"] or None,
            pull=flags["pull"],
            quiet=flags["quiet-pull"],
        )
        ensure_networks_and_volumes(call, project, [name], board)
        state = observe(call.client, project.name, volumes=False)
        executor = PlanExecutor(
            call.client, project, images=images, hashes=desired_state.hashes(project), state=state
        )
        if not flags["no-deps"]:
            executor.execute_plan(_dependency_waits(service, state), board)
    finally:
        board.close()
    slug = secrets.token_hex(32)
    naming = call.naming(project.name)
    default_name = naming.separator.join((project.name, name, "run", slug[:12]))
    service["labels"] = {**(service.get("labels") or {}), labels.SLUG: slug}
    return executor.create(
        Create(name, 1, flags["name"] or default_name),
        service=service,
        one_off=True,
        aliases=flags["use-aliases"],
        auto_remove=flags["rm"],
        tell=lambda name, text, _: call.surface.err(f" {name}  {for_terminal(text)}\n"),
    )


def _dependency_waits(service: JsonDict, state: State) -> Plan:
    """Return a plan that waits for the service's `depends_on` conditions."""
    plan = Plan()
    for dependency, spec in (service.get("depends_on") or {}).items():
        condition = (spec or {}).get("condition")
        names = tuple(
            container.name
            for container in state.containers
            if container.service == dependency and not container.is_one_off
        )
        if condition in (HEALTHY, COMPLETED) and names:
            plan.add(Wait(dependency, condition, names, bool((spec or {}).get("required", True))))
    return plan


def _apply_run_overrides(
    call: ComposeCall, project: Project, service: JsonDict, *, terminal: bool
) -> JsonDict:
    """Return the service definition with the command line's overrides applied."""
    flags = call.flags
    changed: JsonDict = {
        **service,
        "tty": terminal,
        "stdin_open": bool(flags["interactive"]) and not flags["detach"],
        "restart": None,
        "container_name": None,
        "deploy": {**(service.get("deploy") or {}), "restart_policy": None},
    }
    if call.args[1:]:
        changed["command"] = call.args[1:]
    if flags.given("entrypoint"):
        try:
            changed["entrypoint"] = shlex.split(flags["entrypoint"])
        except ValueError as error:
            raise CommandError(f"invalid --entrypoint: {str(error).lower()}") from None
        changed["command"] = call.args[1:]
    environment = dict(service.get("environment") or {})
    for file in flags["env-from-file"]:
        source = read_source(str(call.cwd / file), file)
        variables = {**project.environment, **ENVIRONMENT}
        environment |= read_variables(source, variables, lambda _: None)
    for text in flags["env"]:
        key, equals, value = text.partition("=")
        environment[key] = value if equals else os.getenv(key, project.environment.get(key))
    changed["environment"] = environment
    for flag, key in (("user", "user"), ("workdir", "working_dir")):
        changed[key] = flags[flag] or service.get(key)
    added, dropped = list(flags["cap-add"]), list(flags["cap-drop"])
    changed["cap_add"] = [
        *(cap for cap in service.get("cap_add") or () if cap not in dropped),
        *added,
    ]
    changed["cap_drop"] = [
        *(cap for cap in service.get("cap_drop") or () if cap not in added),
        *dropped,
    ]
    if any("=" not in text for text in flags["label"]):
        raise CommandError("label must be set as KEY=VALUE")
    extra_labels = dict(text.partition("=")[::2] for text in flags["label"])
    changed["labels"] = {**(service.get("labels") or {}), **extra_labels}
    changed["ports"] = [
        *((service.get("ports") or ()) if flags["service-ports"] else ()),
        *_parse_ports(flags["publish"]),
    ]
    changed["volumes"] = [*(service.get("volumes") or ()), *_parse_volumes(call, flags["volume"])]
    return changed


def _parse_ports(values: list[str]) -> list[JsonDict]:
    from labkit.commands.docker.options.ports import published

    ports: list[JsonDict] = []
    for key, bindings in published(values)[0].items():
        target, _, protocol = key.partition("/")
        ports += [
            {
                "target": int(target),
                "protocol": protocol,
                "published": binding["HostPort"],
                "host_ip": binding["HostIp"],
            }
            for binding in bindings
        ]
    return ports


def _parse_volumes(call: ComposeCall, values: list[str]) -> list[JsonDict]:
    """Convert `-v` values from the short syntax to the long syntax."""
    volumes: list[Any] = []
    for text in values:
        source, colon, rest = text.partition(":")
        if not colon:
            volumes.append({"type": "volume", "target": text})
            continue
        target, _, mode = rest.partition(":")
        is_path = source.startswith((".", "/", "~"))
        if is_path:
            source = os.path.normpath(call.cwd / os.path.expanduser(source))
        volumes.append(
            {
                "type": "bind" if is_path else "volume",
                "source": source,
                "target": target,
                "read_only": "ro" in mode.split(","),
            }
        )
    return volumes
