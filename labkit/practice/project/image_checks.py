"""The requirements on the project's image. They assume the contract, and no language."""

from __future__ import annotations

import re
import secrets
import shutil
from collections.abc import Callable
from pathlib import Path

from labkit.lessons.checks.checks import Verdict, check, expect, expect_all
from labkit.lessons.checks.state.commands import recording
from labkit.lessons.checks.state.errors import CannotJudge, NotGradableHere
from labkit.lessons.checks.state.image_archive import layers_holding
from labkit.practice.project.builds import build_steps
from labkit.practice.project.processes import server_processes
from labkit.practice.project.trial import PORT, Trial, Unmet, tail

_STOP_S = 8
_TERMINATED, _KILLED = 143, 137
_VOLUME = "-v poll-votes:/data"
_GIVEN_GREETING = re.compile(r"(^|>)\s*Hello from a container[\s!.]*(<|$)", re.MULTILINE)
_CODE_SUFFIXES = {
    *(".py", ".js", ".mjs", ".cjs", ".ts", ".go", ".rs", ".rb", ".php", ".pl", ".java", ".kt"),
    *(".scala", ".clj", ".cs", ".c", ".cc", ".cpp", ".ex", ".hs", ".lua", ".swift", ".html"),
}


@check(title="The Dockerfile builds")
def builds(trial: Trial) -> bool:
    trial.build()
    return True


@check(title=f"A container of the image serves the page on port {PORT}")
def serves(trial: Trial) -> Verdict:
    trial.deploy()
    return expect_page(trial)


def expect_page(trial: Trial) -> Verdict:
    """Wait for the page. The hint depends on how far the request came."""
    response = trial.response()
    found, hint = "status 200", ""
    if response.exit_code:
        found = trial.diagnosis()
        if " 503 " in response.stderr and trial.containers("redis"):
            hint = "Status 503 says that web cannot use Redis. Does REDIS_HOST name its service?"
        elif "server returned" not in response.stderr and trial.is_up():
            hint = trial.unreachable_hint
    return expect(not response.exit_code, expected="status 200 for GET /", found=found, hint=hint)


@check(title="The page has a greeting of your own")
def has_own_greeting(trial: Trial) -> Verdict:
    with recording():
        page = trial.page().strip()
    return expect(
        page and not _GIVEN_GREETING.search(page),
        expected="another greeting than `Hello from a container`",
        found=page.partition("\n")[0],
        hint="Change the greeting in the application's code, and save the file.",
    )


@check(title="The application does not run as root")
def is_not_root(trial: Trial) -> Verdict:
    trial.world.require_user_ids()
    services = ("web", "redis") if trial.containers("redis") else ("web",)
    return expect_all(
        server_processes(trial, *services),
        lambda process: not process.is_root,
        expected="a user ID other than 0",
        describe=lambda process: f"{process.label} has the user ID 0",
        hint="USER in a Dockerfile, or runAsUser in a Pod, selects another user.",
    )


@check(title="`docker stop` ends it cleanly")
def stops(trial: Trial) -> Verdict:
    trial.run(f"docker stop -t {_STOP_S} {trial.name}")
    container = trial.world.container(trial.name)
    found, hint = f"the exit status {container.exit_code}", ""
    if container.exit_code == _KILLED:
        found = f"`{' '.join(container.command)}` was killed after {_STOP_S} s"
        hint = (
            "SIGTERM goes to PID 1, which ignores it unless it has a handler. The application "
            'needs one, and must be PID 1 itself, without a shell: CMD ["program", "argument"].'
        )
    elif container.exit_code:
        found += f"\n{tail(trial.world.logs(trial.name))}"
    return expect(
        container.exit_code in (0, _TERMINATED),
        expected=f"it ends at SIGTERM, with the status 0 or {_TERMINATED}",
        found=found,
        hint=hint,
    )


@check(title="A change to the code does not install the dependencies again")
def caches_dependencies(trial: Trial) -> Verdict:
    sources = [
        path.relative_to(trial.directory)
        for path in trial.directory.rglob("*")
        if path.suffix in _CODE_SUFFIXES and path.name != "setup.py" and path.is_file()
    ]
    steps = build_steps(_build_variant(trial, sources, "\n"))
    installations = [step for step in steps if step.installs_dependencies]
    if not installations:
        raise NotGradableHere("no step of the build runs a package manager such as pip or npm")
    if all(step.is_cached for step in steps if not step.instruction.startswith("FROM")):
        raise CannotJudge("the check found no source file that the build uses")
    return expect_all(
        installations,
        lambda step: step.is_cached,
        expected="the step that installs them is CACHED",
        describe=lambda step: f"`{step.instruction}` ran again",
        hint="A changed file repeats every later step. Copy the list of dependencies, install "
        "them, and only then copy the code.",
    )


@check(title="A file .env with a password stays out of the image")
def has_no_secret(trial: Trial) -> Verdict:
    password = secrets.token_hex(16)
    _build_variant(trial, [Path(".env")], f"\nPASSWORD={password}\n")
    layers = []
    if trial.world.image("poll:changed")["RootFS"] != trial.world.image(trial.image)["RootFS"]:
        archive = trial.scratch / "image.tar"
        trial.set_up(f"docker save -o {archive} poll:changed")
        layers = layers_holding(archive.read_bytes(), password.encode())
    return expect(
        not layers,
        expected="the password in no layer",
        found=f"it is in layer {', '.join(map(str, layers))}",
        hint="Copy only what is needed, or run `echo .env >> .dockerignore`. A later `rm` only "
        "hides it.",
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
        return trial.build("poll:changed", context)


@check(title="With a new volume at /data, a vote is counted")
def votes_with_volume(trial: Trial) -> Verdict | bool:
    trial.deploy(_VOLUME)
    try:
        trial.vote()
    except Unmet as error:
        if "permission denied" not in trial.world.logs(trial.name).lower():
            raise
        hint = "A new volume gets the owner of the image's /data. Create that for your user."
        return expect(False, expected=error.expected, found=error.found, hint=hint)
    return True


@check(title="A new container with the same volume has the votes")
def volume_keeps_votes(trial: Trial) -> Verdict:
    hint = "The application must store the votes in the directory that DATA_DIR names."
    if not trial.world.container(trial.name).env.get("DATA_DIR", "").startswith("/data"):
        hint = "The variable DATA_DIR says where the votes are stored. Set it to /data, with ENV."
    return expect_votes_survive(trial, lambda: trial.deploy(_VOLUME), hint)


def expect_votes_survive(trial: Trial, disturb: Callable[[], None], hint: str) -> Verdict:
    """Vote, disturb the application, and compare the totals."""
    before = trial.vote()
    disturb()
    after = trial.votes()
    return expect(after == before, expected=f"the totals {before}", found=after, hint=hint)
