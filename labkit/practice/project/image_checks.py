"""The requirements on the project's image. They assume no language."""

from __future__ import annotations

import re
import secrets
import shlex
import shutil
from pathlib import Path

from labkit.base.errors import InvalidParameter
from labkit.base.files.text_files import DOCKERFILE_BYTES_MAX, read_bytes
from labkit.host.image.builder.dockerfile.parser import parse
from labkit.lessons.checks.checks import Verdict, expect, expect_all
from labkit.lessons.checks.state.commands import recording
from labkit.lessons.checks.state.errors import CannotJudge, NotGradableHere
from labkit.lessons.checks.state.image_archive import layers_holding
from labkit.load.application import FILE
from labkit.practice.project.builds import build_steps, source_files
from labkit.practice.project.kubernetes import KubeTrial
from labkit.practice.project.manifests import name_of
from labkit.practice.project.processes import Process, server_processes
from labkit.practice.project.requirement import requirement
from labkit.practice.project.runner import Unmet, tail
from labkit.practice.project.trial import DOCKERFILE, Trial
from labkit.practice.project.writes import expect_survival, ledger_of

_STOP_S = 8
_TERMINATED, _KILLED = 143, 137
_NOT_WRITABLE = re.compile("permission denied|EACCES|unable to open database", re.IGNORECASE)


def _has_dockerfiles(trial: Trial) -> bool:
    for build in trial.app.builds.values():
        trial.require_file(build.dockerfile, f"give its place under `builds` in {FILE}")
        try:
            parse(read_bytes(trial.directory / build.dockerfile, "it", DOCKERFILE_BYTES_MAX))
        except (InvalidParameter, OSError) as error:
            reason = error.strerror if isinstance(error, OSError) else error.message
            raise Unmet(f"{build.dockerfile}: {reason}", "a valid Dockerfile") from None
    return True


@requirement("The Dockerfile builds", in_files=_has_dockerfiles, is_gate=True)
def builds(trial: Trial) -> bool:
    trial.start_ahead()
    trial.build_all()
    return True


def _can_be_deployed(trial: Trial) -> bool:
    trial.load()
    return True


@requirement(
    "A container of the image serves {page} on port {port}",
    in_files=_can_be_deployed,
    is_gate=True,
)
def serves(trial: Trial) -> Verdict:
    trial.deploy()
    return expect_page(trial)


def expect_page(trial: Trial) -> Verdict:
    """Wait for the page. The hint depends on how far the request came."""
    response = trial.response()
    found, hint, app = "status 200", "", trial.app
    if not trial.is_answer(response):
        found = f"{trial.diagnosis()}\n{trial.explanation()}".strip()
        if " 404 " in response.stderr:
            hint = f"`health` in {FILE} must be a path that {app.service} answers."
        elif "server returned" not in response.stderr and trial.is_up():
            hint = trial.unreachable_hint
        elif "server returned" in response.stderr and app.stores and trial.has_store():
            hint = trial.say("Can {service} use {store}? It must address that by its name.")
        elif trial.lacks_store:
            hint = trial.say(
                "If it cannot start without {store}, write the Compose file of milestone 4 first. "
                "This check then starts it with that."
            )
    expected = trial.expected_answer()
    return expect(trial.is_answer(response), expected=expected, found=found, hint=hint)


def servers(trial: Trial) -> list[Process]:
    """Return the server processes of the image, or in a cluster those of the whole application."""
    services = {trial.app.service: trial.running(trial.app.service)}
    if isinstance(trial, KubeTrial):
        for name in trial.workloads:
            trial.running(name)
        services = {
            name_of(workload): [
                container
                for pod in trial.pods_of(workload)
                for container in trial.containers_of(pod)
                if container.running
            ]
            for workload in trial.confined
        }
    return server_processes(trial, services)


@requirement("The application does not run as root")
def is_not_root(trial: Trial) -> Verdict:
    trial.world.require_user_ids()
    processes = servers(trial)
    if isinstance(trial, KubeTrial):
        trial.blame((p.service for p in processes if p.is_root), "runAsUser", "securityContext")
    return expect_all(
        processes,
        lambda process: not process.is_root,
        expected="a user ID other than 0",
        describe=lambda process: f"{process.label} has the user ID 0",
        hint="USER in a Dockerfile, or runAsUser in a Pod, selects another user.",
    )


