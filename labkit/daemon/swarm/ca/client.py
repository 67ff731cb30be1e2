"""The CA client, with which a node joins a swarm and renews its certificate."""

from __future__ import annotations

import hashlib
import ssl
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Any, NamedTuple

from labkit.base.errors import InvalidParameter, Unavailable
from labkit.base.types import JsonDict
from labkit.cluster.swarm.join_tokens import read_token
from labkit.daemon.http.tls import KeyPair, Subject, tls_context
from labkit.daemon.swarm.ca.certificates import ROOT_NAME
from labkit.daemon.swarm.ca.connection import SocketOf, manager_session, request_manager
from labkit.daemon.swarm.ca.identity import Credentials, credentials


class Joined(NamedTuple):
    """The result of a join or a renewal."""

    credentials: Credentials
    managers: list[tuple[str, str]]
    """The ID and address of each manager."""


async def join(
    addresses: Sequence[str], token: str, socket_of: SocketOf, wishes: Mapping[str, Any]
) -> Joined:
    """Join through the first responding manager. Raises its error, or Unavailable.

    `wishes` may contain `availability` and `address`.
    """
    parsed_token = read_token(token)
    from labkit.daemon.http.certificates import new_request

    csr = new_request(Subject("a new node"))
    body = {**wishes, "token": token.strip(), "request": csr.certificate.decode()}
    failure: Unavailable | None = None
    for address in addresses:
        try:
            root = await _root(address, parsed_token.root, socket_of)
            context = tls_context(None, root)
            async with manager_session(address, socket_of, context, ROOT_NAME) as session:
                response = await request_manager(session, address, "POST", "/join", body)
            return _read(response, csr.key)
        except Unavailable as error:
            failure = error
    if failure is None:
        raise InvalidParameter("at least one manager's address is needed to join a swarm")
    raise failure


async def _root(address: str, digest: str, socket_of: SocketOf) -> bytes:
    """Fetch a manager's root certificate and verify it against the token's digest."""
    context = tls_context(None, b"")
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE  # the response is verified by digest
    async with manager_session(address, socket_of, context, ROOT_NAME) as session:
        response = await request_manager(session, address, "GET", "/ca")
    root = str(response.get("root", "") if isinstance(response, dict) else "").encode()
    if hashlib.sha256(root).hexdigest() != digest:
        raise InvalidParameter(
            f"remote CA does not match fingerprint. Expected: {digest}",
            hint=f"the token is of another swarm than the manager at {address}",
        )
    return root


async def renew(own: Credentials, address: str, socket_of: SocketOf) -> Joined:
    """Request a new certificate with a new key. Raises NotFound if the node was removed."""
    from labkit.daemon.http.certificates import new_request

    csr = new_request(own.member.subject)
    body = {"request": csr.certificate.decode()}
    async with manager_session(address, socket_of, tls_context(own.issued, own.root)) as session:
        return _read(await request_manager(session, address, "POST", "/renew", body), csr.key)


async def renew_expired(own: Credentials, ask: Callable[[JsonDict], Awaitable[Any]]) -> Joined:
    """Request a certificate for a node whose expired one the managers reject.

    `ask` reaches the managers through the lab's control socket instead.
    """
    from labkit.daemon.http.certificates import new_request

    csr = new_request(own.member.subject)
    body = {"node_id": own.member.node_id, "request": csr.certificate.decode()}
    return _read(await ask(body), csr.key)


def _read(response: Any, key: bytes) -> Joined:
    try:
        issued = KeyPair(response["certificate"].encode(), key)
        managers = [(str(node_id), str(address)) for node_id, address in response["managers"]]
        return Joined(credentials(issued, response["root"].encode()), managers)
    except (TypeError, KeyError, AttributeError, ValueError) as error:
        raise Unavailable(f"invalid response from the manager: {error}") from None
