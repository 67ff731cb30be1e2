"""In a real browser, a page on another port of JupyterLab's host gets no login cookie."""

import os
import re
import subprocess
import sys
import threading
import urllib.error
import urllib.request
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from labkit.base.polling import wait_until

pytestmark = pytest.mark.slow


class Echo(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(f"cookies: [{self.headers.get('Cookie', '')}]".encode())

    def log_message(self, *_):
        pass


@pytest.fixture
def page_port():
    with ThreadingHTTPServer(("127.0.0.1", 0), Echo) as server:
        threading.Thread(target=server.serve_forever).start()
        yield server.server_port
        server.shutdown()


@pytest.fixture
def login_url(tmp_path):
    """Start JupyterLab in a course copy without any setting, as the container image does."""
    pytest.importorskip("jupyterlab")
    environment = {**os.environ, "HOME": str(tmp_path), "JUPYTER_DATA_DIR": str(tmp_path / "data")}
    copy = [sys.executable, "-m", "labkit.cli", "course", "copy", tmp_path / "course"]
    subprocess.run(copy, env=environment, check=True)
    command = [sys.executable, "-m", "jupyterlab", "--allow-root", "--no-browser", "--port=0"]
    command += ["--ip=127.0.0.1", "--expose-app-in-browser", "--LabApp.news_url=None"]
    command += ["--LabApp.extension_manager=readonly"]
    command += ["--LabApp.check_for_updates_class=jupyterlab.NeverCheckForUpdate"]
    log, pattern = tmp_path / "log", re.compile(r"http://127\.0\.0\.1:\d+/\S*token=\w+")
    with (
        log.open("w") as file,
        subprocess.Popen(command, env=environment, cwd=tmp_path / "course", stderr=file) as server,
    ):
        try:
            assert wait_until(lambda: pattern.search(log.read_text()), 120), log.read_text()
            yield pattern.search(log.read_text())[0]
        finally:
            server.terminate()


START_DEBUGGER = """async () => {
    const kernel = await window.jupyterapp.serviceManager.kernels.startNew({name: 'python3'});
    await kernel.info;
    const request = {type: 'request', seq: 1, command: 'initialize', arguments: {adapterID: 'x'}};
    const reply = await kernel.requestDebug(request).done;
    let text = '';
    const code = 'import debugpy.server.api as a; print(a._adapter_process.args[1])';
    const future = kernel.requestExecute({code});
    future.onIOPub = message => text += message.content.text ?? '';
    await future.done;
    return [reply.content.success, text];
}"""


def test_no_other_port_gets_the_login_or_can_find_its_path(login_url, page_port, browser):
    origin, secret, token = re.match(r"(http://[^/]+)/([^/]+)/.*token=(\w+)", login_url).groups()
    page = browser.new_context().new_page()
    page.set_default_timeout(120_000)
    page.goto(f"{origin}/lab")  # a bookmark
    page.fill("input[name=token]", token)
    page.click("button")
    page.wait_for_function("() => window.jupyterapp?.restored.then(() => true)")
    has_started, adapter = page.evaluate(START_DEBUGGER)
    assert has_started
    assert "private_debugger" in adapter
    cookies = "; ".join(f"{c['name']}={c['value']}" for c in page.context.cookies())
    assert "username-" in cookies
    for path in ("/", "/lab", "/api/contents"):
        page.goto(f"http://127.0.0.1:{page_port}{path}")
        assert page.inner_text("body") == "cookies: []"
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    for path in ("/", "/login", "/api/contents", "/favicon.ico", "/?token=", "/labkit-0/"):
        with pytest.raises(urllib.error.HTTPError) as refusal:
            opener.open(urllib.request.Request(origin + path, headers={"Cookie": cookies}))
        with refusal.value as response:
            assert secret not in f"{response.url} {response.headers} {response.read()}"
    page.context.close()
