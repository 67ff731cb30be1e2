"""The WebSocket protocols of exec and logs, and the proxy subresources."""

import re

import pytest
from aiohttp import ClientPayloadError
from aiohttp.test_utils import TestClient, TestServer

from labkit.cluster.control.executor import Logs
from labkit.cluster.kube.apiserver.metrics import Usage
from labkit.daemon.kube.apiserver.cluster import Cluster
from labkit.daemon.kube.apiserver.server import KubeApi
from tests.support.memory_store import MemoryStore

POD = "/api/v1/namespaces/default/pods/proxy"
PAGE = b"""<a href="/a">/b</a><img src=c><a href='//far/'><script src=/e>"<a href=/f>"</script>"""


class FakePod:
    """A connector and its stream. The web server redirects to the requested path plus /next."""

    exit_code = 3

    async def open(self, pod, request):
        self.chunks = [b"log"] if isinstance(request, Logs) else [b"out"]
        return self

    async def write(self, data):
        self.chunks = [b"HTTP/1.0 302 Found\r\nLocation: %s/next\r\n\r\n" % data.split()[1]]
        if b"/page" in data:
            self.chunks = [PAGE, b"HTTP/1.0 200 OK\r\nContent-Type: text/html\r\n\r\n"]
        if b"/chunked" in data:
            end = b"" if b"cut" in data else b"0\r\n\r\n"
            head = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"
            self.chunks = [b"2\r\nok\r\n" + end, head]

    async def read(self):
        return (1, self.chunks.pop()) if self.chunks else None

    async def close(self):
        pass


@pytest.fixture
async def client():
    cluster = await Cluster.open(MemoryStore())
    await cluster.create("nodes", {"metadata": {"name": "n"}})
    spec = {"nodeName": "n", "containers": [{"name": "c", "image": "busybox"}]}
    pod = await cluster.create("pods", {"metadata": {"name": "proxy"}, "spec": spec})
    status = {"phase": "Running", "containerStatuses": [{"name": "c", "state": {"running": {}}}]}
    await cluster.wait_committed(
        cluster.registry.put("pods/default/proxy", {**pod, "status": status})
    )
    cluster.view.load = {
        "nodes/n": Usage(1000, 10, {"": (9, 8)}),
        "pods/default/proxy": Usage(1000, 10, {"c": (3, 4)}),
    }
    async with TestClient(TestServer(KubeApi(cluster, FakePod()).app())) as client:
        yield client


async def messages(client, path, protocol):
    async with client.ws_connect(path, protocols=[protocol]) as socket:
        assert socket.protocol == protocol
        return [message.data async for message in socket]


async def test_exec_speaks_the_protocols_before_v4(client):
    path = f"{POD}/exec?command=x&stdout=1"
    output, error = await messages(client, path, "channel.k8s.io")
    assert output == b"\x01out"
    assert error.startswith(b"\x03command terminated with non-zero exit code")
    assert (await messages(client, path, "base64.channel.k8s.io"))[0] == "1b3V0"


async def test_logs_are_served_over_binary_and_base64_websockets(client):
    assert await messages(client, f"{POD}/log", "binary.k8s.io") == [b"log"]
    assert await messages(client, f"{POD}/log", "base64.binary.k8s.io") == ["bG9n"]


@pytest.mark.parametrize(
    ("path", "status", "location"), [("?a=1", 301, "/?a=1"), ("/docs", 302, "/docs/next")]
)
async def test_redirects_lead_through_the_proxy(client, path, status, location):
    async with client.get(f"{POD}/proxy{path}", allow_redirects=False) as response:
        assert (response.status, response.headers["Location"]) == (status, f"{POD}/proxy{location}")


async def test_a_chunked_body_arrives_whole_or_as_an_error(client):
    async with client.get(f"{POD}/proxy/chunked") as response:
        assert await response.read() == b"ok"
    async with client.get(f"{POD}/proxy/chunked?cut") as response:
        with pytest.raises(ClientPayloadError):
            await response.read()


async def test_links_to_the_pod_lead_through_the_proxy(client):
    async with client.get(f"{POD}/proxy/page") as response:
        page = await response.text()
    assert page.replace(f"{POD}/proxy", "").encode() == PAGE
    assert re.findall(r"proxy(/\w)\b", page) == ["/a", "/e"]


async def test_a_node_serves_its_summary(client):
    async with client.get("/api/v1/nodes/n/proxy/stats/summary") as response:
        summary = await response.json()
    assert summary["node"]["cpu"]["usageNanoCores"] == 9
    assert summary["pods"][0]["containers"][0]["memory"]["workingSetBytes"] == 4
    async with client.get("/api/v1/nodes/n/proxy/configz") as response:
        assert response.status == 404
