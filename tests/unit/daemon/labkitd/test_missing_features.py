"""While a lab loads the modules of its own kernel, only the requests that depend on them wait."""

import asyncio
from types import SimpleNamespace

import pytest
from aiohttp import web
from aiohttp.test_utils import TestClient, TestServer

from labkit.daemon.labkitd import missing_features


class SlowPlumbing:
    """The network of a kernel that loads its modules until the test lets it finish."""

    def __init__(self):
        self.rules_error = "no such family"
        self.is_loading, self.may_finish = asyncio.Event(), asyncio.Event()

    async def retry_rules(self):
        self.is_loading.set()
        await self.may_finish.wait()
        self.rules_error = ""
        return True


@pytest.mark.parametrize(
    ("method", "path"), [("POST", "/v1.50/networks/create"), ("GET", "/v1/status")]
)
async def test_a_container_can_be_inspected_while_the_modules_load(method, path, monkeypatch):
    monkeypatch.setattr(missing_features, "inside", lambda: "no namespaces")
    monkeypatch.setattr(missing_features, "lacks_modules", lambda: False)
    plumbing = SlowPlumbing()
    way_out = SimpleNamespace(reconnect=lambda: asyncio.sleep(0))
    engine = SimpleNamespace(plumbing=plumbing, way_out=way_out)
    features = missing_features.MissingFeatures(engine, lambda: None)

    async def report_rules(_):
        return web.json_response({"has_rules": not plumbing.rules_error})

    app = web.Application()
    app.router.add_route("*", "/{path:.*}", report_rules)
    features.attach(app)
    async with TestClient(TestServer(app)) as client:
        dependent = asyncio.ensure_future(client.request(method, path))
        try:
            async with asyncio.timeout(10):
                await plumbing.is_loading.wait()
                inspection = await client.get("/v1.50/containers/hello/json")
                execution = await client.post("/v1.50/containers/hello/exec")
            assert await inspection.json() == await execution.json() == {"has_rules": False}
        finally:
            plumbing.may_finish.set()
            features.close()
        assert await (await dependent).json() == {"has_rules": True}
