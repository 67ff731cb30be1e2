"""The COPY, ADD and WORKDIR steps of a stage, each of which creates a layer."""

from __future__ import annotations

import asyncio
import posixpath
import re
from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import IO, TYPE_CHECKING
from urllib.parse import unquote, urlsplit

from labkit.base.dockerapi.dockerignore import IgnoreRules
from labkit.base.dockerapi.git_context import checkout, is_git_url
from labkit.base.dockerapi.ids import new_id, short_id
from labkit.base.errors import InvalidParameter
from labkit.host.image.builder import image_config
from labkit.host.image.builder.build_state import in_thread, in_thread_if_large, owner_ids
from labkit.host.image.builder.copy_layer import CopyOptions, LayerPlan, fingerprint
from labkit.host.image.builder.copy_sources import (
    CopySource,
    apply_excludes,
    select_sources,
    select_with_parents,
)
from labkit.host.image.builder.dockerfile.chmod import check_mode
from labkit.host.image.builder.dockerfile.expand import expand
from labkit.host.image.builder.dockerfile.instructions import Add, Copy, Workdir
from labkit.host.image.builder.dockerfile.lexer import Heredoc
from labkit.host.image.builder.plan import find_stage
from labkit.host.image.builder.source_trees import (
    SourceTree,
    SpooledTree,
    UnionTree,
    tree_from_directory,
)
from labkit.host.image.confined_fs import discard_tree
from labkit.host.image.store.index import LayerBlob
from labkit.host.image.store.ingest import ingest_tar
from labkit.host.image.tar.entry import TarEntry

if TYPE_CHECKING:
    from labkit.host.image.builder.stage_state import StageState


_URL = re.compile(r"https?://", re.IGNORECASE)


async def origin_tree(build: StageState, origin: str) -> tuple[SourceTree, str]:
    """Return the tree of `--from=` (the context if empty), and its description for errors."""
    work = build.work
    if not origin:
        return work.context, "build context or excluded by .dockerignore"
    stage = find_stage(work.stages, origin, before=build.stage.number)
    if stage is not None:
        result = work.result_of(stage, build.emit)
        return work.tree(await asyncio.shield(result)), f"stage {origin}"
    if find_stage(work.stages, origin, before=len(work.stages)) is not None:
        raise InvalidParameter(
            f'cannot copy from stage "{origin}", it needs to be defined before current stage '
            f'"{build.stage.name}"'
        )
    if origin == "scratch":
        return work.tree(None), "scratch"
    if origin.isdecimal():
        raise InvalidParameter(f"invalid from flag value {origin}: no such build stage")
    image = await work.image(origin, work.options.platform, build.emit)
    return work.tree(image), f"image {origin}"


async def copy_step(build: StageState, step: Copy) -> None:
    """Run a COPY or ADD: select and hash the sources, and write a layer unless it is cached."""
    opened: list[SpooledTree | UnionTree] = []
    try:
        await _copy(build, step, opened)
    finally:
        for tree in opened:
            tree.close()


async def _copy(build: StageState, step: Copy, opened: list[SpooledTree | UnionTree]) -> None:
    destination = build.expand(step.destination)
    if not destination:
        raise InvalidParameter(f"{step.word} failed: the destination is empty")
    chown, chmod = build.expand(step.flags.chown), build.expand(step.flags.chmod)
    if chmod:
        check_mode(chmod)
    sources = await _resolve_sources(build, step, destination, opened)
    if step.flags.exclude:
        patterns = tuple(build.expand(pattern) for pattern in step.flags.exclude)
        sources = apply_excludes(sources, patterns)
        rules = IgnoreRules("\n".join(patterns))
        copied = [s.name for s in sources if not s.node.is_dir and rules.excludes(s.name)]
        if copied:
            await build.warn(f"{copied[0]} is copied: --exclude applies inside a source directory")
    target = _absolute(build.config.get("WorkingDir") or "/", destination)
    if not sources:
        await build.warn(f"no file matches the sources of this {step.word}")
    elif sum(not source.node.is_dir for source in sources) > 1 and not target.endswith("/"):
        await build.warn(
            f"unless {destination} is a directory, each source file overwrites the previous one: "
            "end the destination with a /"
        )
    source_hash = await in_thread_if_large(
        (source.tree for source in sources), fingerprint, sources, build.record
    )
    flags = f"--chown={chown} " if chown else ""
    flags += f"--chmod={chmod} " if chmod else ""
    flags += "--parents " if step.flags.parents else ""
    flags += "--link " if step.flags.link else ""
    flags += "" if step.flags.unpack is None else f"--unpack={step.flags.unpack} "
    comment = f"{step.word} {flags}{source_hash} in {destination} "
    created_by = image_config.nop(build.config, comment, tight=True)
    build.summary = _summary(build, step, chown, chmod)
    if await build.use_cache(created_by, build.config):
        return
    unpack = isinstance(step, Add) and step.flags.unpack is not False
    is_linked = step.flags.link and not chmod  # BuildKit ignores --link together with --chmod
    keep_owner = bool(step.flags.origin) and not chown

    uid, gid = await _owner(build, chown, is_linked=is_linked)
    options = CopyOptions(uid, gid, chmod, unpack, keep_owner, has_owner=bool(chown))

    def fill(plan: LayerPlan) -> None:
        for source in sources:
            plan.copy(source, target, options)

    layer = await in_thread(_write_layer, build, fill, is_linked)
    with build.work.store.lease(layer.digest, layer.diff_id):
        await build.commit(layer, created_by, build.config)


