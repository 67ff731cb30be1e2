"""The Ingress controller, like ingress-nginx. It starts nginx when the first Ingress appears."""

from __future__ import annotations

import base64
import hashlib
from collections.abc import Iterable, Mapping
from functools import partial
from typing import ClassVar

from labkit.cluster.control import Object, Outcome, Update, View, Write, merged
from labkit.cluster.control.controller import NEW, Event
from labkit.cluster.control.view import IndexOf, kind_of
from labkit.cluster.kube.apiserver.resources import Catalog
from labkit.cluster.kube.apiserver.schema.objects import with_defaults
from labkit.cluster.kube.controllers.load_balancer import load_balancer_ip
from labkit.cluster.kube.ingress.manifests import (
    ADDON,
    DEPLOYMENT,
    NAMESPACE,
    SECRET,
    SERVICE,
    nginx_objects,
    template_of,
)
from labkit.cluster.kube.ingress.nginx import configuration
from labkit.cluster.kube.ingress.routes import (
    IngressHost,
    backends_of,
    hosts_of,
    is_managed_ingress,
)
from labkit.cluster.kube.service_pods import slices_of
from labkit.kubeapi.endpoint_slices import SLICES

__all__ = ["IngressController"]


_KIND = "ingresses.networking.k8s.io"
_WATCHED_RESOURCES = (_KIND, "services", SLICES, "secrets", "namespaces", "deployments.apps")


class IngressController:
    """The controller that builds one nginx configuration from all Ingresses."""

    indexes: ClassVar[Mapping[str, Mapping[str, IndexOf]]] = {}

    def __init__(self, certificate: str, key: str) -> None:
        """Set the default certificate and key, both PEM, for hosts that have no certificate."""
        self._fallback = certificate, key

    def keys(self, view: View, update: Update) -> Iterable[str]:
        """Return the single key for any change to a watched resource, once an Ingress exists."""
        kind = kind_of(update.key)
        return ("",) if kind in _WATCHED_RESOURCES and (kind == _KIND or view.count(_KIND)) else ()

    def reconcile(self, view: View, key: str, now: float) -> Outcome:
        """Write the nginx configuration, deploy nginx and publish its address in each Ingress's
        status.
        """
        del now
        ingresses = [obj for obj in view.every(_KIND) if is_managed_ingress(obj.value)]
        if key or (not ingresses and view.get(SECRET) is None):
            return Outcome()
        namespace = view.value(f"namespaces/{NAMESPACE}")
        if namespace is not None and namespace["metadata"].get("deletionTimestamp"):
            return Outcome()
        missing = [Write(name, value, NEW) for name, value in nginx_objects().items()
                   if view.get(name) is None]  # fmt: skip
        if namespace is None:
            return Outcome(missing[:1])  # create the namespace first
        hosts = hosts_of((obj.value for obj in ingresses), view.value, partial(slices_of, view))
        missing += _upgrade_deployment(view.get(DEPLOYMENT))
        files, warnings = self._files(view, hosts)
        data = {name: base64.b64encode(text.encode()).decode() for name, text in files.items()}
        writes, events = [], []
        secret = view.get(SECRET)
        if secret is None or secret.value.get("data") != data:
            current = secret.value if secret is not None else {"metadata": {"annotations": ADDON}}
            value = {"type": "Opaque", **current, "data": data}
            writes.append(Write(SECRET, value, secret.revision if secret is not None else NEW))
            events += _rejection_events(hosts) + warnings
        address = load_balancer_ip(view.value(SERVICE) or {"spec": {}})
        for ingress in ingresses if address else ():
            write = _status_write(ingress, address)
            if write is not None:
                writes.append(write)
                events.append(Event(ingress.key, "Sync", "Scheduled for sync"))
        return Outcome([*writes, *missing], None, events)

    def _files(self, view: View, hosts: list[IngressHost]) -> tuple[dict[str, str], list[Event]]:
        """Return nginx's files, and warnings about certificates that the default one replaces."""
        warnings = []
        files = {"default.crt": self._fallback[0], "default.key": self._fallback[1]}
        hosts_with_certificate = []
        for number, host in enumerate(hosts):
            secret_data = (view.value(host.secret) or {}).get("data") or {} if host.secret else {}
            if secret_data.get("tls.crt") and secret_data.get("tls.key"):
                try:
                    pair = _key_pair(secret_data["tls.crt"], secret_data["tls.key"])
                except ValueError as error:
                    message = f"Using the default certificate: {host.secret}: {error}"
                    keys = sorted({host.secret, *(route.ingress for route in host.routes)})
                    warnings += [Event(key, "InvalidCertificate", message, True) for key in keys]
                    continue
                hosts_with_certificate.append(host.name)
                files[f"{number}.crt"], files[f"{number}.key"] = pair
        files.update(filter(None, (target.options.password_file for target in backends_of(hosts))))
        files["nginx.conf"] = configuration(hosts, hosts_with_certificate)
        contents = "".join(f"{name}\n{text}" for name, text in sorted(files.items()))
        return {**files, "version": hashlib.sha256(contents.encode()).hexdigest() + "\n"}, warnings


def _key_pair(certificate_data: str, key_data: str) -> tuple[str, str]:
    """Decode a TLS Secret to PEM. Raises ValueError if it would keep nginx from loading."""
    from cryptography import x509
    from cryptography.exceptions import UnsupportedAlgorithm
    from cryptography.hazmat.primitives.serialization import load_pem_private_key

    try:
        certificate, key = base64.b64decode(certificate_data), base64.b64decode(key_data)
        public_key = x509.load_pem_x509_certificates(certificate)[0].public_key()
        # The full RSA check takes tens of milliseconds, and this key is never used here.
        private_key = load_pem_private_key(key, None, unsafe_skip_rsa_key_validation=True)
        pair = certificate.decode(), key.decode()
    except (ValueError, TypeError, UnsupportedAlgorithm):
        raise ValueError("tls.crt and tls.key must hold a certificate and its key as PEM") from None
    if private_key.public_key() != public_key:
        raise ValueError("the private key does not match the certificate")
    return pair


def _upgrade_deployment(current: Object | None) -> list[Write]:
    """Update an nginx Deployment that another labkit version created.

    User edits last until such an upgrade. The replica count is always kept.
    """
    desired = nginx_objects()[DEPLOYMENT]
    if current is None or template_of(current.value) == template_of(desired):
        return []
    spec = with_defaults(Catalog().of_key(DEPLOYMENT), desired)["spec"]
    spec["replicas"] = current.value["spec"].get("replicas", 1)
    value = {**merged(current.value, {"metadata": desired["metadata"]}), "spec": spec}
    return [Write(DEPLOYMENT, value, current.revision)]


def _rejection_events(hosts: list[IngressHost]) -> list[Event]:
    rejections = {(route.ingress, route.target.fault) for host in hosts for route in host.routes}
    return [
        Event(ingress_key, "Rejected", why, warning=True)
        for ingress_key, why in sorted(rejections)
        if why
    ]


def _status_write(ingress: Object, address: str) -> Write | None:
    status = {"loadBalancer": {"ingress": [{"ip": address}]}}
    if ingress.value.get("status") == status:
        return None
    return Write(ingress.key, {**ingress.value, "status": status}, ingress.revision)
