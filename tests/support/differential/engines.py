"""The two engines: each of its own, with the same image, and nothing left behind."""

from __future__ import annotations

import contextlib
import http.client
import json
import os
import re
import shlex
import shutil
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from labkit.client import Client
from labkit.client.selection import Selection
from labkit.commands import compose
from labkit.commands.docker import dispatch
from labkit.commands.surface import BufferSurface

__all__ = ["Answer", "Engine", "docker_engine", "engines", "missing", "own_client"]

ROOT = Path(__file__).resolve().parents[3]
_START_S = 120.0


@dataclass(frozen=True)
class Answer:
    """What one command line came to."""

    code: int
    out: str
    err: str


def own_client(engine_socket: Path, cwd: Path, *args: str) -> Answer:
    """Run labkit's client in this process."""
    surface = BufferSurface()
    main, args = (compose.main, args[1:]) if args[0] == "compose" else (dispatch.main, args)
    with contextlib.closing(
        Client(Selection.from_environment(), f"unix://{engine_socket}")
    ) as client:
        status = main(args, client=client, surface=surface, cwd=cwd)
    return Answer(status, surface.stdout, surface.stderr)


def plugin_directory() -> Path | None:
    """Return the directory in DOCKER_CONFIG that has buildx and Compose, if there is one."""
    directory = Path(os.environ.get("DOCKER_CONFIG") or Path.home() / ".docker", "cli-plugins")
    return directory if (directory / "docker-buildx").exists() else None


class _Connection(http.client.HTTPConnection):
    def __init__(self, path: Path) -> None:
        super().__init__("engine", timeout=60)
        self._path = path

    def connect(self) -> None:
        self.sock = socket.socket(socket.AF_UNIX)
        self.sock.settimeout(self.timeout)
        self.sock.connect(str(self._path))


@dataclass(frozen=True)
class Engine:
    """One engine by its socket; `folder` is its own place for files that commands name."""

    name: str
    socket: Path
    folder: Path

    def docker(self, *args: str, given: bytes | None = None) -> Answer:
        """Run the real client. A first argument such as DOCKER_BUILDKIT=0 is a variable."""
        plugins = self.folder / "config/cli-plugins"
        if not plugins.exists() and (installed := plugin_directory()):
            plugins.parent.mkdir(exist_ok=True)
            plugins.symlink_to(installed)
        env = {
            **{key: value for key, value in os.environ.items() if not key.startswith("DOCKER_")},
            "DOCKER_HOST": f"unix://{self.socket}",
            "DOCKER_CONFIG": str(self.folder / "config"),
        }
        if setting := re.fullmatch(r"([A-Z_]+)=(.*)", args[0]):
            env[setting[1]], args = setting[2], args[1:]
        result = subprocess.run(
            ["docker", *args],
            cwd=self.folder,
            env=env,
            input=given,
            stdin=subprocess.DEVNULL if given is None else None,
            capture_output=True,
            timeout=120,
            check=False,
        )
        return Answer(
            result.returncode, result.stdout.decode(errors="replace"), result.stderr.decode("utf-8")
        )

    def ask(self, method: str, path: str, body: Any = None) -> tuple[int, Any]:
        """One request to the API: status, and JSON or text."""
        connection = _Connection(self.socket)
        with contextlib.closing(connection):
            headers = {} if body is None else {"Content-Type": "application/json"}
            connection.request(method, path, None if body is None else json.dumps(body), headers)
            answer = connection.getresponse()
            text = answer.read().decode(errors="replace")
        try:
            return answer.status, json.loads(text)
        except ValueError:
            return answer.status, text


def wait_for_engine(path: Path, process: subprocess.Popen[bytes]) -> None:
    deadline = time.monotonic() + _START_S
    while time.monotonic() < deadline and process.poll() is None:
        with (
            contextlib.suppress(OSError, http.client.HTTPException),
            contextlib.closing(_Connection(path)) as connection,
        ):
            connection.request("GET", "/_ping")
            if connection.getresponse().read() == b"OK":
                return
        time.sleep(0.05)
    raise RuntimeError(f"nothing answers at {path}")


