"""A labkitd whose nodes run Docker Engine: `python -m tests.support.real_tools.docker_nodes`.

The lab still provides the nodes' network, the faults, the captures and the load. The engines and
the swarm are real, and `labkit raft` shows what their logs say.
"""

import asyncio
import hashlib
import json
import os
import re
import subprocess
import sys
from pathlib import Path
from unittest import mock
from urllib.parse import quote

from labkit.base.errors import Unavailable
from labkit.cluster.raft.quorum import majority
from labkit.daemon.__main__ import main
from labkit.daemon.controlplane.client import decode_response
from labkit.daemon.nodes.node import Node
from tests.support.differential.engines import Engine, remove_cgroups, wait_for_engine
from tests.support.differential.real_swarm import form_swarm, power_off, prepare_node


def copy_images(source, target):
    """Load the tagged images of one engine that another lacks."""

    def tags(engine):
        images = engine.ask("GET", "/images/json")[1]
        return {tag for image in images for tag in image["RepoTags"] or ()}

    if names := tags(source) - tags(target):
        save = ["docker", "-H", f"unix://{source.socket}", "save", *names]
        result = target.docker("load", given=subprocess.check_output(save))
        assert result.code == 0, result.err


class DockerNode(Node):
    """A node with dockerd in its network namespace, and a context for the real client."""

    namespaces = None

    async def _start_host(self, _resumes):
        self.socket_path.parent.mkdir(parents=True, exist_ok=True)
        self.namespaces = await asyncio.to_thread(self.file_system.start_host)
        await self._underlay.open()
        await self._underlay.plug(self.record.number, self.namespaces.net)
        data = self._paths.host_data(self.name)
        self.engine = Engine(self.name, self.socket_path, data.parent)
        self._cgroup = f"docker-{os.getpid()}-{self.name}"
        network = ["nsenter", f"--net=/proc/{self.namespaces.anchor_pid}/ns/net"]
        settings = {"data-root": str(data), "cgroup-parent": f"/{self._cgroup}", "ip6tables": False}
        self._dockerd = prepare_node(self.engine, network, settings)
        self._dockerd.stdin.write(b"\n")
        await asyncio.to_thread(wait_for_engine, self.socket_path, self._dockerd)
        lab_host = Engine("default", self._paths.docker_socket, data.parent)
        await asyncio.to_thread(copy_images, lab_host, self.engine)
        self.membership = DockerMembership(self)
        self._write_context()

    def _write_context(self):
        digest = hashlib.sha256(self.name.encode()).hexdigest()
        directory = Path(os.environ["DOCKER_CONFIG"], "contexts", "meta", digest)
        directory.mkdir(parents=True, exist_ok=True)
        endpoints = {"docker": {"Host": f"unix://{self.socket_path}"}}
        context = {"Name": self.name, "Metadata": {}, "Endpoints": endpoints}
        (directory / "meta.json").write_text(json.dumps(context))

    async def _release(self):
        namespaces, self.namespaces, self.membership = self.namespaces, None, None
        if namespaces is not None:
            await self._underlay.unplug(self.record.number)
            await asyncio.to_thread(power_off, self._dockerd)
            remove_cgroups(self._cgroup)
            os.close(namespaces.net)
            os.close(namespaces.mnt)
        await super()._release()


class DockerMembership:
    """What `labkit load` needs of a node."""

    cluster = ""

    def __init__(self, node):
        self.manages = node.name.startswith("manager")
        self.namespace = node.namespaces.net
        self._engine = node.engine

    async def ask(self, method, path):
        try:
            status, body = await asyncio.to_thread(self._engine.ask, method, quote(path, "/?="))
        except OSError as error:
            raise Unavailable(str(error)) from None
        return decode_response(status, json.dumps(body).encode())


def raft_row(node):
    """Return a manager's row of `labkit raft`. Its log has no indexes."""
    row = dict.fromkeys(
        ("id", "term", "vote", "leader", "commit", "applied", "last", "last_term"), 0
    )
    row |= {"name": node.name, "up": node.alive, "paused": False, "role": "follower"}
    for line in (node.engine.folder / "log").read_text().splitlines():
        if change := re.search(r"(\w+) became ([\w-]+) at term (\d+)", line):
            row |= {"id": change[1], "role": change[2], "term": int(change[3]), "leader": 0}
        elif change := re.search(r"(?:elected leader|changed leader from \w+ to) (\w+)", line):
            row["leader"] = change[1]
    return row


class DockerSwarm:
    """What the fleet needs of the swarm of `swarm up`."""

    def __init__(self, nodes, managers):
        self.nodes, self.managers = [node.name for node in nodes], managers
        self.steering = self
        self._managers = [node for node in nodes if node.name in managers]

    async def table(self):
        return [raft_row(node) for node in self._managers]

    async def status(self):
        running = sorted((row for row in await self.table() if row["up"]), key=lambda r: -r["term"])
        nodes = [
            {"name": node.name, "role": "manager", "manager": "", "up": node.alive}
            for node in self._managers
        ]
        return {
            "id": "docker", "clock": "docker", "tick_s": 1, "election_ticks": 10,
            "heartbeat_ticks": 1, "revision": None, "nodes": nodes,
            "managers": len(nodes), "up": len(running), "quorum": majority(len(nodes)),
            "leader": next((row["name"] for row in running if row["role"] == "leader"), ""),
        }  # fmt: skip

    async def tell(self, _kind, _detail):
        """Docker has no trace to add a fault to."""

    async def remove(self):
        """The swarm ends with its nodes."""


async def create_swarm(fleet, names, _clock):
    nodes = await fleet.nodes.add([*names[0], *names[1]])
    await asyncio.to_thread(form_swarm, [node.engine for node in nodes], nodes[0].address)
    return DockerSwarm(nodes, names[0])


if __name__ == "__main__":
    mock.patch("labkit.daemon.nodes.registry.Node", DockerNode).start()
    mock.patch("labkit.daemon.nodes.fleet.Fleet._create_real_swarm", create_swarm).start()
    sys.exit(main())
