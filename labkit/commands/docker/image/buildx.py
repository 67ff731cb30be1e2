"""`docker build` and `docker buildx build`, with BuildKit's steps, checks and outputs.

This needs a labkit engine. With any other engine, or with DOCKER_BUILDKIT=0, `build` runs the
classic command instead.
"""

from __future__ import annotations

import json
import os
from collections.abc import Iterable, Mapping
from contextlib import ExitStack
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from labkit.base.dockerapi.build_sources import CONTEXT_DOCKERFILE
from labkit.base.dockerapi.quantities import format_size
from labkit.base.errors import CommandError, LabkitError
from labkit.base.output.cell_phase import phase
from labkit.commands.docker.image import build as classic
from labkit.commands.docker.image.build_outputs import BuildOutputs
from labkit.commands.docker.image.build_progress import BuildProgress, LiveProgress, PlainProgress

if TYPE_CHECKING:
    from labkit.commands.grammar.tree import Call


_BUILDX_FLAGS = (
    *("build-context", "cache-to", "call", "check", "load", "no-cache-filter", "output"),
    *("progress", "provenance", "push", "sbom", "ssh"),
)
_CONTEXT_STEP = "[internal] load build context"


class _BuildFailed(CommandError):
    """An error in the engine's stream, at a line of the Dockerfile (0 if at none)."""

    def __init__(self, event: Mapping[str, Any]) -> None:
        super().__init__(f"failed to solve: {event['error']}", hint=event.get("hint"))
        self.line = int(event.get("line") or 0)


def build(call: Call) -> int:
    """Build an image from a Dockerfile."""
    buildx_flags = [f"--{name}" for name in _BUILDX_FLAGS if call.flags.given(name)]
    is_disabled = os.getenv("DOCKER_BUILDKIT", "").lower() in ("0", "false")
    # Only the classic builder has intermediate containers to keep.
    asks_classic = is_disabled or not call.flags["rm"] or call.flags["squash"]
    if asks_classic and not buildx_flags and "buildx" not in call.name:
        return classic.build(call)
    if not call.client.lab_node and "+labkit" not in call.client.ping().get("Server", ""):
        # The classic builder always loads its image and prints plain progress.
        if refused := [flag for flag in buildx_flags if flag not in ("--load", "--progress")]:
            raise CommandError(
                f"{refused[0]} works only with a labkit engine",
                hint="with another engine, this client has only the classic builder",
            )
        return classic.build(call)
    try:
        return _build(call)
    except CommandError as error:
        # A hint that only quotes the line would repeat the excerpt above it.
        is_quote = (
            isinstance(error, _BuildFailed) and error.line and str(error.hint).startswith("line ")
        )
        hint = None if is_quote else error.hint
        raise CommandError(f"ERROR: failed to build: {error.message}", hint=hint) from None


def _build(call: Call) -> int:
    flags = call.flags
    _refuse_unsupported(call)
    outputs = BuildOutputs.from_flags(call)
    is_check = flags["check"] or flags["call"] == "check"
    query: dict[str, Any] = {
        "t": list(outputs.tags) or None,
        "cachefrom": json.dumps(_cache_images(flags["cache-from"])),
        "labkit-check": "1" if is_check else None,
        "labkit-nocache": flags["no-cache-filter"] or None,
    }
    mode = _progress_mode(call)
    progress = _progress(call, mode)
    try:
        try:
            contexts = dict(_named_context(call, text, progress) for text in flags["build-context"])
            query["labkit-contexts"] = json.dumps(contexts)
            with phase("Building the image"):
                image_id = _solve(call, query, progress, _CONTEXT_STEP, progress)
            if not is_check:
                outputs.deliver(call, image_id, progress.feed)
        finally:
            progress.close()
    except _BuildFailed as error:
        call.surface.err(progress.warning_summary() + progress.failure_report(error.line))
        raise
    if is_check:
        call.surface.out(progress.check_report())
        return 1 if progress.checks else 0
    if mode not in ("quiet", "none") and progress.checks:
        call.surface.err(progress.warning_summary())
    if mode == "quiet" and not outputs.uses_stdout:
        call.surface.out(f"{image_id}\n")
    if flags["iidfile"]:
        classic.write_id(call, image_id)
    if mode not in ("quiet", "none"):
        classic.note_cache_misses(call, outputs.tags, image_id)
    return 0


