"""A hand-made tunnel in the overlay view: its faults, its changes and its actions."""

from __future__ import annotations

from typing import Any

from labkit.views.overlay.tunnel import DEFAULT_MAC, TunnelPath, path_between
from labkit.views.overlay.tunnel_actions import tunnel_actions, tunnel_change


def end(number: int, **settings: Any) -> dict[str, Any]:
    return {
        "node": f"w{number}",
        "context": f"w{number}",
        "host": f"192.168.99.{number}",
        "bridge": "shop0",
        "subnets": ["10.9.0.0/24"],
        "containers": {f"10.9.0.{number}": f"c{number}"},
        "device": "t0",
        "vni": 42,
        "port": 4789,
        "is_up": True,
        "is_attached": True,
        "entries": [{"mac": DEFAULT_MAC, "host": f"192.168.99.{3 - number}"}],
        **settings,
    }


def path(**far_settings: Any) -> TunnelPath:
    tunnel = path_between([end(1), end(2, **far_settings)], "10.9.0.1", "10.9.0.2")
    assert tunnel is not None
    return tunnel


def test_a_vtep_with_another_vni_is_the_fault() -> None:
    causes = [station["cause"] for station in path(vni=43).stations() if station.get("fault")]
    assert causes == ["t0 on w2 accepts VNI 43, not 42."]


def test_a_learned_entry_is_no_change() -> None:
    learned = [*end(2)["entries"], {"mac": "02:42:0a:09:00:01", "host": "192.168.99.1"}]
    assert tunnel_change([end(2)], [end(2, entries=learned)]) is None
    assert tunnel_change([end(2)], [end(2, is_up=False)]) == {
        "keys": ["w2:vtep"],
        "say": "A command on w2 has switched t0 off.",
    }


def test_only_a_piece_that_broke_while_the_view_was_open_can_be_mended() -> None:
    repair, seen_intact = "labkit host --node w2 ip link set t0 up", set()
    assert repair not in [each["command"] for each in tunnel_actions(path(is_up=False), set())]
    tunnel_actions(path(), seen_intact)
    mend, ping = tunnel_actions(path(is_up=False), seen_intact)
    assert mend["command"] == repair
    assert ping["command"].endswith("docker --context w1 exec c1 ping -c 1 -W 3 10.9.0.2")
