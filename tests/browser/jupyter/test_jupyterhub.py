"""Three ordinary users work on chapter 09 at once under a real JupyterHub.

It needs `jupyterhub` on PATH, in an environment that any user may run and that has labkit's wheel,
jupyterhub-idle-culler and jupyter-server-proxy, and `configurable-http-proxy`. It creates and
removes Unix users.
"""

from __future__ import annotations

import json
import os
import pwd
import re
import secrets
import shutil
import socket
import subprocess
import tempfile
import time
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from labkit.base.lab.paths import LabPaths
from labkit.records.course.files import chapter_document
from tests.support.kernel_connection import DESCRIBE_CONNECTION, protection_of

pytestmark = [pytest.mark.slow, pytest.mark.root, pytest.mark.timeout(1800)]

CHAPTER = "09-answered.ipynb"
TIMEOUT_S = 600
CURRENT = "window.jupyterapp?.shell.currentWidget"
RUN_ALL = """() => {
    window.jupyterapp.commands.execute('notebook:run-all-cells').then(() => window.ran = true);
}"""
OUTPUTS = f"() => JSON.stringify({CURRENT}.model.toJSON().cells.map(cell => cell.outputs))"
EXECUTE = f"""async code => {{
    let text = '';
    const future = {CURRENT}.sessionContext.session.kernel.requestExecute({{code}});
    future.onIOPub = message => text += message.content.text ?? message.content.evalue ?? '';
    await future.done;
    return text;
}}"""


@dataclass
class Hub:
    """A running hub. `token` may stop its users' servers."""

    url: str
    programs: Path
    users: list[str]
    password: str
    token: str

    def labkit(self, user: str, *args: str, **env: str) -> subprocess.CompletedProcess[str]:
        home = os.path.expanduser(f"~{user}")
        return subprocess.run(
            [self.programs / "labkit", *args],
            env={"HOME": home, "PATH": os.defpath, "LABKIT_OFFLINE": "1", **env},
            user=user,
            group=user,
            extra_groups=[],
            cwd=home,
            capture_output=True,
            text=True,
        )

    def containers(self, user: str) -> list[str]:
        """Return the IDs of the containers that run in the lab of a user's chapter."""
        account = pwd.getpwnam(user)
        home, run = f"{account.pw_dir}/.local/share/labkit", f"/tmp/labkit-{account.pw_uid}"
        lab = LabPaths(Path(home), Path(run)).lesson("chapter-09")
        env = {"LABKIT_HOME": str(lab.home), "LABKIT_RUN": str(lab.run)}
        return self.labkit(user, "docker", "ps", "-q", **env).stdout.split()

    def active_servers(self) -> int:
        headers = {"Authorization": f"token {self.token}"}
        request = urllib.request.Request(f"{self.url}/hub/api/users?state=active", headers=headers)
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request) as response:
            return len(json.load(response))


def wait_until(condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + TIMEOUT_S
    while time.monotonic() < deadline:
        with suppress(OSError):
            if condition():
                return
        time.sleep(1)
    raise TimeoutError


def loopback_urls(count: int) -> list[str]:
    with ExitStack() as stack:
        servers = [
            stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)
        ]
        return [f"http://127.0.0.1:{server.getsockname()[1]}" for server in servers]


