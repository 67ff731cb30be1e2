"""The RUN step of a stage: it runs a container and commits its changes as a layer."""

from __future__ import annotations

import codecs
import os
from collections.abc import Callable, Iterable
from contextlib import AsyncExitStack
from dataclasses import replace
from pathlib import Path
from shlex import quote
from typing import TYPE_CHECKING

from labkit.base.dockerapi.ids import new_id, short_id
from labkit.base.errors import InvalidParameter, NotFound
from labkit.base.files.directories import open_directory
from labkit.base.go.strconv import go_quote
from labkit.host.image.builder import image_config
from labkit.host.image.builder.build_state import StepFailed, in_thread
from labkit.host.image.builder.copy_layer import fingerprint
from labkit.host.image.builder.copy_sources import CopySource, select_sources
from labkit.host.image.builder.copy_step import origin_tree
from labkit.host.image.builder.dockerfile.instructions import CommandLine, Run, RunMount
from labkit.host.image.builder.dockerfile.mount_flag import parse_mount
from labkit.host.image.builder.mounts import (
    copy_bind_source,
    discard,
    mount_points_removed,
)
from labkit.host.image.builder.ports import BuildMount, RunRequest, SecretFile
from labkit.host.image.builder.source_trees import SourceTree, UnionTree
from labkit.host.image.layers.diff import diff_trees, write_upper
from labkit.host.image.model import Image
from labkit.host.image.store.index import LayerBlob
from labkit.host.image.store.ingest import ingest_tar
from labkit.host.image.tar.entry import TarEntry
from labkit.host.image.tar.writer import TarWriter

if TYPE_CHECKING:
    from labkit.host.image.builder.stage_state import StageState


_EMPTY = Image("", {}, (), (), 0, 0, ())


class _ClampedWriter(TarWriter):
    """A tar writer that clamps modification times to SOURCE_DATE_EPOCH."""

    def __init__(self, write: Callable[[bytes], object], clamp_ns: int | None) -> None:
        super().__init__(write)
        self._clamp_ns = clamp_ns

    def add(self, entry: TarEntry, content: Iterable[tuple[int, bytes]] = ()) -> None:
        if self._clamp_ns is not None and entry.mtime_ns > self._clamp_ns:
            entry = replace(entry, mtime_ns=self._clamp_ns)
        super().add(entry, content)


async def run_step(build: StageState, step: Run) -> None:
    """Run the command and commit its changes, unless the step is cached."""
    await _check_entitlements(build, step)
    declared_args, proxy_args = build.run_arguments()
    step = replace(step, mounts=tuple(_expand_mount(build, mount) for mount in step.mounts))
    script, command = _script(step)
    argv = image_config.command_argv(build.config, command)
    prefix = image_config.argument_prefix(declared_args, proxy_args) + await _mounts_cache_key(
        build, step
    )
    created_by = prefix + (" ".join(argv) if script is None else script)
    if script is not None:
        command = CommandLine((f"/dev/pipes/{step.heredocs[0].name}",), True)
    build.summary = _summary(build, image_config.command_argv(build.config, command))
    if await build.use_cache(created_by, build.config):
        return
    identifier, started_ns = new_id(), build.work.store.now_ns()
    await build.emit_stream(f" ---> Running in {short_id(identifier)}\n")
    step_dir = build.work.make_step_dir()
    snapshots = build.work.ports.snapshots
    is_kept = False
    try:
        root = await in_thread(snapshots.prepare, identifier, build.image or _EMPTY)
        async with AsyncExitStack() as stack:
            mounts = await _mounts(build, step, stack, step_dir)
            if script is not None:
                path = await in_thread(_script_file, step_dir, script)
                mounts.append(BuildMount("bind", f"/dev/pipes/{step.heredocs[0].name}", path, True))
                argv = [f"/dev/pipes/{step.heredocs[0].name}"]
            variables = {**image_config.environment_of(build.config), **proxy_args, **declared_args}
            environment = [f"{name}={value}" for name, value in variables.items()]
            request = RunRequest(
                id=identifier,
                image=build.image or _EMPTY,
                config=build.config,
                args=tuple(argv),
                env=tuple(environment),
                root=root,
                mounts=tuple(mounts),
                network=step.network or build.work.options.network,
                host_config=build.work.options.host_config,
            )
            # A container that is kept stores its request, so only the process gets the secrets.
            secret_variables = await _secret_variables(build, step)
            with_secrets = replace(request, env=(*request.env, *secret_variables))
            with mount_points_removed(root, mounts):
                code = await _run(build, with_secrets)
        if code:
            if build.image is not None and not build.work.options.force_rm:
                await build.work.ports.runner.keep(request, code, build.work.options.labels)
                is_kept = True
            command_text = " ".join(argv) if script is None else f"{argv[0]}"
            if build.work.options.buildkit:
                process = f"process {go_quote(command_text)} did not complete successfully"
                raise StepFailed(f"{process}: exit code: {code}", 1)
            raise StepFailed(f"The command '{command_text}' returned a non-zero code: {code}", code)
        layer = await in_thread(_layer_of, build, identifier, started_ns)
        # No image refers to the layer yet, so only the lease protects it from garbage collection.
        with build.work.store.lease(layer.digest, layer.diff_id):
            await build.commit(layer, created_by, build.config)
        if build.image is not None and not (build.work.options.is_tidy or mounts):
            await build.work.ports.runner.keep(request, 0, build.work.options.labels)
            is_kept = True
    finally:
        if not is_kept:
            await in_thread(snapshots.remove, identifier)
        await in_thread(discard, step_dir)
    if not is_kept:
        await build.emit_stream(f" ---> Removed intermediate container {short_id(identifier)}\n")


