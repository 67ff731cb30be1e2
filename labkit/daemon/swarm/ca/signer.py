"""The CA server, which admits nodes and issues their certificates.

Every manager can sign, because the root and its key are in the store.
"""

from __future__ import annotations

import os
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import Any, Protocol

from labkit.base.errors import Forbidden, InvalidParameter, NotFound, Unavailable
from labkit.base.types import Json, JsonDict
from labkit.cluster.control import View, Write
from labkit.cluster.control.controller import NEW
from labkit.cluster.swarm.join_tokens import SECRET_BYTES, JoinToken, is_same
from labkit.cluster.swarm.objects import EMPTY, Cluster, Node
from labkit.cluster.swarm.tasks import cluster_of, object_id
from labkit.daemon.http.certificates import Authority
from labkit.daemon.http.tls import KeyPair, chain
from labkit.daemon.swarm.ca.certificates import LIFETIME, ROOT_NAME, NodeIdentity, issue
from labkit.daemon.swarm.ca.root_rotation import cross_signed_certificate, signer, trusted_roots

_AVAILABILITIES = ("active", "pause", "drain")


class Objects(Protocol):
    """The interface to a swarm's objects that the signer needs."""

    view: View
    now: Callable[[], float]

    async def change(self, writes: Sequence[Write]) -> bool:
        """Commit writes and wait until the cache shows them; return False on a conflict."""


def new_root(now: float, certificate: bytes = b"", key: bytes = b"") -> JsonDict:
    """Return the root CA (given or generated) and join tokens for a new Cluster record."""
    if certificate or key:
        authority = Authority(certificate, key)
    else:
        authority = Authority.create(ROOT_NAME, datetime.fromtimestamp(now, UTC))
    root_ca = {"Cert": authority.certificate.decode(), "Key": authority.key.decode()}
    return {"root_ca": root_ca, "tokens": new_tokens(authority.digest)}


def new_tokens(digest: str, known: Json = EMPTY, roles: Sequence[str] = ()) -> JsonDict:
    """Return JoinTokens with new tokens for `roles` and the existing ones for the others."""
    return {
        role: known[role]
        if role in known and role not in roles
        else str(JoinToken.make(digest, os.urandom(SECRET_BYTES)))
        for role in ("Worker", "Manager")
    }


def lifetime_of(cluster: Cluster) -> timedelta:
    """Return the validity period of node certificates."""
    expiry_ns = (cluster.spec.get("CAConfig") or EMPTY).get("NodeCertExpiry")
    return timedelta(microseconds=expiry_ns / 1000) if expiry_ns else LIFETIME


class Signer:
    """The certificate signer of one manager."""

    def __init__(self, objects: Objects, agree: Callable[[], Awaitable[None]]) -> None:
        """Create the signer; `agree` is a read barrier.

        Without it, a lagging manager could certify a promoted node as a worker.
        """
        self._objects = objects
        self._read_barrier = agree

    def _cluster(self) -> tuple[Cluster, Authority]:
        cluster = cluster_of(self._objects.view)
        if cluster is None or not cluster.root_ca:
            raise Unavailable("this manager does not know its swarm yet")
        return cluster, signer(cluster.root_ca)

    def root(self) -> JsonDict:
        """Return the public root certificate, which clients verify against their token."""
        cluster, _ = self._cluster()
        return {"root": cluster.root_ca["Cert"]}

    def own(self, member: NodeIdentity) -> tuple[KeyPair, bytes]:
        """Issue a key and certificate for a manager in this process, and return the roots too."""
        cluster, authority = self._cluster()
        now = datetime.fromtimestamp(self._objects.now(), UTC)
        issued = issue(authority, member, now, lifetime_of(cluster))
        vouched = chain([issued.certificate, cross_signed_certificate(cluster.root_ca)])
        return KeyPair(vouched, issued.key), trusted_roots(cluster.root_ca)

    # -- joining --------------------------------------------------

    async def join(self, body: Mapping[str, Any], address: str) -> JsonDict:
        """Admit a node with a valid token and return its ID, role and certificate.

        `address` is the client's address. Raises Forbidden for an invalid token.
        """
        await self._read_barrier()
        token, request = str(body.get("token", "")), str(body.get("request", "")).encode()
        cluster, _ = self._cluster()
        roles = [
            role.lower()
            for role, valid_token in cluster.tokens.items()
            if is_same(valid_token, token)
        ]
        if not roles:
            raise Forbidden(
                "rpc error: code = InvalidArgument desc = A valid join token is necessary to join "
                "this cluster",
                hint="`docker swarm join-token worker` on a manager prints the one that is valid",
            )
        availability = str(body.get("availability") or "active").lower()
        if availability not in _AVAILABILITIES:
            raise InvalidParameter(f"invalid availability: {availability!r}")
        # The ID derives from the request, so a retried join creates no second node.
        node_id = object_id(cluster.id, request.decode())
        signed = self._sign(NodeIdentity(cluster.id, node_id, roles[0]), request)
        await self._register_node(
            node_id, roles[0], availability, str(body.get("address") or address)
        )
        return signed

    async def _register_node(
        self, node_id: str, role: str, availability: str, address: str
    ) -> None:
        key = f"nodes/{node_id}"
        now = self._objects.now()
        while (stored := self._objects.view.get(key)) is None:
            spec = {"Role": role, "Availability": availability}
            # A node gets the manager role only once it has joined Raft.
            node = Node(node_id, spec, address=address, created_at=now, updated_at=now)
            await self._objects.change([Write(key, node, NEW)])
        if stored.value.address != address:
            moved = replace(stored.value, address=address, updated_at=now)
            await self._objects.change([Write(key, moved, stored.revision)])

    # -- renewal --------------------------------------------------

    async def renew(self, member: NodeIdentity, body: Mapping[str, Any]) -> JsonDict:
        """Issue a new certificate for a node's desired role. Raises NotFound if it was removed."""
        await self._read_barrier()
        cluster, _ = self._cluster()
        if member.cluster_id != cluster.id:
            raise NotFound(f"node {member.node_id} is not part of this swarm")
        return self.revive(member.node_id, body)

    def revive(self, node_id: str, body: Mapping[str, Any]) -> JsonDict:
        """Issue a certificate to a node that labkitd has authenticated, without a read barrier."""
        cluster, _ = self._cluster()
        node: Node | None = self._objects.view.value(f"nodes/{node_id}")
        if node is None:
            raise NotFound(f"node {node_id} is not part of this swarm")
        role = str(node.spec.get("Role") or "worker").lower()
        request = str(body.get("request", "")).encode()
        return self._sign(NodeIdentity(cluster.id, node.id, role), request)

    def _sign(self, member: NodeIdentity, request: bytes) -> JsonDict:
        cluster, authority = self._cluster()
        now = datetime.fromtimestamp(self._objects.now(), UTC)
        certificate = authority.sign(
            request, member.subject, now, lifetime_of(cluster), names=member.names
        )
        return {
            "node_id": member.node_id,
            "role": member.role,
            "certificate": chain([certificate, cross_signed_certificate(cluster.root_ca)]).decode(),
            "root": trusted_roots(cluster.root_ca).decode(),
            "managers": self.managers(),
        }

    def managers(self) -> list[list[str]]:
        """Return the ID and address of each manager."""
        nodes = (stored.value for stored in self._objects.view.every("nodes"))
        return [[node.id, node.manager_address] for node in nodes if node.manager_address]