@contextlib.contextmanager
def _labkit(folder: Path) -> Iterator[Engine]:
    env = {**os.environ, "LABKIT_HOME": str(folder / "home"), "LABKIT_RUN": str(folder / "run")}
    process = subprocess.Popen(
        [sys.executable, "-m", "labkit.daemon", "--log-level", "error"], env=env, cwd=ROOT
    )
    engine = Engine("labkit", folder / "run" / "docker.sock", folder / "labkit")
    engine.folder.mkdir()
    try:
        wait_for_engine(engine.socket, process)
        yield engine
    finally:
        with (
            contextlib.suppress(OSError, http.client.HTTPException),
            contextlib.closing(_Connection(folder / "run" / "labkit.sock")) as connection,
        ):
            connection.request(
                "POST",
                "/v1/shutdown",
                json.dumps({"stop_containers": True}),
                {"Content-Type": "application/json"},
            )
            connection.getresponse().read()
        with contextlib.suppress(subprocess.TimeoutExpired):
            process.wait(30)
        process.kill()
        process.wait()


@contextlib.contextmanager
def docker_engine(
    folder: Path, *, own_network: bool = True, bridge: bool = False
) -> Iterator[Engine]:
    """Docker Engine in mount and network namespaces of its own: its bridges, firewall rules and
    mounts go with them. Its empty control groups do not, and are removed here.

    Without `own_network` it shares the caller's, and makes no bridge or rule there unless `bridge`.
    """
    parent = f"docker-{folder.name}"
    settings = {"features": {"containerd-snapshotter": True}, "cgroup-parent": f"/{parent}"}
    if not (own_network or bridge):
        disabled = ("iptables", "ip6tables", "ip-forward", "ip-masq")
        settings |= {"bridge": "none", **dict.fromkeys(disabled, False)}
    (folder / "daemon.json").write_text(json.dumps(settings))
    engine = Engine("dockerd", folder / "dockerd.sock", folder / "dockerd-files")
    engine.folder.mkdir()
    # Published ports are bound on the loopback interface, which a new namespace has off.
    # An empty /run hides the machine's own containerd and socket, so a container that mounts
    # /var/run/docker.sock gets this engine's.
    setup = (
        "ip link set lo up && mount -t tmpfs none /run && mount -t tmpfs none /opt && "
        f'ln -s {shlex.quote(str(engine.socket))} /run/docker.sock && exec "$@"'
    )
    args = [
        "unshare", "--mount", *(["--net"] if own_network else []), "sh", "-c", setup,
        "sh", shutil.which("dockerd") or "dockerd", "--data-root", str(folder / "dockerd"),
        "--exec-root", str(folder / "exec"), "--pidfile", str(folder / "dockerd.pid"),
        "-H", f"unix://{engine.socket}", "--config-file", str(folder / "daemon.json"),
    ]  # fmt: skip
    with open(folder / "dockerd.log", "wb") as log:
        process = subprocess.Popen(args, stdout=log, stderr=log)
    try:
        wait_for_engine(engine.socket, process)
        yield engine
    finally:
        # unshare(1) and the shell have become dockerd: this is its process.
        process.send_signal(signal.SIGTERM)
        try:
            process.wait(30)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()
        remove_cgroups(parent)


def remove_cgroups(parent: str) -> None:
    """Remove the empty control groups that an engine left below `parent`."""
    cgroups = Path("/sys/fs/cgroup")
    for group in [*cgroups.glob(f"*/{parent}"), *cgroups.glob(parent)]:
        for child in [*sorted(group.glob("**/"), reverse=True), group]:
            with contextlib.suppress(OSError):
                child.rmdir()


@contextlib.contextmanager
def engines(folder: Path) -> Iterator[tuple[Engine, Engine]]:
    """Docker Engine and labkit, both with the same busybox."""
    with docker_engine(folder) as theirs, _labkit(folder) as ours:
        result = ours.docker("pull", "-q", "busybox")
        if result.code:
            raise RuntimeError(result.err)
        archive = folder / "busybox.tar"
        for engine, args in ((ours, ("save", "-o")), (theirs, ("load", "-i"))):
            image = ("busybox",) if args[0] == "save" else ()
            result = engine.docker(*args, str(archive), *image)
            if result.code:
                raise RuntimeError(f"{engine.name}: {result.err}")
        archive.unlink()
        yield theirs, ours


def missing() -> str:
    """Why the comparison cannot run here; empty when it can."""
    for program in ("docker", "dockerd", "unshare"):
        if shutil.which(program) is None:
            return f"{program} is not on PATH"
    for program, oldest in (("dockerd", 28), ("docker", 29)):
        text = subprocess.run([program, "--version"], capture_output=True, text=True, check=False)
        version = re.search(r"\d+", text.stdout)
        if version is None or int(version[0]) < oldest:
            return f"the reference needs {program} {oldest} or later on PATH"
    return "" if os.geteuid() == 0 else "Docker Engine needs root"
