"""Resolution of the engine endpoint from DOCKER_HOST, Docker contexts or the lab's default.

Docker's configuration directory (`~/.docker`, or DOCKER_CONFIG) stores contexts in
`contexts/meta/SHA256(name)/meta.json` and their certificates in `contexts/tls/SHA256(name)`.
"""

from __future__ import annotations

import hashlib
import json
import os
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

from labkit.base.errors import CommandError, InvalidParameter
from labkit.base.files.text_files import read_bytes, read_settings
from labkit.client.node_contexts import (
    NODE_MARK,
    lesson_context,
    node_address,
    node_contexts,
    selected_node,
)

if TYPE_CHECKING:
    import ssl


IMPLICIT_HOST_VARIABLE = "LABKIT_IMPLICIT_HOST"
"""Repeats a DOCKER_HOST that a notebook set for other programs: the user did not choose it."""
LAB_ENGINE_VARIABLE = "LABKIT_DEFAULTS_TO_LAB"
"""Set in a lesson, whose current context is kept in its lab instead of Docker's configuration."""


@dataclass(frozen=True, slots=True)
class Endpoint:
    """An engine's address and TLS settings.

    `certificates` is a directory with ca.pem, cert.pem and key.pem; `ca_file`, `cert_file` and
    `key_file` override single files in it. Without `verify` the engine's certificate is not
    checked.
    """

    address: str
    context: str = ""
    certificates: Path | None = None
    verify: bool = True
    ca_file: Path | None = None
    cert_file: Path | None = None
    key_file: Path | None = None

    @property
    def uses_tls(self) -> bool:
        """Return whether connections to this engine are encrypted."""
        return self.certificates is not None or self.address.startswith("https://")

    def fingerprint(self) -> tuple[object, ...]:
        """Return a value that changes with any setting or certificate file of this endpoint."""
        named = self.ca_file, self.cert_file, self.key_file
        files = [*named, *map(self._existing, ("ca.pem", "cert.pem", "key.pem"))]
        return self, *(file.stat().st_mtime_ns for file in files if file and file.exists())

    def tls_context(self) -> ssl.SSLContext | None:
        """Return the TLS context, or None for an address without TLS. Raises InvalidParameter."""
        if not self.uses_tls:
            return None
        import ssl

        from labkit.base.network.trust import client_context

        ca_file = self.ca_file or self._existing("ca.pem")
        cert_file = self.cert_file or self._existing("cert.pem")
        key_file = self.key_file or self._existing("key.pem")
        loading = f"the CA certificate {ca_file}"
        try:
            tls = client_context(cafile=ca_file)
            if cert_file or self.key_file:
                loading = f"the certificate {cert_file or 'cert.pem'} with {key_file or 'key.pem'}"
                tls.load_cert_chain(cert_file or "", key_file, password="")
        except OSError as error:
            raise InvalidParameter(
                f"could not load the TLS certificates: {loading}: {error.strerror or error}",
                hint="check --tlscacert, --tlscert and --tlskey, or ca.pem, cert.pem and key.pem "
                "in DOCKER_CERT_PATH",
            ) from error
        if not self.verify:
            tls.check_hostname = False
            tls.verify_mode = ssl.CERT_NONE
        return tls

    def _existing(self, name: str) -> Path | None:
        path = self.certificates / name if self.certificates else None
        return path if path and path.exists() else None


def certificate_dir() -> Path:
    """Return the default directory of ca.pem, cert.pem and key.pem."""
    return Path(os.environ.get("DOCKER_CERT_PATH") or docker_config_dir())


def docker_config_dir() -> Path:
    """Return the Docker CLI's configuration directory."""
    return Path(os.environ.get("DOCKER_CONFIG") or os.path.expanduser("~/.docker"))


def load_config() -> dict[str, Any]:
    """Return the Docker CLI's config.json, or an empty dict if it is missing or invalid."""
    try:
        return read_config()
    except CommandError:
        return {}


