"""A whole build, reported as the classic builder's stream of JSON lines.

Independent stages run concurrently. Their output is in Dockerfile order: a stage's lines are sent
once the stages before it have finished.
"""

from __future__ import annotations

import asyncio
import contextlib
import re
from collections.abc import AsyncGenerator
from dataclasses import replace
from pathlib import Path
from typing import Any

from labkit.base.dockerapi.dockerignore import IgnoreRules
from labkit.base.dockerapi.ids import short_id
from labkit.base.dockerapi.image_reference import Reference
from labkit.base.dockerapi.image_reference import parse as parse_reference
from labkit.base.errors import InvalidParameter, LabkitError, NotFound
from labkit.base.files.text_files import (
    DOCKERFILE_BYTES_MAX,
    SETTINGS_BYTES_MAX,
    check_size,
    decode,
)
from labkit.base.types import JsonDict
from labkit.host.image.builder.build_state import (
    BuildPorts,
    BuildState,
    Emit,
    StepFailed,
    in_thread,
    in_thread_if_large,
)
from labkit.host.image.builder.buildkit_build import build_events, raise_for_findings, run_checks
from labkit.host.image.builder.cache import BuildCache
from labkit.host.image.builder.context_cache import ContextCache
from labkit.host.image.builder.dockerfile.expand import expand
from labkit.host.image.builder.dockerfile.instructions import Dockerfile, Stage
from labkit.host.image.builder.dockerfile.lexer import DockerfileError
from labkit.host.image.builder.dockerfile.parser import parse
from labkit.host.image.builder.plan import BuildPlan, find_stage, make_plan
from labkit.host.image.builder.ports import BuildOptions, ClientDirectory
from labkit.host.image.builder.remote_context import remote_tree
from labkit.host.image.builder.source_trees import SpooledTree
from labkit.host.image.builder.stage import StageBuild
from labkit.host.image.confined_fs import discard_tree
from labkit.host.image.model import Image
from labkit.host.image.platforms import architecture
from labkit.host.image.tar.reader import ByteSource

_MAX_EXCERPT_BYTES = 1 << 16
# In order of precedence; only the first that exists is used.
_IGNORE_FILES = ("{dockerfile}.dockerignore", ".dockerignore")
_PREDEFINED_ALWAYS = frozenset(
    {"HTTP_PROXY", "HTTPS_PROXY", "FTP_PROXY", "NO_PROXY", "ALL_PROXY", "SOURCE_DATE_EPOCH"}
)


async def build(
    ports: BuildPorts,
    options: BuildOptions,
    context: ByteSource | ClientDirectory,
    contexts: ContextCache | None = None,
) -> AsyncGenerator[JsonDict, None]:
    """Build from `context` (a tar, maybe compressed) or `options.remote`, and yield the output.

    A ClientDirectory needs `options.buildkit` and `options.dockerfile_content`.
    `contexts` has the files that the client left out after `options.offer`.

    An error before the first step (no Dockerfile, a parse error, a bad name) is raised. A later one
    becomes the last line, `{"errorDetail": {"code", "message"}, "error"}`. Closing the iterator
    early cleans up the running step.
    """
    tags = [_parse_tag(text) for text in options.tags]
    scratch = ports.store.layers.make_temp_dir()
    tree: SpooledTree | None = None
    directory = None
    try:
        if isinstance(context, ClientDirectory):
            directory, tree = context, SpooledTree(scratch)
            tree.ignore_rules = context.ignore_rules
        elif options.remote:
            tree = await in_thread(remote_tree, options.remote, ports.fetch, scratch)
        elif contexts is not None and options.offer:
            tree = await contexts.read(context, scratch, options.directory, options.offer)
        else:
            tree = await in_thread(SpooledTree.from_tar, context, scratch)
        if options.buildkit:
            lines = _buildkit_output(ports, options, tree, scratch, tags, directory)
        else:
            lines = _classic_output(ports, options, tree, scratch, tags)
        async with contextlib.aclosing(lines):
            async for line in lines:
                yield line
    finally:
        if tree is not None:
            tree.close()
        try:
            scratch.rmdir()
        except OSError:  # not empty: uncached steps wrote files there
            await in_thread(discard_tree, scratch)


