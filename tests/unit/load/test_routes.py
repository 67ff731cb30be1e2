"""The Service to which an Ingress sends a run's requests."""

import pytest

from labkit.base.errors import Conflict
from labkit.load.names import parse_name
from labkit.load.routes import entry_of, routes_of_ingress


def path(value, kind, service):
    return {"path": value, "pathType": kind, "backend": {"service": {"name": service}}}


PATHS = [
    path("/", "Prefix", "site"),
    path("/api(/|$)(.*)", "ImplementationSpecific", "api"),
    path("/api/ping", "Exact", "ping"),
]
INGRESS = {
    "metadata": {"name": "shop"},
    "spec": {"rules": [{"host": "shop.test", "http": {"paths": PATHS}}]},
}


@pytest.mark.parametrize(
    ("request_path", "service"), [("/apis", "site"), ("/api/x?a=1", "api"), ("/api/ping", "ping")]
)
def test_the_longest_path_wins(request_path, service):
    entry = entry_of(routes_of_ingress(INGRESS), request_path, "")
    assert (entry.service, entry.hostname) == (service, "shop.test")


def test_another_host_needs_a_default_backend():
    with pytest.raises(Conflict) as refused:
        entry_of(routes_of_ingress(INGRESS), "/", "other.test", "ingress")
    assert refused.value.hint.endswith("kubectl describe ingress shop")
    spec = {**INGRESS["spec"], "defaultBackend": {"service": {"name": "rest"}}}
    routes = routes_of_ingress({**INGRESS, "spec": spec})
    assert [entry_of(routes, "/", host).service for host in ("other.test", "")] == ["rest", "site"]


@pytest.mark.parametrize("word", ["ing", "ingress", "Ingresses.v1.networking.k8s.io"])
def test_it_is_named_as_in_kubectl(word):
    assert parse_name(f"{word}/shop").kind == "ingress"
