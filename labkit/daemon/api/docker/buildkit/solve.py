"""One build for a BuildKit client: fetch its inputs, run the builder, and deliver the outputs."""

from __future__ import annotations

import hashlib
import io
from collections.abc import Mapping, Sequence
from contextlib import AsyncExitStack, aclosing, closing
from dataclasses import replace
from functools import partial
from urllib.parse import urlsplit

from labkit.base.dockerapi.build_sources import CONTEXT_DOCKERFILE
from labkit.base.dockerapi.dockerignore import IgnoreRules
from labkit.base.dockerapi.git_context import is_git_url
from labkit.base.errors import InvalidParameter, LabkitError, NotFound, Unsupported
from labkit.daemon.api.docker.buildkit import messages
from labkit.daemon.api.docker.buildkit.file_sync import Receiver, send_tree
from labkit.daemon.api.docker.buildkit.messages import Message
from labkit.daemon.api.docker.buildkit.options import build_options, with_prefix
from labkit.daemon.api.docker.buildkit.progress import Progress
from labkit.daemon.api.docker.buildkit.session import Session, find_session
from labkit.daemon.api.docker.builds import Builds
from labkit.daemon.api.docker.pipes import ChunkReader, stream_from_thread
from labkit.host.image.builder.build import find_dockerfile, read_ignore_file
from labkit.host.image.builder.build_state import in_thread
from labkit.host.image.builder.buildkit_stage import vertex
from labkit.host.image.builder.context_cache import HeldFiles, files_to_hold
from labkit.host.image.builder.ports import BuildOptions, ClientDirectory
from labkit.host.image.builder.source_trees import SpooledTree
from labkit.host.image.tar.reader import ByteSource

_IMAGE_SCHEME = "docker-image://"
_UPLOAD = "http://buildkit-session/"
_IGNORE_FILE = ".dockerignore"
_PATTERNS_MAX = 10_000
"""They are sent as headers, of which the client accepts 1 MiB."""
_NOTHING_HELD = HeldFiles({}, {})


class BuildFailed(LabkitError):
    """An error in the builder's events, at a `line` of the Dockerfile (0 if at none)."""

    def __init__(self, message: str, hint: str | None, line: int) -> None:
        # A hint that only quotes the line would repeat the client's excerpt.
        super().__init__(message, hint=None if line and str(hint).startswith("line ") else hint)
        self.line = line