async def _classic_output(
    ports: BuildPorts,
    options: BuildOptions,
    tree: SpooledTree,
    scratch: Path,
    tags: list[Reference],
) -> AsyncGenerator[JsonDict, None]:
    dockerfile = await in_thread_if_large([tree], _read_dockerfile, tree, options)
    work, plan = _prepare_build(ports, options, dockerfile, tree, scratch)
    with work.held:
        async with contextlib.aclosing(_build_output(work, plan, dockerfile, tags)) as lines:
            async for line in lines:
                yield line


async def _buildkit_output(
    ports: BuildPorts,
    options: BuildOptions,
    tree: SpooledTree,
    scratch: Path,
    tags: list[Reference],
    directory: ClientDirectory | None,
) -> AsyncGenerator[JsonDict, None]:
    """Yield the events of `buildkit_build`; every error becomes the last line."""
    work: BuildState | None = None
    try:
        text = _dockerfile_bytes(tree, options)
        with contextlib.suppress(InvalidParameter):  # the parser reports it
            yield {"dockerfile": decode(text[:_MAX_EXCERPT_BYTES], "the Dockerfile")}
        dockerfile = await in_thread_if_large([tree], _read_dockerfile, tree, options)
        yield {"spans": dockerfile.spans}
        work, plan = _prepare_build(ports, options, dockerfile, tree, scratch)
        work.client_directory = directory
        defaults = _global_arguments(dockerfile, replace(options, arguments={}))
        with work.held:
            events = build_events(work, plan, dockerfile, defaults, tags)
            async with contextlib.aclosing(events):
                async for event in events:
                    yield event
    except LabkitError as error:
        line = error.line if isinstance(error, DockerfileError) else work and work.failed_line
        yield {**_failure(error.message, None, error.hint), "line": line or 0}
    except OSError as error:
        yield _failure(f"build failed: {error.strerror or error}", None)


def _parse_tag(text: str) -> Reference:
    reference = parse_reference(text)
    if reference.digest:
        raise InvalidParameter("build tag cannot contain a digest")
    return reference.with_default_tag()


def _dockerfile_bytes(tree: SpooledTree, options: BuildOptions) -> bytes:
    text = options.dockerfile_content
    if text is None:
        text = find_dockerfile(tree, options.dockerfile)
    if not text.strip():
        raise InvalidParameter(f"the Dockerfile ({options.dockerfile}) cannot be empty")
    return text


def find_dockerfile(tree: SpooledTree, path: str) -> bytes:
    """Return the content of a tree's Dockerfile. Raises NotFound and InvalidParameter."""
    name = path.strip("/") or "Dockerfile"
    node = tree.find(name)
    # Docker falls back to the lowercase name too (builder/remotecontext/detect.go).
    if node is None and name == "Dockerfile":
        node = tree.find("dockerfile")
    if node is None or node.is_dir:
        raise NotFound(
            f"Cannot locate specified Dockerfile: {path}",
            hint="use docker build -f NAME if the file has another name",
        )
    check_size(node.entry.size, "the Dockerfile", DOCKERFILE_BYTES_MAX)
    return b"".join(data for _, data in tree.content(node))


def read_ignore_file(tree: SpooledTree, path: str) -> IgnoreRules | None:
    """Return the rules of a tree's file, or None if there is none. Raises InvalidParameter."""
    node = tree.find(path)
    if node is None or node.is_dir:
        return None
    check_size(node.entry.size, node.path, SETTINGS_BYTES_MAX)
    return IgnoreRules(decode(b"".join(data for _, data in tree.content(node)), node.path))


def _read_dockerfile(tree: SpooledTree, options: BuildOptions) -> Dockerfile:
    """Parse the Dockerfile, and remove the files that .dockerignore excludes from the context."""
    # Read it before applying the rules, which may exclude the Dockerfile itself.
    dockerfile = parse(_dockerfile_bytes(tree, options))
    name = options.dockerfile.strip("/") or "Dockerfile"
    for pattern in _IGNORE_FILES:
        rules = read_ignore_file(tree, pattern.format(dockerfile=name))
        if rules is not None:
            if rules:
                tree.apply_ignore_rules(rules)
            break
    return dockerfile


