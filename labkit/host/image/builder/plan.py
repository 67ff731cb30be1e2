"""The build plan: which stages a build needs, and how their steps are numbered."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass

from labkit.base.errors import InvalidParameter
from labkit.host.image.builder.dockerfile.instructions import (
    Dockerfile,
    Label,
    OnBuild,
    Stage,
    origins_of,
)
from labkit.host.image.builder.dockerfile.lexer import DockerfileError
from labkit.host.image.builder.dockerfile.parser import parse_trigger


@dataclass(frozen=True, slots=True)
class BuildPlan:
    """The stages to build, in Dockerfile order; the last one is the target.

    `first_step[n]` is the step number of stage n's FROM.
    """

    stages: tuple[Stage, ...]
    first_step: Mapping[int, int]
    steps: int
    skipped: tuple[Stage, ...] = ()

    @property
    def target(self) -> Stage:
        return self.stages[-1]


def find_stage(stages: tuple[Stage, ...], name: str, *, before: int) -> Stage | None:
    """Return the last stage before stage `before` that has this name or number, or None."""
    for stage in reversed(stages[:before]):
        if stage.base.name and stage.base.name == name.lower():
            return stage
    if name.isdecimal() and int(name) < before:
        return stages[int(name)]
    return None


def _target(dockerfile: Dockerfile, name: str) -> Stage:
    if not name:
        return dockerfile.stages[-1]
    target = find_stage(dockerfile.stages, name, before=len(dockerfile.stages))
    if target is None:
        names = ", ".join(stage.name for stage in dockerfile.stages)
        raise InvalidParameter(
            f'target stage "{name}" could not be found', hint=f"the stages are {names}"
        )
    return target


def make_plan(
    dockerfile: Dockerfile,
    target: str,
    labels: Mapping[str, str],
    base_name: Callable[[Stage], str],
) -> BuildPlan:
    """Plan the stages that `target` needs; `base_name` expands a stage's FROM.

    Raises InvalidParameter if the target does not exist.
    """
    target_stage = _target(dockerfile, target)
    stages = dockerfile.stages
    needed: set[int] = set()
    pending = [target_stage]
    while pending:
        stage = pending.pop()
        if stage.number in needed:
            continue
        needed.add(stage.number)
        names = [base_name(stage), *_origins(stage)]
        dependencies = (find_stage(stages, name, before=stage.number) for name in names)
        pending += [other for other in dependencies if other is not None]
    if labels:
        extra = tuple(
            Label(
                target_stage.base.line,
                f"LABEL {name}={labels[name]}",
                ((name, _literal(labels[name])),),
            )
            for name in sorted(labels)
        )
        target_stage = Stage(target_stage.number, target_stage.base, (*target_stage.steps, *extra))
    selected = tuple(
        target_stage if stage.number == target_stage.number else stage for stage in stages
    )
    selected = tuple(stage for stage in selected if stage.number in needed)
    number, first_step = len(dockerfile.arguments) + 1, {}
    for stage in selected:
        first_step[stage.number] = number
        number += 1 + len(stage.steps)
    skipped = tuple(stage for stage in stages[: target_stage.number] if stage.number not in needed)
    return BuildPlan(selected, first_step, number - 1, skipped)


def _literal(text: str) -> str:
    """Quote a value from the command line, so that no variable in it is expanded."""
    return "'" + text.replace("'", "'\"'\"'") + "'"


def _origins(stage: Stage) -> list[str]:
    """Return the stages and images that a stage copies or mounts files from."""
    origins = []
    for step in stage.steps:
        if isinstance(step, OnBuild):
            try:
                step = parse_trigger(step.trigger, step.line)
            except DockerfileError:
                continue
        origins += origins_of(step)
    return origins
