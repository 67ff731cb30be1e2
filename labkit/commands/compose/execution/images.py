"""Lookup, pulling and building of the images of services."""

from __future__ import annotations

import csv
import io
import math
import re
import threading
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from datetime import datetime
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal, cast

from labkit.base.errors import CommandError, LabkitError, NotFound
from labkit.base.output.sanitize import for_terminal
from labkit.base.types import JsonDict
from labkit.commands.compose.convert.host_config import ulimits
from labkit.commands.compose.execution.task_runner import ParallelTask, ReportProgress, run_parallel
from labkit.commands.compose.output.progress import DONE, FAILED, WORKING, ProgressWriter
from labkit.commands.compose_file.model import Project
from labkit.commands.progress import is_data_warning

if TYPE_CHECKING:
    from labkit.client import Client
    from labkit.commands.compose.invocation import ComposeCall
    from labkit.commands.surface import Surface


_PERIODS = {"daily": "every_24h", "weekly": "every_7d"}
_DURATION_TERM = re.compile(r"(\d+)([wdhms])")
_SECONDS = {"w": 604800, "d": 86400, "h": 3600, "m": 60, "s": 1}


def find_image(client: Client, name: str) -> JsonDict | None:
    """Return an image's inspect data, or None if the engine has no such image."""
    try:
        image: JsonDict = client.json("GET", f"/images/{name}/json")
    except NotFound:
        return None
    return image


def ensure_images(
    call: ComposeCall,
    project: Project,
    services: Sequence[str],
    board: ProgressWriter,
    *,
    build: bool | None = None,
    pull: str = "",
    quiet: bool = False,
) -> dict[str, tuple[str, JsonDict]]:
    """Pull or build missing images, and return each service's image name and inspect data.

    If `build` is true, everything buildable is built; if false, nothing is. `pull` overrides the
    services' own pull policy (`always`, `missing`, `never`).
    """
    naming = call.naming(project.name)
    names = {service: naming.image(project.services[service], service) for service in services}
    images = {name: find_image(call.client, name) for name in dict.fromkeys(names.values())}
    sources = {
        service: _image_source(project.services[service], images[name], build=build, pull=pull)
        for service, name in names.items()
    }
    builds = [service for service in names if sources[service] == "build"]
    built = {names[service] for service in builds}  # one service may use another's image
    pulls: dict[str, ParallelTask] = {}
    warnings: list[str] = []
    for service, name in names.items():
        if sources[service] == "pull" and name not in pulls and name not in built:
            definition = project.services[service]
            pulls[name] = pull_task(
                call.client, service, name, definition, quiet=quiet, warn=warnings.append
            )
    if call.is_dry:
        for service in builds:
            board.report(f"Service {service}", "Building")
            board.report(f"Service {service}", "Built", DONE)
        return {service: (name, images[name] or {}) for service, name in names.items()}
    if pulls:
        run_parallel(list(pulls.values()), board, at_most=call.at_most)
    if builds or warnings:
        board.close()
    for warning in warnings:
        call.surface.err(warning)
    for service in builds:
        build_service(call, project, service)
    for name in {*pulls, *built}:
        images[name] = find_image(call.client, name)
    return {
        service: (name, _require_image(service, name, images[name]))
        for service, name in names.items()
    }


def _image_source(
    service: JsonDict, image: JsonDict | None, *, build: bool | None, pull: str
) -> Literal["build", "pull", "engine"]:
    """Return where a service gets its image. `image` is the one that the engine has now."""
    policy = _policy(service, pull, image)
    if service.get("build") and build:
        return "build"
    if not service.get("image") and policy != "build":
        policy = "never"  # no registry has a name made from the project's
    if policy == "always":
        return "pull"
    if service.get("build") and build is None and (policy == "build" or image is None):
        return "build"
    return "pull" if image is None and policy not in ("never", "build") else "engine"


def _require_image(service: str, name: str, image: JsonDict | None) -> JsonDict:
    if image is None:
        raise CommandError(
            f"Error response from daemon: No such image: {name}",
            hint=f"service {service} is not allowed to pull or build it: check its pull_policy, "
            "--pull and --no-build",
        )
    return image


def _policy(service: JsonDict, override: str, image: JsonDict | None) -> str:
    """Return the effective pull policy: always, missing, never or build.

    A periodic policy such as `every_12h` becomes always or missing, by the image's age.
    """
    policy = str(service.get("pull_policy") or "")
    if override not in ("", "policy"):
        policy = override
    policy = _PERIODS.get(policy, policy)
    if policy == "refresh":
        policy = f"every_{service.get('pull_refresh_after') or '24h'}"
    if policy.startswith("every_"):
        seconds = sum(
            int(number) * _SECONDS[unit] for number, unit in _DURATION_TERM.findall(policy)
        )
        return "always" if image is None or _age_s(image) > seconds else "missing"
    return "missing" if policy in ("", "if_not_present") else policy


