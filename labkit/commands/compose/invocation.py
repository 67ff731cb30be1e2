"""The context of one Compose invocation: global options, project and engine client."""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, TypeVar

from labkit.base.errors import CommandError
from labkit.base.files.text_files import SETTINGS_BYTES_MAX, read_stream
from labkit.base.output.sanitize import for_terminal
from labkit.base.types import JsonDict
from labkit.base.variables import ENVIRONMENT
from labkit.commands.compose import labels
from labkit.commands.compose.output.progress import DONE, ProgressWriter
from labkit.commands.compose.planning.observe import containers_of
from labkit.commands.compose.planning.plan import Container, dependency_closure
from labkit.commands.compose_file.model import Project, ProjectOptions
from labkit.commands.grammar.flags import Flags
from labkit.commands.grammar.tree import Call

if TYPE_CHECKING:
    from labkit.commands.surface import Surface


_Read = TypeVar("_Read")
# The text of the notebook's last %%compose cell, used when there is no Compose file. An environment
# variable also reaches shell commands and the notebook's terminals.
CELL_VARIABLE = "LABKIT_COMPOSE_CELL"
_NO_FILE_MESSAGE = "no configuration file provided"


@dataclass(slots=True)
class ComposeCall(Call):
    """One invocation of a Compose command. `options` holds the flags before the command name."""

    options: Flags

    # -- the project ---------------------------------------------------------------------------

    def project(self, names: Sequence[str] = (), *, dependencies: bool = True) -> Project:
        """Load the project, reduced to the services `names` and their dependencies.

        Prints the file's warnings. Raises ComposeFileError if the file is missing or invalid, or a
        service does not exist.
        """
        from labkit.commands.compose_file import select

        project = self._load()
        for warning in project.warnings:
            self.warn(warning)
        return select(project, names, dependencies=dependencies)

    def project_or_name(self) -> tuple[Project | None, str]:
        """Return the project (None without a file) and its name.

        Commands that work on existing containers need only the name.
        """
        name = str(self.options["project-name"] or "")
        if name and not self.options["file"]:
            return None, name
        from labkit.commands.compose_file import ComposeFileError

        try:
            project = self._load()
        except ComposeFileError:
            name = os.getenv("COMPOSE_PROJECT_NAME", "")
            if not name:
                raise
            return None, name
        return project, project.name

    def _load(self) -> Project:
        from labkit.commands.compose_file import load

        return self.read(load)

    def read(self, reader: Callable[[ProjectOptions], _Read]) -> _Read:
        """Call `reader` on the Compose files that the options select. Raises ComposeFileError."""
        from labkit.commands.compose_file import ComposeFileError

        options = self.options
        files = list(options["file"])
        stdin = None
        if "-" in files and self.surface.stdin is not None:
            stdin = read_stream(self.surface.stdin, "stdin", SETTINGS_BYTES_MAX).decode(
                errors="replace"
            )
        request = ProjectOptions(
            cwd=self.cwd,
            environ=ENVIRONMENT,
            files=files,
            stdin=stdin,
            project_name=options["project-name"] or None,
            project_directory=options["project-directory"] or None,
            profiles=options["profile"],
            env_files=options["env-file"],
        )
        try:
            loaded = reader(request)
        except ComposeFileError as error:
            remembered = os.getenv(CELL_VARIABLE) or None
            if remembered is None or files or _NO_FILE_MESSAGE not in error.message:
                raise
            return reader(replace(request, files=["-"], stdin=remembered))
        if stdin is not None:
            self.surface.remember_compose_file(stdin)
        return loaded

    @property
    def naming(self) -> partial[labels.Naming]:
        """The factory of a project's resource names; it respects `--compatibility`."""
        compatible = bool(self.options["compatibility"]) or is_true(
            os.getenv("COMPOSE_COMPATIBILITY")
        )
        return partial(labels.Naming, compatible=compatible)

    # -- existing containers -------------------------------------------------------------------

    def containers(
        self, services: Sequence[str] = (), *, one_off: bool = False, dependencies: bool = False
    ) -> tuple[Project | None, str, list[Container]]:
        """Return the project (None without a file), its name, and the containers of `services`.

        An empty `services` selects all. With `dependencies`, the services they depend on are
        included. Raises CommandError for a service that is neither in the file nor on the engine.
        """
        project, name = self.project_or_name()
        containers = containers_of(self.client, name, one_off=one_off)
        known_services = {container.service for container in containers}
        known_services |= (
            set(project.services) | set(project.disabled) if project is not None else set()
        )
        check_services(services, known_services)
        selected = (
            dependency_closure(service_dependencies(project, containers), services)
            if dependencies
            else set(services)
        )
        return (
            project,
            name,
            [
                container
                for container in containers
                if not services or container.service in selected
            ],
        )

    def members(
        self, services: Sequence[str] = (), *, one_off: bool = False, dependencies: bool = False
    ) -> tuple[Project | None, str, list[Container]]:
        """Return the same as `containers`, but only for services that the file defines.

        Commands that change containers use this, so that they leave alone the services of another
        file with the same project name.
        """
        project, name, containers = self.containers(
            services, one_off=one_off, dependencies=dependencies
        )
        if project is not None and not services:
            containers = [
                container for container in containers if container.service in project.services
            ]
        return project, name, containers

    @property
    def removes_orphans(self) -> bool:
        """Return whether containers of services that are no longer in the file should be
        removed.
        """
        if self.flags.given("remove-orphans"):
            return bool(self.flags["remove-orphans"])
        return is_true(os.getenv("COMPOSE_REMOVE_ORPHANS"))

    def one_container(self, service: str, index: int = 0) -> Container:
        """Return the first running container of a service, or the replica with number `index`."""
        _, _, containers = self.containers([service])
        running = [container for container in containers if container.is_up]
        if index:
            running = [container for container in running if container.number == index]
        if running:
            return running[0]
        raise CommandError(
            f'service "{service}" is not running' + (f" container #{index}" if index else ""),
            hint=f"start it with `{self.program} up -d {service}`; `{self.program} ps -a` shows "
            "its state",
        )

    # -- output --------------------------------------------------------------------------------

    @property
    def program(self) -> str:
        """The command name to show in hints: `%compose` in a notebook, else `docker compose`."""
        program = self.surface.program
        return "%compose" if program.startswith("%") else f"{program} compose"

    def warn(self, text: str) -> None:
        """Print a warning in Compose's format."""
        self.surface.err(for_terminal(f"WARN[0000] {text}\n"))

    def board(self) -> ProgressWriter:
        """Return a new progress writer for the selected `--progress` mode."""
        mode = str(self.options["progress"] or "auto")
        if mode not in ("auto", "tty", "plain", "quiet"):
            raise CommandError(f"unsupported --progress value {mode!r}")
        if self.ansi == "never" and mode == "auto":
            mode = "plain"
        return ProgressWriter(
            self.surface, mode=mode, prefix="DRY-RUN MODE -  " if self.is_dry else ""
        )

    @property
    def ansi(self) -> str:
        """The colour mode: always, never or auto."""
        if self.options["no-ansi"]:
            return "never"
        given = "" if self.options.given("ansi") else os.getenv("COMPOSE_ANSI", "")
        return given or str(self.options["ansi"] or "auto")

    @property
    def is_dry(self) -> bool:
        """Return whether this is a dry run, which must change nothing."""
        return bool(self.options["dry-run"])

    def skips(self, step: str) -> bool:
        """Return whether `step` must be left out, as in a dry run, and report it if so."""
        if self.is_dry:
            board = self.board()
            board.report(step, "Skipped", DONE)
            board.close()
        return self.is_dry

    @property
    def at_most(self) -> int:
        """The maximum number of parallel operations, or 0 for no limit."""
        given = self.options["parallel"]
        if not self.options.given("parallel"):
            text = os.getenv("COMPOSE_PARALLEL_LIMIT", "")
            given = int(text) if text.isdecimal() else 0
        return max(0, int(given))

    def docker(self, *words: str, surface: Surface | None = None, cwd: Path | None = None) -> int:
        """Run a `docker` command on the same engine. A dry run skips commands that write."""
        from labkit.commands.docker.dispatch import main

        if words[0] != "stats" and self.skips(f"docker {words[0]}"):
            return 0
        return main(words, client=self.client, surface=surface or self.surface, cwd=cwd or self.cwd)


def is_true(text: str | None) -> bool:
    """Return whether the value of an environment variable means true."""
    return (text or "").lower() in ("1", "t", "true", "y", "yes")


def check_services(wanted: Iterable[str], known: Collection[str]) -> None:
    """Raise CommandError for the first name in `wanted` that is not a known service."""
    for name in wanted:
        if name not in known:
            from difflib import get_close_matches

            matches = get_close_matches(name, known, n=1)
            hint = (
                f"did you mean {matches[0]}?"
                if matches
                else f"services: {', '.join(sorted(known))}"
            )
            for service in sorted(known, key=len):
                if re.fullmatch(rf"(.+[-_])?{re.escape(service)}[-_]\d+", name):
                    hint = f"Compose takes the service's name, not a container's: {service}"
            raise CommandError(f"no such service: {name}", hint=hint if known else None)


def service_dependencies(
    project: Project | None, containers: Sequence[Container]
) -> Mapping[str, list[str]]:
    """Return each service's dependencies, from the file or else from the containers' labels."""
    if project is None:
        return {container.service: list(container.depends_on) for container in containers}
    services: dict[str, JsonDict] = {**project.disabled, **project.services}
    return {name: list(service.get("depends_on") or ()) for name, service in services.items()}
