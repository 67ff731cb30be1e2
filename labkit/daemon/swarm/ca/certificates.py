"""The identity in a swarm node's certificate: cluster, role and node ID, as in Docker."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime, timedelta
from typing import TYPE_CHECKING, Any, NamedTuple

from labkit.daemon.http.tls import Certificate, KeyPair, Subject

if TYPE_CHECKING:
    from labkit.daemon.http.certificates import Authority


# SwarmKit's DefaultNodeCertExpiration.
LIFETIME = timedelta(days=90)
ROOT_NAME = "swarm-ca"
_EARLIEST, _LATEST = 0.5, 0.8
"""A certificate is renewed at a random point within this fraction of its lifetime."""


class NodeIdentity(NamedTuple):
    """A node's identity in a swarm."""

    cluster_id: str
    node_id: str
    role: str
    """worker or manager."""

    @property
    def subject(self) -> Subject:
        """The certificate's subject."""
        return Subject(self.node_id, (self.cluster_id,), (f"swarm-{self.role}",))

    @property
    def names(self) -> tuple[str, ...]:
        """The subject alternative names; a manager also has the CA's name."""
        signer = (ROOT_NAME,) if self.role == "manager" else ()
        return (f"swarm-{self.role}", self.node_id, *signer)


def issue(
    authority: Authority, member: NodeIdentity, now: datetime, lifetime: timedelta
) -> KeyPair:
    """Issue a new key and certificate for a node."""
    return authority.issue(member.subject, now, lifetime, names=member.names)


def member_of(certificate: bytes) -> tuple[NodeIdentity | None, Certificate]:
    """Return the identity in a PEM certificate, and the certificate. Raises InvalidParameter."""
    from labkit.daemon.http.certificates import read_certificate

    parsed = read_certificate(certificate)
    fields = (
        *parsed.subject.organizations[:1],
        parsed.subject.common_name,
        *parsed.subject.units[:1],
    )
    return _member(fields), parsed


def member_in(peer: Mapping[str, Any] | None) -> NodeIdentity | None:
    """Return the identity in a verified peer certificate, as the ssl module reports it."""
    subject = {name: value for rdn in (peer or {}).get("subject", ()) for name, value in rdn}
    fields = (subject.get(key, "") for key in
             ("organizationName", "commonName", "organizationalUnitName"))  # fmt: skip
    return _member(tuple(fields))


def _member(fields: tuple[str, ...]) -> NodeIdentity | None:
    if len(fields) < 3 or not all(fields):
        return None
    cluster_id, node_id, unit = fields
    role = unit.removeprefix("swarm-")
    return NodeIdentity(cluster_id, node_id, role) if role in ("worker", "manager") else None


def renewal_at(certificate: Certificate, chance: float) -> datetime:
    """Return the renewal time; `chance` (0 to 1) is jitter that spreads nodes out."""
    life = certificate.ends - certificate.begins
    return certificate.begins + life * (_EARLIEST + (_LATEST - _EARLIEST) * chance)
