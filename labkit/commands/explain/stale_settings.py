"""Why a changed setting is not in a container: it keeps those with which it was created."""

from __future__ import annotations

import contextlib
import os
import re
from collections.abc import Iterator
from functools import cached_property
from pathlib import Path
from shlex import join, quote
from typing import TYPE_CHECKING

from labkit.base.errors import LabkitError
from labkit.base.files.text_files import read_text
from labkit.base.types import Json
from labkit.base.variables import ENVIRONMENT
from labkit.client.diagnosis.docker_facts import Container
from labkit.client.diagnosis.docker_finding_kinds import DockerKind
from labkit.client.diagnosis.findings import Finding, is_secret_name, unix_time
from labkit.client.diagnosis.mentions import variables_of
from labkit.client.diagnosis.model import listed
from labkit.commands.compose import labels

if TYPE_CHECKING:
    from labkit.commands.compose_file.model import Project

_BYTES_MAX = 256 * 1024
_KEPT = "A container keeps its settings, even when it restarts"
RUN_ANEW = "remove it, which deletes its files outside volumes, and run a new one"


def up_command(container: Container) -> str:
    """Return the command that brings a container's Compose project up to date, from anywhere."""
    args = ["docker", "compose", "-p", container.label(labels.PROJECT)]
    for flag, label in (("-f", labels.CONFIG_FILES), ("--env-file", labels.ENVIRONMENT_FILE)):
        for file in container.label(label).split(","):
            if os.path.isfile(file):
                args += [flag, os.path.relpath(file)]
    return join([*args, "up", "-d"])


class ComposeFiles:
    """The files from which a container was created, as they are now."""

    def __init__(self, container: Container) -> None:
        # Its package loads YAML, which advice on any other container does not need.
        from labkit.commands.compose_file.model import ProjectOptions

        self._directory = Path(container.label(labels.WORKING_DIR))
        files = container.label(labels.CONFIG_FILES).split(",")
        env_files = list(filter(None, container.label(labels.ENVIRONMENT_FILE).split(",")))
        self._env_files = env_files or [str(self._directory / ".env")]
        self._options = ProjectOptions(
            self._directory,
            ENVIRONMENT,
            files,
            project_name=container.label(labels.PROJECT),
            project_directory=str(self._directory),
            env_files=env_files,
        )
        flags = [arg for file in files if file for arg in ("-f", os.path.relpath(file))]
        self.command = f"docker compose {join(flags)} config"

    @cached_property
    def _loaded(self) -> tuple[Project, Json] | None:
        """The project, and its services before the variables are filled in."""
        from labkit.commands.compose_file import load, load_uninterpolated

        with contextlib.suppress(LabkitError, OSError):
            # An image can set the labels too, so they may name a pipe or a huge file.
            paths = map(Path, [*self._options.files, *self._options.env_files])
            if all(path.is_file() and path.stat().st_size <= _BYTES_MAX for path in paths):
                return load(self._options), load_uninterpolated(self._options).get("services", {})
        return None

    @property
    def project(self) -> Project | None:
        return self._loaded[0] if self._loaded else None

    def _service(self, container: Container) -> tuple[Json, Json]:
        name = container.label(labels.SERVICE)
        if self._loaded is None or container.label(labels.ONE_OFF) == "True":
            return {}, {}
        project, written = self._loaded
        return (project.disabled | project.services).get(name, {}), written.get(name, {})

    def _unset(self, written: Json) -> list[str]:
        warnings = " ".join(self.project.warnings if self.project else ())
        names = re.findall(r'(\w+)\\?" variable is not set', warnings)
        return [name for name in names if re.search(rf"\$\{{?{name}\b", str(written))]

    def changes(self, container: Container) -> Iterator[Finding]:
        """Yield how a container differs from files that were edited after its creation."""
        from labkit.commands.compose_file import service_hash

        service, written = self._service(container)
        if not service or service_hash(service) == container.label(labels.CONFIG_HASH):
            return
        entries = written.get("env_file") or []
        sources = [*self._options.files, *self._env_files]
        entries = [entries] if isinstance(entries, str) else entries
        sources += [entry if isinstance(entry, str) else entry["path"] for entry in entries]
        created_s = unix_time(container.details["Created"])
        paths = [self._directory / source for source in sources]
        edited = [path.name for path in paths if path.exists() and path.stat().st_ctime > created_s]
        # The shell that ran `up` may have had variables that this one lacks.
        if not edited or self._unset(written):
            return
        differences = listed(_differences(service, container), "its settings")
        yield container.subject.fault(
            DockerKind.OLD_SETTINGS,
            f"{listed(edited)} changed after {container.name} was created, and the container "
            f"differs in {differences}. {_KEPT}",
            f"{self.command}; {container.docker} inspect {container.name}",
            next_command=up_command(container),
        )

    def variable_notes(self, container: Container) -> Iterator[Finding]:
        """Yield the variables that do not arrive as the files suggest."""
        from labkit.commands.compose_file import service_hash

        service, written = self._service(container)
        if not service or service_hash(service) != container.label(labels.CONFIG_HASH):
            return
        if unset := self._unset(written):
            # An unquoted `$` in a password makes the rest of it a variable's name.
            names = listed(name if name.isupper() else "a name after a `$`" for name in unset)
            yield container.subject.note(
                DockerKind.ODD_VARIABLE,
                f"Compose put an empty text for {names} into the settings of {container.name}: it "
                "fills in variables from your shell and .env, not from `env_file`, and a literal "
                "dollar sign is written `$$`",
                self.command,
            )
        path = Path(self._env_files[0])
        if self._loaded is None or not path.is_file():
            return
        project, unused = self._loaded[0], []
        text = "".join(map(read_text, project.files)) + str(project.disabled | project.services)
        for name, value in re.findall(r"(?m)^(?!COMPOSE_)(\w+)=(.*)", read_text(path)):
            if not re.search(rf"\b{name}\b", text):
                unused.append(name)
            elif name in str(written) and ENVIRONMENT.get(name, "") not in value:
                yield container.subject.note(
                    DockerKind.ODD_VARIABLE,
                    f"your own variable {name} overrides that in {path.name}",
                    self.command,
                )
        if unused:
            yield container.subject.note(
                DockerKind.ODD_VARIABLE,
                f"{path.name} sets {listed(unused)}, which Compose passes to no container: that "
                "file only fills in `${…}`, unless `env_file` names it",
                self.command,
            )


