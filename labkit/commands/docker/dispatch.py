"""Parsing and dispatch of the `docker` command line, except CLI plugins (compose).

Commands are declared in tables, which name their handlers; a handler is imported when it runs.
Output, messages and exit codes are those of the Docker CLI.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path
from types import MappingProxyType
from typing import TYPE_CHECKING, Protocol

from labkit.base.errors import CommandError, LabkitError
from labkit.base.version import DOCKER_VERSION
from labkit.commands.docker.connection import select_client
from labkit.commands.docker.swarm.routing import client_for
from labkit.commands.docker.tables.build import BUILD_COMMANDS
from labkit.commands.docker.tables.container import CONTAINER_COMMANDS
from labkit.commands.docker.tables.image import IMAGE_COMMANDS
from labkit.commands.docker.tables.network_volume import RESOURCE_COMMANDS
from labkit.commands.docker.tables.run import RUN_COMMANDS
from labkit.commands.docker.tables.stack import STACK_COMMANDS, STACK_GROUP
from labkit.commands.docker.tables.swarm import SWARM_COMMANDS, SWARM_GROUPS
from labkit.commands.docker.tables.system import SYSTEM_COMMANDS
from labkit.commands.grammar.exit_status import run_reporting_errors
from labkit.commands.grammar.flags import FlagError, FlagHelp, Validators, parse_flags
from labkit.commands.grammar.tree import Call, Command, Group, Tree, check_operands, help_text

if TYPE_CHECKING:
    from labkit.client import Client
    from labkit.commands.surface import Surface


class Plugin(Protocol):
    """A CLI plugin: a program that handles `docker NAME …`."""

    def __call__(
        self, argv: Sequence[str], /, *, client: Client, surface: Surface, cwd: Path
    ) -> int: ...


# The client whose output is reproduced.
CLIENT_VERSION = DOCKER_VERSION

COMMANDS = Tree(
    program="docker",
    description="Run and manage containers, images, networks and volumes",
    commands=(
        *CONTAINER_COMMANDS,
        *RUN_COMMANDS,
        *IMAGE_COMMANDS,
        *BUILD_COMMANDS,
        *RESOURCE_COMMANDS,
        *SYSTEM_COMMANDS,
        *SWARM_COMMANDS,
        *STACK_COMMANDS,
    ),
    groups=(
        Group("builder", "Manage builds and the build cache"),
        Group("buildx", "Build images; the same commands as builder"),
        Group("container", "Manage containers"),
        Group("context", "Manage contexts (named engine connections)"),
        Group("image", "Manage images"),
        Group("manifest", "Inspect image manifests in a registry"),
        Group("network", "Manage networks"),
        Group("system", "Inspect and clean up the engine"),
        Group("volume", "Manage volumes"),
        *SWARM_GROUPS,
        STACK_GROUP,
    ),
    common=(
        *("run", "exec", "ps", "build", "pull", "push", "images", "login", "logout", "search"),
        *("version", "info"),
    ),
    options="""
    --config string    | Directory of the client's configuration (default "~/.docker")
-c, --context string   | Context to use, as listed by `docker context ls`; overrides DOCKER_HOST
-D, --debug            | Ignored: this client has no debug log
-H, --host list        | Address of the engine, such as unix:///run/docker.sock or tcp://10.0.0.5:2375
-l, --log-level string | Ignored, but must be debug, info, warn, error or fatal (default "info")
    --tls              | Use TLS without verifying the server
    --tlscacert string | CA certificate to trust (default "~/.docker/ca.pem")
    --tlscert string   | Client certificate for TLS (default "~/.docker/cert.pem")
    --tlskey string    | Private key of the client certificate (default "~/.docker/key.pem")
    --tlsverify        | Use TLS and verify the server's certificate
