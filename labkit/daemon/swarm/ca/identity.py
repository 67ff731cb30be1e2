"""A node's membership on its own disk, at the paths that Docker uses.

DATA/swarm/certificates holds swarm-root-ca.crt (the trusted root), swarm-node.crt (with the role
and ID) and swarm-node.key (mode 0600). DATA/swarm/membership.json holds the rest of the state
needed to reconnect.
"""

from __future__ import annotations

import contextlib
import json
import os
import shutil
from collections.abc import Mapping
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

from labkit.base.errors import Conflict, InvalidParameter, SystemFailure
from labkit.base.files.stored_file import replace_file
from labkit.base.types import JsonDict
from labkit.daemon.http.tls import Certificate, KeyPair
from labkit.daemon.swarm.ca.certificates import NodeIdentity, member_of

if TYPE_CHECKING:
    from labkit.base.lab.paths import LabPaths


class Credentials(NamedTuple):
    """A node's certificate, key and trusted roots."""

    member: NodeIdentity
    issued: KeyPair
    root: bytes
    """One root certificate or, while the root is being changed, several (PEM)."""
    certificate: Certificate

    @property
    def has_ended(self) -> bool:
        """Return whether the certificate has expired, for example while the machine was
        suspended.
        """
        return self.certificate.ends <= datetime.now(UTC)


def credentials(issued: KeyPair, root: bytes) -> Credentials:
    """Parse an issued certificate. Raises InvalidParameter if it is not a node certificate."""
    member, certificate = member_of(issued.certificate)
    if member is None:
        raise InvalidParameter("the certificate does not name a swarm, a role and a node")
    return Credentials(member, issued, root, certificate)


def is_deserted(paths: LabPaths, cluster: str) -> bool:
    """Return whether no host of the lab, running or stopped, belongs to the named swarm."""
    hosts = os.listdir(paths.host_data().parents[1])
    disks = (NodeDisk(paths.host_data(host) / "swarm") for host in hosts)
    return all(disk.record().get("cluster") != cluster for disk in disks)


class NodeDisk:
    """One node's stored membership; `folder` is its DATA/swarm directory."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self._certificates = folder / "certificates"

    def credentials(self) -> Credentials | None:
        """Return the credentials, or None outside a swarm. Raises Conflict if they are damaged."""
        root, certificate, key = self._paths()
        try:
            issued = KeyPair(certificate.read_bytes(), key.read_bytes())
            return credentials(issued, root.read_bytes())
        except FileNotFoundError:
            return None
        except (OSError, InvalidParameter) as error:
            raise Conflict(
                f"cannot read the certificates in {self._certificates}: {error}",
                hint="docker swarm leave --force, then join again",
            ) from None

    def keep(self, found: Credentials) -> None:
        """Write the credentials. Raises SystemFailure."""
        self._certificates.mkdir(mode=0o755, parents=True, exist_ok=True)
        root, certificate, key = self._paths()
        # Write the key last: the credentials are complete only once it exists.
        _write(root, found.root, 0o644)
        _write(certificate, found.issued.certificate, 0o644)
        _write(key, found.issued.key, 0o600)

    def _paths(self) -> tuple[Path, Path, Path]:
        names = ("swarm-root-ca.crt", "swarm-node.crt", "swarm-node.key")
        root, certificate, key = (self._certificates / name for name in names)
        return root, certificate, key

    def record(self) -> JsonDict:
        """Return the membership record, empty if there is none. Raises Conflict if it is
        damaged.
        """
        path = self.folder / "membership.json"
        try:
            stored = json.loads(path.read_text())
        except FileNotFoundError:
            return {}
        except (OSError, ValueError) as error:
            raise Conflict(f"cannot read {path}: {error}") from None
        return stored if isinstance(stored, dict) else {}

    def remember(self, record: Mapping[str, Any]) -> None:
        """Replace the node's stored membership record. Raises SystemFailure."""
        self.folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        text = json.dumps(dict(record), indent=1, sort_keys=True)
        _write(self.folder / "membership.json", text.encode(), 0o600)

    def forget(self) -> None:
        """Delete the certificates and the membership record."""
        shutil.rmtree(self._certificates, ignore_errors=True)
        with contextlib.suppress(FileNotFoundError):
            (self.folder / "membership.json").unlink()


def _write(path: Path, data: bytes, mode: int) -> None:
    """Write a small file atomically and durably."""
    try:
        replace_file(path, data, mode=mode, follow_symlinks=False)
    except OSError as error:
        raise SystemFailure(f"cannot write {path}: {error.strerror}") from error