def _differences(service: Json, container: Container) -> Iterator[str]:
    config = container.details["Config"]
    for name, value in (service.get("environment") or {}).items():
        if value is not None and container.variables.get(name) != str(value):
            yield f"the variable {name}"
    fields = {"image": "Image", "command": "Cmd", "entrypoint": "Entrypoint", "user": "User"}
    for key, field in fields.items():
        if service.get(key) and service[key] != config.get(field):
            yield f"`{key}`"
    published = {(str(binding.host_port), binding.port) for binding in container.bindings}
    for port in service.get("ports") or ():
        number = str(port.get("published") or "")
        if number.isdecimal() and int(number) and (number, port["target"]) not in published:
            yield f"the port {number}:{port['target']}"
    targets = {mount["Destination"] for mount in container.details["Mounts"]}
    for volume in service.get("volumes") or ():
        if volume.get("type") != "tmpfs" and volume["target"].rstrip("/") not in targets:
            yield f"the mount at {volume['target']}"


def changed_env_files(container: Container, record: Json) -> Iterator[Finding]:
    """Yield the variables that have changed in the files of `docker run --env-file`."""
    from labkit.commands.docker.options.container import read_environment

    paths = record.get("paths", ())
    if not paths or not all(map(os.path.isfile, paths)):
        return
    if max(map(os.path.getctime, paths)) < unix_time(container.details["Created"]):
        return
    files = listed(map(os.path.basename, paths))
    try:
        current = variables_of(read_environment(paths, (), Path()))
    except LabkitError:  # its message quotes the line, which may hold a secret
        yield container.subject.note(
            DockerKind.OLD_SETTINGS,
            f"{files} changed after {container.name} was created, and cannot be read as an env "
            f"file now. {_KEPT}",
            f"{container.docker} inspect {container.name}",
        )
        return
    names = [name for name in current if current[name] != container.variables.get(name)]
    if names := [name for name in names if name not in record["overridden"]]:
        # The command must not print a secret into a notebook that is handed in.
        command = f"{container.docker} inspect -f '{{{{.Created}}}}' {container.name}"
        if shown := [name for name in names if not is_secret_name(name)]:
            command = f"{container.docker} exec {container.name} printenv {quote(shown[0])}"
        text = f"{listed(names)} changed in {files} after {container.name} was created"
        text += f". {_KEPT}: {RUN_ANEW}"
        yield container.subject.fault(DockerKind.OLD_SETTINGS, text, command)
