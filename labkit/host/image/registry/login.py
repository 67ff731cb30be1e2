"""Validation of registry credentials, for `docker login`."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from labkit.base.dockerapi.image_reference import DEFAULT_DOMAIN, Reference, split_domain
from labkit.base.errors import InvalidParameter, SystemFailure, Unauthorized, Unavailable
from labkit.host.image.registry.client import NO_CREDENTIALS, RegistryClient
from labkit.host.image.registry.credentials import options_from_auth
from labkit.host.image.registry.responses import read_error

_HUB_NAMES = ("", "https://index.docker.io/v1/", "index.docker.io", "docker.io")


async def check_login(auth: Mapping[str, Any]) -> dict[str, str]:
    """Check credentials with a registry, and return {"Status": …, "IdentityToken": ""}.

    Raises Unauthorized if a token server rejects them. Raises SystemFailure with Docker's message
    if the registry itself does (dockerd returns 500 then) or cannot be reached.
    """
    if not all(isinstance(value, str | None) for value in auth.values()):
        raise InvalidParameter("invalid JSON: the fields of an AuthConfig must be strings")
    server = auth.get("serveraddress") or ""
    domain = DEFAULT_DOMAIN if server in _HUB_NAMES else server
    domain = domain.removeprefix("https://").removeprefix("http://").partition("/")[0]
    try:
        split_domain(f"{domain}/none")
    except InvalidParameter:
        raise InvalidParameter(f"invalid registry endpoint {server[:100]}") from None
    options = options_from_auth(auth)
    placeholder = Reference(domain, "library/none")
    try:
        # As for a push, mirrors are skipped: they never get the credentials, so they cannot check
        # them.
        async with RegistryClient(placeholder, options, is_push=True) as client:
            await _attempt_login(client)
    except Unavailable as error:
        raise SystemFailure(error.message, hint=error.hint) from error
    return {"Status": "Login Succeeded", "IdentityToken": ""}


async def _attempt_login(client: RegistryClient) -> None:
    url = client.absolute("/v2/")
    try:
        async with client.request("GET", url, actions="") as response:
            if response.status != 200:
                code, reason = await read_error(response)
                # A plain 401 needs no explanation, and Docker's message has none.
                detail = f": {reason}" if reason and code != "UNAUTHORIZED" else ""
                raise SystemFailure(
                    f"login attempt to {url} failed with status: "
                    f"{response.status} {response.reason}{detail}",
                    hint="check the user name and the password",
                )
    except Unauthorized as error:
        if error.message == NO_CREDENTIALS:
            raise SystemFailure(f'Get "{url}": {error.message}', hint=error.hint) from error
        raise Unauthorized(f'Get "{url}": {error.message}', hint=error.hint) from error
