"""Resolution of the engine endpoint from DOCKER_HOST, Docker contexts or the lab's default.

Docker's configuration directory (`~/.docker`, or DOCKER_CONFIG) stores contexts in
`contexts/meta/SHA256(name)/meta.json` and their certificates in `contexts/tls/SHA256(name)`.
"""

from __future__ import annotations

import json
import os
import sys
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any

from labkit.base.errors import CommandError, InvalidParameter
from labkit.base.files.text_files import read_bytes, read_settings
from labkit.base.lab.paths import LabPaths
from labkit.client.node_contexts import (
    NODE_MARK,
    lesson_context,
    node_address,
    node_contexts,
    selected_node,
)

if TYPE_CHECKING:
    import ssl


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


@dataclass(frozen=True, slots=True)
class EngineSettings:
    """The settings that lead a Docker client to its engine. They are part of a `Selection`."""

    variables: Mapping[str, str] = field(default_factory=dict, hash=False)
    """DOCKER_HOST, DOCKER_CONFIG and the like, as far as the user has set them."""
    defaults_to_lab: bool = False
    """True in a lesson, whose current context is kept in its lab, not in Docker's configuration."""

    @property
    def host(self) -> str:
        """The DOCKER_HOST that the user has set, or ""."""
        return self.variables.get("DOCKER_HOST", "")

    @property
    def context(self) -> str:
        """The DOCKER_CONTEXT that the user has set, or ""."""
        return self.variables.get("DOCKER_CONTEXT", "")

    @property
    def config_dir(self) -> Path:
        """The Docker CLI's configuration directory."""
        return Path(self.variables.get("DOCKER_CONFIG") or os.path.expanduser("~/.docker"))

    @property
    def certificate_dir(self) -> Path:
        """The default directory of ca.pem, cert.pem and key.pem."""
        return Path(self.variables.get("DOCKER_CERT_PATH") or self.config_dir)

    def load_config(self) -> dict[str, Any]:
        """Return the Docker CLI's config.json, or an empty dict if it is missing or invalid."""
        try:
            return self.read_config()
        except CommandError:
            return {}

    def read_config(self) -> dict[str, Any]:
        """Return config.json for a caller that will rewrite it; empty if missing or blank.

        Raises CommandError if the file cannot be read, because rewriting would lose its content.
        """
        path = self.config_dir / "config.json"
        try:
            return read_settings(read_bytes(path), str(path))
        except FileNotFoundError:
            return {}
        except (OSError, InvalidParameter) as error:
            raise CommandError(
                f"cannot read Docker's configuration: {error}",
                hint="fix the file or move it elsewhere",
            ) from None

    def read_contexts(self) -> dict[str, dict[str, Any]]:
        """Return the metadata of all stored Docker contexts, by name."""
        contexts: dict[str, dict[str, Any]] = {}
        directory = self.config_dir / "contexts" / "meta"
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

    def current_context(self, paths: LabPaths) -> str:
        """Return the name of the context that a variable or `docker context use` selects."""
        if self.host:
            return "default"
        name = self.context or selected_node(paths)
        if self.defaults_to_lab:
            return name or lesson_context(paths) or "default"
        return str(name or self.load_config().get("currentContext") or "default")

    def resolve(self, paths: LabPaths, *, host: str | None, context: str | None) -> Endpoint | None:
        """Return the endpoint that the arguments and settings select, or None for the lab's own.

        Raises CommandError for a context that does not exist.
        """
        if host is None and context is None:
            host = self.host
        if host:
            return self._from_host(host)
        name = context or self.current_context(paths)
        if name == "default":
            return self._from_host(self.host) if self.host and context else _default_engine()
        is_node = name in node_contexts(paths)
        if is_node and (self.defaults_to_lab or name not in self.read_contexts()):
            return Endpoint(node_address(name, paths), name)
        return _from_context(self.config_dir / "contexts", name)

    def _from_host(self, host: str) -> Endpoint:
        if "://" not in host:
            host = f"tcp://{host}"
        verify = "DOCKER_TLS_VERIFY" in self.variables
        secure = verify or "DOCKER_TLS" in self.variables
        if not secure or host.startswith(("unix://", "ssh://")):
            return Endpoint(host)
        return Endpoint(host, certificates=self.certificate_dir, verify=verify)


def _default_engine() -> Endpoint | None:
    """Return Docker Desktop's socket where the lab's own engine cannot run, else None."""
    if sys.platform != "linux":
        # Docker Desktop links the system-wide path to this one only if the user allows it.
        user_socket = Path("~/.docker/run/docker.sock").expanduser()
        return Endpoint(f"unix://{user_socket if user_socket.exists() else '/var/run/docker.sock'}")
    return None


def _from_context(contexts_dir: Path, name: str) -> Endpoint:
    import hashlib  # loads OpenSSL, which most commands do not need

    key = hashlib.sha256(name.encode()).hexdigest()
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