@pytest.fixture
def hub() -> Iterator[Hub]:
    for program in ("jupyterhub", "configurable-http-proxy", "useradd"):
        if not shutil.which(program):
            pytest.skip(f"{program} is not installed")
    public, internal, proxy = loopback_urls(3)
    users = [f"hub{secrets.token_hex(3)}" for _ in range(3)]
    programs = Path(shutil.which("jupyterhub")).parent
    hub = Hub(public, programs, users, secrets.token_hex(8), secrets.token_hex(16))
    scopes = ["list:users", "read:users:activity", "read:servers", "delete:servers"]
    config = {
        "JupyterHub": {
            "bind_url": public,
            "hub_bind_url": internal,
            "authenticator_class": "dummy",
            "services": [{"name": "culler", "api_token": hub.token}],
            "load_roles": [{"name": "culler", "scopes": scopes, "services": ["culler"]}],
        },
        "ConfigurableHTTPProxy": {"api_url": proxy},
        "Authenticator": {"allowed_users": users},
        "DummyAuthenticator": {"password": hub.password},
        "Spawner": {
            "ip": "127.0.0.1",
            "default_url": "/lab/tree/labkit-course/start.md",
            "http_timeout": TIMEOUT_S,
            "start_timeout": TIMEOUT_S,
            "environment": {"LABKIT_OFFLINE": "1", "PATH": f"{programs}:/usr/sbin:{os.defpath}"},
            "args": [
                "--LabApp.expose_app_in_browser=True",
                "--LabApp.news_url=None",
                "--LabApp.extension_manager=readonly",
                "--LabApp.check_for_updates_class=jupyterlab.NeverCheckForUpdate",
            ],
        },
    }
    with ExitStack() as stack:
        base = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="hub-")))
        base.chmod(0o711)
        for user in users:
            subprocess.run(["useradd", "--create-home", "--base-dir", base, user], check=True)
            stack.callback(subprocess.run, ["userdel", "--force", user], check=True)
            run = f"/tmp/labkit-{pwd.getpwnam(user).pw_uid}"
            stack.callback(shutil.rmtree, run, ignore_errors=True)
            stack.callback(hub.labkit, user, "down")
        (private := base / "hub").mkdir(mode=0o700)
        (private / "config.json").write_text(json.dumps(config))
        command = ["jupyterhub", "--config", "config.json"]
        process = stack.enter_context(subprocess.Popen(command, cwd=private))
        stack.callback(process.terminate)
        wait_until(lambda: process.poll() is not None or hub.active_servers() == 0)
        assert process.poll() is None
        yield hub


def write_answered_chapter(user: str) -> None:
    """Write part 2 of the chapter up to its first `compose up`, with the gaps filled in."""
    chapter = chapter_document("09")
    sources = ["".join(cell["source"]) for cell in chapter["cells"]]
    first = next(index for index, text in enumerate(sources) if '("09.2")' in text)
    last = next(i for i in range(first, len(sources)) if "%compose up" in sources[i])
    chapter["cells"] = chapter["cells"][first : last + 1]
    path = Path(pwd.getpwnam(user).pw_dir, CHAPTER)
    path.write_text(json.dumps(chapter))
    shutil.chown(path, user, user)


def log_in(browser: Any, hub: Hub, user: str) -> Any:
    page = browser.new_context(viewport={"width": 1366, "height": 768}).new_page()
    page.set_default_timeout(TIMEOUT_S * 1000)
    page.goto(f"{hub.url}/hub/login?next=/hub/user-redirect/lab/tree/{CHAPTER}")
    page.fill("#username_input", user)
    page.fill("#password_input", hub.password)
    page.click("#login_submit", no_wait_after=True)
    return page


def wait_for_kernel(page: Any) -> None:
    page.wait_for_selector(".jp-Notebook .jp-Cell")
    page.wait_for_function(f"() => {CURRENT}?.sessionContext?.session?.kernel?.status === 'idle'")


