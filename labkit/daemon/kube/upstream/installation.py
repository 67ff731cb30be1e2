"""The control plane's files on its node, as `kubeadm init` writes them.

manifests/    the static pods, which the kubelet runs
pki/          certificates, keys, and the configuration that encrypts Secrets in etcd
*.conf        the kubeconfigs of the controller manager and the scheduler
etcd/         etcd's data
incomplete    exists while a start has yet to write some of the manifests
"""

from __future__ import annotations

import base64
import json
import os
import secrets
from collections.abc import Iterable
from datetime import UTC, datetime, timedelta
from pathlib import Path

import yaml
from cryptography.hazmat.primitives import serialization

from labkit.base.errors import Unsupported
from labkit.daemon.http.certificates import Authority, new_key
from labkit.daemon.http.tls import KeyPair, Subject
from labkit.daemon.kube.apiserver.credentials import (
    SERVER_NAMES,
    Credentials,
    kubeconfig,
    write_private,
)
from labkit.daemon.kube.kubelet.static_pods import ManifestDirectory
from labkit.daemon.kube.upstream.binaries import Binaries
from labkit.daemon.kube.upstream.manifests import API_PORT, COMPONENTS, NODE_DIR, control_plane_pod
from labkit.host.offline.host_files.elf import library_closure

KUBELET_CLIENT = "kube-apiserver-kubelet-client"
"""The name in the certificate with which the API server calls kubelets."""
_YEAR = timedelta(days=365)


class _PlainDumper(yaml.SafeDumper):
    """A YAML dumper that repeats shared values, so that an edit changes only one place."""

    def ignore_aliases(self, data: object) -> bool:
        del data
        return True


def kubernetes_dir(node_data: Path) -> Path:
    """Return the directory that a node sees as NODE_DIR, given the node's data directory."""
    return node_data / Path(NODE_DIR).name


