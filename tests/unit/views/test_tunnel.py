"""A hand-made tunnel in the overlay view: its faults, its changes and its actions."""

from __future__ import annotations

from typing import Any

from labkit.views.overlay.state import tunnel_journey
from labkit.views.overlay.tunnel import DEFAULT_MAC, TunnelPath, path_between, unbuilt_path
from labkit.views.overlay.tunnel_actions import tunnel_actions, tunnel_change
from labkit.views.overlay.tunnel_scene import tunnel_scene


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


NO_VTEP = {"device": "", "is_up": False, "is_attached": False, "entries": []}


def texts_of(tunnel: TunnelPath) -> dict[str, str]:
    scene = tunnel_scene(tunnel, tunnel_journey(tunnel, ""), 600, 390)
    return {placed.key: scene["parts"][placed.part] for placed in scene["steps"][0]}


def test_a_tunnel_is_drawn_before_it_exists_and_then_piece_by_piece() -> None:
    unbuilt = unbuilt_path([end(1, **NO_VTEP), end(2, **NO_VTEP)], "w2/c2")
    assert (unbuilt.sender, unbuilt.receiver) == ("c2", "c1")
    assert "no VTEP" in texts_of(unbuilt)["w1:vtep"]
    assert [action["label"] for action in tunnel_actions(unbuilt, set())] == ["Ping c1 from c2"]
    assert unbuilt_path([end(1), end(2, **NO_VTEP)], "c2") is None
    assert "no default entry" in texts_of(path(entries=[]))["w2:vtep"]
    assert "default entry: to w1" in texts_of(path())["w2:vtep"]


def test_a_container_that_joins_appears_and_can_be_pinged() -> None:
    tunnel = path(containers={"10.9.0.2": "c2", "10.9.0.3": "cleo"})
    assert tunnel_change([end(2)], [tunnel.far])["keys"] == ["w2:cleo"]
    assert "10.9.0.3" in texts_of(tunnel)["w2:cleo"]
    assert tunnel_actions(tunnel, set())[-1]["on"] == "w2:cleo"


def test_each_action_on_a_piece_has_its_button_in_the_picture() -> None:
    picture = "".join(texts_of(path()).values())
    for action in tunnel_actions(path(), set()):
        assert f'data-control="{action["control"]}"' in picture