def _age_s(image: JsonDict) -> float:
    """Return the seconds since the image was last tagged on this engine."""
    tagged = str((image.get("Metadata") or {}).get("LastTagTime") or "")
    if not tagged or tagged.startswith("0001"):
        return math.inf
    return time.time() - datetime.fromisoformat(tagged).timestamp()


# -- pulling -------------------------------------------------------------------------------


def pull_task(
    client: Client,
    service: str,
    name: str,
    description: JsonDict,
    *,
    quiet: bool,
    warn: Callable[[str], None] | None = None,
) -> ParallelTask:
    """Return a task that pulls one service's image and reports its progress."""
    from labkit.commands.docker.options.reference import parse_image_name
    from labkit.commands.docker.registry.credentials import auth_header

    reference = parse_image_name(name)
    query = {
        "fromImage": reference.name,
        "tag": reference.digest or reference.tag or "latest",
        "platform": description.get("platform") or None,
    }

    def work(report: ReportProgress, _cancelled: threading.Event) -> None:
        report(service, "Pulling", WORKING)
        headers = auth_header(reference.domain, client.selection)
        layers: dict[str, tuple[int, int]] = {}
        try:
            for message in client.stream("POST", "/images/create", query=query, headers=headers):
                _raise_on_error(message)
                if warn is not None and is_data_warning(message):
                    warn(for_terminal(f"{message['status']}\n"))
                detail = message.get("progressDetail") or {}
                if message.get("id") and detail.get("total") and not quiet:
                    layers[message["id"]] = (int(detail.get("current") or 0), int(detail["total"]))
                    total = sum(layer[1] for layer in layers.values())
                    fraction = sum(layer[0] for layer in layers.values()) / total
                    report(service, "Pulling", WORKING, share=min(1.0, fraction))
        except LabkitError:
            report(service, "Error", FAILED)
            raise
        report(service, "Pulled", DONE)

    return work


def _raise_on_error(message: Mapping[str, Any]) -> None:
    if message.get("errorDetail") or message.get("error"):
        detail = message.get("errorDetail") or {}
        text = detail.get("message") or message.get("error")
        raise CommandError(f"Error response from daemon: {text}", hint=message.get("hint"))


# -- building ------------------------------------------------------------------------------


def build_service(
    call: ComposeCall,
    project: Project,
    service: str,
    *,
    arguments: Sequence[str] = (),
    flags: Sequence[str] = (),
    needed_by: tuple[str, ...] = (),
) -> None:
    """Build and tag the image of one service, after those of its `service:` contexts.

    `arguments` are `NAME=VALUE` or `NAME`, and `flags` are passed to `docker build` unchanged.
    Raises CommandError if the build fails; its output has already been shown.
    """
    services = {**project.disabled, **project.services}
    definition = services[service]
    build: JsonDict = definition["build"]
    _check_buildkit_options(call, service, build)
    name = call.naming(project.name).image(definition, service)
    args = ["build", "-t", name, *flags, *_build_options(project, build, arguments, flags)]
    for key, source in (build.get("additional_contexts") or {}).items():
        location, base = source, source.removeprefix("service:")
        if base != source:
            chain = (*needed_by, service)
            _check_base(services, base, chain)
            build_service(call, project, base, arguments=arguments, needed_by=chain)
            location = f"docker-image://{call.naming(project.name).image(services[base], base)}"
        args += ["--build-context", f"{key}={location}"]
    args += _platform(service, definition, build)
    for secret in build.get("secrets") or ():
        args += ["--secret", _secret(project, service, secret)]
    for host in build.get("extra_hosts") or ():
        args += ["--add-host", str(host).replace("=", ":", 1)]
    context = str(build.get("context") or project.working_dir)
    surface = call.surface
    if build.get("dockerfile_inline"):
        surface = cast("Surface", _WithStdin(call.surface, str(build["dockerfile_inline"])))
        args += ["-f", "-"]
    elif build.get("dockerfile"):
        dockerfile = Path(str(build["dockerfile"]))
        args += ["-f", str(Path(context) / dockerfile if "://" not in context else dockerfile)]
    if call.docker(*args, context, surface=surface, cwd=project.working_dir):
        raise CommandError(f'failed to build service "{service}"')


