"""The name servers of a container on the default bridge."""

from __future__ import annotations

import pytest

from labkit.host.engine.networks import dns


@pytest.mark.parametrize(
    ("configured", "behind_stub", "expected"),
    [
        ("10.0.0.1", "10.0.0.2", ("10.0.0.1",)),
        ("127.0.0.53", "10.0.0.2", ("10.0.0.2",)),
        ("127.0.0.1 10.0.0.1", "", ("10.0.0.1",)),
        ("127.0.1.1", "", ("8.8.8.8", "8.8.4.4")),
    ],
)
def test_a_resolver_on_loopback_is_replaced(
    configured, behind_stub, expected, tmp_path, monkeypatch
):
    paths = (tmp_path / "etc", tmp_path / "systemd")
    for path, servers in zip(paths, (configured, behind_stub), strict=True):
        if servers:
            path.write_text("".join(f"nameserver {server}\n" for server in servers.split()))
    monkeypatch.setattr(dns, "_RESOLV_CONF", paths)
    assert dns.reachable_resolvers() == expected
