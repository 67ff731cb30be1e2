"""What a container's package managers need to install through the lab's index or a campus proxy.

Both present certificates that no image trusts. Processes therefore get variables that name a bundle
of the machine's CAs and the index's. The variables are not part of the container's configuration,
and the bundle is mounted in the tmpfs /dev, so neither reaches a built or committed image.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import re
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from labkit.base.files.stored_file import replace_file
from labkit.base.lab.package_index import ADDRESS, CACHE_PACKAGES_LABEL, PUBLIC_SERVERS
from labkit.base.network.trust import machine_ca_files
from labkit.host.isolation.single_id import lacks_user_ids
from labkit.host.isolation.spec import ContainerSpec, Mount, ProcessSpec
from labkit.host.offline.package_index import INDEX, pypi_redirect

if TYPE_CHECKING:
    from labkit.host.engine.model.container import Definition
    from labkit.host.engine.networks.connectivity import ExternalConnectivity
    from labkit.host.engine.storage.root_files import RootFiles


_MOUNT_POINT = "/dev/labkit"
_BUNDLE = "ca-certificates.crt"
_APT_CONFIG = "apt.conf"
# Debian's security lists expire after seven days, and the index may have no newer ones. apt still
# verifies their signatures.
_APT_SETTINGS = 'Acquire::Check-Valid-Until "false";\n'
_APT_CONFIG_AS_ROOT = "apt-as-root.conf"
# apt downloads as the user _apt, and gives up if it cannot become that user.
_APT_AS_ROOT = 'APT::Sandbox::User "root";\n'
# For apk, uv and OpenSSL; for pip and poetry; for npm and yarn.
_VARIABLES = ("SSL_CERT_FILE", "REQUESTS_CA_BUNDLE", "NODE_EXTRA_CA_CERTS")
_PACKAGE_MANAGERS = (
    "/etc/apk",
    "/etc/apt",
    "/etc/dnf",
    "/usr/local/bin/pip",
    "/usr/bin/pip3",
    "/usr/local/bin/npm",
    "/usr/bin/npm",
    "/usr/local/bin/uv",
)
_ADDED_CA_DIRECTORIES = (
    "/usr/local/share/ca-certificates",
    "/etc/pki/ca-trust/source/anchors",
    "/etc/pki/trust/anchors",
    "/etc/ca-certificates/trust-source/anchors",
)
_CERTIFICATE = re.compile(rb"-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----")
_IMAGES_MAX = 1024


def machine_certificates() -> bytes:
    """Return the CA certificates that this machine trusts, without any key stored beside them."""
    certificates: list[bytes] = []
    for path in (*machine_ca_files(), *filter(None, map(os.getenv, _VARIABLES))):
        with contextlib.suppress(OSError):
            certificates += _CERTIFICATE.findall(Path(path).read_bytes())
    return b"".join(certificate + b"\n" for certificate in dict.fromkeys(certificates))


def _has_added_ca() -> bool:
    for directory in _ADDED_CA_DIRECTORIES:
        with contextlib.suppress(OSError):
            if os.listdir(directory):
                return True
    return any(map(os.getenv, _VARIABLES))


def _bypass_proxy(variables: dict[str, str], servers: tuple[str, ...]) -> None:
    """Exempt the index's names from a process's proxy, which cannot reach into the lab."""
    if any(name.lower() in ("http_proxy", "https_proxy", "all_proxy") for name in variables):
        exempt = variables.get("no_proxy") or variables.get("NO_PROXY")
        if exempt != "*":
            variables["no_proxy"] = ",".join(filter(None, (exempt, *servers)))


class PackageAccess:
    """The package settings of one host's containers."""

    def __init__(
        self, directory: Path, way_out: ExternalConnectivity, index_certificate: Callable[[], bytes]
    ) -> None:
        self._directory = directory
        self._way_out = way_out
        self._index_certificate = index_certificate
        self._has_package_manager: dict[str, bool] = {}
        self._bundle = b""
        self._apt_user = _APT_AS_ROOT if lacks_user_ids(directory.parent) else ""

    async def add_to_container(
        self, spec: ContainerSpec, definition: Definition, files: RootFiles
    ) -> ContainerSpec:
        """Return the spec with the settings. The mount is there even while no variable names it,
        for an exec after the network is lost.
        """
        mounts = spec.mounts
        if await self._needs_bundle(definition, files):
            # Not for an exec: a health check must not wait for a connection test.
            await self._way_out.refresh(probe=True)
            self._make_directory()
            mounts += (
                Mount("bind", _MOUNT_POINT, str(self._directory), readonly=True, nodev=True),
            )
        process = await self.add_to_process(spec.process, definition, files)
        return replace(spec, mounts=mounts, process=process)

    async def add_to_process(
        self, process: ProcessSpec, definition: Definition, files: RootFiles
    ) -> ProcessSpec:
        """Return the process with the variables that it needs now. Its own take precedence."""
        labels = definition.config.labels or {}
        variables = dict(entry.split("=", 1) for entry in process.env)
        if pypi_redirect.uses_package_index(labels):
            _bypass_proxy(variables, (ADDRESS, *pypi_redirect.NAMES))
        elif await self._needs_bundle(definition, files):
            uses_index = self._way_out.obstacle or CACHE_PACKAGES_LABEL in labels
            if uses_index or _has_added_ca():
                await asyncio.to_thread(self._write_files)
                for name in _VARIABLES:
                    variables.setdefault(name, f"{_MOUNT_POINT}/{_BUNDLE}")
            if uses_index:
                variables.setdefault("APT_CONFIG", f"{_MOUNT_POINT}/{_APT_CONFIG}")
                # With a `cafile` in an .npmrc, npm ignores NODE_EXTRA_CA_CERTS.
                variables.setdefault("NPM_CONFIG_CAFILE", f"{_MOUNT_POINT}/{_BUNDLE}")
            elif self._apt_user:
                await asyncio.to_thread(self._write_files)
                variables.setdefault("APT_CONFIG", f"{_MOUNT_POINT}/{_APT_CONFIG_AS_ROOT}")
            if not self._way_out.can_redirect:
                variables.setdefault("PIP_INDEX_URL", f"http://{INDEX}/pypi/simple/")
                variables.setdefault("PIP_TRUSTED_HOST", ADDRESS)
                _bypass_proxy(variables, (ADDRESS,))
            if not self._way_out.has_network:
                _bypass_proxy(variables, PUBLIC_SERVERS)
        return replace(process, env=tuple(f"{name}={value}" for name, value in variables.items()))

    async def _needs_bundle(self, definition: Definition, files: RootFiles) -> bool:
        """Return whether a container has a package manager that uses the public servers."""
        if definition.host.network_mode == "none":
            return False
        if pypi_redirect.uses_package_index(definition.config.labels):
            return False  # the image's own settings name the index
        if any(mount.target == "/dev" for mount in definition.mounts):
            return False  # the mount point would be created in the user's directory
        has_manager = self._has_package_manager.get(definition.image_id)
        if has_manager is None:
            has_manager = await asyncio.to_thread(files.has_any, *_PACKAGE_MANAGERS)
            if len(self._has_package_manager) >= _IMAGES_MAX:
                self._has_package_manager.clear()
            self._has_package_manager[definition.image_id] = has_manager
        return has_manager

    def _make_directory(self) -> None:
        self._directory.mkdir(exist_ok=True)
        self._directory.chmod(0o755)  # regardless of the daemon's umask

    def _write_files(self) -> None:
        bundle = machine_certificates() + self._index_certificate()
        if bundle != self._bundle:
            self._make_directory()
            replace_file(self._directory / _BUNDLE, bundle, mode=0o644)
            replace_file(self._directory / _APT_CONFIG, _APT_SETTINGS + self._apt_user, mode=0o644)
            replace_file(self._directory / _APT_CONFIG_AS_ROOT, _APT_AS_ROOT, mode=0o644)
            self._bundle = bundle