def test_three_students_have_a_lab_each_and_resume_after_culling(
    hub: Hub, browser: Any, tmp_path: Path
) -> None:
    for user in hub.users:
        write_answered_chapter(user)
    pages = {user: log_in(browser, hub, user) for user in hub.users}
    for page in pages.values():
        wait_for_kernel(page)
        page.evaluate(RUN_ALL)
    ports, containers = set(), {}
    for user, page in pages.items():
        page.wait_for_function("() => window.ran", polling=1000)
        page.screenshot(path=tmp_path / f"{user}.png")
        source = "print(port)\n!curl -s localhost:{port}/visits"
        port, text = page.evaluate(EXECUTE, source).split("\n", 1)
        assert "Visits: " in text, page.evaluate(OUTPUTS)
        assert Path(pwd.getpwnam(user).pw_dir, "labkit-course", "start.md").owner() == user
        connection = json.loads(page.evaluate(EXECUTE, DESCRIBE_CONNECTION))
        print(user, connection)
        assert protection_of(connection) == "socket"
        ports.add(int(port))
        containers[user] = hub.containers(user)
        assert hub.labkit(user, "docker", "ps", "-aq").stdout == ""
        page.evaluate("window.jupyterapp.commands.execute('docmanager:save')")
    assert len(ports) == 3
    assert len({id_ for ids in containers.values() for id_ in ids}) == 3 * 2
    first, second, _ = hub.users
    socket_of_first = f"unix:///tmp/labkit-{pwd.getpwnam(first).pw_uid}/docker.sock"
    assert hub.labkit(first, "docker", "ps", DOCKER_HOST=socket_of_first).returncode == 0
    assert hub.labkit(second, "docker", "ps", DOCKER_HOST=socket_of_first).returncode != 0

    for page in pages.values():
        page.context.close()
    command = [hub.programs / "python", "-m", "jupyterhub_idle_culler", "--timeout=2"]
    command += ["--cull-every=2", f"--url={hub.url}/hub/api"]
    with subprocess.Popen(command, env={"JUPYTERHUB_API_TOKEN": hub.token}) as culler:
        try:
            wait_until(lambda: hub.active_servers() == 0)
        finally:
            culler.terminate()
    assert hub.containers(first) == containers[first]
    # Spawners that use systemd or Kubernetes end the lab with the server.
    assert hub.labkit(second, "down").returncode == 0
    assert hub.containers(second) == containers[second]
    pages = {user: log_in(browser, hub, user) for user in (first, second)}
    for page in pages.values():
        wait_for_kernel(page)
        assert page.evaluate(f"() => {CURRENT}.model.toString().includes('counter-web-1')")
        page.evaluate(RUN_ALL)
    for page in pages.values():
        page.wait_for_function("() => window.ran", polling=1000)
        text = page.evaluate(EXECUTE, "!curl -s localhost:{port}/visits")
        assert "Visits: " in text, page.evaluate(OUTPUTS)
        page.context.close()


PAGE_SERVER = r"""
from aiohttp import web

async def handle(request):
    if request.path == "/socket":
        socket = web.WebSocketResponse()
        await socket.prepare(request)
        await socket.send_str(f"socket [{request.headers.get('Cookie', '')}]")
        await socket.receive()
        return socket
    text = f"{request.method} [{request.headers.get('Cookie', '')}]"
    response = web.Response(text=text, content_type="text/html")
    response.set_cookie("_xsrf", "own")
    return response

app = web.Application()
app.router.add_route("*", "/{path:.*}", handle)
runner = web.AppRunner(app)
await runner.setup()
await web.TCPSite(runner, "127.0.0.1", 0).start()
print(runner.addresses[0][1])
"""
OPEN_PAGE = """
from labkit.jupyter.magics.open_port import _for_browser
print(_for_browser({port}, "web.localhost")[0])
"""
AS_THE_PAGE = """async api => {
    const attempt = promise => promise.catch(() => 'refused');
    const json = {method: 'PUT', headers: {'Content-Type': 'application/json'}, body: '{}'};
    const socket = new WebSocket(location.href.replace('http', 'ws') + 'socket');
    const message = new Promise(resolve => socket.onmessage = event => resolve(event.data));
    return [
        window.origin,
        await attempt(fetch(api, {credentials: 'include'}).then(response => response.status)),
        await attempt(fetch('data', json).then(response => response.text())),
        await message,
    ];
}"""


def test_a_page_behind_the_hub_works_and_has_no_login(hub: Hub, browser: Any) -> None:
    student, classmate, _ = hub.users
    for user in (student, classmate):
        write_answered_chapter(user)
    lab, other = log_in(browser, hub, student), log_in(browser, hub, classmate)
    wait_for_kernel(lab)
    wait_for_kernel(other)
    port = int(lab.evaluate(EXECUTE, PAGE_SERVER))
    link = hub.url + lab.evaluate(EXECUTE, OPEN_PAGE.format(port=port)).strip()
    page = lab.context.new_page()
    page.goto(link)
    assert page.inner_text("body") == "GET []"
    page.reload()
    assert page.inner_text("body") == "GET [_xsrf=own]"
    results = page.evaluate(AS_THE_PAGE, f"{hub.url}/user/{student}/api/contents")
    assert results == ["null", "refused", "PUT []", "socket []"]
    assert [c["name"] for c in lab.context.cookies() if c["value"] == "own"] == [
        "labkit-page-_xsrf"
    ]
    for url in (link, re.sub(r"/page/\w+/", "/page/0/", page.url)):
        assert other.goto(url).status == 403
    for opened in (lab, other):
        opened.context.close()