def read_config() -> dict[str, Any]:
    """Return config.json for a caller that will rewrite it; empty if missing or blank.

    Raises CommandError if the file cannot be read, because rewriting would lose its content.
    """
    path = docker_config_dir() / "config.json"
    try:
        return read_settings(read_bytes(path), str(path))
    except FileNotFoundError:
        return {}
    except (OSError, InvalidParameter) as error:
        raise CommandError(
            f"cannot read Docker's configuration: {error}", hint="fix the file or move it elsewhere"
        ) from None


def read_contexts() -> dict[str, dict[str, Any]]:
    """Return the metadata of all stored Docker contexts, by name."""
    contexts: dict[str, dict[str, Any]] = {}
    directory = docker_config_dir() / "contexts" / "meta"
    if not os.path.isdir(directory):  # or closed: `sudo docker` can leave a ~/.docker of root's
        return contexts
    for file in sorted(directory.glob("*/meta.json")):
        if file.with_name(NODE_MARK).exists():
            continue  # its node may be gone
        try:
            meta = json.loads(file.read_text())
            contexts[meta["Name"]] = meta
        except (OSError, ValueError, KeyError, TypeError):
            continue  # a corrupt context is treated as missing
    return contexts


def chosen_host() -> str:
    """Return the DOCKER_HOST that the user has set, or ""."""
    host = os.environ.get("DOCKER_HOST", "")
    return "" if host == os.environ.get(IMPLICIT_HOST_VARIABLE) else host


def defaults_to_lab() -> bool:
    """Return whether a lesson has set aside the engine of the shell and the home."""
    return bool(os.environ.get(LAB_ENGINE_VARIABLE))


def current_context() -> str:
    """Return the name of the context that the environment or `docker context use` selects."""
    if chosen_host():
        return "default"
    name = os.environ.get("DOCKER_CONTEXT") or selected_node()
    if defaults_to_lab():
        return name or lesson_context() or "default"
    return str(name or load_config().get("currentContext") or "default")


def resolve(*, host: str | None = None, context: str | None = None) -> Endpoint | None:
    """Return the endpoint that the arguments and environment select, or None for the lab's own.

    Raises CommandError for a context that does not exist.
    """
    environment_host = chosen_host()
    if host is None and context is None and environment_host:
        host = environment_host
    if host:
        return _from_host(host)
    name = context or current_context()
    if name == "default":
        return _from_host(environment_host) if environment_host and context else _default_engine()
    if name in node_contexts() and (defaults_to_lab() or name not in read_contexts()):
        return Endpoint(node_address(name), name)
    return _from_context(name)


def _default_engine() -> Endpoint | None:
    """Return Docker Desktop's socket where the lab's own engine cannot run, else None."""
    if sys.platform != "linux":
        # Docker Desktop links the system-wide path to this one only if the user allows it.
        user_socket = Path("~/.docker/run/docker.sock").expanduser()
        return Endpoint(f"unix://{user_socket if user_socket.exists() else '/var/run/docker.sock'}")
    return None


def _from_host(host: str) -> Endpoint:
    if "://" not in host:
        host = f"tcp://{host}"
    verify = bool(os.environ.get("DOCKER_TLS_VERIFY"))
    secure = verify or bool(os.environ.get("DOCKER_TLS"))
    if not secure or host.startswith(("unix://", "ssh://")):
        return Endpoint(host)
    return Endpoint(host, certificates=certificate_dir(), verify=verify)


def _from_context(name: str) -> Endpoint:
    key = hashlib.sha256(name.encode()).hexdigest()
    contexts_dir = docker_config_dir() / "contexts"
    try:
        meta = json.loads((contexts_dir / "meta" / key / "meta.json").read_text())
        docker = meta["Endpoints"]["docker"]
        host = docker["Host"]
    except (OSError, ValueError, KeyError, TypeError):
        raise CommandError(
            f'Failed to initialize: unable to resolve docker endpoint: context "{name}": '
            f"context not found: open {contexts_dir}/meta/{key}/meta.json: no such file "
            "or directory",
            hint="docker context ls shows the contexts that exist",
        ) from None
    certificates = contexts_dir / "tls" / key / "docker"
    verify = not docker.get("SkipTLSVerify", False)
    uses_tls = (certificates.is_dir() or not verify) and not str(host).startswith(("unix", "ssh"))
    return Endpoint(str(host), name, certificates if uses_tls else None, verify)
