"""Every download accepts a company's CA as curl does, and refuses an unknown one."""

import http.server
import os
import re
import ssl
import threading

import pytest

from labkit.base.errors import LabkitError
from labkit.base.network import trust
from labkit.base.network.download import download
from labkit.commands.kubectl import manifests
from labkit.host.engine.process.package_access import machine_certificates
from labkit.host.image.builder import build_state
from labkit.host.offline.package_index import fetcher
from tests.unit.host.image.test_registry_settings import Authority

CLIENTS = {
    "tools": lambda url, folder: download(url, folder / "file", 10, print),
    "kubectl -f": lambda url, _: list(manifests._read_sources(None, url)),
    "ADD": build_state.download,
    "index": lambda url, _: fetcher.Fetcher().read(url),
}


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Length: 2\r\n\r\nok")


@pytest.fixture
def url(tmp_path):
    """A server whose CA has no keyUsage, for which Python 3.13 refuses it by default."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*Authority(tmp_path).issue("server"))
    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        yield f"https://127.0.0.1:{server.server_port}/"
        server.shutdown()


@pytest.mark.parametrize("client", CLIENTS)
@pytest.mark.parametrize("place", ["variable", "system"])
def test_a_ca_counts_once_the_machine_trusts_it(url, tmp_path, monkeypatch, client, place):
    monkeypatch.setenv("no_proxy", "*")
    monkeypatch.setenv("SSL_CERT_FILE", os.devnull)
    monkeypatch.setattr(trust, "_SYSTEM_BUNDLES", ())
    monkeypatch.setattr(fetcher, "_context", fetcher._context.__wrapped__)
    with pytest.raises(LabkitError, match="certificate verify failed"):
        CLIENTS[client](url, tmp_path)
    if place == "variable":
        monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "ca.crt"))
    else:
        monkeypatch.setattr(trust, "_SYSTEM_BUNDLES", (tmp_path / "absent", tmp_path / "ca.crt"))
    CLIENTS[client](url, tmp_path)
    assert (tmp_path / "ca.crt").read_bytes() in machine_certificates()
    with pytest.raises(LabkitError, match="mismatch"):
        CLIENTS[client](url.replace("127.0.0.1", "localhost"), tmp_path)


def test_no_other_module_verifies_with_pythons_defaults(pytestconfig):
    users = []
    for path in (pytestconfig.rootpath / "labkit").rglob("*.py"):
        text = path.read_text()
        has_default = "create_default_context(" in text and not re.search(
            "CERT_NONE|CLIENT_AUTH", text
        )
        if (has_default or "urlopen(" in text) and "sample-apps" not in path.parts:
            users.append(path.name)
    assert users == ["trust.py"]
