"""The cluster's certificate authority (CA) and the kubeconfig that it issues.

kube/ca.json       the CA, kept as long as the cluster exists
RUN/kubeconfig     a client certificate for the owner of the lab, reissued at every start
"""

from __future__ import annotations

import base64
import json
import ssl
from datetime import UTC, datetime, timedelta
from functools import cached_property
from pathlib import Path

from labkit.base.errors import Conflict
from labkit.base.files.stored_file import replace_file
from labkit.daemon.http.certificates import Authority
from labkit.daemon.http.tls import KeyPair, Subject, tls_context

ADMIN = Subject("kubernetes-admin", ("kubeadm:cluster-admins", "system:masters"))
_YEAR = timedelta(days=365)
# OpenSSL's X509_V_FLAG_NO_CHECK_TIME. As in Kubernetes, an expired client certificate gets a 401
# from the API instead of a failed handshake.
_NO_CHECK_TIME = 0x200000
_DEFAULT_INGRESS_SUBJECT = "Kubernetes Ingress Controller Fake Certificate"
SERVER_NAMES = (
    "kubernetes",
    "kubernetes.default",
    "kubernetes.default.svc",
    "kubernetes.default.svc.cluster.local",
    "localhost",
    "127.0.0.1",
    "10.96.0.1",
)


class Credentials:
    """The CA of one cluster. Raises Conflict if its file cannot be read."""

    def __init__(self, home: Path) -> None:
        path = home / "ca.json"
        try:
            stored = json.loads(path.read_text())
            self.authority = Authority(stored["certificate"].encode(), stored["key"].encode())
        except FileNotFoundError:
            self.authority = Authority.create("kubernetes", datetime.now(UTC))
            text = json.dumps(
                {
                    "certificate": self.authority.certificate.decode(),
                    "key": self.authority.key.decode(),
                }
            )
            write_private(path, text)
        except (OSError, ValueError, KeyError, AttributeError) as error:
            raise Conflict(f"cannot read {path}: {error}") from None

    @cached_property
    def default_ingress_certificate(self) -> tuple[str, str]:
        """The certificate and key for Ingress hosts that have none of their own."""
        now = datetime.now(UTC)
        issued = Authority.create(_DEFAULT_INGRESS_SUBJECT, now).issue(
            Subject(_DEFAULT_INGRESS_SUBJECT), now, _YEAR
        )
        return issued.certificate.decode(), issued.key.decode()

    def issue(self, subject: Subject) -> KeyPair:
        """Issue a client certificate that is valid for a year."""
        return self.authority.issue(subject, datetime.now(UTC), _YEAR, server=False)

    def server(self, names: tuple[str, ...] = ()) -> ssl.SSLContext:
        """Return the API server's TLS context. Client certificates are optional: tokens
        work too.
        """
        issued = self.authority.issue(
            Subject("kube-apiserver"), datetime.now(UTC), _YEAR, names=(*SERVER_NAMES, *names)
        )
        context = tls_context(issued, self.authority.certificate, server=True)
        context.verify_mode = ssl.CERT_OPTIONAL
        context.verify_flags |= _NO_CHECK_TIME
        context.num_tickets = 0  # kubectl never resumes a session, and tickets delay its request
        return context


def write_private(path: Path, text: str) -> None:
    """Write a file atomically, with mode 0600. A graded notebook may have put a link there."""
    replace_file(path, text, follow_symlinks=False)


def kubeconfig(server: str, authority: bytes, own: KeyPair, name: str = "labkit") -> str:
    """Return the text of a kubeconfig, as JSON (which is valid YAML)."""
    user, encode = f"{name}-admin", base64.b64encode
    return json.dumps(
        {
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [
                {
                    "name": name,
                    "cluster": {
                        "server": server,
                        "certificate-authority-data": encode(authority).decode(),
                    },
                }
            ],
            "users": [
                {
                    "name": user,
                    "user": {
                        "client-certificate-data": encode(own.certificate).decode(),
                        "client-key-data": encode(own.key).decode(),
                    },
                }
            ],
            "contexts": [{"name": name, "context": {"cluster": name, "user": user}}],
            "current-context": name,
        },
        indent=2,
    )
