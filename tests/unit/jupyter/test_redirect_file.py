"""The page that logs the browser in is where a snap can read it, and other users cannot."""

from jupyter_server.serverapp import ServerApp

from labkit.jupyter.server.redirect_file import move_redirect_file


def test_the_page_is_private_and_replaces_only_an_abandoned_one(tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("JUPYTER_RUNTIME_DIR", str(tmp_path / ".runtime"))
    mine = tmp_path / "labkit-login-mine.html"
    mine.touch()
    move_redirect_file(ServerApp(open_browser=False))
    assert list(tmp_path.glob("*.html")) == [mine]
    for _ in range(2):
        move_redirect_file(server := ServerApp(open_browser=True))
    [page] = set(tmp_path.glob("*.html")) - {mine}
    assert server.browser_open_file == str(page)
    assert page.stat().st_mode & 0o777 == 0o600
    server.remove_browser_open_files()
    assert list(tmp_path.glob("*.html")) == [mine]
