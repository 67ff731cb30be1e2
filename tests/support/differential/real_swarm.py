"""Several Docker Engines on a switch of their own, with the faults of `labkit chaos`. Needs root.

Each node has its own network, mount, UTS and PID namespaces, and reaches only the other nodes.
No namespace has a name, so all of them end with their processes.
"""

from __future__ import annotations

import contextlib
import json
import os
import signal
import subprocess
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from tests.support.differential.engines import Engine, remove_cgroups, wait_for_engine

SUBNET = "192.168.77"
_SWITCH = "ip link add switch up type bridge && echo && read end"
# The shell reports that its namespaces exist, and waits until its interface does.
_BOOT = (
    'echo && read plugged && hostname "$0" && mount -t tmpfs none /run && '
    'mount -t tmpfs none /opt && exec docker-init -- "$@" >&2'
)


def _descendants(pid: int) -> Iterator[int]:
    with contextlib.suppress(OSError):
        for children in Path(f"/proc/{pid}/task").glob("*/children"):
            for child in map(int, children.read_text().split()):
                yield child
                yield from _descendants(child)


def _in_network(process: subprocess.Popen[bytes], program: str, *lines: str) -> None:
    command = ["nsenter", f"--net=/proc/{process.pid}/ns/net", *program.split()]
    subprocess.run(command, input="\n".join([*lines, ""]), text=True, check=True)


def _start(*command: str, stderr: Any = None) -> subprocess.Popen[bytes]:
    """Start a command, and wait for its first line."""
    process = subprocess.Popen(
        command,
        env={"PATH": os.environ["PATH"]},
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=stderr,
        bufsize=0,
        start_new_session=True,
    )
    assert process.stdout.readline(), f"{command} failed"
    return process


def prepare_node(
    engine: Engine, network: Sequence[str], settings: dict[str, Any]
) -> subprocess.Popen[bytes]:
    """Create a node under the command `network`. Its dockerd starts after a line on stdin."""
    config = engine.folder / "daemon.json"
    defaults = {"features": {"containerd-snapshotter": True}, "data-root": f"{engine.folder}/data"}
    config.write_text(json.dumps(defaults | settings))
    with open(engine.folder / "log", "ab") as log:
        return _start(
            *network, "unshare", "--mount", "--uts", "--pid", "--mount-proc", "--kill-child",
            "sh", "-c", _BOOT, engine.name,
            "dockerd", "--config-file", str(config), "-H", f"unix://{engine.socket}",
            stderr=log,
        )  # fmt: skip


def power_off(process: subprocess.Popen[bytes]) -> None:
    """Kill a node's init, and wait until all its processes have ended with it."""
    if process.poll() is None:
        with contextlib.suppress(ProcessLookupError):
            os.kill(next(_descendants(process.pid), process.pid), signal.SIGKILL)
    process.communicate()


def node_names(managers: int, workers: int) -> list[str]:
    names = [f"manager-{number + 1}" for number in range(managers)]
    return names + [f"worker-{number + 1}" for number in range(workers)]


def form_swarm(engines: Sequence[Engine], address: str) -> None:
    """Join engines in the roles that their names give. The first, at `address`, is the leader."""
    request = {"ListenAddr": "0.0.0.0:2377", "AdvertiseAddr": "eth0"}
    status, answer = engines[0].ask("POST", "/swarm/init", request)
    assert status == 200, answer
    tokens = engines[0].ask("GET", "/swarm")[1]["JoinTokens"]
    request["RemoteAddrs"] = [f"{address}:2377"]
    for engine in engines[1:]:
        request["JoinToken"] = tokens[engine.name.partition("-")[0].title()]
        status, answer = engine.ask("POST", "/swarm/join", request)
        assert status == 200, answer


class RealSwarm:
    """The nodes manager-N and worker-N. `settings` are added to each node's daemon.json."""

    def __init__(self, folder: Path, settings: dict[str, Any] | None = None) -> None:
        self.engines: dict[str, Engine] = {}
        self._folder = folder
        self._cgroup = f"docker-{folder.name}"
        self._processes: dict[str, subprocess.Popen[bytes]] = {}
        self._cuts: set[tuple[str, str]] = set()
        self._settings = {"cgroup-parent": f"/{self._cgroup}", **(settings or {})}
        self._switch = _start("unshare", "--net", "sh", "-c", _SWITCH)

    def up(self, managers: int, workers: int) -> None:
        """Start the nodes and join them. manager-1 is the leader."""
        names = node_names(managers, workers)
        for name in names:
            (self._folder / name).mkdir()
            self.engines[name] = Engine(name, self._folder / name / "sock", self._folder / name)
            self._boot(name)
        for name in names:
            wait_for_engine(self.engines[name].socket, self._processes[name])
        form_swarm(list(self.engines.values()), self.address(names[0]))

    def address(self, name: str) -> str:
        return f"{SUBNET}.{list(self.engines).index(name) + 1}"

    def _boot(self, name: str) -> None:
        process = prepare_node(self.engines[name], ["unshare", "--net"], self._settings)
        self._processes[name] = process
        _in_network(
            self._switch,
            "ip -batch -",
            f"link add {name} type veth peer eth0 netns {process.pid}",
            f"link set {name} master switch up",
        )
        self._apply_cuts(name)
        _in_network(
            process,
            "ip -batch -",
            "link set lo up",
            f"link set eth0 address 02:00:00:00:00:{list(self.engines).index(name) + 1:02x} up",
            f"address add {self.address(name)}/24 dev eth0",
        )
        process.stdin.write(b"\n")

    def _apply_cuts(self, name: str) -> None:
        sources = [self.address(source) for source, target in self._cuts if target == name]
        _in_network(
            self._processes[name],
            "nft -f -",
            "add table ip faults",
            "add chain ip faults cuts { type filter hook prerouting priority -400; }",
            "flush table ip faults",
            *(f"add rule ip faults cuts ip saddr {source} drop" for source in sources),
        )

    def chaos(self, action: str, *targets: str) -> None:
        """Inject a fault, with the arguments of `labkit chaos`."""
        if action in ("partition", "heal"):
            self._cuts = self._cuts | self._links_between(targets) if targets else set()
            for name in self._processes:
                self._apply_cuts(name)
            return
        [name] = targets
        if action in ("pause", "resume"):
            self._signal(name, signal.SIGSTOP if action == "pause" else signal.SIGCONT)
            return
        assert action in ("kill", "restart"), action
        if name in self._processes:
            # A machine that loses power closes no connection.
            _in_network(self._switch, "ip -batch -", f"link delete {name}")
            power_off(self._processes.pop(name))
        if action == "restart":
            self._boot(name)
            wait_for_engine(self.engines[name].socket, self._processes[name])

    def _links_between(self, sides: Sequence[str]) -> set[tuple[str, str]]:
        near = set(sides[0].split(","))
        far = sides[1].split(",") if sides[1:] else self.engines.keys() - near
        return {link for a in near for b in far for link in ((a, b), (b, a))}

    def _signal(self, name: str, number: int) -> None:
        """Signal all processes of a node but its init, with which `unshare` would stop."""
        for pid in list(_descendants(self._processes[name].pid))[1:]:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)

    def close(self) -> None:
        for name in list(self._processes):
            power_off(self._processes.pop(name))
        self._switch.communicate()
        remove_cgroups(self._cgroup)
