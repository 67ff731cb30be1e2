"""The services of a repository's Compose file."""

from __future__ import annotations

import re
from collections.abc import Sequence
from pathlib import Path

from labkit.base.errors import InvalidParameter, SystemFailure
from labkit.base.files.text_files import read_text
from labkit.base.files.written_files import WrittenFiles
from labkit.base.types import JsonDict
from labkit.commands import compose_file as loader
from labkit.commands.compose_file.model import Project, ProjectOptions
from labkit.practice.project.compose import compose_file
from labkit.practice.project.start.description import Description
from labkit.practice.project.start.dockerfiles import ComposeBuilds, role_of_build
from labkit.practice.project.start.model import Model, Service, role_of
from labkit.practice.project.start.questions import User
from labkit.practice.project.start.search import is_compose_file

_EXAMPLE = re.compile(r"(?i)example|sample|template|dist\b|default")
_MISSING_FILE = re.compile(r"env file (.+) not found")


def read_compose(
    directory: Path, paths: Sequence[Path], user: User, description: Description
) -> Model | None:
    """Return the model of the Compose file, if there is one. Raises InvalidParameter."""
    files: list[str] = []
    if not compose_file(directory):
        options = [p.as_posix() for p in paths if is_compose_file(p) and "override" not in p.name]
        if not options:
            return None
        if not (name := user.choose_if_several("Which Compose file runs it locally?", options)):
            raise InvalidParameter(
                f"cannot tell which Compose file runs {directory.name}: {', '.join(options[:8])}",
                hint=f"run `{user.program} project start` in a terminal, and choose one",
            )
        description.facts["compose"] = name
        files = [name]
    project = _load(directory, files, user)
    text = "".join(map(read_text, project.files))
    builds = ComposeBuilds(directory, text, user, description)
    model = Model("compose", {})
    for name, stated in project.services.items():
        service = model.services[name] = _service(name, stated)
        if stated.get("build"):
            service.build = builds.read(name, stated["build"])
            service.role = role_of_build(directory, service.build)
    for stated in project.services.values():
        for name, need in (stated.get("depends_on") or {}).items():
            if need["condition"] == "service_completed_successfully" and name in model.services:
                model.services[name].is_job = True
    for service in model.services.values():  # a worker may run the image that another one builds
        for other in model.services.values():
            if service.build is None and other.build and other.image == service.image != "":
                service.build, service.role = other.build, other.role
    if missing := _missing_files(project):
        names = ", ".join(str(_relative(path, directory)) for path in missing)
        model.obstacle = f"Compose needs {names}, which is missing. Create it, and start again."
    elif project.unread:
        model.obstacle = str(next(iter(project.unread.values())))
    return model


def _load(directory: Path, files: list[str], user: User) -> Project:
    """Load the files as a check does, without the user's variables. Offer to add missing ones."""
    options = ProjectOptions(directory, {}, files, project_name="project")
    dotenv = (directory / files[0]).with_name(".env") if files else directory / ".env"
    try:
        project = loader.load(options)
    except loader.ComposeFileError as error:
        if dotenv.exists():
            raise
        if not _copy_example(dotenv, directory, user):
            hint = f"if that has a variable, set it in {_relative(dotenv, directory)}"
            raise InvalidParameter(error.message, hint=hint) from None
        project = loader.load(options)
    missing = _missing_files(project)
    if not dotenv.exists() and _unset_variables(project):
        missing = list(dict.fromkeys([*missing, dotenv]))
    copied = [path for path in missing if _copy_example(path, directory, user)]
    project = loader.load(options) if copied else project
    if unset := _unset_variables(project):
        user.say(
            f"These variables are not in {dotenv.name}, so they are empty: {', '.join(unset)}."
        )
    return project


def _unset_variables(project: Project) -> list[str]:
    return re.findall(r'"(\w+)" variable is not set', " ".join(project.warnings))


def _missing_files(project: Project) -> list[Path]:
    errors = (error for name, error in project.unread.items() if name in project.services)
    matches = (_MISSING_FILE.search(str(error)) for error in errors)
    return sorted({Path(match[1]) for match in matches if match})


def _relative(path: Path, directory: Path) -> Path:
    return path.relative_to(directory) if path.is_relative_to(directory) else path


def _copy_example(path: Path, directory: Path, user: User) -> bool:
    """Ask whether to create a file of variables from the repository's example, and do that."""
    if not path.resolve().is_relative_to(directory):
        return False
    examples = [
        str(item.relative_to(directory))
        for item in sorted(path.parent.glob("*env*"))
        if _EXAMPLE.search(item.name) and item.is_file() and not item.is_symlink()
    ]
    name = str(path.relative_to(directory))
    example = user.choose(f"Compose reads {name}, which is missing. Copy it from:", examples)
    if example is None:
        return False
    try:
        return WrittenFiles(directory).write(name, (directory / example).read_bytes(), mode=0o600)
    except OSError as error:
        raise SystemFailure(f"cannot create {path}: {error.strerror}") from error


def _service(name: str, stated: JsonDict) -> Service:
    image = stated.get("image") or ""
    service = Service(name, image, role_of(image), is_published=bool(stated.get("ports")))
    for port in stated.get("expose") or ():
        if match := re.fullmatch(r"(\d+)(/tcp)?", str(port)):
            service.ports[int(match[1])] = 0
    for port in stated.get("ports") or ():
        if port.get("protocol", "tcp") == "tcp":
            published = str(port.get("published", ""))
            service.ports[int(port["target"])] = int(published) if published.isdecimal() else 0
    return service
