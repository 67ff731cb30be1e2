"""The secret base URL holds however the user logs in, and only the token reveals it."""

from types import SimpleNamespace

import pytest
from tornado import httpclient, httpserver, netutil, web
from traitlets.config import Config

from labkit.jupyter.server.secret_path import choose_secret_path, hide_secret_path


def server_with(tmp_path, **settings):
    config = Config(IdentityProvider=settings)
    server = SimpleNamespace(config=config, runtime_dir=tmp_path, base_url="/")
    choose_secret_path(server)
    return server


@pytest.mark.parametrize("setting", ["token", "hashed_password"])
def test_a_login_of_the_users_own_keeps_the_path_secret(setting, tmp_path, monkeypatch):
    monkeypatch.setenv("JUPYTER_TOKEN", "made-up")
    assert server_with(tmp_path, **{setting: "made-up"}).base_url.startswith("/labkit-")


def test_a_chosen_address_stays(tmp_path):
    assert server_with(tmp_path, base_url="/").base_url == "/"


@pytest.mark.parametrize(
    ("token", "query", "status"),
    [("made-up", "?token=made-up", 307), ("made-up", "?token=", 403), ("", "?token=", 403)],
)
async def test_only_a_token_leads_into_it(token, query, status, tmp_path):
    server, login = server_with(tmp_path), SimpleNamespace(token=token, auth_enabled=True)
    server.web_app = web.Application(base_url=server.base_url, identity_provider=login)
    hide_secret_path(server)
    [listener] = netutil.bind_sockets(0, "127.0.0.1")
    http = httpserver.HTTPServer(server.web_app)
    http.add_socket(listener)
    response = await httpclient.AsyncHTTPClient().fetch(
        f"http://127.0.0.1:{listener.getsockname()[1]}/lab{query}",
        follow_redirects=False,
        raise_error=False,
    )
    http.stop()
    await http.close_all_connections()
    assert response.code == status
    assert (server.base_url in f"{response.headers}{response.body}") == (status == 307)
