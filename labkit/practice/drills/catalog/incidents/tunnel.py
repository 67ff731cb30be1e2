"""The first incident of exercise 13: a hand-made VXLAN tunnel loses packets."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import partial
from random import Random
from typing import Any

from labkit.lessons.checks.checks import Verdict, expect
from labkit.lessons.checks.state.commands import recording
from labkit.practice.drills.instances import Shell
from labkit.practice.drills.model import App, Evidence, Goal, Incident, Relapse, Scene, Variant

_NODES = {"client": "left", "web": "right"}
_DEFAULT_ENTRY = "bridge fdb append 00:00:00:00:00:00 dev tunnel0 dst"
_NETWORK = (
    "network create --subnet 10.9.1.0/24 -o com.docker.network.driver.mtu=1450 "
    "-o com.docker.network.bridge.name=shop0 <front>"
)
_RUN = "run -d --init --restart always --network <front>"
_PREPARE = f"""
labkit nodes add <left> <right>
docker --context <left> {_NETWORK}
docker --context <right> {_NETWORK}
docker --context <left> {_RUN} --name <client> --ip 10.9.1.11 busybox sleep 1d
docker --context <right> {_RUN} --name <web> --ip 10.9.1.12 busybox sleep 1d
"""
_NEAR = "labkit host --node <near>"
_FAR = "labkit host --node <far>"
_VTEP = "ip link add tunnel0 up mtu 1450 master shop0 type vxlan"
# The nodes' own addresses differ from lab to lab, so the tunnel gets some that a student can type.
_LINKS = f"""
{_NEAR} sh -c 'ip address add <near_ip>/24 dev eth0 && \
{_VTEP} dstport 4789 id <vni> local <near_ip> && {_DEFAULT_ENTRY} <far_ip>'
{_FAR} sh -c 'ip address add <far_ip>/24 dev eth0 && \
{_VTEP} dstport 4789 id <vni> local <far_ip> && {_DEFAULT_ENTRY} <near_ip>'
"""
_NO_VTEPS = (
    "no reply, and neither node has a VTEP. A stop of the lab removes such hand-made devices: "
    "start the incident again, and repeat your repair."
)
_SHOW_VTEP = "ip -details link show tunnel0"
_SHOW_FDB = "bridge fdb show dev tunnel0"


def _draw(random: Random, values: Mapping[str, str]) -> dict[str, object]:
    """Draw the nodes' addresses and the tunnel's settings. The fault is on the node `near`."""
    nodes = {side: f"{values['app']}-{side}" for side in _NODES.values()}
    left_ip, right_ip, wrong_ip = (f"203.0.113.{n}" for n in random.sample(range(2, 255), 3))
    addresses = {"left": left_ip, "right": right_ip}
    near, far = random.sample(sorted(nodes), 2)
    vni, wrong_vni = random.sample(range(2000, 9000), 2)
    return {
        **nodes,
        **{f"{side}_ip": address for side, address in addresses.items()},
        "near": nodes[near],
        "far": nodes[far],
        "near_ip": addresses[near],
        "far_ip": addresses[far],
        "far_mac": f"02:42:0a:09:01:{'0b' if far == 'left' else '0c'}",
        "wrong_ip": wrong_ip,
        "vni": vni,
        "wrong_vni": wrong_vni,
        "udp_port": random.randrange(5000, 7900),
        "mtu": random.randrange(700, 1380),
    }


def _shells(app: App, role: str) -> list[Shell]:
    return [partial(app.world.on(app[_NODES[role]]).exec, app[role])]


def _vteps(app: App, role: str) -> list[dict[str, Any]]:
    links = app.world.iproute(app[_NODES[role]], "link", "dump")
    return [link for link in links if "vxlan_id" in link]


def _judge_pings(app: App) -> Iterator[Verdict]:
    for size in (56, 1400):
        # The first packet is lost if it joins an ARP request from before the repair.
        ping = f"ping -c 1 -W 1 -s {size} 10.9.1.12"
        [result] = app.run("client", f"{ping} || {ping} || {ping}")
        is_gone = result.exit_code and not any(_vteps(app, role) for role in _NODES)
        problem = _NO_VTEPS if is_gone else "no reply"
        yield expect(not result.exit_code, expected=f"a reply to `{ping}`", found=problem)


def _echo_requests(app: App) -> int:
    """Return how many pings the kernel has counted in the container `web`."""
    [counters] = app.run("web", "grep ^Icmp: /proc/net/snmp")
    names, values = (line.split() for line in counters.stdout.splitlines())
    return int(values[names.index("InEchos")])


def _judge_origin(app: App) -> Verdict:
    with recording():
        before = _echo_requests(app)
        app.run("client", "ping -c 1 -W 1 10.9.1.12")
        has_arrived = _echo_requests(app) > before
    return expect(has_arrived, expected="", found="no ping arrives there")


def _judge_tunnel(app: App) -> Iterator[Verdict]:
    for role, address in (("client", "10.9.1.11"), ("web", "10.9.1.12")):
        [result] = app.run(role, "ip address show")
        yield expect(
            f"{address}/" in result.stdout, expected=f"<{role}> at {address}", found="it is not"
        )
        yield expect(
            any(vtep.get("bridge") == "shop0" for vtep in _vteps(app, role)),
            expected=f"a VTEP on the bridge of <{role}>",
            found="none",
        )


_REPLIES = Goal("<client> gets replies to small and large pings of <web>", "", _judge_pings)


def _new_vtep(port: str, vni: str) -> str:
    return (
        f"{_NEAR} ip link del tunnel0\n"
        f"{_NEAR} {_VTEP} dstport {port} id {vni} local <near_ip>\n"
        f"{_NEAR} {_DEFAULT_ENTRY} <far_ip>"
    )


def _fault(
    name: str,
    *,
    cause: str,
    hint: str,
    show: str,
    value: str,
    script: str,
    repair: str,
    report: str,
) -> Variant:
    """Declare a fault that `script` causes on the near node, where `show` prints its `value`."""
    diagnose = f"labkit host --node <left> {show}\nlabkit host --node <right> {show}"
    question = "One setting of the tunnel is wrong. What is the wrong value?"
    return Variant(
        name,
        breaks=_REPLIES,
        cause=cause,
        hint=hint,
        diagnose=diagnose,
        shows=value,
        after=script,
        repair=repair,
        report=report,
        relapse=Relapse("", script),
        evidence=Evidence(question, value, diagnose),
    )


_REPLACE_VTEP = "To change that, `ip link del` the VTEP and add it again, with its FDB entry."
_VARIANTS = (
    _fault(
        "tunnel-vni",
        cause="The two VTEPs had different VNIs, so each dropped the other's packets.",
        hint=f"Packets arrive, but a VTEP takes only those of its own overlay. {_REPLACE_VTEP}",
        show=_SHOW_VTEP,
        value="<wrong_vni>",
        script=_new_vtep("4789", "<wrong_vni>"),
        repair=_new_vtep("4789", "<vni>"),
        report="We set one node up again from our notes, and no ping has had a reply since.",
    ),
    _fault(
        "tunnel-port",
        cause="One VTEP sent to, and listened on, another UDP port than VXLAN's.",
        hint=f"Compare the outer headers of both directions. {_REPLACE_VTEP}",
        show=_SHOW_VTEP,
        value="<udp_port>",
        script=_new_vtep("<udp_port>", "<vni>"),
        repair=_new_vtep("4789", "<vni>"),
        report="A colleague experimented on one of the nodes. Now no ping gets a reply.",
    ),
    _fault(
        "tunnel-entry",
        cause="An FDB entry sent one container's frames to an address at which there is no node.",
        hint="ARP requests pass, so the default entries are right. What overrides them?",
        show=_SHOW_FDB,
        value="<wrong_ip>",
        script=f"{_NEAR} bridge fdb replace <far_mac> dev tunnel0 dst <wrong_ip>",
        repair=f"{_NEAR} bridge fdb del <far_mac> dev tunnel0 dst <wrong_ip>",
        report="We prepared a move and then canceled it. Now no ping gets a reply.",
    ),
    _fault(
        "tunnel-mtu",
        cause="One VTEP had a smaller MTU than the containers. A bridge drops a frame that does "
        "not fit, and tells nobody.",
        hint="Which interface on the way is too narrow? `ip link set` changes an interface.",
        show=_SHOW_VTEP,
        value="<mtu>",
        script=f"{_NEAR} ip link set tunnel0 mtu <mtu>",
        repair=f"{_NEAR} ip link set tunnel0 mtu 1450",
        report="Our monitoring says that the network is fine, but every download hangs.",
    ),
)

_SCENE = Scene(
    platform="docker",
    needs=("nodes",),
    description="A hand-made overlay with the VNI <vni> connects the container <client> "
    "(10.9.1.11) on the node <left> with <web> (10.9.1.12) on the node <right>. Each node has the "
    "bridge shop0 and the VTEP tunnel0. The VTEPs use the underlay addresses <left_ip> and "
    "<right_ip>, in that order, which are the same when your work is graded.",
    prepare=_PREPARE + _LINKS,
    after_stop=_LINKS,
    first_hint="Ping with `docker --context <left> exec`, and see with `%lab capture underlay` how "
    f"far the packets get. Then compare the nodes with `%host --node`: `{_SHOW_VTEP}` and "
    f"`{_SHOW_FDB}`.",
    roles=_shells,
    goals=(
        _REPLIES,
        Goal("Both keep their nodes and addresses, and use VXLAN", "", _judge_tunnel),
        Goal("The replies come from <web> itself", "", _judge_origin, 3.0, added_after="0.8.0"),
    ),
    variants=_VARIANTS,
    draw=_draw,
)

INCIDENTS = (Incident("tunnel", _SCENE, suffix="a", chapter="13", topic="swarm"),)
