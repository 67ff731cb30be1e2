"""The entries of `builds`, from a Compose service's `build` or from a Dockerfile alone."""

from __future__ import annotations

import os
import re
from contextlib import suppress
from pathlib import Path
from typing import Any

from labkit.base.errors import InvalidParameter
from labkit.base.types import JsonDict
from labkit.host.image.builder.dockerfile.instructions import Copy, Stage
from labkit.host.image.builder.dockerfile.parser import parse
from labkit.host.image.builder.plan import find_stage
from labkit.practice.project.start.description import Description
from labkit.practice.project.start.model import Role, role_of
from labkit.practice.project.start.questions import User


def _stages(path: Path) -> tuple[Stage, ...]:
    with suppress(InvalidParameter, OSError):  # the build reports it
        return parse(path.read_bytes() if path.is_file() else b"").stages
    return ()


def dockerfile_of(build: dict[str, Any]) -> Path:
    return Path(build.get("dockerfile") or Path(build["context"], "Dockerfile"))


def role_of_build(directory: Path, build: dict[str, Any]) -> Role:
    """Return whether an image is a database or a proxy with some files of the project's."""
    stages = _stages(directory / dockerfile_of(build))
    stage = find_stage(stages, build.get("target", ""), before=len(stages))
    stage, base = stage or next(reversed(stages), None), ""
    while stage:
        base = stage.base.image
        stage = find_stage(stages, base, before=stage.number)
    return "" if role_of(base) == "tool" else role_of(base)


def _entry(context: Path, dockerfile: Path) -> dict[str, Any]:
    build = {"context": context.as_posix()}
    is_default = dockerfile == context / "Dockerfile"
    return build if is_default else build | {"dockerfile": dockerfile.as_posix()}


def build_of_dockerfile(directory: Path, dockerfile: Path) -> dict[str, Any]:
    """Return the build whose context is the nearest directory with everything that it copies."""
    steps = [step for stage in _stages(directory / dockerfile) for step in stage.steps]
    copies = [step for step in steps if isinstance(step, Copy) and not step.flags.origin]
    sources = [s.lstrip("/") for copy in copies for s in copy.sources if not re.search("[$*<:]", s)]
    for context in dockerfile.parents:
        if all(os.path.exists(directory / context / source) for source in sources):
            return _entry(context, dockerfile)
    return _entry(dockerfile.parent, dockerfile)


class ComposeBuilds:
    """A reader of the `build` of each service, which asks once about each Dockerfile's stages."""

    def __init__(self, directory: Path, text: str, user: User, description: Description) -> None:
        """`text` is that of the Compose files."""
        self._directory, self._text = directory, text
        self._user, self._description = user, description
        self._released: dict[tuple[Path, str], str] = {}
        self._files: dict[Path, Path] = {}

    def read(self, service: str, stated: JsonDict) -> dict[str, Any]:
        """Return a service's entry of `builds`. Raises InvalidParameter."""
        if "dockerfile" not in stated or re.search("://|^git@", stated["context"]):
            raise InvalidParameter(
                f"cannot describe {service}: it is not built from a Dockerfile in the project",
                hint="keep its Dockerfile and its files in the repository",
            )
        context = Path(os.path.relpath(stated["context"], self._directory))
        dockerfile = Path(os.path.normpath(Path(stated["context"], stated["dockerfile"])))
        dockerfile = Path(os.path.relpath(dockerfile, self._directory))
        if ".." in (*context.parts, *dockerfile.parts):
            top = os.path.commonpath([self._directory, stated["context"]])
            raise InvalidParameter(
                f"cannot describe {self._directory}: {service} is built from {context}, outside it",
                hint=f"start the project in {top}, which has both",
            )
        released = self._released_file(dockerfile)
        build = _entry(context, released)
        if released == dockerfile and (
            target := self._target(dockerfile, stated.get("target", ""))
        ):
            build["target"] = target
        for name, value in (stated.get("args") or {}).items():
            if value and str(value) in self._text:
                build.setdefault("args", {})[name] = str(value)
            elif value:
                reason = f"the argument {name} of {dockerfile} is a variable, and may be a secret"
                self._description.lacks("builds", f"{reason}. If not, add it to `args`.")
        return build

    def _released_file(self, dockerfile: Path) -> Path:
        """Return the Dockerfile to release. Compose often builds one such as Dockerfile.dev."""
        usual, lowercase = dockerfile.with_name("Dockerfile"), dockerfile.with_name("dockerfile")
        if not (self._directory / dockerfile).is_file():
            if dockerfile == usual and (self._directory / lowercase).is_file():
                return lowercase  # as Docker does
            self._description.lacks("builds", f"where {dockerfile} is, which Compose builds.")
            return dockerfile
        is_local = re.search(r"(?i)dev|local|debug", dockerfile.name)
        if not (is_local and (self._directory / usual).is_file()):
            return dockerfile
        if dockerfile not in self._files:
            stated, options = f"Compose builds {dockerfile}", [str(usual), str(dockerfile)]
            if not (answer := self._user.choose(f"{stated}. Which one do you release?", options)):
                self._description.lacks("builds", f"whether you release {usual}. {stated}.")
            self._files[dockerfile] = Path(answer or dockerfile)
        return self._files[dockerfile]

    def _target(self, dockerfile: Path, target: str) -> str:
        """Return the stage to release. Compose often builds one that is only for development."""
        stages = _stages(self._directory / dockerfile)
        if not (target and stages) or stages[-1].name == target.lower():
            return ""
        if (dockerfile, target) not in self._released:
            names = [stage.base.name for stage in stages[:-1] if stage.base.name]
            last = stages[-1].base.name or "the last one"
            stated = f"Compose builds the stage {target} of {dockerfile}"
            answer = self._user.choose(f"{stated}. Which stage do you release?", [*names, last])
            if answer is None:
                advice = f"Without a `target`, Kubernetes gets {last}, as `docker build` does."
                self._description.lacks("builds", f"which stage you release. {stated}. {advice}")
            self._released[dockerfile, target] = answer if answer in names else ""
        return self._released[dockerfile, target]
