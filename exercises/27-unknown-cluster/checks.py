"""The checks of exercise 27."""

import re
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
    expect_object,
    expect_output,
    other_destinations,
    other_sources,
)

LIVE_URL = re.compile(r"http://flights\.tower(\.svc(\.cluster\.local\.?)?)?(:80)?/?")
POLICIES = "networkpolicies.networking.k8s.io"


def pod_of(world: World, app: str, namespace: str) -> Any:
    pods = world.ready_pods(app, namespace)
    if not pods:
        raise Missing(f"a ready Pod of {app}", look="%kubectl get pods -A")
    return pods[0]


@check(
    title="Level 1: the team and the port of the live flights",
    points=2,
    out_of=2,
    cell="level-1",
    hint=[
        "Two Deployments have the same name. Describe both, and read their namespaces' labels.",
        "Example: `%kubectl get deployments -A`, then `%kubectl -n NAMESPACE describe pods`",
    ],
)
def finding(world: World) -> Iterator[Verdict]:
    team = str(world.answer("team")).strip()
    yield expect(team == "operations", expected="the namespace's label `team`", found=team)
    port = str(world.answer("port")).strip()
    yield expect(port == "7000", expected="the port of the Pod, not of the Service", found=port)


@check(
    title="Level 2: the board has the URL of the live flights",
    points=3,
    out_of=2,
    stop=True,
    cell="level-2",
    hint=[
        "`kubectl describe` names the source of a Pod's variables. A Pod reads them once.",
        (
            "Example: change the ConfigMap to `http://SERVICE.NAMESPACE`, and then run "
            "`%kubectl -n NAMESPACE rollout restart deployment/NAME`."
        ),
    ],
)
def configuration(world: World) -> Iterator[Verdict]:
    url = dig(
        world.object("configmaps", "upstreams", "terminal"), "data", "FLIGHTS_URL", default=""
    )
    yield expect(LIVE_URL.fullmatch(url), expected="the live Service's URL, by name", found=url)

    def is_in_pod() -> Verdict:
        name = pod_of(world, "board", "terminal")["metadata"]["name"]
        value = world.pod_exec(name, ["printenv", "FLIGHTS_URL"], "terminal").stdout.strip()
        return expect(value == url, expected="the same URL in the running Pod", found=value)

    yield eventually(is_in_pod, 10)


@check(
    title="Level 3: only the board reaches the live flights, and nothing else",
    points=5,
    out_of=5,
    cell="level-3",
    hint=[
        (
            "`%kubectl get networkpolicies -A`: a connection must leave one namespace and enter "
            "the other, so you need two policies."
        ),
        (
            "Example of one entry under `from` or `to`:\n"
            "- namespaceSelector:\n    matchLabels:\n      kubernetes.io/metadata.name: bakery\n"
            "  podSelector:\n    matchLabels:\n      app: oven"
        ),
    ],
)
def network(world: World) -> Iterator[Verdict]:
    board, flights = pod_of(world, "board", "terminal"), pod_of(world, "flights", "tower")
    shell = partial(world.pod_exec, board["metadata"]["name"], namespace="terminal")
    request = ["timeout", "2", "wget", "-qO-", "flights.tower"]
    connects = eventually(lambda: expect_output(shell(request), "live", weight=2), 4)
    works = connects and expect_available(shell, "flights.tower", "live", weight=2)
    yield works
    if not works:
        return  # the broken cluster already meets the other requirements
    in_terminal = expect_object(world, POLICIES, "baseline", "terminal")
    yield in_terminal and expect_object(world, POLICIES, "baseline", "tower")
    others = other_destinations(world, board, [flights])
    yield expect(not others, expected="the board reaches nothing else", found="; ".join(others))
    others = other_sources(world, flights, 7000, [board])
    yield expect(not others, expected="tower admits only the board", found="; ".join(others))