def _refuse_unsupported(call: Call) -> None:
    flags = call.flags
    if flags["ssh"]:
        raise CommandError("--ssh: the lab forwards no SSH agent", hint="pass a key with --secret")
    if "," in flags["platform"]:
        raise CommandError(
            "the lab builds for one platform at a time", hint="give --platform a single value"
        )
    for name in ("provenance", "sbom"):
        if flags[name].lower() not in ("", "false", "0"):
            raise CommandError(f"--{name}: the lab's builder makes no attestations")
    if flags["call"] not in ("build", "check"):
        raise CommandError(f"--call={flags['call']} is not supported: use build or check")
    for text in flags["cache-to"]:
        if text != "type=inline":  # which every image has
            raise CommandError(f"--cache-to {text} is not supported: only type=inline is")


def _cache_images(fields: list[str]) -> list[str]:
    """Return the images of `--cache-from`, given as `IMAGE` or `type=registry,ref=IMAGE`."""
    images = [field.removeprefix("ref=") for field in fields if field != "type=registry"]
    for image in images:
        if "=" in image:
            raise CommandError(f"--cache-from {image} is not supported: name an image")
    return images


def _progress_mode(call: Call) -> str:
    mode = str(call.flags["progress"])
    if call.flags["quiet"]:
        if mode not in ("auto", "quiet"):
            raise CommandError(f"progress={mode} and quiet cannot be used together")
        return "quiet"
    if mode == "auto":
        mode = os.getenv("BUILDKIT_PROGRESS") or mode
    if mode not in ("auto", "none", "plain", "quiet", "tty"):
        raise CommandError(
            f"invalid progress mode {mode}", hint="the modes are auto, plain, tty, quiet and none"
        )
    return mode


def _progress(call: Call, mode: str) -> BuildProgress:
    surface = call.surface
    if mode in ("quiet", "none"):
        return BuildProgress(surface.err)
    if surface.redraws:
        # A notebook draws a bar from these lines, and would show stderr as an error.
        return PlainProgress(lambda text: surface.progress({"stream": text}))
    if mode == "tty" or (mode == "auto" and surface.stderr_is_terminal):
        return LiveProgress(surface.err, lambda: surface.terminal_size() or (0, 0))
    return PlainProgress(surface.err)


def _solve(
    call: Call,
    query: Mapping[str, Any],
    progress: BuildProgress,
    title: str,
    steps: BuildProgress,
    dockerfile: bytes | None = None,
) -> str:
    """Upload a context as the step `title`, report the build to `steps`, and return the ID."""

    def uploaded(size: int) -> None:
        status = f"transferring context: {format_size(size)} done"
        progress.feed({"vertex": title, "status": status, "state": "DONE"})

    query = {**query, "labkit-steps": "1", "q": None, "forcerm": "1"}
    with ExitStack() as stack:
        events = classic.send(call, stack, query, uploaded, dockerfile)
        progress.feed({"vertex": title})
        try:
            return _read_events(events, steps)
        except LabkitError as error:
            if not isinstance(error, _BuildFailed):
                progress.feed({"vertex": title, "state": "ERROR", "reason": error.message})
            raise


def _read_events(events: Iterable[Mapping[str, Any]], progress: BuildProgress) -> str:
    image_id = ""
    for event in events:
        if event.get("error"):
            raise _BuildFailed(event)
        image_id = (event.get("aux") or {}).get("ID", image_id)
        progress.feed(event)
    return image_id


def _named_context(call: Call, text: str, progress: BuildProgress) -> tuple[str, str]:
    """Return a context's name and image. A directory becomes an untagged image of its files."""
    name, equals, source = text.partition("=")
    if not (name and equals and source):
        raise CommandError(f"invalid context value: {text}, expected key=value")
    if source.startswith("docker-image://"):
        return name, source.removeprefix("docker-image://")
    if "://" not in source and not (call.cwd / source).is_dir() and not source.startswith("git@"):
        raise CommandError(f"failed to get build context {name}: {source} is not a directory")
    values = {**call.flags.values, "file": "", "secret": [], "no-cache": False}
    context_call = replace(call, args=[source], flags=replace(call.flags, values=values))
    query = dict.fromkeys(("t", "target", "labels", "buildargs", "cachefrom"))
    title = f"[context {name}] load from client"
    steps = BuildProgress(call.surface.err)
    return name, _solve(context_call, query, progress, title, steps, CONTEXT_DOCKERFILE)
