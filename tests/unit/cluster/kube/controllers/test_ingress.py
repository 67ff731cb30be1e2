"""What the Ingress controller deploys and reports.

It follows kubernetes.io/docs/concepts/services-networking/ingress and ingress-nginx's "TLS/HTTPS"
and "Basic Authentication" guides.
"""

import base64
from datetime import UTC, datetime

import pytest

from labkit.cluster.kube.controllers.ingress import IngressController
from labkit.cluster.kube.controllers.load_balancer import LoadBalancerController, load_balancer_ip
from labkit.cluster.kube.ingress.manifests import DEPLOYMENT, NAMESPACE, SECRET, SERVICE
from labkit.daemon.http.certificates import Authority
from tests.unit.cluster.kube.controllers.kit import Store

SHOP = "ingresses.networking.k8s.io/default/shop"
BACKEND = "backend: {service: {name: web, port: {number: 80}}}"
RULES = f"rules: [{{host: shop.test, http: {{paths: [{{path: /, pathType: Prefix, {BACKEND}}}]}}}}]"
TLS = "tls: [{hosts: [shop.test], secretName: tls}]"


@pytest.fixture
def store():
    store = Store(IngressController("CERTIFICATE", "KEY"), LoadBalancerController())
    store.create("services/default/web", "spec: {ports: [{port: 80}]}")
    return store


def expose(store, fields="", **options):
    annotations = {
        f"nginx.ingress.kubernetes.io/{name.replace('_', '-')}": value
        for name, value in options.items()
    }
    spec = f"ingressClassName: nginx, {RULES}, {fields}"
    store.create(SHOP, f"metadata: {{annotations: {annotations}}}, spec: {{{spec}}}")


def create_secret(store, name, contents):
    data = {key: base64.b64encode(value).decode() for key, value in contents.items()}
    store.create(f"secrets/default/{name}", f"data: {data}")


def files(store):
    return {name: base64.b64decode(data) for name, data in store[SECRET]["data"].items()}


def test_nginx_starts_with_the_first_ingress_which_gets_its_address(store):
    assert DEPLOYMENT not in store
    expose(store)
    assert DEPLOYMENT in store
    address = load_balancer_ip(store[SERVICE])
    assert store[SHOP]["status"] == {"loadBalancer": {"ingress": [{"ip": address}]}}
    assert store.messages("Sync") == ["Scheduled for sync"]


def test_the_host_of_the_last_ingress_is_no_longer_served_after_its_deletion(store):
    expose(store)
    assert b"shop.test" in files(store)["nginx.conf"]
    store.delete(SHOP)
    assert b"shop.test" not in files(store)["nginx.conf"]


def test_nothing_is_recreated_in_a_terminating_namespace(store):
    expose(store)
    store.delete(f"namespaces/{NAMESPACE}", "Foreground")
    store.delete(DEPLOYMENT)
    assert DEPLOYMENT not in store


def test_a_host_gets_its_certificate_once_the_secret_exists(store):
    expose(store, TLS)
    authority = Authority.create("shop.test", datetime.now(UTC))
    certificate, key = authority.certificate, authority.key
    create_secret(store, "tls", {"tls.crt": certificate, "tls.key": key})
    names = {contents: name for name, contents in files(store).items()}
    config = files(store)["nginx.conf"].decode()
    assert f"ssl_certificate /etc/ingress/{names[certificate]}" in config
    assert f"ssl_certificate_key /etc/ingress/{names[key]}" in config


def test_an_invalid_certificate_falls_back_to_the_default_with_a_warning(store):
    create_secret(store, "tls", {"tls.crt": b"nonsense", "tls.key": b"nonsense"})
    expose(store, TLS)
    assert b"nonsense" not in files(store).values()
    assert SHOP in [event.about for event in store.events if event.reason == "InvalidCertificate"]


def test_basic_authentication_is_rejected_until_its_secret_exists(store):
    expose(store, auth_type="basic", auth_secret="users")
    assert "users" in store.messages("Rejected")[0]
    create_secret(store, "users", {"auth": b"ann:hash"})
    assert b"ann:hash" in files(store).values()
