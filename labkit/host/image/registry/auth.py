"""Registry authentication: bearer tokens (distribution spec) and basic credentials.

A token is requested once per set of scopes and used until shortly before it expires. A 401 triggers
a new request.
"""

from __future__ import annotations

import asyncio
import base64
import json
import re
import ssl
import time
from dataclasses import dataclass
from typing import Any
from urllib.parse import urlsplit

import aiohttp

from labkit.base.errors import LabkitError, Unauthorized, Unavailable
from labkit.host.image.registry.endpoints import Endpoint, is_insecure
from labkit.host.image.registry.options import RegistryOptions
from labkit.host.image.registry.responses import (
    Redirects,
    blocked,
    rate_limited,
    read_error,
    read_limited,
)
from labkit.host.image.registry.tls import context_for

_TOKEN_BYTES_MAX = 1 << 20
_TOKEN_SECONDS_MIN = 60.0
"""The lifetime of a token without `expires_in` (distribution's token specification)."""
_TOKEN_MARGIN_SECONDS = 10.0
_PARAMETER = re.compile(r'([a-zA-Z0-9_-]+)\s*=\s*(?:"((?:[^"\\]|\\.)*)"|([^\s,"]+))\s*,?\s*')


@dataclass(frozen=True, slots=True)
class Challenge:
    """One scheme of a WWW-Authenticate header."""

    scheme: str
    parameters: dict[str, str]


def parse_challenges(header: str) -> list[Challenge]:
    """Parse the challenges of a WWW-Authenticate header (RFC 9110, 11.6.1)."""
    challenges: list[Challenge] = []
    rest = header.strip()
    while rest:
        scheme, _, rest = rest.partition(" ")
        parameters: dict[str, str] = {}
        rest = rest.lstrip()
        while (match := _PARAMETER.match(rest)) is not None:
            quoted, plain = match[2], match[3]
            value = re.sub(r"\\(.)", r"\1", quoted) if quoted is not None else plain
            parameters[match[1].lower()] = value
            rest = rest[match.end() :]
        if not re.fullmatch(r"[A-Za-z][A-Za-z0-9._-]*", scheme):
            break
        challenges.append(Challenge(scheme.lower(), parameters))
    return challenges


def _basic(username: str, password: str) -> str:
    return "Basic " + base64.b64encode(f"{username}:{password}".encode()).decode()


class Authorizer:
    """A cache of the Authorization header for each set of scopes of one registry."""

    def __init__(self, options: RegistryOptions, endpoint: Endpoint | None = None) -> None:
        self._endpoint = endpoint or Endpoint("")
        self._options = options
        self._basic = ""
        self._tokens: dict[tuple[str, ...], tuple[str, float]] = {}

    def header(self, scopes: tuple[str, ...]) -> str | None:
        """Return the Authorization header for these scopes, or None if there is no valid one."""
        if self._options.registry_token:
            return f"Bearer {self._options.registry_token}"
        token, expires_at = self._tokens.get(scopes, ("", 0.0))
        if token and time.time() < expires_at:
            return f"Bearer {token}"
        return self._basic or None

    async def handle_challenges(
        self,
        session: aiohttp.ClientSession,
        challenges: list[Challenge],
        scopes: tuple[str, ...],
        refused: str | None,
    ) -> bool:
        """Handle a 401, and return whether there are other credentials to try than `refused`.

        Several concurrent requests may be rejected before the first 401 is handled. Raises
        Unauthorized if the token server rejects the request, and Unavailable if it does not
        respond.
        """
        for challenge in challenges:
            if challenge.scheme == "bearer" and "realm" in challenge.parameters:
                self._tokens[scopes] = await self._fetch_token(session, challenge, scopes)
                return True
            if challenge.scheme == "basic" and self._options.username:
                header = _basic(self._options.username, self._options.password)
                self._basic = header
                return header != refused
        return False

    async def _fetch_token(
        self, session: aiohttp.ClientSession, challenge: Challenge, scopes: tuple[str, ...]
    ) -> tuple[str, float]:
        """Request a token, and return it with its expiry time in seconds since the epoch."""
        realm = challenge.parameters["realm"]
        # Add the challenge's scopes: the registry may use another name for the repository.
        scopes = tuple(dict.fromkeys((*scopes, *challenge.parameters.get("scope", "").split())))
        query = [("service", challenge.parameters.get("service", ""))]
        options, redirects = self._options, Redirects()
        try:
            context = await asyncio.to_thread(self._tls_context, realm)
            if options.identity_token:
                form = [*query, ("scope", " ".join(scopes)), ("grant_type", "refresh_token")]
                form += [("refresh_token", options.identity_token), ("client_id", "labkit")]
                # A redirect would carry the token in its body to wherever it leads.
                response = await session.post(
                    realm, data=dict(form), allow_redirects=False, ssl=context
                )
            else:
                headers = {}
                query += [("scope", scope) for scope in scopes]
                if options.username:
                    headers["Authorization"] = _basic(options.username, options.password)
                    query.append(("account", options.username))
                params = [(key, value) for key, value in query if value]
                response = await session.get(
                    realm, params=params, headers=headers, ssl=context, middlewares=[redirects]
                )
            async with response:
                return await _read_token(response, realm)
        except (aiohttp.ClientError, TimeoutError, OSError, ValueError) as error:
            method = "Post" if options.identity_token else "Get"
            raise redirects.failure(realm, error, method) from error

    def _tls_context(self, realm: str) -> ssl.SSLContext | bool:
        """Return the TLS settings for a token server. Blocking.

        It receives the password, so it is verified unless it and its registry are both insecure.
        """
        host = urlsplit(realm).netloc
        return context_for(
            urlsplit(self._endpoint.url).netloc,
            self._options.certificates,
            verify=self._endpoint.verify or not is_insecure(host, self._options.insecure),
            token_server=host,
        )


async def _token_error(response: aiohttp.ClientResponse, realm: str) -> LabkitError:
    if response.status == 403 and response.content_type == "text/html":  # a filter's page
        return blocked(response.url.host)
    _, reason = await read_error(response)
    if response.status in (401, 403):
        return Unauthorized(
            f"unauthorized: {reason or 'incorrect username or password'}", hint="docker login again"
        )
    if response.status == 429:
        return rate_limited(reason)
    return Unavailable(
        f"the token server {realm} answered {response.status} {reason}".rstrip(),
        hint="try again in a moment",
    )


async def _read_token(response: aiohttp.ClientResponse, realm: str) -> tuple[str, float]:
    if response.status != 200:
        raise await _token_error(response, realm)
    data = await read_limited(response, _TOKEN_BYTES_MAX, "token")
    try:
        body: Any = json.loads(data)
    except ValueError:
        body = None
    fields = body if isinstance(body, dict) else {}
    token = fields.get("token") or fields.get("access_token")
    if not isinstance(token, str) or not token:
        raise Unavailable(f"the token server {realm} sent no token")
    seconds = fields.get("expires_in")
    if not isinstance(seconds, int | float) or seconds < _TOKEN_SECONDS_MIN:
        seconds = _TOKEN_SECONDS_MIN
    return token, time.time() + seconds - _TOKEN_MARGIN_SECONDS