@requirement("`docker stop` ends it cleanly")
def stops(trial: Trial) -> Verdict:
    name = trial.containers(trial.app.service)[0].name
    trial.run(f"docker stop -t {_STOP_S} {name}")
    container = trial.world.container(name)
    found, hint = f"the exit status {container.exit_code}", ""
    if container.exit_code == _KILLED:
        found = f"`{' '.join(container.command)}` was killed after {_STOP_S} s"
        hint = (
            "SIGTERM goes to PID 1, which ignores it unless it has a handler. The application "
            'needs one, and must be PID 1 itself, without a shell: CMD ["program", "argument"].'
        )
    elif container.exit_code:
        found += f"\n{tail(trial.world.logs(name))}"
    return expect(
        container.exit_code in (0, _TERMINATED),
        expected=f"it ends at SIGTERM, with the status 0 or {_TERMINATED}",
        found=found,
        hint=hint,
    )


@requirement("A change to the code does not install the dependencies again")
def caches_dependencies(trial: Trial) -> Verdict:
    context = trial.directory / trial.app.builds[trial.app.image].context
    sources = [path.relative_to(trial.directory) for path in source_files(context)]
    steps = build_steps(_build_variant(trial, sources, "\n"))
    installations = [step for step in steps if step.installs_dependencies]
    if not installations:
        raise NotGradableHere("no step of the build runs a package manager such as pip or npm")
    if all(step.is_cached for step in steps if not step.instruction.startswith("FROM")):
        raise CannotJudge("the check found no source file that the build uses")
    repeated = [s for s in steps if not (s.is_cached or s.instruction.startswith("FROM"))]
    trial.blame([DOCKERFILE], repeated[0].instruction)
    return expect_all(
        installations,
        lambda step: step.is_cached,
        expected="the step that installs them is CACHED",
        describe=lambda step: f"`{step.instruction}` ran again",
        hint="A changed file repeats every later step. Copy the list of dependencies, install "
        "them, and only then copy the code.",
    )


@requirement("A file .env with a password stays out of the image")
def has_no_secret(trial: Trial) -> Verdict:
    password = secrets.token_hex(16)
    path = Path(trial.app.builds[trial.app.image].context, ".env")
    _build_variant(trial, [path], f"\nPASSWORD={password}\n")
    layers, changed = [], f"{trial.app.image}:changed"
    if trial.world.image(changed)["RootFS"] != trial.world.image(trial.image)["RootFS"]:
        archive = trial.scratch / "image.tar"
        trial.set_up(f"docker save -o {archive} {changed}")
        layers = layers_holding(archive.read_bytes(), password.encode())
    return expect(
        not layers,
        expected="the password in no layer",
        found=f"the password is in layer {', '.join(map(str, layers))}",
        hint="Copy only what is needed, or add the line `.env` to "
        f"{path.with_name('.dockerignore')}. A later `rm` only hides it.",
    )


def _build_variant(trial: Trial, names: list[Path], addition: str) -> str:
    """Build a copy of the project in which some files have an addition. Return the output."""
    context = trial.scratch / "changed"
    shutil.rmtree(context, ignore_errors=True)
    shutil.copytree(trial.directory, context, symlinks=True)
    for name in names:
        path = context / name
        if path.is_dir():  # `.env` is also a common name for a virtual environment
            path /= "password"
        if path.exists():
            path.chmod(path.stat().st_mode | 0o200)
        with path.open("a", encoding="utf-8") as file:
            file.write(addition)
    with recording():
        return trial.build(trial.app.builds[trial.app.image], f"{trial.app.image}:changed", context)


def _with_volume(trial: Trial) -> None:
    trial.start_container(f"-v {trial.name}-data:{shlex.quote(trial.app.data_directory)}")


@requirement("With a new volume at {directory}, a write is stored", is_gate=True)
def writes_to_volume(trial: Trial) -> Verdict | bool:
    _with_volume(trial)
    try:
        ledger_of(trial).write()
    except Unmet as error:
        if not _NOT_WRITABLE.search(trial.world.logs(trial.name)):
            raise
        hint = "A new volume gets the owner of the image's {directory}. Create that for your user."
        return expect(False, expected=error.expected, found=error.found, hint=trial.say(hint))
    return True


def expect_volume_kept(trial: Trial, hint: str) -> Verdict:
    """Write, and read the writes from a new container with the same volume."""
    return expect_survival(trial, lambda: _with_volume(trial), hint)


@requirement("A new container with the same volume has the data")
def volume_keeps_data(trial: Trial) -> Verdict:
    hint = f"`store` in {FILE} must be the directory to which the application writes."
    return expect_volume_kept(trial, hint)
