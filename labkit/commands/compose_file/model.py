"""The loaded Compose project, which is the only form of it that commands use.

`file/` builds a `Project` from YAML, variables and profiles. Its mappings are in the *canonical*
form of the Compose Specification, as `docker compose config --format json` prints it: short syntax
is expanded, paths are absolute and variables are substituted.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from labkit.base.types import JsonDict


@dataclass(frozen=True, slots=True)
class ProjectOptions:
    """The command-line options that select a project, like compose-go's ProjectOptions.

    `files` are the `-f` values in order (`-` reads `stdin`). If it is empty, compose.yaml and the
    other default names are searched for in `cwd` and its parents. `environ` is the shell's
    environment, which overrides `.env`.
    """

    cwd: Path
    environ: Mapping[str, str]
    files: Sequence[str] = ()
    stdin: str | None = None
    project_name: str | None = None
    project_directory: str | None = None
    profiles: Sequence[str] = ()
    env_files: Sequence[str] = ()
    nests_variables: bool = True
    """Whether `$` in a variable's default value starts another variable."""
    env_file_format: str = ""
    """The format of a service's `env_file` that names none: "raw" keeps quotes and `$`."""


@dataclass(frozen=True, slots=True)
class Project:
    """A Compose application: its services and the resources that they use.

    `services` holds the services that the active profiles enable, `disabled` the others. Each entry
    of `networks`, `volumes`, `secrets` and `configs` has the object's engine `name`, and `external:
    true` if the project does not manage it. `warnings` are messages for the user, such as an unset
    variable. `unread` maps services whose env_file is unreadable to the error, which is raised only
    if such a service is selected. `extensions` are the top-level `x-` fields.
    """

    name: str
    working_dir: Path
    files: tuple[Path, ...]
    services: dict[str, JsonDict]
    disabled: dict[str, JsonDict] = field(default_factory=dict)
    networks: dict[str, JsonDict] = field(default_factory=dict)
    volumes: dict[str, JsonDict] = field(default_factory=dict)
    secrets: dict[str, JsonDict] = field(default_factory=dict)
    configs: dict[str, JsonDict] = field(default_factory=dict)
    profiles: tuple[str, ...] = ()
    environment: Mapping[str, str] = field(default_factory=dict)
    warnings: tuple[str, ...] = ()
    extensions: JsonDict = field(default_factory=dict)
    unread: Mapping[str, Exception] = field(default_factory=dict)
    env_files: tuple[str, ...] = ()
    """The absolute paths of `--env-file`."""