def _summary(build: StageState, step: Copy, chown: str, chmod: str) -> str:
    words = [step.word, "--parents" if step.flags.parents else ""]
    words += [chown and f"--chown={chown}", chmod and f"--chmod={chmod}"]
    words += [build.expand(text) for text in (*step.sources, step.destination)]
    return f"{' '.join(filter(None, words))} # buildkit"


async def _owner(build: StageState, chown: str, *, is_linked: bool = False) -> tuple[int, int]:
    if not chown:
        return 0, 0
    if is_linked and not all(name.isdecimal() or name == "root" for name in chown.split(":")):
        raise InvalidParameter(
            "invalid user index: -1",
            hint=f"--link does not read the image's /etc/passwd: write --chown={chown} with "
            "numbers, or remove --link",
        )
    unknown: list[str] = []
    tree = build.work.tree(build.image)
    try:
        ids = await in_thread(owner_ids, tree, chown, unknown)
    finally:
        tree.close()
    for name in unknown:
        await build.warn(f"the image has no user or group {name}: the owner is {ids[0]}:{ids[1]}")
    return ids


async def _resolve_sources(
    build: StageState, step: Copy, destination: str, opened: list[SpooledTree | UnionTree]
) -> list[CopySource]:
    """Return the files that the step's sources select, including downloads and heredocs."""
    tree, origin_name = await origin_tree(build, step.flags.origin)
    if isinstance(tree, UnionTree):
        opened.append(tree)
    sources: list[CopySource] = []
    heredocs = iter(step.heredocs)
    checksum = build.expand(step.flags.checksum)
    choose = select_with_parents if step.flags.parents else select_sources
    for text in step.sources:
        if text.startswith("<<"):
            sources.append(_heredoc_source(build, next(heredocs), opened))
            continue
        source = build.expand(text)
        if isinstance(step, Add) and is_git_url(source):
            if checksum:
                raise InvalidParameter("checksum can't be specified for git sources")
            keep_git = step.flags.keep_git
            sources.append(await in_thread(_clone_repository, build, source, opened, keep_git))
        elif isinstance(step, Add) and _URL.match(source):
            download = await in_thread(_download, build, source, destination, opened)
            digest = f"sha256:{download.tree.digest(download.node)}"
            if checksum and digest != checksum:
                raise InvalidParameter(
                    f"digest mismatch {digest}: {checksum}",
                    hint=f"{source} is not what the Dockerfile expects",
                )
            sources.append(replace(download, is_local=bool(step.flags.unpack)))
        elif checksum:
            raise InvalidParameter("checksum can't be specified for non-HTTP(S) sources")
        else:
            select = partial(choose, tree, source, word=step.word, where=origin_name)
            selected = await in_thread_if_large([tree], select)
            sources += [replace(file, is_in_context=not step.flags.origin) for file in selected]
    return sources


def _clone_repository(
    build: StageState, source: str, opened: list[SpooledTree | UnionTree], keep_git: bool
) -> CopySource:
    """Return the files of one commit, for an ADD of a git repository."""
    clone_dir = build.work.make_step_dir()
    context_dir = checkout(source, clone_dir)
    tree = tree_from_directory(
        context_dir, build.work.scratch, leave_out="" if keep_git else ".git"
    )
    opened.append(tree)
    discard_tree(clone_dir)
    root = tree.find("")
    assert root is not None
    return CopySource(tree, root, "", is_local=False)


