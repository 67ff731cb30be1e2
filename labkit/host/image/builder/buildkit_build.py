"""A whole build in BuildKit's order, reported as events for labkit's client and for buildx.

    {"vertex": NAME}                             a step has started
    {"vertex": NAME, "log" or "status": TEXT}    a RUN's output, or a line about the step
    {"vertex": NAME, "state": STATE}             it is DONE or CACHED, or an ERROR with a "reason"
    {"check": {"rule", "message", "line"}}       a build check's warning
    {"dockerfile": TEXT}                         the source, for excerpts
    {"spans": [[FIRST, LAST], …]}                the lines of each instruction

The result and an error are the classic stream's `aux` and `errorDetail` lines. The events of
concurrent stages are interleaved.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Iterator, Mapping
from dataclasses import asdict, replace

from labkit.base.dockerapi.image_reference import Reference
from labkit.base.dockerapi.quantities import format_size
from labkit.base.errors import InvalidParameter, LabkitError
from labkit.base.types import JsonDict
from labkit.host.image.builder import image_config
from labkit.host.image.builder.build_state import BuildState, Emit, in_thread
from labkit.host.image.builder.buildkit_stage import BuildKitStage, vertex
from labkit.host.image.builder.context_paths import context_paths
from labkit.host.image.builder.dockerfile.checks import (
    CheckOptions,
    Finding,
    StageScope,
    check_sources,
    check_stage,
    check_text,
)
from labkit.host.image.builder.dockerfile.instructions import Dockerfile, Stage, origins_of
from labkit.host.image.builder.plan import BuildPlan, find_stage
from labkit.host.image.model import Image
from labkit.host.image.platforms import architecture


async def build_events(
    work: BuildState,
    plan: BuildPlan,
    dockerfile: Dockerfile,
    defaults: Mapping[str, str],
    tags: list[Reference],
) -> AsyncGenerator[JsonDict, None]:
    """Run the build and yield its events. `defaults` are the global ARGs without --build-arg."""
    events: asyncio.Queue[JsonDict | None] = asyncio.Queue()

    async def run() -> None:
        try:
            await _load_images(work, plan, events.put)
            findings, is_error = run_checks(work, plan, dockerfile, defaults)
            for finding in findings:
                await events.put({"check": asdict(finding)})
            if not work.options.check_only:
                raise_for_findings(findings if is_error else [])
                await _load_context(work, plan, events.put)
                await _build(work, plan, tags, events.put)
        finally:
            events.put_nowait(None)

    build = asyncio.create_task(run(), name="build")
    try:
        while (event := await events.get()) is not None:
            yield event
        await build
    finally:
        tasks = [build, *work.results.values()]
        for task in tasks:
            task.cancel()
        # Wait for the cancelled steps to clean up.
        await asyncio.gather(*tasks, return_exceptions=True)


async def _load_images(work: BuildState, plan: BuildPlan, emit: Emit) -> None:
    """Find or pull every image that the build reads, so that a wrong name fails at once."""
    for stage in plan.stages:
        sources = [(work.base_name(stage), work.platform_of(stage), stage.base.line)]
        for step in stage.steps:
            sources += [(name, work.options.platform, step.line) for name in origins_of(step)]
        for name, platform, line in sources:
            is_stage = find_stage(work.stages, name, before=len(work.stages))
            if line == stage.base.line:
                is_stage = find_stage(work.stages, name, before=stage.number)
            if is_stage or name.isdecimal() or name.lower() in ("", "scratch"):
                continue
            try:
                await _load_image(work, name, platform, emit)
            except LabkitError:
                work.failed_line = line
                raise


async def _load_image(work: BuildState, name: str, platform: str, emit: Emit) -> None:
    if (name, platform) in work.resolved:
        return
    title = f"[internal] load metadata for {work.display_name(name)}"

    async def report_pull(line: JsonDict) -> None:
        if line.get("status") and not line.get("progressDetail"):
            prefix = f"{line['id']}: " if line.get("id") else ""
            await emit({"vertex": title, "status": f"{prefix}{line['status']}"})

    async with vertex(emit, title):
        await work.image(name, platform, report_pull)


async def _load_context(work: BuildState, plan: BuildPlan, emit: Emit) -> None:
    """Fetch the files that the build reads, if they are still with the client."""
    if work.client_directory is None:
        return
    paths = context_paths(plan.stages, work.resolved.values())
    if paths == []:
        return
    title = "[internal] load build context"
    async with vertex(emit, title):
        size = await work.client_directory.load(work.context, paths or ())
        await emit({"vertex": title, "status": f"transferring context: {format_size(size)} done"})


def _stage_findings(work: BuildState, plan: BuildPlan) -> Iterator[Finding]:
    scopes: dict[int, StageScope] = {}
    for stage in plan.stages:
        name = work.base_name(stage)
        if (base_stage := find_stage(work.stages, name, before=stage.number)) is not None:
            inherited = scopes[base_stage.number]
            scope = replace(inherited, variables=set(inherited.variables))
        else:
            image = work.resolved.get((name, work.platform_of(stage)))
            config = image.defaults if image is not None else {}
            variables = {"PATH", *image_config.environment_of(config)}
            scope = StageScope(variables, bool(config.get("Shell")))
            # With a platform in FROM or --platform, another platform's image is an error instead.
            if image is not None and not work.platform_of(stage):
                yield from _check_platform(stage, name, image)
        scopes[stage.number] = scope
        yield from check_stage(stage, scope, work.escape)
        yield from check_sources(stage, work.context.ignore_rules)


def _check_platform(stage: Stage, name: str, image: Image) -> Iterator[Finding]:
    expected = f"linux/{architecture()}"
    actual = f"{image.config.get('os')}/{image.config.get('architecture') or architecture()}"
    if actual != expected:
        message = f'Base image {name} was pulled with platform "{actual}", expected "{expected}"'
        yield Finding(stage.base.line, "InvalidBaseImagePlatform", f"{message} for current build")


def run_checks(
    work: BuildState, plan: BuildPlan, dockerfile: Dockerfile, defaults: Mapping[str, str]
) -> tuple[list[Finding], bool]:
    """Return the warnings, and whether they are errors. The base images must be resolved."""
    override = work.options.arguments.get("BUILDKIT_DOCKERFILE_CHECK")
    options = CheckOptions.parse(dockerfile.check if override is None else override)
    findings = options.select([*check_text(dockerfile, defaults), *_stage_findings(work, plan)])
    return findings, options.is_error


def raise_for_findings(findings: list[Finding]) -> None:
    """Fail the build if there is any finding, for `check=error=true`."""
    if findings:
        rules = ", ".join(dict.fromkeys(finding.rule for finding in findings))
        raise InvalidParameter(
            f"lint violation found for rules: {rules}",
            hint="check=error=true makes every warning an error; correct them, or add skip=RULE",
        )


async def _build(work: BuildState, plan: BuildPlan, tags: list[Reference], emit: Emit) -> None:
    def start_stage(stage: Stage, emit: Emit) -> asyncio.Task[Image | None]:
        return asyncio.create_task(
            BuildKitStage(work, stage, emit).run(), name=f"build stage {stage.name}"
        )

    work.begin = start_stage
    await asyncio.gather(*(work.result_of(stage, emit) for stage in plan.stages))
    target = work.finished[plan.target.number]
    assert isinstance(target, BuildKitStage)
    title = "exporting to image"
    async with vertex(emit, title):
        image = await target.export()
        await in_thread(work.save_record, image, tags)
        await emit({"vertex": title, "status": f"writing image {image.id} done"})
        for tag in tags:
            await in_thread(work.store.set_tag, tag, image.id)
            await emit({"vertex": title, "status": f"naming to {tag} done"})
    await emit({"aux": {"ID": image.id}})
