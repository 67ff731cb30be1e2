"""The services that a client calls on `POST /grpc`: Control, and the gateway LLBBridge."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from functools import partial
from typing import Any

from aiohttp import web
from google.protobuf.message import DecodeError
from grpclib.const import Cardinality, Handler, Status
from grpclib.exceptions import GRPCError
from grpclib.server import Stream

from labkit.base.errors import InvalidParameter, LabkitError, NotFound, Unsupported
from labkit.daemon.api.docker.buildkit import messages
from labkit.daemon.api.docker.buildkit.messages import Message
from labkit.daemon.api.docker.buildkit.progress import Progress, timestamp
from labkit.daemon.api.docker.buildkit.session import Session, serve_nested_session, upgraded
from labkit.daemon.api.docker.buildkit.solve import BuildFailed, Solver
from labkit.daemon.api.docker.buildkit.transport import ConnectedServer
from labkit.daemon.api.docker.builds import Host
from labkit.daemon.http.call import Call, run_shielded
from labkit.daemon.http.routing import report_failure
from labkit.host.image.builder.cache_prune import select_records
from labkit.host.image.model import parse_time
from labkit.host.image.platforms import architecture

_Stream = Stream[Message, Message]
_Method = Callable[[Message, _Stream], Awaitable[Message | None]]

_CONTROL = "/moby.buildkit.v1.Control/"
_GATEWAY = "/moby.buildkit.v1.frontend.LLBBridge/"
_GATEWAY_CAPABILITIES = (
    *("solve.base", "solve.inlinereturn", "return", "returnmap", "proto.refarray"),
    *("reference.output", "frontend.inputs", "gateway.solve.evaluate", "gateway.evaluate"),
)
_LLB_CAPABILITIES = (
    "exporter.multiple",
    # Without these, buildx would fail before it looks for a policy (see `_run_frontend`).
    *("meta.description", "constraints", "platform", "file.base", "source.http", "source.git"),
    *("source.git.fullurl", "source.git.httpauth", "source.git.subdir", "source.git.keepgitdir"),
    *("source.git.knownsshhosts", "source.git.mountsshsock"),
)
_HOST_GATEWAY_LABEL = "org.mobyproject.buildkit.worker.moby.host-gateway-ip"
_FILTER = re.compile(r"([^=~]*)(?:[=~]?=(.*))?")


class _Job:
    """What the calls for one build share. They arrive in any order."""

    def __init__(self, ref: str) -> None:
        loop = asyncio.get_running_loop()
        self.progress = Progress(ref)
        self.request: asyncio.Future[Message] = loop.create_future()
        self.returned: asyncio.Future[Message] = loop.create_future()


class _Connection:
    """The calls of one connection. A method returns its response, or sends a stream itself."""

    def __init__(self, call: Call[Host], sessions: dict[str, Session]) -> None:
        self._call, self._builds, self._sessions = call, call.state.builds, sessions
        self._jobs: dict[str, _Job] = {}

    def handlers(self) -> dict[str, Handler]:
        """Return the handlers by path. The client does without the methods that are missing."""
        unary: dict[str, tuple[_Method, Any]] = {
            f"{_CONTROL}ListWorkers": (self._list_workers, messages.Empty),
            f"{_CONTROL}Solve": (self._solve, messages.SolveRequest),
            f"{_CONTROL}DiskUsage": (self._disk_usage, messages.UsageRequest),
            f"{_GATEWAY}Ping": (self._ping, messages.Empty),
            f"{_GATEWAY}Solve": (self._run_frontend, messages.FrontendRequest),
            f"{_GATEWAY}Evaluate": (self._evaluate, messages.Empty),
            f"{_GATEWAY}Return": (self._return, messages.ReturnRequest),
        }
        streaming: dict[str, tuple[_Method, Any]] = {
            f"{_CONTROL}Status": (self._status, messages.Text),
            f"{_CONTROL}Prune": (self._prune, messages.PruneRequest),
        }
        handlers = {
            path: Handler(self._with_errors(method), cardinality, kind, None)
            for table, cardinality in (
                (unary, Cardinality.UNARY_UNARY),
                (streaming, Cardinality.UNARY_STREAM),
            )
            for path, (method, kind) in table.items()
        }
        nested = partial(serve_nested_session, sessions=self._sessions)
        session = Handler(nested, Cardinality.STREAM_STREAM, messages.Data, None)
        return {**handlers, f"{_CONTROL}Session": session}

    def _with_errors(self, method: _Method) -> Callable[[_Stream], Awaitable[None]]:
        async def handle(stream: _Stream) -> None:
            try:
                request = await stream.recv_message()
                if request is None:
                    raise InvalidParameter("the call has no request")
                if (response := await method(request, stream)) is not None:
                    await stream.send_message(response)
            except GRPCError:
                raise
            except LabkitError as error:
                raise _grpc_error(error, []) from None
            except DecodeError:
                raise GRPCError(Status.INVALID_ARGUMENT, "the request is malformed") from None
            except Exception as error:  # noqa: BLE001 - the log gets it whole
                message = report_failure(error, self._call.request, self._call.number)
                raise GRPCError(Status.INTERNAL, message) from None

        return handle

    def _job(self, ref: str) -> _Job:
        if ref not in self._jobs:
            self._jobs[ref] = _Job(ref)
        return self._jobs[ref]

    def _gateway_job(self, stream: _Stream) -> _Job:
        assert stream.metadata is not None
        return self._job(str(stream.metadata.get("buildkit-controlapi-buildid", "")))

    # -- builds ------------------------------------------------------------------------------------

    async def _list_workers(self, _request: Message, _stream: _Stream) -> Message:
        # Without the label of a containerd snapshotter, the client itself refuses attestations
        # and several platforms, and pushes through the classic API.
        worker = messages.Worker(
            id="labkit",
            labels={_HOST_GATEWAY_LABEL: self._builds.host_gateway()},
            platforms=[{"os": "linux", "architecture": architecture()}],
        )
        return messages.Workers(workers=[worker])

    async def _solve(self, request: Message, _stream: _Stream) -> Message:
        job = self._job(request.ref)
        try:
            if request.definition or request.frontend:
                raise Unsupported(
                    "the lab builds only Dockerfiles, through buildx", hint="use docker build"
                )
            if job.request.done():
                raise InvalidParameter(f"the build {request.ref[:64]} exists already")
            job.request.set_result(request)
            returned = await asyncio.shield(job.returned)
        finally:
            job.progress.close()
        if returned.HasField("error"):
            raise GRPCError(Status.UNKNOWN, returned.error.message, returned.error.details)
        exported = {}
        for exporter in request.exporters:
            if exporter.type == "moby" and (image_id := returned.result.ref.id):
                exported["containerimage.digest"] = image_id
                exported["containerimage.config.digest"] = image_id
                exported["image.name"] = exporter.attributes.get("name", "")
        return messages.SolveResponse(exported=exported)

    async def _status(self, request: Message, stream: _Stream) -> None:
        async for update in self._job(request.text).progress.updates():
            await stream.send_message(update)

    async def _ping(self, _request: Message, _stream: _Stream) -> Message:
        return messages.Pong(
            gateway=[{"id": name, "enabled": True} for name in _GATEWAY_CAPABILITIES],
            llb=[{"id": name, "enabled": True} for name in _LLB_CAPABILITIES],
        )

    async def _run_frontend(self, frontend: Message, stream: _Stream) -> Message:
        # `gateway.v0` is the frontend of BUILDKIT_SYNTAX, which, like `# syntax=`, is not loaded.
        if frontend.frontend not in ("dockerfile.v0", "gateway.v0"):
            # Recent buildx sends LLB to look for a policy in a remote context, and goes on
            # without one if the error says "not found".
            raise NotFound("frontend not found: the lab builds only Dockerfiles, not LLB")
        job = self._gateway_job(stream)
        request = await asyncio.shield(job.request)
        solver = Solver(self._builds, self._sessions, job.progress, request, frontend)
        # grpclib cancels a call more than once, which would interrupt the build's clean-up.
        build = asyncio.ensure_future(solver.run())
        try:
            return messages.FrontendResponse(result=await run_shielded(build))
        except BuildFailed as error:
            raise _grpc_error(error, job.progress.error_details(error.line)) from None
        finally:
            build.cancel()

    async def _evaluate(self, _request: Message, _stream: _Stream) -> Message:
        """Confirm that a result is built. BuildKit builds lazily, and labkit at once."""
        return messages.Empty()

    async def _return(self, request: Message, stream: _Stream) -> Message:
        with suppress(asyncio.InvalidStateError):
            self._gateway_job(stream).returned.set_result(request)
        return messages.Empty()

    # -- the cache ---------------------------------------------------------------------------------

    async def _disk_usage(self, request: Message, _stream: _Stream) -> Message:
        filters = _filters(request.filters, request.age_ns)
        records = select_records(self._builds.ports.store, await self._builds.cache(), filters)
        return messages.Usage(records=[_usage_record(record) for record in records])

    async def _prune(self, request: Message, stream: _Stream) -> None:
        records = await self._builds.cache()
        work = self._builds.prune(
            _filters(request.filters, request.keep_ns),
            include_shared=request.all,
            keep_bytes=request.keep_bytes,
            used_bytes_max=request.used_bytes_max,
            free_bytes_min=request.free_bytes_min,
        )
        removed = set((await run_shielded(work))["CachesDeleted"] or ())
        for record in records:
            if record["ID"] in removed:
                await stream.send_message(_usage_record(record))


def _grpc_error(error: LabkitError, details: list[Message]) -> GRPCError:
    text = f"{error.message}\n{error.hint}" if error.hint else error.message
    return GRPCError(Status.UNKNOWN, text.encode(errors="replace").decode(), details)


def _filters(texts: list[str], age_ns: int) -> dict[str, list[str]]:
    """Translate containerd's filters, such as `type==regular,id~=ab`, to the classic API's."""
    filters = {"until": [f"{age_ns}ns"]} if age_ns else {}
    for text in filter(None, ",".join(texts).split(",")):
        match = _FILTER.fullmatch(text)
        if match is None:
            raise InvalidParameter(f"invalid filter '{text[:64]}'")
        filters.setdefault(match[1], []).append(match[2] or "")
    return filters


def _usage_record(record: Mapping[str, Any]) -> Message:
    return messages.UsageRecord(
        id=record["ID"],
        parents=record.get("Parents", ()),
        type=record["Type"],
        description=record["Description"],
        in_use=record["InUse"],
        shared=record["Shared"],
        size=record["Size"],
        created=timestamp(parse_time(record["CreatedAt"])),
        last_used=timestamp(parse_time(record["LastUsedAt"])),
        uses=record["UsageCount"],
    )


async def serve_control(call: Call[Host], sessions: dict[str, Session]) -> web.StreamResponse:
    """POST /grpc: serve a client's calls until it closes the connection."""
    server = ConnectedServer(_Connection(call, sessions).handlers())
    async with upgraded(call.request) as tunnel:
        await server.serve(tunnel.reader, tunnel.writer)
    return tunnel.response