class Installation:
    """The files of the control plane on one node. All methods block and raise OSError."""

    def __init__(self, node_data: Path, node: str, address: str) -> None:
        self._dir = kubernetes_dir(node_data)
        self._pki = self._dir / "pki"
        self.manifests = self._dir / "manifests"
        self.incomplete = self._dir / "incomplete"
        self._node = node
        self._address = address

    def exists(self) -> bool:
        """Return whether a control plane was put here. Every node has the manifests' directory."""
        return self._pki.exists() and self.manifests.exists()

    def write_certificates(self, credentials: Credentials) -> None:
        """Create the missing CAs and keys, and issue all certificates for another year."""
        for directory in (self._dir, self._pki, self._pki / "etcd"):
            directory.mkdir(mode=0o700, exist_ok=True)
        cluster_ca = credentials.authority
        self._write_pair("ca", KeyPair(cluster_ca.certificate, cluster_ca.key))
        # With the cluster's CA, any user's certificate could read etcd or name any other user.
        etcd_ca, proxy_ca = self._authority("etcd/ca"), self._authority("front-proxy-ca")
        api_names = (*SERVER_NAMES, self._node, self._address)
        for name, authority, common_name, names in (
            ("apiserver", cluster_ca, "kube-apiserver", api_names),
            ("apiserver-kubelet-client", cluster_ca, KUBELET_CLIENT, ()),
            ("apiserver-etcd-client", etcd_ca, "kube-apiserver-etcd-client", ()),
            ("etcd/server", etcd_ca, self._node, ("localhost", "127.0.0.1")),
            ("front-proxy-client", proxy_ca, "front-proxy-client", ()),
        ):
            issued = authority.issue(
                Subject(common_name), datetime.now(UTC), _YEAR, names=names, server=bool(names)
            )
            self._write_pair(name, issued)
        for component in ("controller-manager", "scheduler"):
            own = credentials.issue(Subject(f"system:kube-{component}"))
            text = kubeconfig(f"https://{self._address}:{API_PORT}", cluster_ca.certificate, own)
            write_private(self._dir / f"{component}.conf", text)
        self._write_keys()

    def _write_pair(self, name: str, pair: KeyPair) -> None:
        write_private(self._pki / f"{name}.key", pair.key.decode())
        write_private(self._pki / f"{name}.crt", pair.certificate.decode())

    def _authority(self, name: str) -> Authority:
        certificate, key = self._pki / f"{name}.crt", self._pki / f"{name}.key"
        if certificate.exists() and key.exists():
            return Authority(certificate.read_bytes(), key.read_bytes())
        authority = Authority.create(name.replace("/", "-"), datetime.now(UTC))
        self._write_pair(name, KeyPair(authority.certificate, authority.key))
        return authority

    def _write_keys(self) -> None:
        """Create the keys that sign tokens and encrypt Secrets, unless they exist."""
        if not (self._pki / "sa.key").exists():
            key = new_key()
            public_key = serialization.load_pem_private_key(key, None).public_key()
            pem = public_key.public_bytes(
                serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo
            )
            write_private(self._pki / "sa.pub", pem.decode())
            # Last, because its presence is taken to mean that both files exist.
            write_private(self._pki / "sa.key", key.decode())
        if not (self._pki / "encryption.json").exists():
            secret = base64.b64encode(secrets.token_bytes(32)).decode()
            provider = {"secretbox": {"keys": [{"name": "key1", "secret": secret}]}}
            config = {
                "apiVersion": "apiserver.config.k8s.io/v1",
                "kind": "EncryptionConfiguration",
                "resources": [{"resources": ["secrets"], "providers": [provider]}],
            }
            write_private(self._pki / "encryption.json", json.dumps(config, indent=2))

    def write_manifests(self, components: Iterable[str], binaries: Binaries) -> None:
        """Write the manifests of these components, unless they exist. Raises Unsupported."""
        self.manifests.mkdir(mode=0o700, exist_ok=True)
        for component in components:
            path = self.manifests / f"{component}.yaml"
            if not path.exists():
                files = _program_files(component, binaries)
                pod = control_plane_pod(component, self._node, self._address, files)
                write_private(path, yaml.dump(pod, Dumper=_PlainDumper, width=200))

    def missing_manifests(self, components: Iterable[str]) -> list[str]:
        """Return those of the components that no valid manifest describes."""
        directory = ManifestDirectory(self.manifests, self._node)
        directory.reload()
        names = {pod["metadata"]["name"] for pod in directory.pods.values()}
        return [component for component in components if f"{component}-{self._node}" not in names]

    def retire_manifests(self) -> None:
        """Move the control plane's manifests, which a user may have edited, to manifests.old/."""
        backup = self.manifests.with_suffix(".old")
        for component in COMPONENTS:
            path = self.manifests / f"{component}.yaml"
            if path.exists():
                backup.mkdir(mode=0o700, exist_ok=True)
                path.replace(backup / path.name)


def program_paths(binaries: Binaries) -> list[str]:
    """Return the machine's files that the static pods mount. Raises Unsupported."""
    paths = {path for name in COMPONENTS for path in _program_files(name, binaries).values()}
    return sorted(paths | set(map(os.path.realpath, paths)))


def _program_files(component: str, binaries: Binaries) -> dict[str, str]:
    """Return a component's programs and their libraries, by path in its container."""
    names = [name for name in COMPONENTS[component] if name in binaries.paths]
    programs = {f"/usr/local/bin/{name}": binaries.paths[name] for name in names}
    libraries, missing = library_closure(map(Path, programs.values()))
    if missing:
        raise Unsupported(f"cannot run {component}: it needs {', '.join(missing)}")
    files = dict(programs)
    # A library that is found relative to the program ($ORIGIN/../lib) moves with it.
    prefix = Path(binaries.paths[component]).parent.parent
    for library in libraries:
        is_relative = prefix not in (Path("/"), Path("/usr")) and library.is_relative_to(prefix)
        target = Path("/usr/local", library.relative_to(prefix)) if is_relative else library
        files[str(target)] = str(library.resolve())
    return files
