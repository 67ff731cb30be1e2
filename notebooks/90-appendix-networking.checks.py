"""The requirements, waits and outcomes of chapter 90, and the answers that test them."""

import re
from collections.abc import Iterator

from labkit.checks import Attempt, Chapter, Verdict, Wait, dig, expect_equal, expect_in

chapter = Chapter()
chapter.retire("a9e10020")


# -- Part 90.1 ------------------------------------------------------------------------------------


# Which MAC address does a container on a macvlan network have?
step = chapter.step("macvlan address")


@step.outcome
def _(world: Attempt) -> str | None:
    container, parent = re.findall(r"(?m)^(?:\w\w:){5}\w\w$", world.output)
    return "the parent's" if container == parent else "one of its own"


# %host tc qdisc replace dev far0 root netem delay 100ms
chapter.step(
    "far network",
    waits=[
        Wait(
            "`site` to answer",
            "docker logs site",
            until="listens",
            container="site",
        ).before_line("tc qdisc")
    ],
)


step = chapter.step(
    "Task 90.1",
    hint="Start from the first cell of this appendix. `%docker run --help | grep address` shows "
    "the missing option.",
    mistakes={
        r"busybox\S*\s+-": (
            "Options go before the image name. Everything after it is the container's command."
        )
    },
    right=[
        """
        %docker network create --driver=macvlan --opt parent=docker0 --subnet=192.168.79.0/24 office
        %docker run -d --name printer --network name=office,ip=192.168.79.50 busybox sleep 1d
        """
    ],
)

step.require_container("printer", "busybox", "sleep 1d")


@step.check(
    title="`office` is a macvlan network on `docker0`",
    wrong=[
        """
        %docker network create --subnet 192.168.79.0/24 office
        %docker run -d --name printer --network office --ip 192.168.79.50 busybox sleep 1d
        """
    ],
)
def is_macvlan(world: Attempt) -> Iterator[Verdict]:
    network = world.details("network", "office")
    yield expect_equal(network["Driver"], "macvlan", hint="Choose the driver with `-d`.")
    yield expect_equal(
        dig(network, "Options", "parent"), "docker0", hint="Choose the parent with `-o parent=…`."
    )


@step.check(
    title="its subnet is `192.168.79.0/24`",
    wrong=[
        """
        %docker network create -d macvlan --subnet 192.168.79.0/25 -o parent=docker0 office
        %docker run -d --name printer --network office --ip 192.168.79.50 busybox sleep 1d
        """
    ],
)
def has_subnet(world: Attempt) -> Verdict:
    return expect_equal(
        dig(world.details("network", "office"), "IPAM", "Config", 0, "Subnet"),
        "192.168.79.0/24",
        hint="Set it with `--subnet`.",
    )


@step.check(
    title="`printer` has the address `192.168.79.50` on it",
    wrong=[
        """
        %docker network create -d macvlan --subnet 192.168.79.0/24 -o parent=docker0 office
        %docker run -d --name printer --network office busybox sleep 1d
        """
    ],
)
def has_address(world: Attempt) -> Verdict:
    networks = world.inspect("printer")["NetworkSettings"]["Networks"]
    if "office" not in networks:
        return expect_in("office", list(networks), hint="Choose the network with `--network`.")
    return expect_equal(
        networks["office"]["IPAddress"],
        "192.168.79.50",
        hint="`docker run` has an option for the IPv4 address.",
    )
