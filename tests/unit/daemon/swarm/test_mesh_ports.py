"""Services of a swarm on the machine's own ports, which may be somebody else's."""

import asyncio
import errno
import os
import socket
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from labkit.base.errors import Conflict
from labkit.base.lab import machine_ports
from labkit.daemon.swarm.network import mesh_ports
from labkit.host.network import proxy


@pytest.mark.parametrize(
    ("publish_on", "addresses"),
    [("", ["127.0.0.1", "::1"]), ("192.0.2.1", ["127.0.0.1", "192.0.2.1", "::1"])],
)
async def test_a_busy_port_is_reported_and_retried(monkeypatch, publish_on, addresses):
    monkeypatch.setenv("LABKIT_PUBLISH_ON", publish_on)
    taken, opened = {8080}, []

    async def open_proxy(protocol, here, remote, plumbing):
        if here[1] in taken:
            raise OSError(errno.EADDRINUSE, "Address already in use")
        opened.append(here)

        async def close():
            opened.remove(here)

        return SimpleNamespace(close=close, port=here[1])

    monkeypatch.setattr(proxy, "open_proxy", open_proxy)
    ports = mesh_ports.MeshPorts()
    await ports.hold("lab", object(), [("tcp", 8080)])
    (warning,) = ports.warnings()
    assert "port 8080/tcp on this machine is in use by another container or program" in warning
    taken.clear()
    await ports.hold("lab", object(), [("tcp", 8080), ("tcp", 9090)])
    assert ports.warnings() == []
    assert sorted(opened) == [(address, port) for address in addresses for port in (8080, 9090)]
    await ports.hold("lab", None, [])
    assert opened == []

    monkeypatch.setenv("LABKIT_PUBLISH_ON", "none")
    await ports.hold("lab", object(), [("tcp", 8080)])
    assert (opened, ports.warnings()) == ([], [])


@pytest.mark.parametrize(
    ("code", "cause"),
    [(errno.EACCES, "is privileged"), (errno.EADDRINUSE, "in use"), (errno.EMFILE, "open files")],
)
async def test_a_refused_port_is_reported_with_the_kernels_reason(monkeypatch, code, cause):
    monkeypatch.delenv("LABKIT_PUBLISH_ON", raising=False)
    monkeypatch.setattr(
        machine_ports, "MachineSocket", Mock(side_effect=OSError(code, os.strerror(code)))
    )
    ports = mesh_ports.MeshPorts()
    (warning,) = await ports.check([("tcp", 80)])
    assert cause in warning
    await ports.hold("lab", object(), [("tcp", 80)])
    assert ports.warnings() == [warning]


async def test_a_port_on_which_another_program_answers_is_refused(monkeypatch):
    monkeypatch.delenv("LABKIT_PUBLISH_ON", raising=False)
    ports = mesh_ports.MeshPorts()
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = ("tcp", listener.getsockname()[1])
        await ports.require_no_stranger([port])  # as for a container of this lab
        other = await asyncio.create_subprocess_exec(
            "cat", stdin=asyncio.subprocess.PIPE, pass_fds=[listener.fileno()]
        )
    try:
        with pytest.raises(Conflict, match=rf"port {port[1]}/tcp: cat \(pid {other.pid}\) uses it"):
            await ports.require_no_stranger([port])
        await ports.hold("lab", object(), [port])
        await ports.require_no_stranger([port])  # a service that has it can still be updated
    finally:
        other.kill()
        await other.communicate()
