"""Each milestone's page, in the names of a project.

The pages are Jinja templates. The course has them in the poll's names, as
notebooks/milestone-NN.md, which `python -m docs.reference milestones` writes.

A project's names come from its labkit.toml, which a stranger may have written. So a template shows
them only as code, and each is quoted for the shell on its way there.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterable
from pathlib import Path, PurePosixPath
from textwrap import indent
from typing import Literal

from jinja2 import Environment, FileSystemLoader, StrictUndefined

from labkit.base.output.sanitize import for_terminal
from labkit.commands.manifest_files import is_kustomization
from labkit.load.application import Application, Build, read_application
from labkit.practice.project.compose import compose_file
from labkit.practice.project.manifests import SUFFIXES
from labkit.records.course.course_config import POLL_STARTER
from labkit.records.course.course_directory import builtin_course

_FOOTER = "\n[All milestones, and how to use your own application](project.md)\n"


class _Markdown(str):
    """A value that is ready for the page."""

    __slots__ = ()


def _literal(value: object) -> str:
    """Return a word, or a list of them, as a shell line that cannot end a Markdown code span."""
    if isinstance(value, _Markdown):
        return value
    words = value if isinstance(value, list) else [value]
    # A bar would end a table's cell.
    return "".join(
        c if c.isprintable() and c not in "`|" else "?" for c in shlex.join(map(str, words))
    )


_TEMPLATES = Environment(  # noqa: S701 - it writes Markdown, for which `_literal` escapes
    loader=FileSystemLoader(Path(__file__).parent),
    trim_blocks=True,
    keep_trailing_newline=True,
    undefined=StrictUndefined,
    finalize=_literal,
)


def milestone_page(number: int, directory: Path) -> str:
    """Return a milestone's page for the project in `directory`. Raises InvalidParameter."""
    application = read_application(directory)
    values = _names(application) | _commands(application, directory)
    return _TEMPLATES.get_template(f"{number:02}.md.in").render(values) + _FOOTER


def course_page(number: int) -> str:
    """Return a milestone's page as the course has it, which is for the poll."""
    return milestone_page(number, builtin_course() / POLL_STARTER)


def notice_page(number: int, kind: Literal["gone", "invalid"], detail: str) -> str:
    """Return the page that takes a milestone's place while the project cannot be read."""
    block = _Markdown(indent(for_terminal(detail).strip(), "    "))
    return _TEMPLATES.get_template(f"{kind}.md.in").render(number=number, detail=block) + _FOOTER


def _names(application: Application) -> dict[str, object]:
    is_poll = application.requirements == "poll"
    stores = " and ".join(f"`{_literal(name)}`" for name in application.stores)
    return {
        "poll": is_poll,
        "image": application.image,
        "service": application.service,
        "entry": application.entry,
        "port": application.port,
        "health": application.health or "/healthz",
        "store": _Markdown(stores),
        "data_directory": application.data_directory,
        "dockerfile": application.builds[application.image].dockerfile,
        "manifests": application.manifests[0],
        "chart": application.chart,
        "has_data": bool(is_poll or stores or application.data_directory),
        "has_secrets": bool(application.secrets),
        "can_replicate": bool(stores or not application.data_directory),
        "writes": "votes" if is_poll else "files" if not stores else _Markdown("stored records"),
        "Use": _Markdown("Vote" if is_poll else "Use the application"),
    }


def _commands(application: Application, directory: Path) -> dict[str, object]:
    """Return the lines, and the beginnings of lines, that build and deploy a project."""
    is_poll, first = application.requirements == "poll", application.manifests[0]
    release = re.sub("[_.]", "-", application.image)
    release_namespace = application.namespace or release
    helm = ["helm", "upgrade", "--install", release, f"./{application.chart}"]
    helm += _each("-f", application.values)
    helm += ["--namespace", release_namespace, "--create-namespace"]

    has_manifests = not is_poll and (directory / first).exists()
    has_chart = not is_poll and (directory / application.chart / "Chart.yaml").is_file()
    uses_chart = has_chart and not has_manifests
    namespace = release_namespace if uses_chart else application.namespace
    option = ["-n", namespace] if namespace else []
    applies = [["kubectl", "create", "namespace", namespace]] if namespace else []
    for path in application.manifests:
        flag = "-k" if is_kustomization(directory / path) else "-f"
        applies.append(["kubectl", *option, "apply", flag, path])
    needs_draft = not (has_manifests or uses_chart or PurePosixPath(first).suffix in SUFFIXES)
    return {
        "builds": [_build_line(*item) for item in application.builds.items()],
        "has_compose": bool(application.compose or compose_file(directory)),
        "compose": ["docker", "compose", *_each("-f", application.compose)],
        "is_kustomized": not is_poll and is_kustomization(directory / first) and not has_chart,
        "draft": f"{first}/{application.service}" if needs_draft else "",
        "applies": [helm] if uses_chart else applies,
        "kubectl": ["kubectl", *option],
        "load": ["labkit", "load", *option],
        "service_address": ["labkit", "kube", "service", *option],
        "helm_install": helm,
        "release": release,
        "release_namespace": release_namespace,
    }


def _each(flag: str, values: Iterable[str]) -> list[str]:
    return [word for value in values for word in (flag, value)]


def _build_line(image: str, build: Build) -> list[str]:
    line = ["docker", "build", "-t", f"{image}:1"]
    if PurePosixPath(build.dockerfile) != PurePosixPath(build.context, "Dockerfile"):
        line += ["-f", build.dockerfile]
    if build.target:
        line += ["--target", build.target]
    line += _each("--build-arg", map("=".join, build.args.items()))
    return [*line, build.context]
