"""On macOS labkit installs without the C core, and is a client of Docker Desktop.

This is an imitation on Linux. CMake is told that the system is Darwin, Python loses its Linux-only
names, and a lab's Engine API socket stands where Docker Desktop has its own.
"""

from __future__ import annotations

import sys
import zipfile
from pathlib import Path

import pytest
import yaml

from .conftest import ROOT, lab_variables, run

NOTEBOOK = r"""
import os, select, signal, socket, sys, sysconfig
from IPython.core.interactiveshell import InteractiveShell

shell = InteractiveShell.instance()
sys.meta_path[:] = [finder for finder in sys.meta_path if "editable" not in str(finder).lower()]
sysconfig.get_config_vars()  # from a module that is named after the real platform
sys.platform = "darwin"
for module, names in {
    os: "O_PATH O_TMPFILE copy_file_range eventfd fdatasync getresuid getxattr listxattr "
    "memfd_create pidfd_open pipe2 posix_fallocate sched_getaffinity setxattr splice waitid",
    select: "epoll POLLRDHUP",
    signal: "SIGPWR SIGRTMAX SIGRTMIN pidfd_send_signal sigtimedwait sigwaitinfo",
    socket: "AF_NETLINK AF_PACKET SOCK_CLOEXEC SOCK_NONBLOCK SO_PEERCRED TCP_KEEPIDLE",
}.items():
    for name in names.split():
        vars(module).pop(name, None)
import selectors
selectors.DefaultSelector = selectors.PollSelector
import labkit
assert labkit.__file__.startswith(os.environ["PYTHONPATH"]), labkit.__file__
for cell in sys.argv[1:]:
    shell.run_cell(cell)
"""


@pytest.fixture(scope="module")
def installed(scratch: Path, source: Path) -> Path:
    """The unpacked wheel that pip builds for Darwin without a compiler."""
    folder = scratch / "darwin"
    settings = (
        "--config-settings=cmake.define.CMAKE_SYSTEM_NAME=Darwin",
        f"--config-settings=build-dir={folder / 'build'}",
    )
    pip_wheel = (sys.executable, "-m", "pip", "wheel", "--no-deps", "-w", folder)
    run(*pip_wheel, *settings, source, CC="false")
    (wheel,) = folder.glob("*.whl")
    with zipfile.ZipFile(wheel) as archive:
        archive.extractall(folder / "site")
    return folder / "site"


def test_the_wheel_has_the_course_and_no_native_code(installed: Path) -> None:
    assert list(installed.glob("labkit/records/course/builtin/notebooks/01-*.ipynb"))
    assert not list(installed.rglob("*.so"))
    assert not list(installed.rglob("labkit-shim"))


@pytest.mark.parametrize("platform", ["aarch64-apple-darwin", "x86_64-apple-darwin"])
def test_every_dependency_has_a_wheel_for_macos(platform: str, uv: Path) -> None:
    options = ("--python-platform", platform, "--only-binary", ":all:", "--extra", "lab")
    assert "jupyterlab==" in run(uv, "pip", "compile", *options, ROOT / "pyproject.toml")


@pytest.mark.namespaces
def test_the_magics_are_clients_of_docker_desktop(installed: Path, short_tmp: Path) -> None:
    engine, user = lab_variables(short_tmp), short_tmp / "user"
    (user / ".docker/run").mkdir(parents=True)
    (user / ".docker/run/docker.sock").symlink_to(short_tmp / "run/docker.sock")
    (user / "app").mkdir()
    (user / "app/Dockerfile").write_text("FROM busybox\nCOPY note /\n")
    (user / "app/note").write_text("built from a context\n")
    (user / "compose.yaml").write_text(
        "services: {sum: {image: busybox, command: expr 4000 + 321}}"
    )
    cells = (
        "%load_ext labkit",
        "%docker build -t app app",
        "%docker run --rm app cat /note",
        "%docker run -d --name sleeper app sleep 600",
        "%docker cp app/Dockerfile sleeper:/copied",
        "%docker exec sleeper cat /copied",
        "%docker ps",
        "%compose up",
        "%kubectl --context docker-desktop get nodes",
        "%lab status",
    )
    labkit = (sys.executable, "-P", "-m", "labkit.cli")
    client = {**lab_variables(user), "HOME": str(user), "PYTHONPATH": str(installed)}
    run(*labkit, "up", **engine)
    try:
        run(*labkit, "kube", "start", "--nodes", "1", **engine)
        kubeconfig = yaml.safe_load((short_tmp / "run/kubeconfig").read_text())
        kubeconfig["contexts"][0]["name"] = kubeconfig["current-context"] = "docker-desktop"
        (user / ".kube").mkdir()
        (user / ".kube/config").write_text(yaml.safe_dump(kubeconfig))
        output = run(sys.executable, "-c", NOTEBOOK, *cells, cwd=user, **client)
    finally:
        run(*labkit, "reset", "--force", **engine)
    for expected in ("built from a context", "\nCOPY note /", "4321", "kube-1", "needs Linux"):
        assert expected in output, output
    assert "Traceback" not in output, output
