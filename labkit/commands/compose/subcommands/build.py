"""The `build`, `pull`, `push` and `publish` commands."""

from __future__ import annotations

from typing import TYPE_CHECKING

from labkit.base.errors import CommandError, LabkitError
from labkit.commands.compose.execution.images import build_service, find_image, pull_task
from labkit.commands.compose.execution.task_runner import ParallelTask, run_parallel
from labkit.commands.compose.output.progress import DONE, WARNING, ProgressWriter
from labkit.commands.compose.planning.plan import topological_order
from labkit.commands.docker.options.reference import parse_image_name

if TYPE_CHECKING:
    from labkit.commands.compose.invocation import ComposeCall
    from labkit.commands.compose_file.model import Project


def build(call: ComposeCall) -> int:
    """Build the images of services that have a `build` section."""
    flags = call.flags
    for name in ("print", "ssh"):
        if flags[name]:
            raise CommandError(f"--{name} is not supported by the lab's builder")
    project = call.project(call.args, dependencies=flags["with-dependencies"])
    names = list(project.services)
    dependencies = {name: project.services[name].get("depends_on") or () for name in names}
    options = [f"--{name}" for name in ("check", "no-cache", "pull", "quiet") if flags[name]]
    options += ["--memory", str(flags["memory"])] if flags["memory"] else []
    built = [
        name for name in topological_order(dependencies) if project.services[name].get("build")
    ]
    if not built:
        call.surface.err("No services to build\n")
    for name in built:
        build_service(call, project, name, arguments=flags["build-arg"], flags=options)
    if flags["push"]:
        return _push(call, project, built)
    return 0


def pull(call: ComposeCall) -> int:
    """Pull the images of services."""
    flags = call.flags
    project = call.project(call.args, dependencies=flags["include-deps"])
    names = list(project.services)
    naming = call.naming(project.name)
    board = call.board()
    work: dict[str, ParallelTask] = {}
    warnings: list[str] = []
    try:
        for name in names:
            service = project.services[name]
            image = naming.image(service, name)
            policy = flags["policy"] if flags.given("policy") else service.get("pull_policy")
            if policy in ("never", "build"):
                board.report(name, "Skipped", DONE)
            elif service.get("build") and (flags["ignore-buildable"] or not service.get("image")):
                board.report(name, "Skipped - Image can not be pulled", WARNING)
            elif image in work:
                board.report(name, f"Skipped - Image is already being pulled by {image}", DONE)
            elif policy in ("missing", "if_not_present") and _is_current(call, image):
                board.report(name, "Skipped - Image is already present locally", DONE)
            else:
                work[image] = pull_task(
                    call.client, name, image, service, quiet=flags["quiet"], warn=warnings.append
                )
        if not call.is_dry:
            _pull_all(call, list(work.values()), board)
    finally:
        board.close()
        for warning in warnings:
            call.surface.err(warning)
    return 0


def _is_current(call: ComposeCall, image: str) -> bool:
    """Return whether the engine has an image. Compose never takes `latest` to be current."""
    reference = parse_image_name(image)
    is_latest = not reference.digest and (reference.tag or "latest") == "latest"
    return not is_latest and find_image(call.client, image) is not None


def _pull_all(call: ComposeCall, work: list[ParallelTask], board: ProgressWriter) -> None:
    """Run the pulls. With --ignore-pull-failures, a failed pull is only a warning."""
    if not call.flags["ignore-pull-failures"]:
        run_parallel(work, board, at_most=call.at_most)
        return
    for task in work:
        try:
            run_parallel([task], board)
        except LabkitError as error:
            call.warn(error.message)


def push(call: ComposeCall) -> int:
    """Push the images of services that have a `build` section."""
    project = call.project(call.args, dependencies=call.flags["include-deps"])
    names = list(project.services)
    return _push(call, project, [name for name in names if project.services[name].get("build")])


def publish(_: ComposeCall) -> int:
    """Reject `publish`: loading a Compose file from a registry is not supported."""
    raise CommandError(
        "docker compose publish is not supported: labkit reads Compose files from a directory, "
        "not from a registry",
        hint="share the file itself (docker compose config -o whole.yaml), and the images with "
        "docker compose push",
    )


def _push(call: ComposeCall, project: Project, names: list[str]) -> int:
    for name in names:
        service = project.services[name]
        if not service.get("image"):
            call.warn(f"{name} has no `image:` to push to")
            continue
        for tag in (service["image"], *service["build"].get("tags", ())):
            failed = call.docker("push", *(["-q"] if call.flags["quiet"] else []), tag)
            if failed and not call.flags.get("ignore-push-failures"):
                raise CommandError(f"failed to push service {name}")
    return 0
