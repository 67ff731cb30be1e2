"""JupyterLab on a lab of its own, in headless Chromium."""

from __future__ import annotations

import contextlib
import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from labkit.base.lab.paths import LabPaths
from labkit.client.shutdown import take_down
from labkit.records.labs.labs import all_labs
from tests.support.seed import with_copy_seed

ROOT = Path(__file__).parents[2]
ARTIFACTS = ROOT / "artifacts"
TOKEN = "browser-test"
BROWSERS = ("chromium", "chromium-browser", "google-chrome")
CHROMIUM_OPTIONS = [
    "--no-sandbox",
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--disable-dev-shm-usage",
]


@dataclass
class Lab:
    """A JupyterLab server, its folder of notebooks, and the lab its kernels talk to."""

    url: str
    folder: Path
    home: Path
    run: Path

    def labkit(self, line: str) -> None:
        """Run a command of labkit in this lab, as in a terminal."""
        subprocess.run(
            [sys.executable, "-m", "labkit.cli", *line.split()],
            env={**os.environ, "LABKIT_HOME": str(self.home), "LABKIT_RUN": str(self.run)},
            cwd=self.folder,
            stdin=subprocess.DEVNULL,
            check=True,
        )


def _free_port() -> int:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return int(probe.getsockname()[1])


def _settings(base: Path) -> Path:
    return base / "config/lab/user-settings/@jupyterlab/apputils-extension"


def _ask_nothing(base: Path) -> None:
    """Not about news, on the first start."""
    target = _settings(base)
    target.mkdir(parents=True)
    (target / "notification.jupyterlab-settings").write_text('{"fetchNews":"false"}')


def _forget_theme(lab: Lab) -> None:
    """JupyterLab keeps the one that the last test chose."""
    (_settings(lab.home.parent) / "themes.jupyterlab-settings").unlink(missing_ok=True)


@pytest.fixture(scope="session")
def lab() -> Iterator[Lab]:
    with running_lab() as started:
        yield started


@contextlib.contextmanager
def running_lab(
    *, has_presenter: bool = False, has_course: bool = False, prefix: str = ""
) -> Iterator[Lab]:
    """JupyterLab with private folders; everything it started is gone afterwards."""
    pytest.importorskip("jupyterlab", reason="JupyterLab is not installed")
    # Short: socket paths must fit a socket address.
    base = Path(tempfile.mkdtemp(prefix="lkb-"))
    paths = {name: base / name for name in ("home", "run", "config", "data", "ipython", "work")}
    for path in paths.values():
        path.mkdir(mode=0o700)
    _ask_nothing(base)
    if not has_presenter:  # as for students
        extensions = Path(sys.prefix).glob("share/jupyter/labextensions/@deathbeds/*")
        config = {"disabledExtensions": {f"@deathbeds/{path.name}": True for path in extensions}}
        config["disabledExtensions"]["@jupyter/nbgrader"] = True
        (paths["config"] / "labconfig").mkdir()
        (paths["config"] / "labconfig/page_config.json").write_text(json.dumps(config))
    port = _free_port()
    environment = {
        **os.environ,
        "LABKIT_HOME": str(paths["home"]),
        "LABKIT_RUN": str(paths["run"]),
        "JUPYTER_CONFIG_DIR": str(paths["config"]),
        "JUPYTERLAB_SETTINGS_DIR": str(paths["config"] / "lab" / "user-settings"),
        "JUPYTER_DATA_DIR": str(paths["data"]),
        "IPYTHONDIR": str(paths["ipython"]),
        "PYTHONPATH": str(ROOT),
    }
    environment.pop("LABKIT_START", None)
    if has_course:
        with_copy_seed(paths["work"])
        code = (  # the tests need a route that has exercises
            "import pathlib, labkit.lessons.copy.learner_copy as c; folder = pathlib.Path.cwd(); "
            "c.copy_course(folder); c.choose_route('short', folder)"
        )
        subprocess.run([sys.executable, "-c", code], env=environment, cwd=paths["work"], check=True)
    log = open(base / "jupyter.log", "wb")  # noqa: SIM115 - closed below
    server = subprocess.Popen(
        [
            sys.executable, "-m", "labkit.jupyter.server.launch",
            "--no-browser", "--allow-root", "--ip=127.0.0.1",
            f"--port={port}", f"--IdentityProvider.token={TOKEN}", "--expose-app-in-browser",
            "--LabApp.check_for_updates_class=jupyterlab.NeverCheckForUpdate",
            "--LabApp.extension_manager=readonly",  # the default one asks PyPI for newer versions
            f"--ServerApp.root_dir={paths['work']}", f"--ServerApp.base_url={prefix}/",
        ],
        env=environment, stdout=log, stderr=log, cwd=paths["work"], start_new_session=True,
    )  # fmt: skip
    try:
        url = f"http://127.0.0.1:{port}{prefix}"
        _wait_for(f"{url}/api/status?token={TOKEN}", server, base / "jupyter.log")
        yield Lab(url, paths["work"], paths["home"], paths["run"])
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(server.pid, signal.SIGINT)
            os.killpg(server.pid, signal.SIGINT)
        try:
            server.wait(15)
        except subprocess.TimeoutExpired:
            os.killpg(server.pid, signal.SIGKILL)
            server.wait()
        log.close()
        down = subprocess.run(
            [sys.executable, "-m", "labkit.cli", "down"],
            env=environment, cwd=ROOT, capture_output=True, text=True, timeout=60, check=False,
        )  # fmt: skip
        assert down.returncode == 0, down.stderr
        shutil.rmtree(base, ignore_errors=True)


