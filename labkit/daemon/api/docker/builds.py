"""Endpoints of `docker build` and `docker builder prune`.

The parameters that begin with `labkit-`, and the GET requests below `/build/`, serve labkit's own
client. They take the place of BuildKit's gRPC API (`buildkit`), whose libraries it need not import.
"""

from __future__ import annotations

import asyncio
import base64
import json
from collections.abc import AsyncGenerator, Callable, Collection, Mapping
from typing import TYPE_CHECKING, Any, Protocol

from aiohttp import web

from labkit.base.errors import InvalidParameter, Unsupported
from labkit.daemon.api.docker.pipes import RequestBody, prefetch_first_chunk, stream_from_thread
from labkit.daemon.api.docker.streams import send_bytes, send_json_lines
from labkit.daemon.http.call import Call, Filters, json_response, parse_json, run_shielded
from labkit.daemon.http.routing import Route, get, post

if TYPE_CHECKING:
    from labkit.host.image.builder.build_state import BuildPorts
    from labkit.host.image.builder.context_cache import ContextCache
    from labkit.host.image.builder.ports import BuildOptions, ClientDirectory
    from labkit.host.image.tar.reader import ByteSource


LIMITS = {
    "memory": "Memory",
    "memswap": "MemorySwap",
    "cpushares": "CpuShares",
    "cpuquota": "CpuQuota",
    "cpuperiod": "CpuPeriod",
    "shmsize": "ShmSize",
}
STRING_OPTIONS = {
    "cpusetcpus": "CpusetCpus",
    "cpusetmems": "CpusetMems",
    "cgroupparent": "CgroupParent",
}


class Builds(Protocol):
    """The builds of one engine."""

    @property
    def contexts(self) -> ContextCache: ...
    @property
    def ports(self) -> BuildPorts: ...
    def build(
        self, options: BuildOptions, context: ByteSource | ClientDirectory
    ) -> AsyncGenerator[dict[str, Any], None]: ...
    async def cache(self) -> list[dict[str, Any]]: ...
    def host_gateway(self) -> str: ...
    def record(self, reference: str) -> dict[str, Any]: ...
    def write_files(
        self,
        reference: str,
        write: Callable[[bytes], object],
        *,
        only_name: str = "",
        pruned: Collection[str] = (),
    ) -> None: ...
    async def prune(
        self, filters: Filters, *, include_shared: bool, **limits: int
    ) -> dict[str, Any]: ...


class Host(Protocol):
    """The engine interface that these endpoints need."""

    @property
    def builds(self) -> Builds: ...


def _json_param(call: Call[Host], name: str, kind: type) -> Any:
    """Parse a query parameter as JSON of type `kind`. Return `kind()` if it is absent."""
    text = call.text(name)
    if text is None:
        return kind()
    value = parse_json(text)
    if value is None:
        return kind()
    if not isinstance(value, kind):
        raise InvalidParameter(f"error reading {name}: not a JSON {kind.__name__}")
    return value


def _string_map(call: Call[Host], name: str, *, nulls: bool = False) -> dict[str, Any]:
    mapping = _json_param(call, name, dict)
    for value in mapping.values():
        if not isinstance(value, str) and not (nulls and value is None):
            raise InvalidParameter(f"error reading {name}: its values must be strings")
    return dict(mapping)


def source_date_epoch(arguments: Mapping[str, str | None]) -> int | None:
    """Return the build argument SOURCE_DATE_EPOCH, if it is set. Raises InvalidParameter."""
    epoch = arguments.get("SOURCE_DATE_EPOCH")
    if epoch is not None and not (epoch.isdecimal() and len(epoch) < 12):
        raise InvalidParameter(f"invalid SOURCE_DATE_EPOCH: {epoch[:64]}")
    return None if epoch is None else int(epoch)


def _host_config(call: Call[Host]) -> dict[str, Any]:
    host_config: dict[str, Any] = {}
    for name, key in LIMITS.items():
        value = call.integer(name)
        if value:
            host_config[key] = value
    for name, key in STRING_OPTIONS.items():
        text = call.text(name)
        if text:
            host_config[key] = text
    hosts = [host for host in call.request.query.getall("extrahosts", []) if host]
    if hosts:
        host_config["ExtraHosts"] = hosts
    options = [option for option in call.request.query.getall("securityopt", []) if option]
    if options:
        host_config["SecurityOpt"] = options
    ulimits = _json_param(call, "ulimits", list)
    if ulimits:
        host_config["Ulimits"] = ulimits
    return host_config


def _registry_credentials(header: str | None) -> dict[str, Mapping[str, Any]]:
    """Decode X-Registry-Config into credentials by registry. Like Docker, ignore invalid data."""
    if not header:
        return {}
    try:
        auths = json.loads(base64.urlsafe_b64decode(header + "=" * (-len(header) % 4)))
    except (ValueError, RecursionError):
        return {}
    if not isinstance(auths, dict):
        return {}
    return {key: value for key, value in auths.items() if isinstance(value, dict)}


