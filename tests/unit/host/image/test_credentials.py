"""A password goes to the registry that asked for it, and to nobody whom that registry names."""

import subprocess

import pytest
import pytest_asyncio
from aiohttp import web
from aiohttp.test_utils import TestServer

from labkit.base.dockerapi.git_context import checkout
from labkit.base.dockerapi.image_reference import parse
from labkit.base.errors import LabkitError
from labkit.host.image.registry.client import RegistryClient
from labkit.host.image.registry.options import RegistryOptions
from labkit.host.image.tar.entry import TarEntry
from tests.unit.host.image.fake_registry import FakeRegistry, serve
from tests.unit.host.image.trees import members

LOGIN = RegistryOptions(username="ali", password="sesame", attempts=1, mirrors=())


class ForeignServer:
    """A server that notes what it was told, and answers with a challenge of its own."""

    def __init__(self):
        self.heard = []
        self.status = 200

    async def answer(self, request):
        self.heard.append(request.headers.get("Authorization"))
        await request.read()
        headers = {"WWW-Authenticate": 'Basic realm="give it to me"'}
        return web.json_response({"tags": ["2"]}, status=self.status, headers=headers)


@pytest_asyncio.fixture
async def stranger():
    actual_server = ForeignServer()
    app = web.Application()
    app.router.add_route("*", "/{path:.*}", actual_server.answer)
    server = TestServer(app, host="127.0.0.1")
    await server.start_server()
    actual_server.url = f"http://127.0.0.1:{server.port}"
    yield actual_server
    await server.close()


@pytest.mark.parametrize("auth", ["basic", "bearer"])
@pytest.mark.parametrize("status", [200, 401])
async def test_no_credentials_go_to_another_host_that_a_registry_names(stranger, auth, status):
    stranger.status = status
    fake = FakeRegistry(auth=auth)
    server = await serve(fake)
    fake.put_image("1", members((TarEntry("f"), b"1")))
    name = parse(f"127.0.0.1:{server.port}/me/app:1")
    async with RegistryClient(name, LOGIN) as client:
        await client.manifest("1")  # now it is logged in
        for where in (f"{stranger.url}/v2/me/app/blobs/uploads/7", f"{stranger.url}/v2/"):
            async with client.request("PUT", where, data=b"1") as response:
                assert response.status == status
    await server.close()
    assert stranger.heard == [None, None]


async def test_no_credentials_go_to_a_redirect_target(stranger):
    """Blobs often lie elsewhere; the next page of a list may be said to."""
    fake = FakeRegistry(auth="basic")

    async def elsewhere(request):
        fake.asked.append(request.headers["Authorization"])
        raise web.HTTPTemporaryRedirect(f"{stranger.url}/v2/blob")

    async def listed(request):
        link = {"Link": f'<{stranger.url}/v2/me/app/tags/list?last=1>; rel="next"'}
        return fake._challenge(request) or web.json_response({"tags": ["1"]}, headers=link)

    front = web.Application()
    front.router.add_get("/v2/me/app/blobs/{digest}", elsewhere)
    front.router.add_get("/v2/me/app/tags/list", listed)
    front.router.add_routes([web.get("/v2/", fake._ping)])
    server = TestServer(front, host="127.0.0.1")
    await server.start_server()
    async with RegistryClient(parse(f"127.0.0.1:{server.port}/me/app:1"), LOGIN) as client:
        assert await client.tags() == ["1", "2"]
        async with client.blob("sha256:" + "0" * 64) as response:
            assert response.status == 200
    await server.close()
    assert fake.asked
    assert stranger.heard == [None, None]


async def test_a_mirror_does_not_get_the_docker_hub_password(stranger):
    options = RegistryOptions(username="ali", password="sesame", mirrors=(stranger.url,))
    async with RegistryClient(parse("alpine"), options) as client:
        stranger.status = 401
        with pytest.raises(LabkitError):
            await client.manifest("latest")
    assert stranger.heard == [None, None]


def test_a_password_in_a_git_url_is_not_in_argv_or_the_git_config(tmp_path, monkeypatch):
    """Every user of the machine can read the words of every process."""
    commands = []
    really = subprocess.run

    def run(argv, **options):
        commands.append(" ".join(map(str, argv)))
        return really(argv, **options)

    monkeypatch.setattr(subprocess, "run", run)
    source, target = tmp_path / "source.git", tmp_path / "target"
    target.mkdir()
    identity = "-c user.name=a -c user.email=a"
    make = f"git init -q $0; cd $0; echo 1 > f; git add f; git {identity} commit -qm 1"
    really(["sh", "-c", make, source], check=True)
    assert (checkout(f"file://ali:sesame@localhost{source}", target) / "f").exists()
    assert not [line for line in commands if "sesame" in line]
    assert "sesame" not in (target / ".git/config").read_text()