async def _check_entitlements(build: StageState, step: Run) -> None:
    """Refuse a step that needs what this builder never grants."""
    if step.is_insecure:
        raise InvalidParameter(
            "security.insecure is not allowed",
            hint="this builder runs no step with the host's privileges; use docker run "
            "--privileged for a privileged container",
        )
    session = build.work.options.session
    for mount in (mount for mount in step.mounts if mount.kind == "ssh"):
        name = mount.id or "default"
        hint = "this builder forwards no SSH agent; pass a key with --secret"
        if session and await session.has_ssh_agent(name):
            raise InvalidParameter(f"--ssh {name} is not supported", hint=hint)
        if mount.required:
            raise InvalidParameter(f"unset ssh forward key {name}", hint=hint)


def _summary(build: StageState, argv: list[str]) -> str:
    variables = build.variables()
    arguments = [f"{name}={variables.get(name, '')}" for name in build.argument_names]
    prefix = [f"|{len(arguments)}", *arguments] if arguments else []
    return f"RUN {' '.join([*prefix, *argv])} # buildkit"


def _expand_mount(build: StageState, mount: RunMount) -> RunMount:
    """Return a mount with its variables expanded."""
    return parse_mount(mount.text, build.expand) if "$" in mount.text else mount


async def _run(build: StageState, request: RunRequest) -> int:
    # Output may end in the middle of a character.
    decoders = [codecs.getincrementaldecoder("utf-8")("replace") for _ in range(2)]

    async def output(data: bytes, is_error: bool) -> None:
        text = decoders[is_error].decode(data)
        if text:
            await build.emit_output(text, is_error=is_error)

    return await build.work.ports.runner.run(request, output)


def _script(step: Run) -> tuple[str | None, CommandLine]:
    """Return (script, command) for a RUN that may have heredocs.

    `script` is the text of a lone heredoc with a `#!` line, which runs as a program; otherwise it
    is None and the shell reads the heredocs.
    """
    if not step.heredocs:
        return None, step.command
    text = step.command.words[0]
    first = step.heredocs[0]
    bare = text.strip()
    is_alone = len(step.heredocs) == 1 and bare.startswith("<<") and " " not in bare[2:].lstrip()
    if is_alone and first.content.startswith("#!"):
        return first.content, step.command
    if is_alone:
        return None, CommandLine((first.content,), True)
    for heredoc in step.heredocs:
        text += f"\n{heredoc.content}{heredoc.name}"
    return None, CommandLine((text,), True)


def _script_file(step_dir: Path, text: str) -> Path:
    path = step_dir / "script"
    path.write_text(text, encoding="utf-8")
    path.chmod(0o755)
    return path


async def _mounts_cache_key(build: StageState, step: Run) -> str:
    """Return the mounts' part of the cache key: their flags, and the hash of each bind source."""
    key = ""
    for mount in step.mounts:
        key += f"--mount={mount.text} "
        if mount.kind != "bind":
            continue
        tree, origin_name = await origin_tree(build, mount.origin)
        try:
            sources = await in_thread(_select_bind_source, tree, mount, origin_name)
            sources = [replace(source, is_in_context=not mount.origin) for source in sources]
            key += f"{await in_thread(fingerprint, sources, build.record)} "
        finally:
            if isinstance(tree, UnionTree):
                tree.close()
    return key


