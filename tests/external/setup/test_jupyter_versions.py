"""Kernels start, and are private, with the lowest Jupyter that is allowed and with mixed ones."""

import json
import os
import socket
import subprocess
import sys
import sysconfig
import tomllib
from contextlib import closing, contextmanager

import pytest
import requests
import websocket

from labkit.base.polling import wait_until
from tests.support.kernel_connection import DESCRIBE_CONNECTION, protection_of

from .conftest import ROOT, lab_variables, run

pytestmark = pytest.mark.timeout(900)

LAUNCHERS = ("labkit.jupyter.server.launch", "jupyterlab")
# Jupyter writes its record just before it listens.
RETRY = requests.adapters.Retry(connect=8, backoff_factor=0.1)
MIXED = {
    "jupyter_client==8.6.3 ipykernel==6.29.5": "socket",
    "ipykernel==6.29.5": "socket",
    "jupyter_server==2.14.2 jupyterlab==4.2.5": "socket",
}


def install(uv, folder, *arguments):
    """Return a Python with these packages. labkit and its others come from this environment."""
    python = folder / "venv/bin/python"
    run(uv, "venv", "--python", sys.executable, folder / "venv")
    run(uv, "pip", "install", "--python", python, "--only-binary", ":all:", *arguments)
    [packages] = folder.glob("venv/lib/*/site-packages")
    line = f"import site; site.addsitedir({sysconfig.get_path('platlib')!r})\n"
    (packages / "checkout.pth").write_text(line)
    config = "etc/jupyter/jupyter_server_config.d/labkit.json"
    (folder / "venv" / config).symlink_to(f"{sys.prefix}/{config}")
    return python


@contextmanager
def server(python, launcher, folder, *options):
    """Start Jupyter, and yield its address and its token."""
    env = os.environ | lab_variables(folder) | {"HOME": str(folder)}
    env["JUPYTER_RUNTIME_DIR"] = str(folder / "runtime")
    argv = [python, "-Pm", launcher, "--no-browser", "--allow-root", "--ip=127.0.0.1"]
    with socket.create_server(("127.0.0.1", 0)) as probe:
        argv.append(f"--port={probe.getsockname()[1]}")
    argv += ["--LabApp.extension_manager=readonly", *options]
    with subprocess.Popen(argv, cwd=folder, env=env) as process:
        try:
            record = folder / f"runtime/jpserver-{process.pid}.json"
            assert wait_until(lambda: record.exists() and record.stat().st_size, 120, every_s=0.2)
            info = json.loads(record.read_text())
            yield f"127.0.0.1:{info['port']}", info["token"]
        finally:
            process.terminate()


def protection(address, token):
    """Start a kernel and restart it, and return what a cell then finds."""
    with requests.Session() as http:
        http.trust_env, http.params = False, {"token": token}
        http.mount("http://", requests.adapters.HTTPAdapter(max_retries=RETRY))
        response = http.post(f"http://{address}/api/kernels")
        assert response.ok, response.text
        kernel = f"{address}/api/kernels/{response.json()['id']}"
        assert http.post(f"http://{kernel}/restart").ok
    header = {"msg_id": "1", "msg_type": "execute_request", "session": "test", "version": "5.3"}
    request = {"header": header, "parent_header": {}, "metadata": {}, "channel": "shell"}
    request["content"] = {"code": DESCRIBE_CONNECTION, "silent": False}
    url = f"ws://{kernel}/channels?token={token}"
    with closing(websocket.create_connection(url, 120, http_no_proxy=["*"])) as channels:
        channels.send(json.dumps(request))
        while True:
            content = json.loads(channels.recv())["content"]
            assert "traceback" not in content
            if content.get("name") == "stdout":
                return protection_of(json.loads(content["text"]))


def assert_protected(python, folder, expected):
    for launcher in LAUNCHERS:
        with server(python, launcher, folder) as started:
            assert protection(*started) == expected


def test_the_locked_versions(short_tmp):
    assert_protected(sys.executable, short_tmp, "socket")


def test_an_administrator_can_turn_it_off(short_tmp):
    option = "--MappingKernelManager.transport_encryption=disabled"
    with server(sys.executable, "jupyterlab", short_tmp, option) as started:
        assert protection(*started) == "none"


@pytest.mark.parametrize("pins", MIXED)
def test_mixed_versions(pins, uv, short_tmp):
    assert_protected(install(uv, short_tmp, "jupyterlab", *pins.split()), short_tmp, MIXED[pins])


def test_the_lowest_versions(uv, short_tmp):
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    extras = project["optional-dependencies"]
    lines = [*project["dependencies"], *extras["grading"], *extras["lab"]]
    jupyter = [line for line in lines if line.startswith(("jupyter", "ipy", "notebook"))]
    # Only a package that is named gets its lowest version. These bounds are below JupyterLab's.
    jupyter += ["jupyter_server>=2", "jupyter_client>=7"]
    python = install(uv, short_tmp, "--resolution", "lowest-direct", *jupyter)
    print(run(uv, "pip", "list", "--python", python))
    assert_protected(python, short_tmp, "socket")
