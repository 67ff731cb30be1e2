"""The behaviour of public registries, imitated on loopback: redirects, refusals and outages."""

import asyncio
import gzip
from dataclasses import replace

import pytest
import pytest_asyncio
from aiohttp import web

from labkit.base.errors import Forbidden, LabkitError
from labkit.host.image.registry import availability, endpoints
from labkit.host.image.registry.options import RegistryOptions
from labkit.host.image.tar.entry import Entry
from labkit.host.offline.pull import PullOptions, pull
from tests.unit.host.image.fake_registry import FakeRegistry, serve
from tests.unit.host.image.trees import members

QUICK = RegistryOptions(pause_seconds=0.001, attempts=1, mirrors=())
SIGNATURE = "name=layer%3Bone&credential=a%2Fb&until=10%3A00&signature=c%2Bd%3D"


class Hub(FakeRegistry):
    """A registry with tokens and signed redirects, which answers `status` at `failing_path`."""

    failing_path = ""
    status = 429
    is_hanging = False
    compress = None
    """A function that encodes every document, whatever the client accepts."""

    def application(self):
        @web.middleware
        async def intercept(request, handler):
            if self.is_hanging:
                await asyncio.Event().wait()
            if self.failing_path and request.path.endswith(self.failing_path):
                challenge = f'Bearer realm="http://{request.host}/token"'
                return web.Response(status=self.status, headers={"WWW-Authenticate": challenge})
            if "/blobs/" in request.path and request.raw_path.partition("?")[2] != SIGNATURE:
                location = f"{request.path}?{SIGNATURE}"
                return web.Response(status=307, headers={"Location": location})
            if "/blobs/" in request.path and "gzip" in request.headers["Accept-Encoding"]:
                body = gzip.compress(self.blobs[request.match_info["digest"]])
                return web.Response(body=body, headers={"Content-Encoding": "gzip"})
            response = await handler(request)
            if self.compress and not response.prepared:
                response.body = self.compress(response.body)
                response.headers["Content-Encoding"] = "gzip"
            return response

        app = super().application()
        app.middlewares.append(intercept)
        return app


@pytest_asyncio.fixture
async def hub(monkeypatch):
    registry = Hub(auth="bearer")
    registry.put_image("latest", members((Entry("f"), b"1")))
    server = await serve(registry)
    monkeypatch.setattr(endpoints, "_HUB", f"http://127.0.0.1:{server.port}")
    monkeypatch.setattr(availability, "has_route", lambda: True)
    monkeypatch.setattr(availability, "_last", availability._UNKNOWN)
    monkeypatch.setenv("no_proxy", "127.0.0.1")
    monkeypatch.delenv("LABKIT_OFFLINE", raising=False)
    yield registry
    await server.close()


async def pull_output(store, name, options=QUICK, platform="linux/amd64"):
    options = PullOptions(platform=platform, offline=False, registry=options)
    return "\n".join([line["status"] async for line in pull(store, name, options=options)])


async def test_a_signed_redirect_is_followed_byte_for_byte(store, hub):
    assert "Downloaded newer image" in await pull_output(store, "team/app")


async def test_compressed_tokens_and_manifests_are_read(store, hub):
    hub.compress = gzip.compress
    assert "Downloaded newer image" in await pull_output(store, "team/app")


@pytest.mark.parametrize(
    ("compress", "message"),
    [
        (bytes, "cannot decompress the token"),
        (lambda data: gzip.compress(data)[:-9], "cannot decompress the token"),
        (lambda _: gzip.compress(bytes(2 << 20)), "the token is larger than"),
    ],
)
async def test_a_damaged_or_huge_compressed_token_is_refused(store, hub, compress, message):
    hub.compress = compress
    with pytest.raises(LabkitError, match=message):
        await pull_output(store, "team/app")


@pytest.mark.parametrize("path", ["/v2/", "/token", "/latest"])
async def test_a_rate_limit_is_named_with_the_way_out(store, hub, path):
    hub.failing_path = path
    with pytest.raises(LabkitError, match=r"toomanyrequests.*docker login.*mirror"):
        await pull_output(store, "team/app")


@pytest.mark.parametrize(("path", "status"), [("/latest", 401), ("/token", 403)])
async def test_access_denied_suggests_that_the_repository_does_not_exist(store, hub, path, status):
    hub.failing_path, hub.status = path, status
    with pytest.raises(Forbidden, match="repository does not exist"):
        await pull_output(store, "ngnix")


@pytest.mark.parametrize(("status", "reason"), [(429, "rate limit"), (503, "503")])
async def test_the_next_pull_replaces_a_stand_in_but_never_the_reverse(store, hub, status, reason):
    hub.failing_path, hub.status = "/latest", status
    assert reason in await pull_output(store, "hello-world", platform="")
    assert store.get("hello-world").origin == "stand-in"
    hub.failing_path = ""
    await pull_output(store, "hello-world")
    assert store.get("hello-world").origin == "docker.io"
    hub.failing_path = "/latest"
    assert "keeping the image" in await pull_output(store, "hello-world", platform="")
    assert store.get("hello-world").origin == "docker.io"


async def test_a_timeout_is_named_and_waited_for_only_once(store, hub):
    hub.is_hanging = True
    output = await pull_output(store, "hello-world", replace(QUICK, connect_seconds=0.05), "")
    assert "did not answer in time" in output
    hub.is_hanging = False
    assert "did not answer in time" in await pull_output(store, "hello-world:linux", platform="")
    assert "Stand-in" not in await pull_output(store, "hello-world")
