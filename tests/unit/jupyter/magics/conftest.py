"""A real IPython shell without a kernel, and a docker command line that notes its words."""

from __future__ import annotations

import tempfile
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any

import pytest
from hypothesis import settings
from IPython.core.interactiveshell import InteractiveShell
from traitlets.config import Config

from labkit.jupyter import magics
from labkit.jupyter.magics.session import KernelSession
from tests.support.fake_lab import FakeLab

# Two noisy cores: how long an example takes says nothing.
settings.register_profile("labkit", deadline=None)
settings.load_profile("labkit")

Script = Callable[[Sequence[str], Any, Any], int]


class FakeDocker:
    """Stands for `commands.docker.main`; `script(words, client, surface)` is up to a test."""

    def __init__(self) -> None:
        # The engine does not respond, so the rules for advice have no evidence.
        self.client = FakeLab({".*": ConnectionRefusedError()}).client()
        self.calls: list[list[str]] = []
        self.script: Script = lambda args, client, surface: 0

    def main(self, argv: Sequence[str], *, client: Any, surface: Any, cwd: Path) -> int:
        assert cwd == Path.cwd()
        self.calls.append(list(argv))
        return self.script(argv, client, surface)


@pytest.fixture(autouse=True)
def folders(monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """A lab of the test's own, with short paths, and an engine that nobody starts."""
    with tempfile.TemporaryDirectory(prefix="lk-") as folder:
        monkeypatch.setenv("LABKIT_HOME", f"{folder}/home")
        monkeypatch.setenv("LABKIT_RUN", f"{folder}/run")
        monkeypatch.setenv("DOCKER_HOST", f"unix://{folder}/run/nodes/absent/docker.sock")
        yield Path(folder)


@pytest.fixture
def docker(monkeypatch: pytest.MonkeyPatch) -> FakeDocker:
    fake = FakeDocker()
    monkeypatch.setattr("labkit.commands.docker_cli.main", fake.main)
    monkeypatch.setattr(KernelSession, "docker", lambda self, _: fake.client)
    monkeypatch.setattr(KernelSession, "ensure", lambda self, _: None)
    return fake


class Browser:
    """Stands for a kernel that a browser talks to."""

    _allow_stdin = True


@pytest.fixture
def with_browser(shell: InteractiveShell) -> InteractiveShell:
    shell.kernel = Browser()
    return shell


@pytest.fixture
def shell(
    docker: FakeDocker, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> Iterator[InteractiveShell]:
    monkeypatch.setenv("LABKIT_START", "on-demand")
    monkeypatch.setenv("IPYTHONDIR", str(tmp_path / "ipython"))
    monkeypatch.chdir(tmp_path)
    InteractiveShell.clear_instance()
    config = Config()
    config.HistoryManager.enabled = False
    shell = InteractiveShell.instance(config=config)
    shell.run_line_magic("load_ext", "labkit")
    yield shell
    magics.unload_ipython_extension(shell)
    InteractiveShell.clear_instance()