_BUILD_FLAGS = {
    "target": "--target",
    "network": "--network",
    "shm_size": "--shm-size",
    "isolation": "--isolation",
}


def _build_options(
    project: Project, build: JsonDict, arguments: Sequence[str], given_flags: Sequence[str]
) -> list[str]:
    """Translate the plain keys of a `build` section, and `arguments`, for `docker build`."""
    args = _repeated("-t", build.get("tags"))
    args += _repeated("--build-arg", _build_args(project, build, arguments))
    for key, value in (build.get("labels") or {}).items():
        args += ["--label", f"{key}={value}"]
    for key, flag in _BUILD_FLAGS.items():
        if build.get(key):
            args += [flag, str(build[key])]
    for key, flag in (("no_cache", "--no-cache"), ("pull", "--pull")):
        if build.get(key) and flag not in given_flags:
            args.append(flag)
    args += _repeated("--cache-from", build.get("cache_from"))
    for limit in ulimits(build.get("ulimits") or {}):
        args += ["--ulimit", f"{limit['Name']}={limit['Soft']}:{limit['Hard']}"]
    return args + _repeated("--no-cache-filter", build.get("no_cache_filter"))


def _repeated(flag: str, values: Iterable[object] | None) -> list[str]:
    return [arg for value in values or () for arg in (flag, str(value))]


def _build_args(project: Project, build: JsonDict, arguments: Sequence[str]) -> list[str]:
    values = dict(build.get("args") or {})
    for text in arguments:
        key, equals, value = text.partition("=")
        values[key] = value if equals else project.environment.get(key)
    return [f"{key}={value}" for key, value in values.items() if value is not None]


def _check_base(services: Mapping[str, JsonDict], base: str, chain: tuple[str, ...]) -> None:
    """Check that the last service of `chain` can use the image of `base` as a build context."""
    if base in chain:
        raise CommandError(f"additional contexts form a cycle: {' -> '.join((*chain, base))}")
    if not services.get(base, {}).get("build"):
        raise CommandError(
            f'service "{chain[-1]}" declares {base} as an additional context, but no service of '
            "that name has a build section",
            hint="an image that is not built here is written docker-image://NAME",
        )


def _platform(service: str, definition: JsonDict, build: JsonDict) -> list[str]:
    """Return the `--platform` arguments: the service's platform, or the only one listed."""
    listed = [str(entry) for entry in build.get("platforms") or ()]
    service_platform = str(definition.get("platform") or "")
    if service_platform and listed and service_platform not in listed:
        raise CommandError(
            f'service "{service}": build.platforms does not include the service\'s platform '
            f"{service_platform}",
            hint=f"add {service_platform} to build.platforms",
        )
    if len(listed) > 1 and not service_platform:
        raise CommandError(
            f'service "{service}": build.platforms lists several platforms, but the lab\'s '
            "builder can build only one",
            hint="select one with `platform:` next to `build:`",
        )
    selected = service_platform or "".join(listed)
    return ["--platform", selected] if selected else []


def _secret(project: Project, service: str, reference: JsonDict) -> str:
    """Format a project secret as the value of `docker build --secret`."""
    source = str(reference["source"])
    definition = project.secrets.get(source) or {}
    name = str(reference.get("target") or source).removeprefix("/run/secrets/")
    if definition.get("file"):
        fields = [f"id={name}", f"src={definition['file']}"]
    elif definition.get("environment"):
        fields = [f"id={name}", f"env={definition['environment']}"]
    else:
        raise CommandError(
            f'service "{service}": build.secrets takes secrets with `file:` or `environment:`, '
            f"and {source} has neither"
        )
    line = io.StringIO()
    csv.writer(line, lineterminator="").writerow(fields)
    return line.getvalue()


_NEEDS_BUILDKIT = ("cache_to", "entitlements", "ssh")
_WITHOUT_EFFECT = ("privileged", "provenance", "sbom")


def _check_buildkit_options(call: ComposeCall, service: str, build: JsonDict) -> None:
    for key in _WITHOUT_EFFECT:
        if build.get(key):
            call.warn(f"services.{service}.build.{key} has no effect in the lab")
    for key in _NEEDS_BUILDKIT:
        if build.get(key):
            raise CommandError(
                f'service "{service}": build.{key} is not supported by the lab\'s builder'
            )


class _WithStdin:
    """A surface proxy whose stdin is the given text."""

    def __init__(self, surface: Surface, text: str) -> None:
        self._surface = surface
        self.stdin = io.BytesIO(text.encode())

    def __getattr__(self, name: str) -> Any:
        return getattr(self._surface, name)