def _prepare_build(
    ports: BuildPorts,
    options: BuildOptions,
    dockerfile: Dockerfile,
    tree: SpooledTree,
    scratch: Any,
) -> tuple[BuildState, BuildPlan]:
    arguments = _global_arguments(dockerfile, options)
    stages = tuple(
        # `--build-context` replaces a stage of the same name: only a FROM of that context remains.
        Stage(stage.number, replace(stage.base, image=stage.base.name), ())
        if stage.base.name in options.contexts
        else stage
        for stage in dockerfile.stages
    )
    dockerfile = replace(dockerfile, stages=stages)

    def base_name(stage: Any) -> str:
        return expand(stage.base.image, arguments, dockerfile.escape)

    for stage in stages:
        _check_base_name(dockerfile, stage, base_name(stage), options)
    plan = make_plan(
        dockerfile, options.target, {} if options.buildkit else options.labels, base_name
    )
    sources: list[Image] = []
    for name in options.cache_from:
        with contextlib.suppress(LabkitError):  # Docker ignores a missing cache image too
            sources.append(ports.store.get(name))
    # In the classic builder, --cache-from disables the local cache even if no image of it exists.
    may_use = not options.no_cache and bool(sources or not options.cache_from)
    cache = BuildCache(ports.store, enabled=may_use, sources=sources)
    if options.buildkit:
        # BuildKitStage applies --no-cache and --cache-from itself, step by step.
        cache = BuildCache(ports.store)
    consumed = {name for step in dockerfile.arguments for name, _ in step.pairs}
    work = BuildState(
        ports,
        options,
        scratch,
        tree,
        dockerfile.stages,
        dockerfile.escape,
        arguments,
        cache,
        consumed,
        cache_images=sources,
    )
    return work, plan


def _check_base_name(
    dockerfile: Dockerfile, stage: Stage, name: str, options: BuildOptions
) -> None:
    """Refuse an invalid FROM, even in a stage that is not built."""
    if not name:
        raise InvalidParameter(
            f"base name ({stage.base.image}) should not be blank",
            hint="if it uses an ARG before FROM, give that a default or pass --build-arg "
            f"(line {stage.base.line} of the Dockerfile)",
        )
    if name in options.contexts or find_stage(dockerfile.stages, name, before=stage.number):
        return
    try:
        parse_reference(name)
    except InvalidParameter as error:
        # A full image ID is not a valid reference, but it is a valid base.
        if not re.fullmatch(r"(sha256:)?[0-9a-f]{64}", name):
            raise InvalidParameter(
                f'failed to parse stage name "{name}": {error.message}',
                hint=f"line {stage.base.line} of the Dockerfile: {stage.base.source[:120]}",
            ) from None


def _global_arguments(dockerfile: Dockerfile, options: BuildOptions) -> dict[str, str]:
    """Return the ARGs before the first FROM, and the predefined platform ARGs."""
    arch = architecture()
    target = (options.platform or f"linux/{arch}").split("/")
    arguments = {"BUILDPLATFORM": f"linux/{arch}", "BUILDOS": "linux", "BUILDARCH": arch}
    arguments |= {"TARGETPLATFORM": "/".join(target), "TARGETOS": target[0]}
    arguments |= {"TARGETARCH": target[1] if len(target) > 1 else arch}
    arguments |= {"TARGETVARIANT": target[2] if len(target) > 2 else "", "BUILDVARIANT": ""}
    arguments["TARGETSTAGE"] = options.target or dockerfile.stages[-1].base.name or "default"
    for step in dockerfile.arguments:
        for name, default in step.pairs:
            override = options.arguments.get(name)
            if override is not None:
                arguments[name] = override
            elif default is not None:
                arguments[name] = expand(default, arguments, dockerfile.escape)
    return arguments