def _select_bind_source(tree: SourceTree, mount: RunMount, origin_name: str) -> list[CopySource]:
    return select_sources(tree, mount.source or ".", word="RUN --mount", where=origin_name)


async def _secret_variables(build: StageState, step: Run) -> list[str]:
    """Return the `env=` secrets of a RUN. Raises NotFound if a required one is missing."""
    variables = []
    for mount in step.mounts:
        content = await build.work.secret(mount.id) if mount.env else None
        if content is not None:
            variables.append(f"{mount.env}={content.decode(errors='surrogateescape')}")
        elif mount.env and mount.required:
            raise _no_secret(mount)
    return variables


def _no_secret(mount: RunMount) -> NotFound:
    return NotFound(
        f"secret {mount.id}: not found",
        hint=f"%docker build --secret {quote(f'id={mount.id},src=FILE')} … passes it to the build",
    )


async def _mounts(
    build: StageState, step: Run, stack: AsyncExitStack, step_dir: Path
) -> list[BuildMount]:
    mounts = []
    for number, mount in enumerate(step.mounts):
        if mount.kind == "ssh":
            continue  # as in BuildKit without --ssh, an optional mount is left out
        if mount.env and not mount.target:
            continue  # it goes into the environment only
        if not mount.target.startswith("/"):
            mount = replace(mount, target=image_config.workdir(build.config, mount.target))
        mount_dir = step_dir / f"mount-{number}"
        mount_dir.mkdir()
        if mount.kind == "tmpfs":
            options = f"size={mount.size_bytes}" if mount.size_bytes else ""
            mounts.append(BuildMount("tmpfs", mount.target, options=options))
        elif mount.kind == "cache":
            caches = build.work.ports.caches
            base = (
                await _copy_mount_source(build, mount, mount_dir)
                if mount.origin and caches.is_new(mount)
                else None
            )
            mounts.append(await caches.enter(mount, stack, mount_dir, base))
        elif mount.kind == "secret":
            secret = await build.work.secret(mount.id)
            if secret is not None:
                mode = 0o400 if mount.mode is None else mount.mode
                file = SecretFile(secret, mount.uid, mount.gid, mode)
                mounts.append(BuildMount("secret", mount.target, readonly=True, secret=file))
            elif mount.required:
                raise _no_secret(mount)
        else:
            source = await _copy_mount_source(build, mount, mount_dir)
            mounts.append(BuildMount("bind", mount.target, source, mount.readonly))
    return mounts


async def _copy_mount_source(build: StageState, mount: RunMount, mount_dir: Path) -> Path:
    """Copy a mount's source from a stage, an image or the context, and return its path."""
    tree, origin_name = await origin_tree(build, mount.origin)
    try:
        return await in_thread(lambda: copy_bind_source(tree, mount, mount_dir, where=origin_name))
    finally:
        if isinstance(tree, UnionTree):
            tree.close()


def _layer_of(build: StageState, identifier: str, started_ns: int) -> LayerBlob:
    """Store the container's writable layer as an image layer."""
    work = build.work
    snapshots = work.ports.snapshots
    spec = snapshots.root_spec(identifier)

    def produce(write: Callable[[bytes], object]) -> None:
        writer = _ClampedWriter(write, work.clamp_ns)
        upper = open_directory(snapshots.upper(identifier))
        try:
            if spec.path is None:
                write_upper(upper, writer)
            else:
                _write_difference(build, identifier, upper, writer)
        finally:
            os.close(upper)
        writer.close()

    return build.shared_layer(ingest_tar(work.store, produce), started_ns)


def _write_difference(build: StageState, identifier: str, upper: int, writer: TarWriter) -> None:
    """Write the diff between the container's tree and a fresh copy of its image (no overlayfs)."""
    work = build.work
    base_id = new_id()
    root = work.ports.snapshots.prepare(base_id, build.image or _EMPTY)
    assert root.path is not None, identifier
    try:
        lower = open_directory(root.path)
        try:
            diff_trees(lower, upper, writer)
        finally:
            os.close(lower)
    finally:
        work.ports.snapshots.remove(base_id)
