"""Services of a swarm on the machine's own ports, which may be somebody else's."""

import errno
from types import SimpleNamespace

from labkit.daemon.swarm.network import mesh_ports


async def test_a_busy_port_is_reported_and_retried(monkeypatch):
    taken, opened = {8080}, []

    async def open_proxy(protocol, here, remote, plumbing):
        if here[1] in taken:
            raise OSError(errno.EADDRINUSE, "Address already in use")
        opened.append(here)

        async def close():
            opened.remove(here)

        return SimpleNamespace(close=close)

    monkeypatch.setattr(mesh_ports, "open_proxy", open_proxy)
    ports = mesh_ports.MeshPorts()
    await ports.hold("lab", object(), [("tcp", 8080)])
    (warning,) = ports.warnings()
    assert "port 8080/tcp on this machine is in use by another program" in warning
    taken.clear()
    await ports.hold("lab", object(), [("tcp", 8080), ("tcp", 9090)])
    assert ports.warnings() == []
    assert sorted(opened) == [("127.0.0.1", 8080), ("127.0.0.1", 9090)]
    await ports.hold("lab", None, [])
    assert opened == []
