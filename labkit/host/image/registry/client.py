"""A client for the requests of the OCI distribution specification that pull and push need."""

from __future__ import annotations

import asyncio
import contextlib
import json
import re
import ssl
from collections.abc import AsyncIterator, Iterator, Mapping
from dataclasses import dataclass, replace
from types import TracebackType
from typing import Any, Self
from urllib.parse import urljoin
from urllib.request import getproxies, proxy_bypass

import aiohttp
from yarl import URL

from labkit.base.dockerapi.digests import digest_of
from labkit.base.dockerapi.image_reference import Reference, validate_digest
from labkit.base.errors import (
    Forbidden,
    LabkitError,
    NotFound,
    SystemFailure,
    Unauthorized,
    Unavailable,
)
from labkit.base.lab.machine_ports import MACHINE_PORTS
from labkit.host.image.registry.auth import Authorizer, parse_challenges
from labkit.host.image.registry.endpoints import Endpoint, endpoints, is_loopback
from labkit.host.image.registry.errors import RegistryBusy
from labkit.host.image.registry.options import RegistryOptions
from labkit.host.image.registry.responses import (
    Redirects,
    blocked,
    is_url_below,
    rate_limited,
    read_error,
    read_limited,
    retry_delay,
)
from labkit.host.image.registry.tls import context_for

NO_CREDENTIALS = "no basic auth credentials"

MANIFEST_TYPES = (
    "application/vnd.oci.image.manifest.v1+json",
    "application/vnd.docker.distribution.manifest.v2+json",
)
INDEX_TYPES = (
    "application/vnd.oci.image.index.v1+json",
    "application/vnd.docker.distribution.manifest.list.v2+json",
)
_ACCEPT = ", ".join((*MANIFEST_TYPES, *INDEX_TYPES))
_DIGEST = re.compile(r"sha256:[0-9a-f]{64}\Z")
_DENIED = "requested access to the resource is denied"
_UNAUTHORIZED = "authentication required"
_MAX_MANIFEST = 4 << 20
# A registry's `next` links could go on forever.
_PAGES_MAX = 1000


@dataclass(frozen=True, slots=True)
class Manifest:
    """A manifest or index as received, with the digest of exactly those bytes."""

    digest: str
    media_type: str
    data: bytes


