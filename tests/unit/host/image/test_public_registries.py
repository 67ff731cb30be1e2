"""The behaviour of public registries, imitated on loopback: redirects, refusals and outages."""

import asyncio
import gzip
import re
import socket
from dataclasses import replace

import pytest
import pytest_asyncio
from aiohttp import web

from labkit.base.errors import Forbidden, LabkitError, Unavailable
from labkit.host.image.registry import availability, endpoints
from labkit.host.image.registry.options import RegistryOptions
from labkit.host.image.registry.pull_options import PullOptions
from labkit.host.image.registry.push import push
from labkit.host.image.tar.entry import TarEntry
from labkit.host.offline.pull import pull
from tests.unit.host.image.fake_registry import FakeRegistry, serve
from tests.unit.host.image.trees import members

pytestmark = pytest.mark.long

QUICK = RegistryOptions(pause_seconds=0.001, attempts=1, mirrors=())
SIGNATURE = "name=layer%3Bone&credential=a%2Fb&until=10%3A00&signature=c%2Bd%3D"


class Hub(FakeRegistry):
    """A registry with tokens and signed redirects, which answers `status` at `failing_path`."""

    failing_path = ""
    status = 429
    is_hanging = False
    answer = None
    """A function that may answer a request in the registry's place."""
    compress = None
    """A function that encodes every document, whatever the client accepts."""

    def application(self):
        @web.middleware
        async def intercept(request, handler):
            if self.is_hanging:
                await asyncio.Event().wait()
            if self.answer and (response := self.answer(request)) is not None:
                await request.read()
                return response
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
    registry.put_image("latest", members((TarEntry("f"), b"1")))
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
async def test_a_busy_registry_gives_no_stand_in_but_keeps_a_real_image(store, hub, status, reason):
    hub.failing_path, hub.status = "/latest", status
    with pytest.raises(Unavailable, match=f"{reason}.*try again later"):
        await pull_output(store, "hello-world", platform="")
    assert store.find_id("hello-world") is None
    hub.failing_path = ""
    await pull_output(store, "hello-world")
    hub.failing_path = "/latest"
    assert "keeping the image" in await pull_output(store, "hello-world", platform="")


async def test_the_next_pull_replaces_a_stand_in_but_never_the_reverse(store, hub):
    hub.failing_path, hub.status = "/v2/", 403
    assert "filter" in await pull_output(store, "hello-world", platform="")
    assert store.get("hello-world").origin == "stand-in"
    hub.failing_path = ""
    await pull_output(store, "hello-world")
    assert store.get("hello-world").origin == "docker.io"
    hub.failing_path = "/v2/"
    assert "keeping the image" in await pull_output(store, "hello-world", platform="")
    assert store.get("hello-world").origin == "docker.io"


async def test_a_silent_registry_gives_no_stand_in_and_is_asked_again(store, hub):
    hub.is_hanging = True
    with pytest.raises(Unavailable, match=r"did not answer in time.*LABKIT_OFFLINE=images"):
        await pull_output(store, "hello-world", replace(QUICK, connect_seconds=0.05), "")
    assert store.find_id("hello-world") is None
    hub.is_hanging = False
    assert "Stand-in" not in await pull_output(store, "hello-world")


def refusal(status, code, message, **fields):
    errors = [{"code": code, "message": message, **fields}]
    return web.json_response({"errors": errors}, status=status)


def harbor(request):
    """Accept every write without a cookie, and set one, as Harbor's CSRF middleware does."""
    if request.method in ("GET", "HEAD"):
        return None
    if request.cookies:
        return refusal(403, "FORBIDDEN", "CSRF token invalid")
    headers = {"Set-Cookie": "sid=1; Path=/", "Location": "/v2/team/app/blobs/uploads/1"}
    return web.Response(status=201 if request.method == "PUT" else 202, headers=headers)


async def push_output(store, hub, monkeypatch):
    await pull_output(store, "team/app")
    # aiohttp never keeps the cookies of an IP address.
    monkeypatch.setattr(endpoints, "_HUB", endpoints._HUB.replace("127.0.0.1", "localhost"))
    monkeypatch.setenv("no_proxy", "localhost")
    hub.blobs.clear()
    return [line.get("status") async for line in push(store, "team/app:latest", options=QUICK)]


async def test_a_session_cookie_is_not_sent_back(store, hub, monkeypatch):
    hub.answer = harbor
    assert "Pushed" in await push_output(store, hub, monkeypatch)


@pytest.mark.parametrize("path", ["/uploads/", "/uploads/1", "/manifests/latest"])
@pytest.mark.parametrize(
    ("status", "code", "message", "expected"),
    [
        (403, "DENIED", "the quota is used up", "^denied: the quota is used up$"),
        (403, "DENIED", None, "^denied: requested access to the resource is denied$"),
        (404, "NOT_FOUND", "no project team", "answered 404 NOT_FOUND no project team$"),
        (412, "PRECONDITION", "the tag\nis immutable", "412 PRECONDITION the tag is immutable$"),
        (503, "UNAVAILABLE", "read-only mode", "status: 503 UNAVAILABLE read-only mode$"),
    ],
)
async def test_a_refused_push_gives_the_registrys_reason(
    store, hub, monkeypatch, path, status, code, message, expected
):
    def answer(request):
        if request.method in ("POST", "PUT") and request.path.endswith(path):
            return refusal(status, code, message)
        return harbor(request)

    hub.answer = answer
    with pytest.raises(LabkitError) as caught:
        await push_output(store, hub, monkeypatch)
    assert re.search(expected, caught.value.message)


@pytest.mark.parametrize(
    ("path", "response", "expected"),
    [
        (
            "/latest",
            lambda: refusal(403, "DENIED", "policy", detail="unsigned"),
            "policy: unsigned",
        ),
        ("/token", lambda: web.json_response({"details": "locked out"}, status=401), "locked out"),
        ("/latest", lambda: web.Response(text="use the VPN", status=403), "use the VPN"),
    ],
)
async def test_a_refused_pull_gives_the_servers_reason(store, hub, path, response, expected):
    hub.answer = lambda request: response() if request.path.endswith(path) else None
    with pytest.raises(LabkitError, match=expected):
        await pull_output(store, "team/app", replace(QUICK, username="ali", password="sesame"))


@pytest.mark.parametrize("fault", ["refused", "loop", "missing"])
async def test_a_failed_redirect_names_its_server_without_the_signature(store, hub, fault):
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        server = endpoints._HUB.removeprefix("http://")
        if fault == "refused":
            server = f"127.0.0.1:{closed.getsockname()[1]}"

        def answer(request):
            if "/blobs/" in request.path or (fault == "loop" and request.path == "/signed"):
                location = f"http://{server}/signed?{SIGNATURE}"
                return web.Response(status=307, headers={"Location": location})
            return None

        hub.answer = answer
        with pytest.raises(LabkitError, match=server) as caught:
            await pull_output(store, "team/app")
    assert "redirect" in caught.value.message.lower()
    assert "signature" not in caught.value.message