def _secrets(header: str | None) -> dict[str, bytes]:
    """Decode X-Labkit-Build-Secrets, for `RUN --mount=type=secret`.

    Docker's classic builder cannot pass secrets. labkit's client uses a header because query
    strings are logged.
    """
    if not header:
        return {}
    try:
        encoded = json.loads(base64.urlsafe_b64decode(header))
        return {str(key): base64.b64decode(value, validate=True) for key, value in encoded.items()}
    except (ValueError, TypeError, AttributeError, RecursionError):
        raise InvalidParameter("cannot read X-Labkit-Build-Secrets") from None


def _options(call: Call[Host]) -> BuildOptions:
    from labkit.host.image.builder.ports import BuildOptions

    if call.flag("squash"):
        raise Unsupported("squash is only supported with experimental mode")
    if call.text("outputs"):
        raise Unsupported(
            "build outputs require BuildKit; this is the classic builder, which only "
            "produces images",
            hint="use docker buildx build --output",
        )
    arguments = _string_map(call, "buildargs", nulls=True)
    cache_from = _json_param(call, "cachefrom", list)
    if not all(isinstance(name, str) for name in cache_from):
        raise InvalidParameter("error reading cachefrom: not a list of strings")
    return BuildOptions(
        dockerfile=call.text("dockerfile") or "Dockerfile",
        remote=call.text("remote") or "",
        tags=[tag for tag in call.request.query.getall("t", []) if tag],
        arguments=arguments,
        labels=_string_map(call, "labels"),
        target=call.text("target") or "",
        no_cache=call.flag("nocache"),
        pull=call.flag("pull"),
        quiet=call.flag("q"),
        platform=call.text("platform") or "",
        cache_from=cache_from,
        network=call.text("networkmode") or "default",
        host_config=_host_config(call),
        registries=_registry_credentials(call.request.headers.get("X-Registry-Config")),
        secrets=_secrets(call.request.headers.get("X-Labkit-Build-Secrets")),
        force_rm=call.flag("forcerm"),
        # As in Docker, `rm` defaults to true.
        is_tidy="rm" not in call.request.query or call.flag("rm"),
        epoch_s=source_date_epoch(arguments),
        buildkit=call.flag("labkit-steps"),
        check_only=call.flag("labkit-steps") and call.flag("labkit-check"),
        shows_checks=call.flag("labkit-warnings"),
        contexts=_string_map(call, "labkit-contexts"),
        no_cache_stages=call.request.query.getall("labkit-nocache", []),
        directory=call.text("labkit-directory") or "",
        offer=call.text("labkit-offer") or "",
    )


async def build(call: Call[Host]) -> web.StreamResponse:
    """POST /build: build an image from a tar of the build context and stream the progress."""
    lines = call.state.builds.build(_options(call), RequestBody(call.request))
    return await send_json_lines(call.request, lines, in_band_errors=True)


async def context(call: Call[Host]) -> web.Response:
    """GET /build/context?directory=: offer the files that the next build need not send."""
    return json_response(call.state.builds.contexts.offer(call.text("directory") or ""))


async def files(call: Call[Host]) -> web.StreamResponse:
    """GET /build/files?image=: stream the merged files of a built image as a tar archive.

    As with find(1), `name` selects a base name, and `prune` lists directories not to enter.
    """
    image, name = call.text("image") or "", call.text("name") or ""
    pruned = (call.text("prune") or "").split(",")
    chunks = stream_from_thread(
        lambda write: call.state.builds.write_files(image, write, only_name=name, pruned=pruned)
    )
    return await send_bytes(call.request, await prefetch_first_chunk(chunks), "application/x-tar")


async def record(call: Call[Host]) -> web.Response:
    """GET /build/record?tag=: return what the tag's last build read, and its cache misses."""
    return json_response(await asyncio.to_thread(call.state.builds.record, call.text("tag") or ""))


async def prune(call: Call[Host]) -> web.Response:
    """POST /build/prune: remove unused build cache."""
    work = call.state.builds.prune(
        call.filters(),
        include_shared=call.flag("all"),
        keep_bytes=call.integer("keep-storage") or call.integer("reserved-space") or 0,
        used_bytes_max=call.integer("max-used-space") or 0,
        free_bytes_min=call.integer("min-free-space") or 0,
    )
    return json_response(await run_shielded(work))


ROUTES: tuple[Route[Host], ...] = (
    post("/build", build),
    get("/build/context", context),
    get("/build/files", files),
    get("/build/record", record),
    post("/build/prune", prune),
)