class RegistryClient:
    """A session with the registry of one reference; an async context manager.

    Entering connects to the first endpoint that responds. Raises Unavailable with dockerd's message
    if none does.
    """

    def __init__(
        self,
        reference: Reference,
        options: RegistryOptions,
        *,
        is_push: bool = False,
        skip: int = 0,
    ) -> None:
        """Create a client that skips the first `skip` endpoints: mirrors that returned an error."""
        self.reference = reference
        self._candidates = endpoints(reference.domain, options, is_push=is_push)
        self.position = skip
        """The index of the connected endpoint."""
        self._options = options
        self._authorizer: Authorizer
        self._stack = contextlib.AsyncExitStack()
        self._session: aiohttp.ClientSession
        self._base = ""
        self._ssl: ssl.SSLContext | bool = True
        self.is_mirror = False

    async def __aenter__(self) -> Self:
        last_error: LabkitError | None = None
        for position, endpoint in enumerate(self._candidates[self.position :], self.position):
            try:
                await self._connect(endpoint)
                self.position = position
            except Unavailable as error:
                # Report the last error: the https attempt before http was only a guess.
                last_error = error
                continue
            return self
        assert last_error is not None
        raise last_error

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        await self._stack.aclose()

    async def _connect(self, endpoint: Endpoint) -> None:
        stack = contextlib.AsyncExitStack()
        timeout_s = self._options.connect_seconds
        session = await stack.enter_async_context(
            aiohttp.ClientSession(
                timeout=aiohttp.ClientTimeout(total=None, sock_connect=timeout_s, sock_read=60),
                # With the proxies, aiohttp would also take a `default` login from ~/.netrc.
                trust_env=not (endpoint.is_local or self._options.course_mirror),
                proxy=_proxy_for(endpoint) if self._options.course_mirror else None,
                # A digest covers the bytes as they are stored, whatever Content-Encoding says.
                auto_decompress=False,
                # A storage service's signature covers the URL exactly as the registry wrote it.
                requote_redirect_url=False,
                # Harbor takes a client that returns its cookie for a browser, and refuses writes.
                cookie_jar=aiohttp.DummyCookieJar(),
                # aiohttp would offer gzip, and a proxy could then compress a blob a second time.
                headers={"User-Agent": "labkit", "Accept-Encoding": "identity"},
            )
        )
        url = f"{endpoint.url}/v2/"
        host = endpoint.url.partition("://")[2].partition("/")[0]
        redirects = Redirects()
        try:
            ssl_context = await asyncio.to_thread(
                context_for, host, self._options.certificates, verify=endpoint.verify
            )
            async with asyncio.timeout(timeout_s):
                async with session.get(
                    _local_url(URL(url), {}), ssl=ssl_context, middlewares=[redirects]
                ) as response:
                    if response.status == 429:
                        raise rate_limited((await read_error(response))[1])
                    if response.status == 403:
                        raise blocked(response.url.host, (await read_error(response))[1])
                    # A 401 proves that it is a registry too; authentication happens per request.
                    if response.status not in (200, 401):
                        error_class = RegistryBusy if response.status >= 500 else Unavailable
                        raise error_class(f'Get "{url}": unexpected status {response.status}')
        except (aiohttp.ClientError, TimeoutError, OSError, ValueError) as error:
            await stack.aclose()
            raise redirects.failure(url, error) from error
        except BaseException:
            await stack.aclose()
            raise
        self._stack = stack
        self._session, self._base, self._ssl = session, endpoint.url, ssl_context
        self.is_mirror = endpoint.is_mirror
        self._authorizer = Authorizer(self._options, endpoint)
        if endpoint.is_mirror:
            # The credentials are for the official registry; never send them to a mirror.
            self._drop_credentials(endpoint)

    def _drop_credentials(self, endpoint: Endpoint) -> None:
        self._options = replace(self._options, username="", identity_token="", registry_token="")
        self._authorizer = Authorizer(self._options, endpoint)

    # -- requests --------------------------------------------------------------------------

    @contextlib.asynccontextmanager
    async def request(
        self,
        method: str,
        where: str,
        *,
        actions: str = "pull",
        headers: Mapping[str, str] | None = None,
        params: Mapping[str, str] | None = None,
        data: Any = None,
        replay: bool = True,
        also_pull: str = "",
    ) -> AsyncIterator[aiohttp.ClientResponse]:
        """Send an authorized request. `where` is a path below the repository, or a URL.

        `replay=False` is for bodies that cannot be sent twice; a 401 is then final. `also_pull` is
        a second repository that the request reads (a cross-repository mount). `actions=""` requests
        no scope, as a login does.

        A registry may name any address for an upload or the next page. Credentials are sent, and a
        401 is handled, only for URLs below its own /v2/. A 429 is retried if its Retry-After is
        short.
        """
        url = where if "://" in where else f"{self._base}/v2/{self.reference.path}/{where}"
        scopes = [f"repository:{self.reference.path}:{actions}"] if actions else []
        if also_pull:
            scopes.append(f"repository:{also_pull}:pull")
        scope = tuple(scopes)
        is_registry_url = is_url_below(f"{self._base}/v2/", url)
        delays, has_authenticated = self._backoff_delays(), False
        while True:
            request_headers = dict(headers or {})
            authorization = self._authorizer.header(scope) if is_registry_url else None
            if authorization:
                request_headers["Authorization"] = authorization
            redirects = Redirects()
            try:
                response = await self._session.request(
                    method,
                    _local_url(URL(url, encoded=True), request_headers),
                    headers=request_headers,
                    params=params,
                    data=data,
                    ssl=self._ssl,
                    middlewares=[redirects],
                )
            except (aiohttp.ClientError, TimeoutError, OSError, ValueError) as error:
                raise redirects.failure(url, error, method) from error
            if response.status == 429 and replay:
                delay_s = retry_delay(response.headers.get("Retry-After", ""), next(delays, None))
                if delay_s is not None:
                    response.release()
                    await asyncio.sleep(delay_s)
                    continue
            if response.status == 401 and not has_authenticated and replay and is_registry_url:
                has_authenticated = True
                challenges = parse_challenges(response.headers.get("WWW-Authenticate", ""))
                _, reason = await read_error(response)
                response.release()
                try:
                    if await self._authorizer.handle_challenges(
                        self._session, challenges, scope, authorization
                    ):
                        continue
                except Unauthorized as error:
                    # ghcr.io refuses an anonymous token for a repository that does not exist.
                    if actions == "pull" and self._options.is_anonymous:
                        raise self._pull_denied() from error
                    if actions == "pull" and self.reference.is_official:
                        # An official image is public, so an expired login is no obstacle.
                        self._drop_credentials(self._candidates[self.position])
                        has_authenticated = False
                        continue
                    raise
                if self._options.username:
                    raise Unauthorized(
                        f"unauthorized: {reason or _UNAUTHORIZED}",
                        hint=f"docker login {self.reference.domain} again",
                    )
                raise Unauthorized(NO_CREDENTIALS, hint=f"docker login {self.reference.domain}")
            try:
                yield response
            finally:
                response.release()
            return

    def _backoff_delays(self) -> Iterator[float]:
        """Yield the delay before each retry, for responses without Retry-After."""
        for number in range(self._options.attempts - 1):
            yield self._options.pause_seconds * 2**number

    def absolute(self, location: str) -> str:
        """Return the absolute URL for a Location header."""
        return urljoin(self._base + "/", location)

    def _pull_denied(self, reason: str = "") -> Forbidden:
        return Forbidden(
            f"pull access denied for {self.reference.familiar_name}, repository does not exist or "
            f"may require 'docker login': denied: {reason or _DENIED}",
            hint=f"check the name, or docker login {self.reference.domain}",
        )

    async def failure(self, response: aiohttp.ClientResponse, what: str) -> LabkitError:
        """Return the error for an unexpected response, with the server's own reason."""
        code, message = await read_error(response)
        name, status = self.reference.familiar_name, response.status
        answer = f"{status} {code or response.reason or ''} {message}".rstrip()
        if status == 403 and not code:  # a registry gives an error code
            return blocked(response.url.host, message)
        if status == 429:
            return rate_limited(message)
        if response.history and not code:
            server = response.url.host_port_subcomponent
            return Unavailable(f"{what}: after a redirect, {server} answered {answer}")
        is_pull = response.method == "GET"
        has_token = response.request_info.headers.get("Authorization", "").startswith("Bearer ")
        if status == 401 and is_pull and has_token:
            # Public registries do not reveal whether a repository is private or missing.
            return self._pull_denied("" if message == _UNAUTHORIZED else message)
        login = f"docker login {self.reference.domain}"
        if status == 401 or code == "UNAUTHORIZED":
            return Unauthorized(f"unauthorized: {message or _UNAUTHORIZED}", hint=login)
        if code == "NAME_UNKNOWN":
            return NotFound(f"repository {name} not found: name unknown: {message}")
        if status == 403 or code == "DENIED":
            if is_pull:
                return self._pull_denied(message)
            if message not in ("", _DENIED):
                return Forbidden(f"denied: {message}")
            return Forbidden(f"denied: {_DENIED}", hint=f"{login}, or push to a name of your own")
        if status == 404 and is_pull:
            return NotFound(f"{what} not found: manifest unknown: {message or 'manifest unknown'}")
        if status >= 500:
            return RegistryBusy(f"received unexpected HTTP status: {answer}")
        return SystemFailure(f"{what}: the registry answered {answer}")

    # -- pulling ---------------------------------------------------------------------------

    async def resolve(self, tag: str) -> str:
        """Return a tag's current digest from a HEAD request, or "" if the response has none.

        Raises NotFound or Unauthorized with dockerd's message.
        """
        where = f"manifests/{tag}"
        try:
            async with self.request("HEAD", where, headers={"Accept": _ACCEPT}) as response:
                if response.status == 200:
                    digest = response.headers.get("Docker-Content-Digest", "")
                    return digest if _DIGEST.match(digest) else ""
        except Unauthorized as error:
            url = f"{self._base}/v2/{self.reference.path}/{where}"
            raise Unauthorized(f'Head "{url}": {error.message}', hint=error.hint) from error
        # A HEAD response has no body, and not every registry supports HEAD; GET gives the reason.
        return ""

    async def tags(self) -> list[str]:
        """Return all tags of the repository, following pagination (spec, "Listing Tags")."""
        tags: list[str] = []
        page = "tags/list"
        for _ in range(_PAGES_MAX):
            async with self.request("GET", page) as response:
                if response.status != 200:
                    raise await self.failure(response, f"tags of {self.reference.familiar_name}")
                data = await read_limited(response, _MAX_MANIFEST, "list of tags")
                next_link = response.links.get("next")
                link = next_link.get("url") if next_link is not None else None
            try:
                tags += [str(tag) for tag in json.loads(data).get("tags") or ()]
            except (ValueError, AttributeError, TypeError) as error:
                raise SystemFailure("the registry sent an invalid list of tags") from error
            if link is None:
                break
            page = self.absolute(str(link))
        return tags

    async def manifest(self, reference: str) -> Manifest:
        """Fetch a manifest by tag or digest, and verify it against a requested digest.

        Raises NotFound `manifest for x not found: manifest unknown: …`.
        """
        async with self.request(
            "GET", f"manifests/{reference}", headers={"Accept": _ACCEPT}
        ) as response:
            if response.status != 200:
                raise await self.failure(response, f"manifest for {self.reference.familiar}")
            data = await read_limited(response, _MAX_MANIFEST, "manifest")
            media_type = response.headers.get("Content-Type", "").partition(";")[0].strip()
        digest = digest_of(data)
        # Only a digest contains a colon; a tag has nothing to be verified against.
        if ":" in reference and (actual_digest := digest_of(data, reference)) != reference:
            raise SystemFailure(
                f"manifest verification failed for digest {reference}: got {actual_digest}",
                hint="the registry or a proxy changed it",
            )
        return Manifest(digest, media_type, data)

    async def small_blob(self, digest: str, limit: int) -> bytes:
        """Fetch and verify a blob that fits in memory, such as an image config."""
        # It comes from a manifest, and becomes part of a URL.
        validate_digest(digest)
        async with self.request("GET", f"blobs/{digest}") as response:
            if response.status != 200:
                raise await self.failure(response, f"blob {digest}")
            data = await read_limited(response, limit, "image config")
        if digest_of(data, digest) != digest:
            raise SystemFailure(f"image config verification failed for digest {digest}")
        return data

    @contextlib.asynccontextmanager
    async def blob(self, digest: str, offset: int = 0) -> AsyncIterator[aiohttp.ClientResponse]:
        """Open a blob's body from `offset`; status 206 means that the registry honoured
        the range.
        """
        headers = {"Range": f"bytes={offset}-"} if offset else {}
        async with self.request("GET", f"blobs/{digest}", headers=headers) as response:
            # On 416 (range not satisfiable), the caller drops its partial download.
            if response.status not in (200, 206, 416):
                raise await self.failure(response, f"blob {digest}")
            yield response


def _proxy_for(endpoint: Endpoint) -> str | None:
    url = URL(endpoint.url)
    if endpoint.is_local or proxy_bypass(url.raw_authority):
        return None
    return getproxies().get(url.scheme)


def _local_url(url: URL, headers: dict[str, str]) -> URL:
    """Lead `localhost:PORT` to this lab's registry if another lab has that port of the machine."""
    spare = MACHINE_PORTS.spares.get(("tcp", url.port or 0))
    if spare is None or not is_loopback(url.raw_authority):
        return url
    headers["Host"] = url.raw_authority
    return url.with_port(spare)
