"""The controller for Ingresses and Gateways. It starts nginx when the first of them appears."""

from __future__ import annotations

import base64
from collections.abc import Iterable, Mapping
from functools import partial
from typing import ClassVar

from labkit.base.kubeapi.endpoint_slices import SLICES
from labkit.base.kubeapi.gateway_api import GATEWAY_CLASSES, GATEWAY_RESOURCES, GATEWAYS
from labkit.base.kubeapi.metadata import annotations_of
from labkit.base.types import Json, JsonDict
from labkit.cluster.control import Object, Outcome, Update, View, Write, merged
from labkit.cluster.control.controller import NEW, Event
from labkit.cluster.control.view import IndexOf, kind_of
from labkit.cluster.kube.apiserver.resources import Catalog
from labkit.cluster.kube.apiserver.schema.objects import with_defaults
from labkit.cluster.kube.controllers.gateway_service import service_writes
from labkit.cluster.kube.controllers.gateway_status import release_write, status_writes
from labkit.cluster.kube.controllers.load_balancer import load_balancer_ip
from labkit.cluster.kube.gateway.attachment import Server, attach_routes
from labkit.cluster.kube.gateway.listeners import gateways_of
from labkit.cluster.kube.gateway.nginx import gateway_files
from labkit.cluster.kube.ingress.certificates import key_pair
from labkit.cluster.kube.ingress.manifests import (
    ADDON,
    DEPLOYMENT,
    NAMESPACE,
    SECRET,
    SERVICE,
    UNUSED,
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

_KIND = "ingresses.networking.k8s.io"
_WATCHED_RESOURCES = (_KIND, "services", SLICES, "secrets", "namespaces", "deployments.apps")


class IngressController:
    """The controller that builds one nginx configuration from all Ingresses and Gateways.

    The key "" stands for that configuration and for every status. Each Gateway's own key stands for
    its Service, so that a namespace that refuses one does not hold up the rest.
    """

    indexes: ClassVar[Mapping[str, Mapping[str, IndexOf]]] = {}

    def __init__(self, certificate: str, key: str) -> None:
        """Set the default certificate and key, both PEM, for hosts that have no certificate."""
        self._fallback = certificate, key

    def keys(self, view: View, update: Update) -> Iterable[str]:
        kind = kind_of(update.key)
        if kind not in (_KIND, *GATEWAY_RESOURCES) and not (
            kind in _WATCHED_RESOURCES and (view.count(_KIND) or view.count(GATEWAYS))
        ):
            return ()
        affects_services = kind in (GATEWAY_CLASSES, GATEWAYS, "services", SLICES)
        return ("", *(obj.key for obj in view.every(GATEWAYS) if affects_services))

    def reconcile(self, view: View, key: str, now: float) -> Outcome:
        """Write nginx's configuration and the statuses, or the Service of one Gateway."""
        if key:
            if (obj := view.get(key)) is None:
                return Outcome()
            gateway = next((item for item in gateways_of(view) if item.obj.key == key), None)
            writes = service_writes(view, obj, gateway)
            is_released = gateway is None and bool(writes)  # its Service is being deleted
            return Outcome([release_write(obj, now), *writes] if is_released else writes)
        attachments = attach_routes(view)
        servers = [server for _, own in attachments.gateways for server in own if server.is_served]
        outcome = self._sync_nginx(view, servers)
        return outcome._replace(writes=[*outcome.writes, *status_writes(view, attachments, now)])

    def _sync_nginx(self, view: View, servers: list[Server]) -> Outcome:
        """Configure and deploy nginx, and publish its address in each Ingress's status."""
        ingresses = [obj for obj in view.every(_KIND) if is_managed_ingress(obj.value)]
        if not ingresses and not servers and view.get(SECRET) is None:
            return Outcome()
        namespace = view.value(f"namespaces/{NAMESPACE}")
        if namespace is not None and namespace["metadata"].get("deletionTimestamp"):
            return Outcome()
        objects = nginx_objects()
        objects[SERVICE] = _marked(objects[SERVICE], is_unused=not ingresses)
        missing = [Write(name, value, NEW) for name, value in objects.items()
                   if view.get(name) is None]  # fmt: skip
        if namespace is None:
            return Outcome(missing[:1])  # create the namespace first
        hosts = hosts_of((obj.value for obj in ingresses), view.value, partial(slices_of, view))
        missing += _sync_deployment(view.get(DEPLOYMENT))
        files, warnings = self._files(view, hosts, servers)
        data = {name: base64.b64encode(text.encode()).decode() for name, text in files.items()}
        writes, events = [], []
        secret = view.get(SECRET)
        if secret is None or secret.value.get("data") != data:
            current = secret.value if secret is not None else {"metadata": {"annotations": ADDON}}
            value = {"type": "Opaque", **current, "data": data}
            writes.append(Write(SECRET, value, secret.revision if secret is not None else NEW))
            events += _rejection_events(hosts) + warnings
        if service := view.get(SERVICE):
            marked = _marked(service.value, is_unused=not ingresses)
            if marked != service.value:
                writes.append(Write(SERVICE, marked, service.revision))
        address = load_balancer_ip(view.value(SERVICE) or {"spec": {}})
        for ingress in ingresses if address else ():
            write = _status_write(ingress, address)
            if write is not None:
                writes.append(write)
                events.append(Event(ingress.key, "Sync", "Scheduled for sync"))
        return Outcome([*writes, *missing], None, events)

    def _files(
        self, view: View, hosts: list[IngressHost], servers: list[Server]
    ) -> tuple[dict[str, str], list[Event]]:
        """Return nginx's files, and warnings about certificates that the default one replaces."""
        warnings = []
        files = {"default.crt": self._fallback[0], "default.key": self._fallback[1]}
        hosts_with_certificate = []
        for number, host in enumerate(hosts):
            secret_data = (view.value(host.secret) or {}).get("data") or {} if host.secret else {}
            if secret_data.get("tls.crt") and secret_data.get("tls.key"):
                try:
                    pair = key_pair(secret_data["tls.crt"], secret_data["tls.key"])
                except ValueError as error:
                    message = f"Using the default certificate: {host.secret}: {error}"
                    keys = sorted({host.secret, *(route.ingress for route in host.routes)})
                    warnings += [Event(key, "InvalidCertificate", message, True) for key in keys]
                    continue
                hosts_with_certificate.append(host.name)
                files[f"{number}.crt"], files[f"{number}.key"] = pair
        files.update(filter(None, (target.options.password_file for target in backends_of(hosts))))
        gateways, certificates = gateway_files(servers)
        files |= {
            **certificates,
            "nginx.conf": configuration(hosts, hosts_with_certificate, gateways),
        }
        return files, warnings


def _marked(service: Json, *, is_unused: bool) -> JsonDict:
    """Return nginx's Service with or without the annotation UNUSED."""
    annotations = {**annotations_of(service), **ADDON, UNUSED: "true"}
    if not is_unused:
        del annotations[UNUSED]
    return {**service, "metadata": {**service["metadata"], "annotations": annotations}}


def _sync_deployment(current: Object | None) -> list[Write]:
    """Update nginx's Deployment if it was not made from the desired template.

    User edits last until that template changes. The replica count is always kept.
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
