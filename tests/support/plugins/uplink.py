"""A pytest plugin that gives the tests a network of their own, so that every lab has an uplink.

    pytest and its labs                      tests/support/uplink_router.py
      lan 192.0.2.2/24, default route ────── 192.0.2.1: DNS, and a relay to the package registries

pytest moves into a new network namespace before it starts its workers. Where that is impossible it
stays on the machine's network, and the report's header gives the reason.
`python -m tests.support.plugins.uplink COMMAND...` runs another command on such a network.
"""

from __future__ import annotations

import contextlib
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from labkit.base.lab.package_index import PUBLIC_SERVERS
from labkit.base.linux.privileges import is_administrator
from labkit.base.linux.syscalls import CLONE_NEWNET, setns, unshare
from labkit.host.isolation.outbound import TOOLS

ROOT = Path(__file__).parents[3]
SETTING_VARIABLES = re.compile(r"(?i)(pip|uv|npm|conda|mamba)_.*")
SETTING_FILES = {
    "/etc": ("pip.conf", "xdg/pip/pip.conf", "apt/*.list", "apt/*.txt", "apt/sources.list.d/*",
             "apt/mirrors/*", "apt/apt.conf.d/*proxy*"),
    "~": (".config/pip/pip.conf", ".pip/pip.conf", ".npmrc", ".condarc"),
}  # fmt: skip
URL = re.compile(r"https?://(?:[^/@\s]*@)?([\w.-]+)(?::(\d+))?")
OBSTACLE = pytest.StashKey[str]()


def registries() -> dict[str, list[int]]:
    """Return the ports of each server from which this machine installs packages."""
    lines = [value for name, value in os.environ.items() if SETTING_VARIABLES.fullmatch(name)]
    for directory, patterns in SETTING_FILES.items():
        for pattern in patterns:
            for path in Path(directory).expanduser().glob(pattern):
                with contextlib.suppress(OSError):
                    lines += path.read_text(errors="replace").splitlines()
    ports = {name: {80, 443} for name in (*PUBLIC_SERVERS, "conda.anaconda.org")}
    for line in lines:
        for name, port in URL.findall(line.partition("#")[0]):
            ports.setdefault(name.lower(), {80, 443}).add(int(port or 80))
    return {name: sorted(numbers) for name, numbers in ports.items()}


def has_proxy() -> bool:
    return any(os.environ[name] for name in os.environ if re.fullmatch(r"(?i)https?_proxy", name))


def obstacle(config: pytest.Config) -> str:
    """Return why the tests stay on the network that they were started on, or an empty text."""
    if config.getoption("machine_network"):
        return "--machine-network was given"
    if "MOCK_INTERNET" in os.environ:
        return "it is the mock internet"
    if all("tests/external/setup" in argument for argument in config.args):
        return "the platform tests download from many servers"
    if not is_administrator() or not shutil.which("ip"):
        return "one of their own needs root with CAP_SYS_ADMIN, and iproute2"
    if has_proxy():
        return "packages come through a proxy"
    return ""


@contextlib.contextmanager
def own_network() -> Iterator[None]:
    """Move this thread, and all that it starts, behind a new router. Raises OSError."""
    servers = registries()
    with contextlib.ExitStack() as stack:
        machine = stack.enter_context(open("/proc/thread-self/ns/net", "rb")).fileno()
        setns(machine, CLONE_NEWNET)  # fails if there would be no way back
        unshare(CLONE_NEWNET)
        stack.callback(setns, machine, CLONE_NEWNET)
        router = subprocess.Popen(
            [
                sys.executable,
                "-m",
                "tests.support.uplink_router",
                str(machine),
                json.dumps(servers),
            ],
            cwd=ROOT,
            pass_fds=[machine],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            start_new_session=True,
        )
        stack.enter_context(router)
        stack.callback(router.kill)
        reply = router.stdout.readline()
        if not reply.startswith("{"):
            raise OSError(f"cannot start the router: {reply.strip()}")
        for name, address in json.loads(reply).items():
            if socket.gethostbyname(name) != address:
                raise OSError(f"the registry {name} is not looked up through /etc/resolv.conf")
        # Without forwarding, a lab takes the uplink that a student without root has.
        has_userspace_uplink = any(map(shutil.which, TOOLS)) and os.path.exists("/dev/net/tun")
        Path("/proc/sys/net/ipv4/ip_forward").write_text("0" if has_userspace_uplink else "1")
        yield


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--machine-network", action="store_true", help="do not give the tests their own network"
    )


@pytest.hookimpl(tryfirst=True)  # before another plugin opens a socket or starts a thread
def pytest_configure(config: pytest.Config) -> None:
    if hasattr(config, "workerinput"):
        return
    config.stash[OBSTACLE] = obstacle(config)
    if config.stash[OBSTACLE]:
        return
    stack = contextlib.ExitStack()
    config.add_cleanup(stack.close)
    try:
        stack.enter_context(own_network())
    except OSError as error:
        config.stash[OBSTACLE] = str(error)


def pytest_report_header(config: pytest.Config) -> str:
    if reason := config.stash.get(OBSTACLE, ""):
        return f"network: the machine's ({reason})"
    return "network: the tests' own"


if __name__ == "__main__":
    # The command receives Ctrl-C too, and needs the time to stop its labs.
    signal.signal(signal.SIGINT, lambda *_: None)
    with own_network():
        sys.exit(subprocess.call(sys.argv[1:]))
