"""The `up`, `create` and `scale` commands."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from labkit.base.errors import CommandError
from labkit.commands.browser_links import link_containers
from labkit.commands.compose.execution.convergence import UpOptions, converge
from labkit.commands.compose.invocation import check_services
from labkit.commands.compose.labels import PROJECT

if TYPE_CHECKING:
    from labkit.commands.compose.invocation import ComposeCall
    from labkit.commands.compose_file.model import Project


_POLICIES = ("always", "missing", "never", "policy", "build", "if_not_present")
_NEED_ATTACHING = (
    "abort-on-container-exit",
    "abort-on-container-failure",
    "attach",
    "attach-dependencies",
    "exit-code-from",
    "watch",
)


def up(call: ComposeCall) -> int:
    """Create and start the services, and stay attached to their output unless detached."""
    flags = call.flags
    _check_flags(call)
    project = call.project(call.args, dependencies=not flags["no-deps"])
    if flags["watch"]:
        from labkit.commands.compose.subcommands.watch import with_fresh_images

        project = with_fresh_images(project)
    options = _up_options(call, project)
    attached = not (flags["detach"] or flags["wait"] or flags["no-start"] or call.is_dry)
    if not attached:
        converge(call, project, options)
        link_containers(call.surface, call.client, label=[f"{PROJECT}={project.name}"])
        return 0
    from labkit.commands.compose.subcommands.up_attached import up_attached

    return up_attached(call, project, options)


def _check_flags(call: ComposeCall) -> None:
    flags = call.flags
    if any(flags[name] for name in _NEED_ATTACHING) and (flags["detach"] or flags["wait"]):
        raise CommandError(
            f"--{'wait' if flags['wait'] else 'detach'} cannot be combined with "
            "--abort-on-container-exit, --abort-on-container-failure, --attach, "
            "--attach-dependencies or --watch"
        )
    if flags["abort-on-container-exit"] and flags["abort-on-container-failure"]:
        raise CommandError(
            "--abort-on-container-failure cannot be combined with --abort-on-container-exit"
        )
    if flags["attach"] and flags["attach-dependencies"]:
        raise CommandError("cannot combine --attach and --attach-dependencies")
    if flags["no-build"] and flags["watch"]:
        raise CommandError("--no-build and --watch are incompatible")
    if flags["always-recreate-deps"] and flags["no-recreate"]:
        raise CommandError("--always-recreate-deps and --no-recreate are incompatible")


def _up_options(call: ComposeCall, project: Project) -> UpOptions:
    """Return the options given by the flags that `up` and `create` share."""
    flags = call.flags
    if flags["build"] and flags["no-build"]:
        raise CommandError("--build and --no-build are incompatible")
    if flags["force-recreate"] and flags["no-recreate"]:
        raise CommandError("--force-recreate and --no-recreate are incompatible")
    if flags["pull"] not in _POLICIES:
        raise CommandError(
            f"invalid --pull option {flags['pull']!r}", hint="use always, missing or never"
        )
    scales = read_scales(flags["scale"])
    check_services(scales, project.services)
    renews = bool(flags.get("renew-anon-volumes"))
    if renews and flags["no-recreate"]:
        raise CommandError("--no-recreate and --renew-anon-volumes are incompatible")
    recreate = "always" if flags["force-recreate"] or renews else "changed"
    recreate = "never" if flags["no-recreate"] else recreate
    dependencies = "always" if flags.get("always-recreate-deps") else "changed"
    return UpOptions(
        services=call.args,
        recreate=recreate,
        recreate_dependencies="never" if flags["no-recreate"] else dependencies,
        scales=scales,
        build=True if flags["build"] else False if flags["no-build"] else None,
        pull=flags["pull"],
        quiet_pull=flags["quiet-pull"],
        remove_orphans=call.removes_orphans,
        keep_anonymous_volumes=not renews,
        says_yes=flags["yes"],
        start=not flags.get("no-start"),
        wait=bool(flags.get("wait")),
        wait_timeout_s=int(flags.get("wait-timeout") or 0),
        timeout_s=flags.get("timeout") if flags.given("timeout") else None,
    )


def create(call: ComposeCall) -> int:
    """Create the containers without starting them."""
    call.flags.values["no-start"] = True
    project = call.project(call.args)
    converge(call, project, _up_options(call, project))
    return 0


def scale(call: ComposeCall) -> int:
    """Set the number of containers of each named service."""
    scales = read_scales(call.args)
    project = call.project(list(scales), dependencies=not call.flags["no-deps"])
    options = UpOptions(
        services=list(scales),
        scales=scales,
        recreate="never",
        recreate_dependencies="never",
    )
    converge(call, project, options)
    return 0


def read_scales(values: Sequence[str]) -> dict[str, int]:
    """Parse values such as `web=3` into {"web": 3}. Raises CommandError."""
    scales = {}
    for text in values:
        name, _, number = text.partition("=")
        if not name or not number:
            raise CommandError(f"invalid scale specifier: {text}", hint="write SERVICE=NUMBER")
        if not number.isdecimal():
            raise CommandError(
                f"invalid scale specifier: can't parse replica value as int: {text}",
                hint="write SERVICE=NUMBER",
            )
        scales[name] = int(number)
    return scales
