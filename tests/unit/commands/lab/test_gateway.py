"""`labkit kube gateway` returns only when kubectl can find every kind that it installed."""

from __future__ import annotations

import pytest

from labkit.base.errors import CommandError
from labkit.base.kubeapi.gateway_api import CONTROLLER_NAME
from labkit.client.selection import Selection
from labkit.commands.lab import gateway
from tests.support.fake_lab import FakeLab

ACCEPTED = {
    "spec": {"controllerName": CONTROLLER_NAME},
    "status": {"conditions": [{"type": "Accepted", "status": "True"}]},
}

pytestmark = pytest.mark.long


class SlowDiscovery(FakeLab):
    """An API server that accepts the class at once, and lists HTTPRoute only after some reads."""

    def __init__(self):
        super().__init__({"(GET|PATCH) .*/customresourcedefinitions/.+": {}})
        self.on("GET", ".*/gatewayclasses/.+", ACCEPTED)
        self.on("GET", "/apis/[^/]+/[^/]+", self._discover)
        self.reads_left = 6
        self.kinds = ["GatewayClass", "Gateway", "ReferenceGrant"]

    def _discover(self, _request):
        self.reads_left -= 1
        if self.reads_left == 0:
            self.kinds.append("HTTPRoute")
        return {"resources": [{"kind": kind} for kind in self.kinds]}


@pytest.fixture
def server(monkeypatch):
    server = SlowDiscovery()
    monkeypatch.setattr(gateway, "read_context", lambda paths, config: None)
    monkeypatch.setattr(gateway, "KubeApi", lambda context: server.kube_client())
    return server


def test_enable_waits_for_a_kind_that_is_published_late(server):
    assert gateway.enable("kubeconfig", selection=Selection.from_environment()) == []
    assert "HTTPRoute" in server.kinds


def test_a_kind_that_is_never_published_is_named(server, monkeypatch):
    server.reads_left = -1
    monkeypatch.setattr(gateway, "_TIMEOUT_S", 1.0)
    with pytest.raises(CommandError, match="does not serve the kind HTTPRoute"):
        gateway.enable("kubeconfig", selection=Selection.from_environment())
