"""The checks of exercise 17."""

from collections.abc import Iterator
from functools import partial
from typing import Any

from labkit.checks import (
    Missing,
    Verdict,
    World,
    check,
    dig,
    eventually,
    expect,
    expect_available,
    expect_in,
    other_sources,
    selector_matches,
)
from labkit import incidents as incident

PAYMENTS_PORT = 9000
LABELS = {
    "site": {"app": "films", "track": "stable"},
    "preview": {"app": "films", "track": "preview"},
}
GATEWAY = "http://entrance-nginx"


def expect_page(world: World, arguments: str, text: str, wait_s: float = 5) -> Verdict:
    """Judge the answers to many requests from the Pod site."""
    shell = partial(world.pod_exec, "site")
    hint = f"`%kubectl exec site -- wget -qO- {arguments}` must always print `{text}`."
    return eventually(lambda: expect_available(shell, arguments, text, hint=hint), wait_s)


def other_open_ports(world: World, server: Any) -> list[str]:
    """Return open ports other than the server's. A range that has any has one of those tried."""
    numbers, others = {PAYMENTS_PORT - 1, PAYMENTS_PORT + 1}, []
    for policy in world.objects("networkpolicies.networking.k8s.io", "billing"):
        if not selector_matches(
            policy["spec"].get("podSelector", {}), server["metadata"]["labels"]
        ):
            continue
        for rule in policy["spec"].get("ingress", ()):
            for entry in rule.get("ports", ()):
                if entry.get("protocol", "TCP") != "TCP":
                    others.append(f"{entry.get('port', 'any')}/{entry['protocol']}")
                elif isinstance(entry.get("port"), int):
                    numbers.add(entry["port"])
    tried = sorted(numbers - {PAYMENTS_PORT})
    return [str(port) for port in tried if other_sources(world, server, port, [])] + others


@check(
    title="Level 1: the Service films leads only to the site, also from outside",
    level=1,
    points=2,
    out_of=2,
    stop=True,
    cell="level-1-service",
    hint=[
        "Compare the Pods' labels. A selector needs all of its labels to match.",
        "Only some types of Service have a node port. It is a field beside port and targetPort.",
    ],
)
def service(world: World) -> Iterator[Verdict]:
    ports = dig(world.object("services", "films"), "spec", "ports", default=())
    labels = {name: world.pod(name)["metadata"].get("labels") for name in LABELS}
    is_unchanged = expect(labels == LABELS, expected="the Pods keep their labels", found=labels)
    yield is_unchanged and expect_page(world, "http://films", "Now showing")
    node, node_port = world.pod("site")["status"]["hostIP"], 30010 + world.seed % 70
    has_port = expect_in(
        node_port, [port.get("nodePort") for port in ports], look="%kubectl get service films"
    )
    yield has_port and expect_page(world, f"http://{node}:{node_port}", "Now showing")


@check(
    title="Level 2: only the site may connect to payments",
    level=2,
    points=2,
    out_of=2,
    stop=True,
    cell="level-3-policy",
    hint=[
        "A policy belongs in the namespace of the Pods that it protects, and names their ports.",
        "A client must match one item of `from`, but every selector of that item.",
    ],
)
def policy(world: World) -> Iterator[Verdict]:
    server, site = world.pod("payments", "billing"), world.pod("site")
    if not world.objects("networkpolicies.networking.k8s.io", "billing"):
        raise Missing("a NetworkPolicy for payments", found="none in its namespace")
    look = "%kubectl -n billing describe networkpolicies"
    others = other_sources(world, server, PAYMENTS_PORT, [site])
    is_closed = expect(not others, expected="no other client", found="; ".join(others), look=look)
    address = dig(server, "status", "podIP")
    yield is_closed and expect_page(world, f"http://{address}:{PAYMENTS_PORT}", "Paid")
    open_ports = other_open_ports(world, server)
    yield expect(
        not open_ports,
        expected="only the server's port is open",
        found=f"other ports are open too, such as {', '.join(open_ports)}",
        look=look,
    )


@check(
    title="Level 3: the Gateway routes by host, header and path",
    level=3,
    points=2,
    out_of=3,
    cell="level-4-route",
    hint=[
        (
            "Write one rule for each row. A backend has its Service's port, and "
            "`%kubectl describe httproute cinema` says whether it was found."
        ),
        "A filter can replace the path. Among equal paths, a rule with more headers wins.",
    ],
)
def route(world: World) -> Iterator[Verdict]:
    world.require_user_ids()
    spec = world.object("httproutes.gateway.networking.k8s.io", "cinema")["spec"]
    hosts = spec.get("hostnames", ["every host"])
    is_one_host = expect(hosts == ["cinema.test"], expected="cinema.test", found=", ".join(hosts))
    request = f"--header 'Host: cinema.test' {GATEWAY}"
    serves_site = expect_page(world, f"{request}/hostname", "site", wait_s=20)
    other_track = f"--header 'X-Track: stable' {request}/"
    yield is_one_host and serves_site and expect_page(world, other_track, "Now showing")
    yield serves_site and expect_page(
        world, f"--header 'X-Track: preview' {request}/hostname", "preview"
    )
    yield expect_page(world, f"{request}/status", "ready")


@check(
    title="Level 4: the shop is repaired",
    level=4,
    points=2.5,
    cell="incident-repair",
    hint=incident.hints("connection"),
    wait_s=3,
)
def incident_repair(world: World) -> Verdict:
    return incident.judge_repair(world, "connection")


@check(
    title="Level 4: you found the evidence",
    level=4,
    points=1.5,
    cell="incident-evidence",
    hint=incident.hints("connection", for_evidence=True),
)
def incident_evidence(world: World) -> Verdict:
    return incident.judge_evidence(world, "connection")
