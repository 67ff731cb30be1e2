"""Discovery of a project's files, working directory and variables.

The order is Compose's: first `--env-file` or `.env`, because it may set COMPOSE_FILE; then the
files; then the `.env` next to them, if the project is in another directory. The shell's environment
always takes precedence.
"""

from __future__ import annotations

import os
import re
import stat
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from labkit.base.errors import InvalidParameter
from labkit.base.files.text_files import SETTINGS_BYTES_MAX, decode
from labkit.commands.compose_file.dotenv import read_variables
from labkit.commands.compose_file.model import ProjectOptions
from labkit.commands.compose_file.nodes import ComposeFileError, Source

_NAMES = ("compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml")
_OVERRIDES = (
    "compose.override.yml",
    "compose.override.yaml",
    "docker-compose.override.yml",
    "docker-compose.override.yaml",
)
_REMOTE = re.compile(r"(^|/)(https?|ssh|git|oci):/|(^|/)git@|(^|/)github\.com/")


@dataclass(slots=True)
class ProjectLocation:
    """A project's directory, files and variables.

    `files` are absolute paths, or `-` for standard input. `unread` maps services to the error from
    reading their env_file.
    """

    folder: Path
    files: tuple[str, ...]
    environment: dict[str, str]
    warnings: list[str] = field(default_factory=list)
    unread: dict[str, ComposeFileError] = field(default_factory=dict)
    nests_variables: bool = True
    env_file_format: str = ""

    def warn(self, sentence: str) -> None:
        """Record a warning for the user, unless it is already recorded."""
        if sentence not in self.warnings:
            self.warnings.append(sentence)

    def unset(self, name: str) -> None:
        """Record the warning for a variable that is used but not set."""
        self.warn(f'The "{name}" variable is not set. Defaulting to a blank string.')


def locate(request: ProjectOptions) -> ProjectLocation:
    """Find the project that the command-line options select.

    Raises ComposeFileError if there is no Compose file or an env file cannot be read.
    """
    location = ProjectLocation(
        request.cwd,
        (),
        dict(request.environ),
        nests_variables=request.nests_variables,
        env_file_format=request.env_file_format,
    )
    # A shell keeps PWD up to date, but a notebook that changes directory does not.
    if os.path.realpath(location.environment.get("PWD", "")) != os.path.realpath(request.cwd):
        location.environment["PWD"] = str(request.cwd)
    directory = request.cwd / request.project_directory if request.project_directory else None
    env_files = list(request.env_files) or _split_list(
        location.environment.get("COMPOSE_ENV_FILES"), ","
    )
    files = tuple(str(request.cwd / file) if file != "-" else file for file in request.files)
    location.folder = directory or _first_directory(files, request.cwd)
    location.environment |= _dot_env(location, request.cwd, env_files)
    if not files:
        separator = location.environment.get("COMPOSE_PATH_SEPARATOR") or os.pathsep
        listed = _split_list(location.environment.get("COMPOSE_FILE"), separator)
        files = tuple(str(request.cwd / file) if file != "-" else file for file in listed)
    if not files:
        files = _search(location, directory or request.cwd)
    if not files:
        raise ComposeFileError(
            "no configuration file provided: not found",
            advice="create a compose.yaml in this directory, or specify a file with -f",
        )
    location.files = files
    location.folder = Path(os.path.normpath(directory or _first_directory(files, request.cwd)))
    if not env_files and location.folder != request.cwd:
        location.environment |= _dot_env(location, request.cwd, env_files)
    return location


def _split_list(text: str | None, separator: str) -> list[str]:
    return [item.strip() for item in text.split(separator) if item.strip()] if text else []


def _first_directory(files: Sequence[str], cwd: Path) -> Path:
    """Return the directory of the first file that is not standard input, or else `cwd`."""
    return next((Path(file).parent for file in files if file != "-"), cwd)


def _search(location: ProjectLocation, start: Path) -> tuple[str, ...]:
    """Return the Compose file in `start` or its nearest parent, and the override file if any."""
    for directory in (start, *start.parents):
        configs = [name for name in _NAMES if os.path.isfile(directory / name)]
        if not configs:
            continue
        overrides = [name for name in _OVERRIDES if os.path.isfile(directory / name)]
        for kind, names in (("config", configs), ("override", overrides)):
            if len(names) > 1:
                paths = ", ".join(str(directory / name) for name in names)
                location.warn(f"Found multiple {kind} files with supported names: {paths}")
                location.warn(f"Using {directory / names[0]}")
        return tuple(str(directory / name) for name in (*configs[:1], *overrides[:1]))
    return ()


def _dot_env(location: ProjectLocation, cwd: Path, env_files: Sequence[str]) -> dict[str, str]:
    """Return the variables of `env_files`, or else of the project's optional `.env`."""
    if env_files:
        return add_variables(
            location, [str(cwd / file) for file in env_files], location.environment
        )
    if location.environment.get("COMPOSE_DISABLE_ENV_FILE", "").lower() in ("1", "t", "true"):
        return {}
    default = location.folder / ".env"
    paths = [str(default)] if os.path.isfile(default) else []
    return add_variables(location, paths, location.environment)


def add_variables(
    place: ProjectLocation, paths: Sequence[str], outer: Mapping[str, str]
) -> dict[str, str]:
    """Return the variables of env files that are not in `outer`. Later files take precedence."""
    variables: dict[str, str] = {}
    for path in paths:
        if not os.path.exists(path):
            raise ComposeFileError(f"couldn't find env file: {path}")
        file_variables = read_variables(read_source(path), {**variables, **outer}, place.unset)
        variables |= {name: value for name, value in file_variables.items() if value is not None}
    return {name: value for name, value in variables.items() if name not in outer}


def read_source(path: str, shown: str | None = None) -> Source:
    """Read a text file of at most SETTINGS_BYTES_MAX bytes.

    Devices and pipes are read without blocking, so that a path in a Compose file cannot hang the
    command. Raises ComposeFileError with the operating system's reason.
    """
    if _REMOTE.search(path):
        raise ComposeFileError(
            f"{path}: remote compose files are not supported",
            advice="download the file first, then pass its local path",
        )
    is_inherited_fd = path.startswith(("/dev/fd/", "/proc/self/fd/", "/dev/stdin"))
    try:
        descriptor = os.open(
            path, os.O_RDONLY | os.O_CLOEXEC | (0 if is_inherited_fd else os.O_NONBLOCK)
        )
        with open(descriptor, "rb") as stream:
            if stat.S_ISDIR(os.fstat(descriptor).st_mode):
                raise ComposeFileError(f"read {path}: is a directory")
            content = stream.read(SETTINGS_BYTES_MAX + 1) or b""
    except (OSError, ValueError) as error:
        reason = getattr(error, "strerror", None) or str(error)
        raise ComposeFileError(f"open {path}: {reason.lower()}") from None
    if len(content) > SETTINGS_BYTES_MAX:
        raise ComposeFileError(
            f"{path}: the file is larger than {SETTINGS_BYTES_MAX >> 20} MiB",
            advice="is this a compose file?",
        )
    return Source(shown or path, _decoded(path, content))


def _decoded(path: str, content: bytes) -> str:
    try:
        return decode(content, path)
    except InvalidParameter as error:
        raise ComposeFileError(error.message, advice=error.hint or "") from None
