"""Reading a project's Dockerfile for its base images, its sources, and its build's output."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from labkit.base.dockerapi import image_reference
from labkit.base.errors import InvalidParameter
from labkit.base.files.trees import walk_tree
from labkit.host.image.builder.dockerfile.expand import expand
from labkit.host.image.builder.dockerfile.instructions import origins_of
from labkit.host.image.builder.dockerfile.parser import parse
from labkit.host.image.builder.plan import find_stage, make_plan

_INSTALLER = re.compile(
    r"\b(pip[\d.]*|pipenv|poetry|pdm|uv|conda|npm|pnpm|yarn|bun|deno|bundle|gem|composer)"
    r"( +-\S+)* +(install|i|ci|add|sync|wheel)\b"
    r"|\bgo mod download|\bcargo fetch|\bdotnet restore|\bdependency:go-offline|\byarn( +-\S+)*$"
)
_INSTALLED = re.compile(
    r"Successfully installed|(added|Installed) \d+ package|Fetching packages|go: downloading"
)
_INSTALLED_ITSELF = re.compile(
    r"(Processing |Obtaining file://)[./].*Successfully installed \S+\n", re.DOTALL
)
"""The output of `pip install .` if the application's dependencies were there already."""
_NO_DOWNLOAD = re.compile(
    r"No matching distribution|not found in the package registry|Unable to locate package"
    r"|\b(E404|ETARGET|ENOTFOUND|EAI_AGAIN|ENETUNREACH)\b|Failed to (fetch|download)"
    r"|no such package|Temporary failure|Could not resolve host|unable to resolve|bad address"
    r"|Name or service not known|network is unreachable|dial (tcp|udp)|Unknown ?host",
    re.IGNORECASE,
)
_CODE_SUFFIXES = {
    *(".py", ".js", ".mjs", ".cjs", ".ts", ".go", ".rs", ".rb", ".php", ".pl", ".java", ".kt"),
    *(".scala", ".clj", ".cs", ".c", ".cc", ".cpp", ".ex", ".hs", ".lua", ".swift", ".html"),
}
_FOREIGN_CODE = {"node_modules", "vendor", ".git"}


def source_files(context: Path) -> list[Path]:
    """Return the files in which a developer would change the application's own code."""
    files = []
    for parent, directories, names in walk_tree(context):
        directories[:] = [name for name in directories if name not in _FOREIGN_CODE]
        files += [Path(parent, name) for name in names if name != "setup.py"]
    return [path for path in files if path.suffix in _CODE_SUFFIXES and path.is_file()]


@dataclass(frozen=True)
class BuildStep:
    """An instruction of a build, and what it printed."""

    instruction: str
    output: str

    @property
    def is_cached(self) -> bool:
        return self.output == "CACHED"

    @property
    def installs_dependencies(self) -> bool:
        """Whether it names a language's package manager, or printed what one prints."""
        if _INSTALLED_ITSELF.search(self.output):
            return False
        words = re.sub(r'[]["\',]', " ", self.instruction).strip()  # also of the exec form
        is_named = words.startswith("RUN") and _INSTALLER.search(words)
        return bool(is_named or _INSTALLED.search(self.output))


def build_steps(output: str) -> list[BuildStep]:
    """Return the instructions in BuildKit's plain progress output."""
    lines_by_step: dict[str, list[str]] = {}
    for number, line in re.findall(r"^#(\d+) (.*)", output, re.MULTILINE):
        lines_by_step.setdefault(number, []).append(line)
    steps = []
    for heading, *lines in lines_by_step.values():
        if match := re.fullmatch(r"\[[^]]*\d+/\d+\] (\w+)(.*)", heading):
            steps.append(BuildStep(match[1].upper() + match[2], "\n".join(lines)))
    return steps


def download_failure(output: str, *, is_stopped: bool = False) -> str:
    """Return the evidence that a failed or stopped build lacked a download, or ""."""
    if steps := build_steps(output):
        step = steps[-1]
        for line in reversed(step.output.splitlines()):
            if _NO_DOWNLOAD.search(line):
                return re.sub(r"^[\d.]+ ", "", line)
        is_download = re.match(r"ADD .*://", step.instruction)
        if is_download or (is_stopped and step.installs_dependencies):
            return f"`{step.instruction}` did not finish"
    return ""


def base_images(
    path: Path, arguments: Mapping[str, str] | None = None, target: str = ""
) -> set[str]:
    """Return the images that a Dockerfile needs. Of an invalid one, the build tells the rest."""
    names = set()
    with suppress(InvalidParameter, OSError):
        dockerfile = parse(path.read_bytes() if path.is_file() else b"")
        variables: dict[str, str] = {}
        for argument in dockerfile.arguments:
            for name, default in argument.pairs:
                variables[name] = (arguments or {}).get(name) or expand(default or "", variables)
        plan = make_plan(dockerfile, target, {}, lambda stage: expand(stage.base.image, variables))
        for stage in plan.stages:
            origins = [origin for step in stage.steps for origin in origins_of(step)]
            for origin in (stage.base.image, *origins):
                name = expand(origin, variables)
                if not find_stage(dockerfile.stages, name, before=stage.number):
                    names.add(name)
    return valid_references(names - {"scratch"})


def valid_references(names: Iterable[object]) -> set[str]:
    """Return the names that can be an image's. The others are mistakes, not missing images."""
    references = set()
    for name in names:
        if isinstance(name, str):
            with suppress(InvalidParameter):
                image_reference.parse(name)
                references.add(name)
    return references