def _absolute(workdir: str, path: str) -> str:
    """Return an absolute destination that ends in a slash if `path` denotes a directory."""
    is_dir = path.endswith(("/", "/.", "/..")) or path in (".", "..")
    # normpath keeps exactly two leading slashes, as POSIX allows.
    absolute = posixpath.normpath(posixpath.join("/", workdir, path)).replace("//", "/")
    return absolute if absolute == "/" or not is_dir else f"{absolute}/"


def _write_layer(
    build: StageState, fill: Callable[[LayerPlan], None], is_linked: bool = False
) -> LayerBlob:
    """Store the layer that `fill` plans on top of the current image. Runs in a thread.

    A linked layer (`--link`) ignores the layers below, so it is the same on any image.
    """
    work = build.work
    base = work.tree(None if is_linked else build.image)
    plan = LayerPlan(base, work.scratch, work.time_ns())
    try:
        fill(plan)
        layer = ingest_tar(work.store, lambda write: plan.write(write, clamp_ns=work.clamp_ns))
        return layer if is_linked else build.shared_layer(layer)
    finally:
        plan.close()
        base.close()


def _heredoc_source(
    build: StageState, heredoc: Heredoc, opened: list[SpooledTree | UnionTree]
) -> CopySource:
    """Return a heredoc as a file with mode 0644."""
    text = heredoc.content
    if heredoc.expand:
        text = _expanded_text(text, build.variables(), build.work.escape)
    tree = SpooledTree(build.work.scratch)
    opened.append(tree)
    data = text.encode()
    entry = TarEntry(heredoc.name, mode=0o644, size=len(data), mtime_ns=build.work.time_ns())
    return CopySource(
        tree, tree.add(heredoc.name, entry, [(0, data)]), heredoc.name, is_local=False
    )


def _expanded_text(text: str, variables: dict[str, str], escape: str) -> str:
    """Expand a heredoc's variables as a shell does: quotes are literal, and `$` can be escaped."""
    escape_pattern = re.escape(escape)
    pattern = rf"({escape_pattern}[${escape_pattern}])|({escape_pattern})|([\"' \t\r\n])"

    def protect(match: re.Match[str]) -> str:
        return match[1] or escape + (match[2] or match[3])

    return expand(re.sub(pattern, protect, text), variables, escape)


def _download(
    build: StageState, url: str, destination: str, opened: list[SpooledTree | UnionTree]
) -> CopySource:
    """Download an ADD source. It gets mode 0600 and the server's mtime."""
    name = unquote(urlsplit(url).path.rpartition("/")[2])
    if not name and destination.endswith("/"):
        raise InvalidParameter(f"cannot determine filename for source {url}")
    # An encoded slash (%2F) in the URL must not turn the name into a path.
    name = name.replace("/", "_") or "download"
    temp_dir = build.work.make_step_dir()
    fetched = build.work.ports.fetch(url, temp_dir)
    tree = SpooledTree(Path(temp_dir))
    opened.append(tree)
    size = fetched.path.stat().st_size
    entry = TarEntry(name, mode=0o600, size=size, mtime_ns=fetched.modified_ns)
    with open(fetched.path, "rb") as file:
        node = tree.add(name, entry, _read_chunks(file))
    fetched.path.unlink()
    return CopySource(tree, node, name, is_local=False)


def _read_chunks(file: IO[bytes]) -> Iterator[tuple[int, bytes]]:
    offset = 0
    while data := file.read(1 << 18):
        yield offset, data
        offset += len(data)


async def workdir_step(build: StageState, step: Workdir) -> None:
    """Run a WORKDIR, which also creates the directory in a layer of its own."""
    path = image_config.workdir(build.config, build.expand(step.path))
    config = {**build.config, "WorkingDir": path}
    created_by = image_config.nop(config, f"WORKDIR {path}", tight=True)
    build.summary = f"WORKDIR {path}"
    if await build.use_cache(created_by, config):
        return
    # No container runs; the ID only fills the lines that the classic builder prints.
    container = short_id(new_id())
    await build.emit_stream(f" ---> Running in {container}\n")
    owner = await _owner(build, config.get("User") or "")

    def fill(plan: LayerPlan) -> None:
        if not plan.is_directory(path):
            plan.ensure_directory(path, *owner)

    layer = await in_thread(_write_layer, build, fill)
    with build.work.store.lease(layer.digest, layer.diff_id):
        await build.commit(layer, created_by, config)
    await build.emit_stream(f" ---> Removed intermediate container {container}\n")