def _wait_for(url: str, server: subprocess.Popen[bytes], log: Path) -> None:
    deadline = time.monotonic() + 60
    while time.monotonic() < deadline:
        assert server.poll() is None, log.read_text(errors="replace")[-2000:]
        try:
            with urllib.request.urlopen(url, timeout=5):
                return
        except OSError:
            time.sleep(0.2)
    raise AssertionError(f"JupyterLab did not answer: {log.read_text(errors='replace')[-2000:]}")


@pytest.fixture(scope="module")
def browser() -> Iterator[Any]:
    """Debian's Chromium, driven by playwright.

    Playwright keeps an event loop running in this thread, so it must end before another module's
    tests start theirs.
    """
    with running_browser() as started:
        yield started


@contextlib.contextmanager
def running_browser() -> Iterator[Any]:
    playwright = pytest.importorskip("playwright.sync_api", reason="playwright is not installed")
    binary = next((program for name in BROWSERS if (program := shutil.which(name))), None)
    if binary is None:
        pytest.skip("no chromium on PATH")
    with playwright.sync_playwright() as driver:
        browser = driver.chromium.launch(
            executable_path=ROOT / "tests/support/browser/chromium.py",
            args=CHROMIUM_OPTIONS,
            env={**os.environ, "BROWSER_PROGRAM": binary},
        )
        yield browser
        browser.close()


