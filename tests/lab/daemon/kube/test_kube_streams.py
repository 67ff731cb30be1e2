"""Logs, exec, attach and port-forward as every installed kubectl asks for them.

The pod's processes are local ones here: what is tested lies between kubectl and the kubelet.
"""

import asyncio
import os
import shutil
import subprocess
import threading
from pathlib import Path

import pytest
from aiohttp import web

from labkit.base.errors import Unavailable
from labkit.cluster.control.executor import Logs
from labkit.daemon.kube.apiserver.cluster import Cluster
from labkit.daemon.kube.apiserver.credentials import ADMIN, Credentials, kubeconfig
from labkit.daemon.kube.apiserver.server import KubeApi
from tests.support.memory_store import MemoryStore

KUBECTL = shutil.which("kubectl")
pytestmark = pytest.mark.skipif(KUBECTL is None, reason="needs kubectl")
EVERY = [
    KUBECTL,
    *sorted(map(str, Path(os.path.realpath(KUBECTL or "/")).parent.glob("kubectl.1.*"))),
]


class Process:
    """A command on this machine as a PodStream."""

    @classmethod
    async def start(cls, command):
        self = cls()
        pipe = asyncio.subprocess.PIPE
        self.process = await asyncio.create_subprocess_exec(
            *command, stdin=pipe, stdout=pipe, stderr=pipe
        )
        self.news = asyncio.Queue(8)
        self.tasks = [
            asyncio.create_task(self.follow(1, self.process.stdout)),
            asyncio.create_task(self.follow(2, self.process.stderr)),
        ]
        return self

    exit_code = None

    async def follow(self, channel, pipe):
        while data := await pipe.read(1 << 16):
            await self.news.put((channel, data))
        await self.news.put(None)

    async def read(self):
        while (event := await self.news.get()) is None:
            self.ended = getattr(self, "ended", 0) + 1
            if self.ended == 2:
                self.exit_code = await self.process.wait()
                return None
        return event

    async def write(self, data):
        if data:
            self.process.stdin.write(data)
            await self.process.stdin.drain()
        else:
            self.process.stdin.close()

    async def resize(self, rows, columns):
        pass

    async def close(self):
        for task in self.tasks:
            task.cancel()
        if self.process.returncode is None:
            self.process.kill()
            await self.process.wait()


class Port:
    def __init__(self, reader, writer):
        self.reader, self.writer = reader, writer

    async def read(self):
        data = await self.reader.read(1 << 16)
        return (1, data) if data else None

    async def write(self, data):
        if data:
            self.writer.write(data)
            await self.writer.drain()
        else:
            self.writer.write_eof()

    async def close(self):
        self.writer.close()


class Here:
    """Reaches pods on this machine; port 80 of a pod is the server that the test has started."""

    page = 0

    async def open(self, pod, request):
        if isinstance(request, Logs):
            return await Process.start(["printf", "one\ntwo\n"])
        if request.what == "port":
            if request.port != 80:
                raise Unavailable("connection refused")
            return Port(*await asyncio.open_connection("127.0.0.1", self.page))
        return await Process.start(request.command or ["cat"])


async def serve_page(reader, writer):
    await reader.readline()
    writer.write(b"HTTP/1.0 200 OK\r\n\r\nthe page")
    writer.close()


@pytest.fixture(scope="module")
def environment(tmp_path_factory):
    folder, loop = tmp_path_factory.mktemp("api"), asyncio.new_event_loop()
    thread = threading.Thread(target=loop.run_forever)
    thread.start()

    async def start():
        cluster = await Cluster.open(MemoryStore())
        pod = {
            "metadata": {"name": "web"},
            "spec": {"nodeName": "here", "containers": [{"name": "c", "image": "busybox"}]},
            "status": {"containerStatuses": [{"name": "c", "state": {"running": {}}}]},
        }
        created = await cluster.create("pods", pod)
        status = {**pod["status"], "phase": "Running"}
        await cluster.wait_committed(
            cluster.registry.put("pods/default/web", {**created, "status": status})
        )
        reach = Here()
        pages = await asyncio.start_server(serve_page, "127.0.0.1", 0)
        reach.page = pages.sockets[0].getsockname()[1]
        credentials = Credentials(folder)
        runner = web.AppRunner(KubeApi(cluster, reach).app())
        await runner.setup()
        site = web.TCPSite(runner, "127.0.0.1", 0, ssl_context=credentials.server())
        await site.start()
        port = runner.addresses[0][1]
        text = kubeconfig(
            f"https://127.0.0.1:{port}",
            credentials.authority.certificate,
            credentials.issue(ADMIN),
        )
        (folder / "config").write_text(text)
        return runner, pages

    def do(work):
        return asyncio.run_coroutine_threadsafe(work, loop).result(30)

    runner, pages = do(start())
    yield {"KUBECONFIG": str(folder / "config"), "HOME": str(folder), "PATH": os.environ["PATH"]}
    pages.close()
    do(runner.cleanup())
    loop.call_soon_threadsafe(loop.stop)
    thread.join()
    loop.close()


@pytest.fixture(params=EVERY, ids=lambda program: Path(program or "none").name)
def kubectl(request, environment):
    def run(*args, stdin=b""):
        result = subprocess.run(
            [request.param, *args], env=environment, input=stdin, capture_output=True, timeout=30
        )
        return result.returncode, result.stdout, result.stderr

    return run


def test_exec_passes_input_and_returns_the_exit_status(kubectl):
    much = os.urandom(300_000)
    assert kubectl("exec", "-i", "web", "--", "cat", stdin=much) == (0, much, b"")
    code, output, reason = kubectl(
        "exec", "web", "--", "sh", "-c", "echo out; echo err >&2; exit 7"
    )
    assert (code, output) == (7, b"out\n")
    assert reason == b"err\ncommand terminated with exit code 7\n"


def test_logs_returns_output_and_attach_forwards_stdin(kubectl):
    assert kubectl("logs", "web") == (0, b"one\ntwo\n", b"")
    assert kubectl("attach", "-i", "web", stdin=b"hello")[:2] == (0, b"hello")


def test_a_port_is_forwarded(environment, kubectl, request):
    program = request.node.callspec.params["kubectl"]
    with subprocess.Popen(
        [program, "port-forward", "web", ":80"], env=environment, stdout=subprocess.PIPE, text=True
    ) as forwarding:
        try:
            address = forwarding.stdout.readline().split()[2]
            for _ in range(3):
                result = subprocess.run(
                    ["curl", "-s", "--http1.0", f"http://{address}"],
                    capture_output=True,
                    timeout=60,
                    check=True,
                )
                assert result.stdout == b"the page"
        finally:
            forwarding.terminate()


def test_the_api_passes_requests_on_to_a_pod(environment):
    path = "/api/v1/namespaces/default/pods/web:80/proxy/"
    result = subprocess.run(
        [KUBECTL, "get", "--raw", path], env=environment, capture_output=True, timeout=30
    )
    assert (result.returncode, result.stdout) == (0, b"the page")