async def _build_output(
    work: BuildState, plan: BuildPlan, dockerfile: Dockerfile, tags: list[Reference]
) -> AsyncGenerator[JsonDict, None]:
    """Run the stages and yield all output lines, including a final error."""
    for number, step in enumerate(dockerfile.arguments, 1):
        yield {"stream": f"Step {number}/{plan.steps} : {step.source}\n"}
    for warning in dockerfile.warnings:
        yield {"stream": f"[Warning] {warning}\n"}
    try:
        async with contextlib.aclosing(_run_stages(work, plan)) as lines:
            async for line in lines:
                if not work.options.quiet:
                    yield line
        image = await work.results[plan.target.number]
        if image is None:
            raise InvalidParameter("No image was generated. Is your Dockerfile empty?")
        defaults = _global_arguments(dockerfile, replace(work.options, arguments={}))
        findings, is_error = run_checks(work, plan, dockerfile, defaults)
        if work.options.shows_checks and not work.options.quiet:
            for check in findings:
                yield {"stream": f"[Warning] {check.rule}: {check.message} (line {check.line})\n"}
        raise_for_findings(findings if is_error else [])
        for line in await in_thread(_finish, work, image, tags):
            yield line
    except StepFailed as error:
        yield _failure(error.message, error.code, error.hint)
    except LabkitError as error:
        yield _failure(error.message, None, error.hint)
    except OSError as error:
        # For example a full disk or a missing file; there is nothing to add to strerror.
        yield _failure(f"build failed: {error.strerror or error}", None)


def _failure(message: str, code: int | None, hint: str | None = None) -> JsonDict:
    """Return Docker's error line, plus a hint for labkit's client that names the
    Dockerfile line.
    """
    detail: JsonDict = {"message": message} if code is None else {"code": code, "message": message}
    line: JsonDict = {"errorDetail": detail, "error": message}
    return {**line, "hint": hint} if hint else line


def _finish(work: BuildState, image: Image, tags: list[Reference]) -> list[JsonDict]:
    """Tag the image, and return the final output lines."""
    lines: list[JsonDict] = []
    supplied = {name for name in work.options.arguments if name.upper() not in _PREDEFINED_ALWAYS}
    unused = sorted(supplied - work.consumed)
    work.save_record(image, tags)
    for tag in tags:
        work.store.set_tag(tag, image.id)
    if work.options.quiet:
        return [{"stream": f"{image.id}\n"}]
    if unused:
        names = " ".join(unused)
        lines.append({"stream": f"[Warning] One or more build-args [{names}] were not consumed\n"})
    lines.append({"stream": f"Successfully built {short_id(image.id)}\n"})
    lines += [{"stream": f"Successfully tagged {tag.familiar}\n"} for tag in tags]
    return lines


async def _run_stages(work: BuildState, plan: BuildPlan) -> AsyncGenerator[JsonDict, None]:
    """Start all stages, and yield their output one stage after another."""
    queues: dict[int, asyncio.Queue[JsonDict | None]] = {}

    def start_stage(stage: Stage, emit: Emit) -> asyncio.Task[Image | None]:
        build = StageBuild(work, stage, emit)
        return asyncio.create_task(build.run(1, 1 + len(stage.steps)), name=f"stage {stage.name}")

    work.begin = start_stage
    try:
        for stage in plan.stages:
            queue: asyncio.Queue[JsonDict | None] = asyncio.Queue()
            queues[stage.number] = queue
            build = StageBuild(work, stage, queue.put)
            work.results[stage.number] = asyncio.create_task(
                _run_stage(build, queue, plan.first_step[stage.number], plan.steps),
                name=f"build stage {stage.name}",
            )
        for stage in plan.stages:
            while (line := await queues[stage.number].get()) is not None:
                yield line
            await work.results[stage.number]
    finally:
        tasks = list(work.results.values())
        for task in tasks:
            task.cancel()
        # Wait for the cancelled steps to clean up.
        await asyncio.gather(*tasks, return_exceptions=True)


async def _run_stage(
    build: StageBuild, queue: asyncio.Queue[JsonDict | None], first_step: int, steps: int
) -> Image | None:
    try:
        return await build.run(first_step, steps)
    finally:
        await queue.put(None)