class Page:
    """One notebook in JupyterLab. `outside` lists requests to other addresses than its own."""

    def __init__(self, page: Any, lab: Lab) -> None:
        self.page = page
        self.lab = lab
        self.outside: list[str] = []
        self.allowed: tuple[str, ...] = ()
        self.failed_requests: list[str] = []
        self.problems: list[str] = []
        page.set_default_timeout(60_000)  # two of these share two cores
        page.on("requestfailed", lambda r: self.failed_requests.append(f"{r.failure} {r.url}"))
        page.on("request", self._note)
        page.on("pageerror", lambda error: self.problems.append(str(error)))

    def _note(self, request: Any) -> None:
        url = request.url
        local = (self.lab.url, self.lab.url.replace("http", "ws"), "data:", "blob:", "about:")
        if not url.startswith(local):
            self.outside.append(url)

    def open(self, name: str) -> None:
        """Open a notebook of the lab's folder and wait for its kernel."""
        try:
            self._open(name)
        except Exception as error:
            log = (self.lab.home.parent / "jupyter.log").read_text(errors="replace")
            error.add_note("\n".join([*self.failed_requests, *self.problems, log[-2000:]]))
            raise

    def _open(self, name: str) -> None:
        # A shared workspace would reopen another test's notebook, whose kernel is already idle.
        workspace = name.removesuffix(".ipynb").replace("/", "-")
        url = f"{self.lab.url}/lab/workspaces/{workspace}/tree/{name}?token={TOKEN}"
        self.page.goto(url)
        self.page.wait_for_selector(".jp-Notebook .jp-Cell", timeout=120_000)
        self.page.wait_for_function(
            "() => { const p = window.jupyterapp?.shell.currentWidget;"
            " return p?.sessionContext?.session?.kernel?.status === 'idle'; }",
            timeout=120_000,
        )
        self.page.evaluate("window.jupyterapp.commands.execute('application:toggle-left-area')")

    def run_all(self, *, timeout_s: float = 120) -> None:
        """Run every cell and wait until the kernel has done so."""
        self.page.set_default_timeout(timeout_s * 1000)
        self.page.evaluate("window.jupyterapp.commands.execute('notebook:run-all-cells')")
        self.page.set_default_timeout(60_000)

    def execute(self, code: str) -> None:
        """Run code in the page's kernel and wait for its reply, beside the notebook's cells."""
        self.page.evaluate(
            """async code => {
              const {shell} = window.jupyterapp; // after a click, a docked view is the current tab
              const tabs = [shell.currentWidget, ...shell.widgets('main')];
              const {kernel} = tabs.find(tab => tab.sessionContext).sessionContext.session;
              await kernel.requestExecute({code, stop_on_error: false}).done;
            }""",
            code,
        )

    def theme(self, name: str) -> None:
        """Change JupyterLab's theme: `JupyterLab Dark` or `JupyterLab Light`."""
        self.page.evaluate(
            "name => window.jupyterapp.commands.execute('apputils:change-theme', {theme: name})",
            name,
        )
        self.page.wait_for_timeout(600)

    def errors(self) -> list[str]:
        """Tracebacks on the page."""
        texts: list[str] = self.page.eval_on_selector_all(
            ".jp-OutputArea-output[data-mime-type='application/vnd.jupyter.stderr'], "
            ".jp-RenderedText[data-mime-type='application/vnd.jupyter.error']",
            "nodes => nodes.map(node => node.textContent)",
        )
        return [text for text in texts if "Traceback" in text]

    def shoot(self, selector: str, name: str) -> Path:
        """Keep a picture of one element."""
        from playwright.sync_api import Error

        ARTIFACTS.mkdir(exist_ok=True)
        target = ARTIFACTS / name
        element = self.page.locator(selector).first
        # A live picture puts a new element in the place of the old one every second, and a busy
        # machine may need longer than that to hold one still: the next one is as good.
        for last in (False, False, False, False, True):
            try:
                element.evaluate("node => node.scrollIntoView({block: 'center'})")
                self.page.wait_for_timeout(300)
                element.screenshot(path=str(target))
                break
            except Error as problem:
                if last or "not attached" not in str(problem):
                    raise
        return target


@pytest.fixture
def notebook(lab: Lab, browser: Any) -> Iterator[Callable[..., Page]]:
    """Make (from sources of cells) or copy (from a path) a notebook and open it in a page."""
    context = browser.new_context(viewport={"width": 1280, "height": 1000})
    pages: list[Page] = []

    def open_notebook(name: str, cells: list[str] | Path) -> Page:
        if isinstance(cells, Path):
            document = json.loads(cells.read_text())
        else:
            document = {
                "nbformat": 4,
                "nbformat_minor": 5,
                "metadata": {"kernelspec": {"name": "python3", "display_name": "Python 3"}},
                "cells": [
                    {
                        "cell_type": "code",
                        "id": f"c{number}",
                        "source": source,
                        "metadata": {},
                        "outputs": [],
                        "execution_count": None,
                    }
                    for number, source in enumerate(cells)
                ],
            }
        (lab.folder / name).write_text(json.dumps(document))
        _forget_theme(lab)
        page = Page(context.new_page(), lab)
        pages.append(page)
        page.open(name)
        return page

    yield open_notebook
    for page in pages:
        with contextlib.suppress(Exception):
            page.page.evaluate("window.jupyterapp.commands.execute('kernelmenu:shutdown')")
    context.close()
    # A lesson's cluster would otherwise slow down all later tests.
    for lesson in all_labs(LabPaths(lab.home, lab.run)):
        take_down(lesson.paths)
    for page in pages:
        assert [url for url in page.outside if not url.startswith(page.allowed)] == []