-v, --version          | Show the version
""",
)

_LOG_LEVELS = frozenset({"trace", "debug", "info", "warn", "warning", "error", "fatal", "panic"})

# Commands of Docker that this client does not have; the real client can be pointed at the lab.
_UNSUPPORTED_COMMANDS = frozenset(
    {
        *("checkpoint", "manifest", "plugin", "trust"),
    }
)


def main(
    argv: Sequence[str],
    *,
    client: Client,
    surface: Surface,
    cwd: Path,
    plugins: Mapping[str, Plugin] = MappingProxyType({}),
) -> int:
    """Run `docker ARGV` and return its exit code. User errors are printed, never raised.

    Relative paths are resolved against `cwd`. KeyboardInterrupt is forwarded to the container where
    the Docker CLI does so, and ends any other command with 130. A plugin receives the arguments
    after its name.
    """
    return run_reporting_errors(lambda: _main(argv, client, surface, cwd, plugins), surface)


def has_engine_option(argv: Sequence[str]) -> bool:
    """Return whether the command line selects an engine with `-H` or `--context`."""
    try:
        options, _ = parse_flags(COMMANDS.option_table, argv, interspersed=False)
    except (FlagHelp, FlagError):
        return False
    return bool(options["host"] or options["context"])


def _main(
    argv: Sequence[str],
    client: Client,
    surface: Surface,
    cwd: Path,
    plugins: Mapping[str, Plugin],
) -> int:
    columns = surface.help_columns
    try:
        options, args = parse_flags(COMMANDS.option_table, argv, interspersed=False)
    except FlagHelp:
        surface.out(help_text(COMMANDS, "", None, columns))
        return 0
    except FlagError as error:
        raise CommandError(
            f"{error}\n\nUsage:  docker [OPTIONS] COMMAND [ARG...]\n\n"
            "Run 'docker --help' for more information",
            125,
        ) from None
    if options["version"]:
        surface.out(f"Docker version {CLIENT_VERSION}, build labkit\n")
        return 0
    if options["log-level"] not in _LOG_LEVELS:
        raise CommandError(f"Unable to parse logging level: {options['log-level']}")
    client = select_client(options, client, cwd)
    if args and args[0] in plugins:
        return plugins[args[0]](args[1:], client=client, surface=surface, cwd=cwd)
    if args[:1] == ["help"]:
        return _help_topic(args[1:], client, surface, columns)
    if not args:
        surface.out(help_text(COMMANDS, "", None, columns))
        return 0
    return _dispatch(args, client, surface, cwd, columns)


def _help_topic(args: Sequence[str], client: Client, surface: Surface, columns: int) -> int:
    path, command, rest = COMMANDS.find(args)
    if rest and command is None:
        raise CommandError(f"unknown help topic: {' '.join(args)}")
    surface.out(help_text(COMMANDS, path, command, columns, foreign=_other_os_suffix(client)))
    return 0


def _other_os_suffix(client: Client) -> str:
    """Return the help suffix that marks flags of another operating system; "" without an engine."""
    try:
        client.wake = None  # showing help must not start the daemon
        response = client.request("GET", "/_ping")
    except (AttributeError, LabkitError):
        return ""
    return "(Windows only)" if response.headers.get("Ostype", "linux") == "linux" else ""


def _dispatch(
    args: Sequence[str], client: Client, surface: Surface, cwd: Path, columns: int
) -> int:
    path, command, rest = COMMANDS.find(args)
    if not isinstance(command, Command):
        return _group(path, command, rest, surface, columns)
    name = f"docker {path}"
    try:
        flags, operands = parse_flags(
            command.table,
            rest,
            interspersed=command.interspersed,
            validators=_validators(command),
        )
    except FlagHelp as request:
        if request.deprecated:
            surface.out("Flag shorthand -h has been deprecated, use --help\n")
        surface.out(help_text(COMMANDS, path, command, columns, foreign=_other_os_suffix(client)))
        return 0
    except FlagError as error:
        usage = f"{name} {command.usage}".rstrip()
        raise CommandError(
            f"{error}\n\nUsage:  {usage}\n\nRun '{name} --help' for more information", 125
        ) from None
    for warning in flags.remarks:
        surface.out(warning)
    check_operands(name, command, operands)
    if not flags.get("disable-content-trust", True):
        raise CommandError(
            f"{name}: this client can neither sign images nor check signatures",
            hint="leave out --disable-content-trust=false, or use the real docker client",
        )
    client = client_for(command.path, flags, client, surface)
    call = Call(command, name, flags, operands, client, surface, cwd)
    return call.run("labkit.commands.docker")


def _group(
    path: str, group: Group | None, rest: Sequence[str], surface: Surface, columns: int
) -> int:
    if group is None:
        unknown = rest[0]
        hint = None
        if unknown in _UNSUPPORTED_COMMANDS:
            hint = (
                f"docker {unknown} is not part of this lab's client; "
                'with eval "$(labkit env)" the real docker client talks to the same engine'
            )
        raise CommandError(
            f"docker: unknown command: docker {unknown}\n\nRun 'docker --help' for "
            "more information",
            hint=hint,
        )
    text = help_text(COMMANDS, path, group, columns)
    if not rest:
        surface.err(text)
        return 0
    if rest[0] in ("--help", "-h"):
        surface.out(text)
        return 0
    name = f"docker {path}"
    if rest[0].startswith("-"):
        raise CommandError(
            f"unknown flag: {rest[0]}\n\nUsage:  {name} COMMAND\n\n"
            f"Run '{name} --help' for more information",
            125,
        )
    raise CommandError(
        f"docker: unknown command: {name} {rest[0]}\n\nUsage:  {name}\n\n"
        f"Run '{name} --help' for more information"
    )


def _validators(command: Command) -> Validators:
    if command.path == "image build":
        from labkit.commands.docker.options.build import VALIDATORS as BUILD_VALIDATORS

        return BUILD_VALIDATORS
    if command.path.startswith("service "):
        from labkit.commands.docker.options.service import VALIDATORS as SERVICE_VALIDATORS

        return SERVICE_VALIDATORS
    if not command.path.startswith(
        ("container run", "container create", "container exec", "container update")
    ):
        return {}
    from labkit.commands.docker.options.validators import VALIDATORS

    return VALIDATORS