class Solver:
    """The build that a Control.Solve `request` and an LLBBridge.Solve `frontend` describe."""

    def __init__(
        self,
        builds: Builds,
        sessions: dict[str, Session],
        progress: Progress,
        request: Message,
        frontend: Message,
    ) -> None:
        self._builds, self._sessions, self._progress = builds, sessions, progress
        self._request, self._inputs = request, frontend.inputs
        self._attributes: Mapping[str, str] = dict(frontend.attributes)

    async def run(self) -> Message:
        """Build, and return the frontend's Result. Raises LabkitError and OSError."""
        session = await find_session(self._sessions, self._request.session)
        options = build_options(self._request, self._attributes, session)
        self._progress.filename = options.dockerfile
        if "context" in self._inputs and "context:context" not in self._attributes:
            raise Unsupported("a context in LLB is not supported", hint="give its URL or directory")
        # Before the main context, whose upload fills the connection until the builder reads it.
        contexts = {
            name: await self._named_context(name, source)
            for name, source in with_prefix(self._attributes, "context:").items()
        }
        async with AsyncExitStack() as stack:
            options, context = await self._main_context(options, session, stack)
            # For other contexts, buildx offers a policy even if there is none. It refuses a strict
            # one itself, as with any engine that lacks policies.
            if self._request.source_policy_session and isinstance(context, ClientDirectory):
                await self._progress.emit({"stream": "the lab does not enforce build policies"})
            image_id = await self._build(replace(options, contexts=contexts), context)
        if options.check_only:
            return messages.Result(metadata=self._progress.check_result())
        for number, exporter in enumerate(self._request.exporters):
            if exporter.type != "moby":
                await self._send_files(session, image_id, number, exporter.type)
        return messages.Result(ref=messages.Ref(id=image_id, definition=_definition_of(image_id)))

    async def _build(
        self, options: BuildOptions, context: ByteSource | ClientDirectory, *, is_shown: bool = True
    ) -> str:
        image_id = ""
        async with aclosing(self._builds.build(options, context)) as events:
            async for event in events:
                if "error" in event:
                    line = event.get("line", 0) if is_shown else 0
                    raise BuildFailed(event["error"], event.get("hint"), line)
                image_id = event.get("aux", {}).get("ID", image_id)
                if is_shown:
                    await self._progress.emit(event)
        return image_id

    # -- inputs ------------------------------------------------------------------------------------

    async def _main_context(
        self, options: BuildOptions, session: Session, stack: AsyncExitStack
    ) -> tuple[BuildOptions, ByteSource | ClientDirectory]:
        url, rules = self._attributes.get("context", ""), None
        if not url or "dockerfilekey" in self._attributes:
            content, rules = await self._read_dockerfile(options.dockerfile)
            options = replace(options, dockerfile_content=content)
        if not url:
            if rules is None:
                async with vertex(self._progress.emit, f"[internal] load {_IGNORE_FILE}"):
                    rules = await self._read_ignore_file("context")
            return options, self._directory("context", rules, reuses=not options.no_cache)
        if not url.startswith(_UPLOAD):
            return replace(options, remote=url), io.BytesIO()
        # `docker build - < context.tar`
        metadata = [("urlpath", urlsplit(url).path), ("urlhost", urlsplit(url).netloc)]
        upload = session.stream("/moby.upload.v1.Upload/Pull", metadata, only_receives=True)
        stream = await stack.enter_async_context(upload)
        chunks = (messages.Data.FromString(data).data async for data in stream)
        return options, ChunkReader(chunk async for chunk in chunks if chunk)

    async def _read_dockerfile(self, name: str) -> tuple[bytes, IgnoreRules | None]:
        """Return the Dockerfile, and the rules of its own NAME.dockerignore if it has one."""
        async with vertex(self._progress.emit, f"[internal] load build definition from {name}"):
            with closing(self._new_tree()) as tree:
                paths = [name, name + _IGNORE_FILE]
                session = await self._session_of("dockerfile")
                await Receiver(tree, _NOTHING_HELD).receive(session, "dockerfile", paths)
                if tree.find(name) is None:
                    raise NotFound(
                        f"failed to read dockerfile: open {name}: no such file or directory"
                    )
                return find_dockerfile(tree, name), read_ignore_file(tree, paths[1])

    async def _read_ignore_file(self, name: str) -> IgnoreRules:
        with closing(self._new_tree()) as tree:
            session = await self._session_of(name)
            await Receiver(tree, _NOTHING_HELD).receive(session, name, [_IGNORE_FILE])
            return read_ignore_file(tree, _IGNORE_FILE) or IgnoreRules("")

    def _new_tree(self) -> SpooledTree:
        return SpooledTree(self._builds.ports.store.root)

    async def _session_of(self, name: str) -> Session:
        """Return the session that has a directory. Builds that share it have one of their own."""
        session_id = self._attributes.get(f"local-sessionid:{name}", self._request.session)
        return await find_session(self._sessions, session_id)

    def _directory(self, name: str, rules: IgnoreRules, *, reuses: bool = True) -> ClientDirectory:
        if len(rules.patterns) > _PATTERNS_MAX:
            raise InvalidParameter(
                f"{_IGNORE_FILE} has over {_PATTERNS_MAX:,} patterns, the limit for buildx",
                hint="exclude whole directories, or use wildcards",
            )
        return ClientDirectory(rules, partial(self._load, name, rules.patterns, reuses))

    async def _load(
        self,
        name: str,
        excludes: Sequence[str],
        reuses: bool,
        tree: SpooledTree,
        paths: Sequence[str],
    ) -> int:
        """Receive the changed files of a directory, and hold all for the next build."""
        own_session = await find_session(self._sessions, self._request.session)
        shared_key = self._attributes.get(f"sharedkey:localdir:{name}", own_session.shared_key)
        key, cache = f"session {shared_key} {name}", self._builds.contexts
        held = cache.held(key) if reuses else _NOTHING_HELD
        receiver = Receiver(tree, held)
        await receiver.receive(await self._session_of(name), name, paths, excludes)
        # Another Dockerfile may read other parts of this directory.
        others = cache.held(key) if paths and reuses else _NOTHING_HELD
        files = receiver.worth_holding()
        cache.hold(key, files_to_hold(others.nodes | files.nodes, others.stamps | files.stamps))
        return receiver.received_bytes

    async def _named_context(self, name: str, source: str) -> str:
        """Return the image of a `--build-context`. Files become an untagged image."""
        kind, _, value = source.partition(":")
        if source.startswith(_IMAGE_SCHEME):
            return source.removeprefix(_IMAGE_SCHEME)
        if kind == "input" and value in self._inputs:
            return _image_of(self._inputs[value])
        options = BuildOptions(dockerfile_content=CONTEXT_DOCKERFILE, buildkit=True)
        async with vertex(self._progress.emit, f"[context {name}] load from client"):
            context: ByteSource | ClientDirectory
            if kind == "local":
                reuses = self._attributes.get("no-cache") != ""
                context = self._directory(value, await self._read_ignore_file(value), reuses=reuses)
            elif kind in ("http", "https") or is_git_url(source):
                options, context = replace(options, remote=source), io.BytesIO()
            else:
                raise Unsupported(
                    f"unsupported context source {kind} for {name}",
                    hint=f"give a directory, a URL or {_IMAGE_SCHEME}IMAGE",
                )
            return await self._build(options, context, is_shown=False)

    # -- outputs -----------------------------------------------------------------------------------

    async def _send_files(self, session: Session, image_id: str, number: int, kind: str) -> None:
        """Send the image's files to the client's output `number`, a directory or an archive."""
        is_archive = kind == "tar"
        title = f"exporting to client {'tarball' if is_archive else 'directory'}"
        sending = session.stream(
            "/moby.filesync.v1.FileSend/DiffCopy",
            [("buildkit-attachable-exporter-id", str(number))],
        )
        chunks = stream_from_thread(partial(self._builds.write_files, image_id))
        async with vertex(self._progress.emit, title), aclosing(chunks), sending as stream:
            if is_archive:
                async for chunk in chunks:
                    await stream.send_message(messages.Data(data=chunk))
                await stream.end()
                return
            folder = self._builds.ports.store.root
            with closing(
                await in_thread(SpooledTree.from_tar, ChunkReader(chunks), folder)
            ) as tree:
                await send_tree(stream, tree)


def _definition_of(image_id: str) -> Message:
    """Return an image as LLB, which the client passes to the builds that name it as a context."""
    source = messages.Op(source={"text": _IMAGE_SCHEME + image_id}).SerializeToString()
    digest = f"sha256:{hashlib.sha256(source).hexdigest()}"
    result = messages.Op(inputs=[{"text": digest}]).SerializeToString()
    return messages.Definition(ops=[source, result], metadata={digest: messages.Empty()})


def _image_of(definition: Message) -> str:
    """Return the image of `_definition_of`. Raises Unsupported for any other LLB."""
    source = messages.Op.FromString(definition.ops[0]) if len(definition.ops) == 2 else None
    if source is None or not source.source.text.startswith(_IMAGE_SCHEME):
        raise Unsupported("a context in LLB is not supported", hint="give its URL or directory")
    return str(source.source.text.removeprefix(_IMAGE_SCHEME))
