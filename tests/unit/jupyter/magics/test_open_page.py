"""`%lab open`: a container's page never stands under the host name of JupyterLab's cookie."""

from __future__ import annotations

from types import SimpleNamespace
from urllib.parse import urlsplit

import pytest

from labkit.base.errors import CommandError
from labkit.client.selection import Selection
from labkit.jupyter.magics import open_port, terminal
from labkit.jupyter.magics.terminal import JupyterServer
from tests.support.fake_lab import FakeLab


@pytest.fixture
def opened(monkeypatch):
    """What the cell shows for a container of that name, published on port 8080."""

    def run(name, server=None, engine="unix:///nowhere", host_ip="0.0.0.0"):
        displayed = []
        record = {
            "Id": "1" * 64,
            "Name": f"/{name}",
            "Config": {},
            "NetworkSettings": {"Ports": {"80/tcp": [{"HostIp": host_ip, "HostPort": "8080"}]}},
        }

        client = FakeLab({f"/containers/{name}/json": record}).client(engine)
        notebook = SimpleNamespace(docker=lambda: client, selection=client.selection)
        monkeypatch.setattr(open_port, "_answers", lambda port: True)
        monkeypatch.setattr(open_port, "show", lambda text, html: displayed.append((text, html)))
        monkeypatch.setattr(terminal, "find_server", lambda: server)
        assert open_port.open_port(notebook, [name]) == 0
        return displayed[0]

    return run


@pytest.mark.parametrize("name", ["web", "My_App.1", "_", "localhost", "a" * 80])
def test_a_container_has_a_host_name_of_its_own(opened, name):
    text, html = opened(name)
    address = text.splitlines()[0]
    assert address in html
    url = urlsplit(address)
    # Jupyter's cookie has no Domain: browsers send it to the very host that set it.
    assert url.hostname not in ("localhost", "127.0.0.1", "::1")
    assert url.hostname.endswith(".localhost")
    assert all(0 < len(label) < 64 for label in url.hostname.split("."))
    assert url.port == 8080


@pytest.mark.parametrize(
    ("engine", "host_ip", "url"),
    [
        ("ssh://ann@engine.test:2222/run/docker.sock", "0.0.0.0", "http://engine.test:8080/"),
        ("tcp://192.0.2.7:2376", "192.0.2.7", "http://192.0.2.7:8080/"),
        ("tcp://[2001:db8::7]:2376", "::", "http://[2001:db8::7]:8080/"),
        ("tcp://127.0.0.1:2375", "127.0.0.1", "http://web.localhost:8080/"),
    ],
)
def test_the_url_names_the_machine_of_the_engine(opened, engine, host_ip, url):
    text, html = opened("web", engine=engine, host_ip=host_ip)
    assert text.splitlines()[0] == url
    assert url in html


def test_a_port_on_the_loopback_of_a_remote_engine_is_refused(opened):
    with pytest.raises(CommandError, match=r"runs on engine\.test, and does not publish"):
        opened("web", engine="ssh://engine.test", host_ip="127.0.0.1")


def test_a_remote_jupyter_serves_the_page_itself(opened, monkeypatch):
    monkeypatch.setattr(open_port.importlib.util, "find_spec", lambda name: object())
    server = JupyterServer("127.0.0.1", 8888, "/user/ann/", "t", is_public=True)
    text, _ = opened("web", server)
    assert text == "/user/ann/labkit/open/8080/\n"


def test_a_service_opens_at_its_node_port_under_a_host_name_of_its_own(monkeypatch):
    entrance = {"service": "default/shop", "protocol": "tcp", "port": 80, "balancer": False}
    entrance |= {"address": "127.0.0.1", "local_port": 31000, "service_port": 80}
    lab = FakeLab({"/v1/kube": {"state": "running", "entrances": [entrance]}})
    notebook = SimpleNamespace(lab=lab.lab_client, selection=Selection.from_environment())
    shown = []
    monkeypatch.setattr(open_port, "_answers", lambda port: True)
    monkeypatch.setattr(open_port, "show", lambda text, html: shown.append(text))
    monkeypatch.setattr(terminal, "find_server", lambda: None)
    open_port.open_port(notebook, ["service/shop"])
    assert shown == ["http://shop.localhost:31000/\n"]
    with pytest.raises(CommandError, match="bakery/shop has no port outside"):
        open_port.open_port(notebook, ["svc/bakery/shop"])
    entrance["protocol"] = "udp"
    with pytest.raises(CommandError, match="no HTTP port"):
        open_port.open_port(notebook, ["service/shop"])


@pytest.mark.parametrize("target", ["web", "service/web:80", "localhost:8080"])
def test_in_the_container_image_the_url_is_that_of_a_relay(opened, monkeypatch, target):
    monkeypatch.setattr(open_port, "relayed_port", {8080: 18003}.get)
    monkeypatch.setattr(open_port, "_forward_port", lambda *_: 8080)
    text, _ = opened(target, JupyterServer("127.0.0.1", 8888, "/", "t", is_public=True))
    assert text.startswith("http://localhost:18003/\n")
