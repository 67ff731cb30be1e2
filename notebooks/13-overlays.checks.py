"""The requirements, waits and outcomes of chapter 13, and the answers that test them."""

import json
import re
import shlex
from collections.abc import Iterator
from typing import Any

from labkit.checks import (
    Attempt,
    Chapter,
    Verdict,
    Wait,
    dig,
    expect,
    expect_available,
    expect_command,
    expect_equal,
    expect_image,
    expect_in,
    expect_output,
    expect_running,
    expect_service,
    expect_tasks,
)

chapter = Chapter()
chapter.retire("5fc1c20b")
chapter.retire("2283e4fe 23085600 254bf649 45b32208 48cfc374 4cb96e51 5136932f 560bf66e 5c1e13a2")
chapter.retire("73b2916a 7db56b7b c4115adc c8855ed6 df98db15 fbf9b219")
chapter.retire("28adb0f6 8398e0ca")
chapter.retire("b8431d9a")
chapter.retire("3c180227 3a0a6dde af4b5fe7 77263280")

WORKERS = ("worker-1", "worker-2")
FOR_ARP_TO_GIVE_UP = Wait(
    "the unanswered ARP lookup to end",
    "docker exec ann ip neigh",
    until="INCOMPLETE",
    count=0,
    timeout_s=20,
    container="ann",
).before_line("ann ping")


def tunnel_of_worker_2(world: Attempt) -> Any:
    [link] = json.loads(world.read("host --node worker-2 ip -json -details link show tunnel0"))
    return link["linkinfo"]["info_data"]


def networks_of_cleo(world: Attempt) -> Any:
    return world.on("worker-2").inspect("cleo")["NetworkSettings"]["Networks"]


# -- Part 13.1 ------------------------------------------------------------------------------------


# `ann` has 10.9.0.11 and `bob` has 10.9.0.12. Both networks are named `shop`. Does `ann` get a …
step = chapter.step("separate bridges")


@step.outcome
def _(world: Attempt) -> str | None:
    if "1 packets received" in world.output:
        return "yes"
    return "no" if "0 packets received" in world.output else None


step = chapter.step(
    "vteps",
    hint="Give `id` and `local`, as in the line above. `{ip2}` is the address of `worker-2`.",
    undo=[f"host --node {node} ip link del tunnel0" for node in WORKERS],
    right=["local {ip2} vni 42"],
)


@step.check(title="Both VTEPs belong to the same overlay", wrong=["id 43 local {ip2}"])
def has_same_vni(world: Attempt) -> Verdict:
    return expect_equal(
        tunnel_of_worker_2(world).get("id"),
        42,
        hint="A VTEP accepts only packets with its own VNI.",
    )


@step.check(
    title="The VTEP sends from the underlay address of worker-2",
    wrong=["id 42 local {ip1}"],
)
def has_own_address(world: Attempt) -> Verdict:
    return expect_equal(
        tunnel_of_worker_2(world).get("local"),
        str(world.variables["ip2"]),
        hint="`local` is the source of the outer packet, so it is the address of the node itself.",
    )


step = chapter.step(
    "default entries",
    hint="The destination is the underlay address of the node on which bob runs. The next "
    "line does the same in the other direction.",
    mistakes={
        r"\{ip1\}": "That is this node's own address. The frames must go to the other node.",
        r"10\.9\.0": (
            "That is an address inside the overlay. The outer packet needs an underlay address."
        ),
    },
    waits=[FOR_ARP_TO_GIVE_UP],
    right=["{ip2} port 4789"],
)


@step.undo
def _(world: Attempt) -> None:
    for node in WORKERS:
        fdb = f"host --node {node} bridge fdb"
        for mac in re.findall(r"(\S+) dst ", world.run(f"{fdb} show dev tunnel0").stdout):
            world.run(f"{fdb} del {mac} dev tunnel0")


@step.check(title="bob replies to the ping", wrong=["{ip1}", "10.9.0.12"])
def bob_replies(world: Attempt) -> Verdict:
    return expect_equal(
        world.search(r"\d+ packets received")[0],
        "1 packets received",
        hint="The destination is the underlay address of the node on which `bob` runs.",
    )


# The ping leaves `ann` as a frame of 98 bytes. How long is it on the underlay?
step = chapter.step("frame size")


@step.outcome
def _(world: Attempt) -> str | None:
    request = re.search(r"VXLAN +(\d+) .*echo request", world.output)
    if not request:
        return None
    if request[1] == "98":
        return "98 bytes"
    return "longer" if int(request[1]) > 98 else "shorter"


# You switch off `tunnel0` on `worker-2`, and `ann` pings `bob`. Where is the request last seen?
step = chapter.step("broken tunnel")


@step.outcome
def _(world: Attempt) -> str | None:
    # Once `ann` has forgotten the MAC address of `bob`, its request is one of ARP.
    hops = re.findall(r"(?m)^.*(?:echo request|who has 10\.9\.0\.12).*", world.output)
    if not hops:
        return None
    if any("bob" in hop for hop in hops):
        return "at bob, whose reply is lost"
    if any("worker-2" in hop and "VXLAN" in hop for hop in hops):
        return "on worker-2, still encapsulated"
    return "on worker-1, whose VTEP notices the failure"


chapter.step("mended tunnel", waits=[FOR_ARP_TO_GIVE_UP], invites_experiments=True)


step = chapter.step(
    "Task 13.1",
    hint="Select the engine with --context worker-2. For the network and the address, see "
    "`%docker run --help`.",
    right=[
        """
        %docker --context worker-2 run -d --name cleo busybox sleep 1d
        %docker --context worker-2 network connect --ip 10.9.0.13 shop cleo
        """
    ],
)


@step.check(
    title="cleo is running on worker-2",
    wrong=["%docker run -d --name cleo --network shop --ip 10.9.0.13 busybox sleep 1d"],
)
def cleo_runs(world: Attempt) -> Verdict:
    worker = world.on("worker-2")
    if worker.find("cleo") is None and world.find("cleo"):
        return expect_equal(
            "on worker-1", "on worker-2", hint="Select the engine with `--context worker-2`."
        )
    return expect_running(worker, "cleo")


@step.check(
    title="It runs sleep 1d in busybox",
    wrong=[
        (
            "%docker --context worker-2 run -d --name cleo --network shop --ip 10.9.0.13 "
            "busybox sleep 600"
        )
    ],
)
def cleo_sleeps(world: Attempt) -> Iterator[Verdict]:
    cleo = world.on("worker-2").container("cleo")
    yield expect_image(cleo.image, "busybox")
    yield expect_command(cleo.command, "sleep 1d")


@step.check(
    title="It is on the network shop",
    wrong=["%docker --context worker-2 run -d --name cleo busybox sleep 1d"],
)
def cleo_is_on_shop(world: Attempt) -> Verdict:
    return expect_in(
        "shop",
        list(networks_of_cleo(world)),
        hint="Without `--network`, a container is on the default bridge.",
    )


@step.check(
    title="Its address is 10.9.0.13",
    wrong=["%docker --context worker-2 run -d --name cleo --network shop busybox sleep 1d"],
)
def cleo_has_address(world: Attempt) -> Verdict:
    return expect_equal(
        networks_of_cleo(world)["shop"]["IPAddress"],
        "10.9.0.13",
        hint="`--ip` sets the address. The engine does not know which addresses are in "
        "use on the other node.",
    )


@step.check(
    title="No container on worker-1 has that address",
    wrong=[
        """
        %docker run -d --name cleo --network shop --ip 10.9.0.13 busybox sleep 1d
        %docker --context worker-2 run -d --name cleo --network shop --ip 10.9.0.13 busybox sleep 1d
        """
    ],
)
def address_is_unique(world: Attempt) -> Verdict:
    [network] = json.loads(world.read("docker --context worker-1 network inspect shop"))
    for endpoint in network["Containers"].values():
        if endpoint["IPv4Address"].startswith("10.9.0.13/"):
            return expect(
                False,
                expected="10.9.0.13 only on worker-2",
                found=f"{endpoint['Name']} on worker-1 has it too",
                hint="That container answers `ann` without the tunnel. Remove it with "
                f"`%docker --context worker-1 rm -f {endpoint['Name']}`.",
            )
    return expect(True, expected="10.9.0.13 only on worker-2", found="only on worker-2")


@step.check(
    title="ann can ping it",
    wait_s=15,
    wrong=[
        (
            "%docker --context worker-2 run -d --name cleo --network shop --ip 10.9.0.13 "
            "--sysctl net.ipv4.icmp_echo_ignore_all=1 busybox sleep 1d"
        )
    ],
)
def cleo_replies(world: Attempt) -> Verdict:
    return expect_output(
        world.run("docker --context worker-1 exec ann ping -c 1 -W 2 10.9.0.13"),
        "1 packets received",
    )


# -- Part 13.2 ------------------------------------------------------------------------------------


# Each default entry leads to the other node, but no reply comes. What is your guess?
step = chapter.step(
    "compare vteps",
    hint="Name the other worker, and then the command that is to run on it.",
    right=["worker-2 ip -d link show type vxlan"],
)


@step.check(
    title="The output has the settings of both VTEPs",
    wrong=["worker-2 ip link show tunnel0", "worker-1 ip -details link show tunnel0"],
)
def shows_both_vteps(world: Attempt) -> Verdict:
    macs = set(re.findall(r"link/ether (\S+).*\s+vxlan id 42 ", world.output))
    return expect(
        len(macs) == 2,
        expected="the line `vxlan id …` of two VTEPs",
        found=f"that of {len(macs)}",
        hint="The other end is on `worker-2`, and `ip` prints that line only with `-details`.",
    )


@step.outcome
def _(world: Attempt) -> str | None:
    first, second = re.findall(r"vxlan id 42 local (\S+)", world.output)
    return "a VTEP has the wrong source address" if first == second else None


chapter.step("new vtep", waits=[FOR_ARP_TO_GIVE_UP])


# A new container sends `bob` a small ping, and then one of exactly 1500 bytes. Does the large …
step = chapter.step("large ping")


@step.outcome
def _(world: Attempt) -> str | None:
    return {("1", "3"): "yes", ("1", "2"): "no", ("1", "1"): "no"}.get(
        tuple(re.findall(r"(\d) packets received", world.output))
    )


# %docker service create -d --name web --replicas 2 --network back --constraint …
chapter.step(
    "overlay service",
    waits=[
        Wait(
            "the tasks of web to run",
            "docker service ps -f desired-state=running web",
            until="Running +Running",
            count=2,
        ).after_cell()
    ],
)


# %docker run -d --name ann --network back busybox sleep 1d
chapter.step(
    "attach container",
    waits=[
        Wait(
            "the manager to learn both addresses",
            "docker exec ann nslookup tasks.web",
            until="^Address: ",
            count=2,
            container="ann",
        ).before_line("nslookup")
    ],
)


# `ann` pings a task for the first time, so it sends an ARP request. Which workers receive that …
step = chapter.step("arp request")


@step.outcome
def _(world: Attempt) -> str | None:
    if "echo reply" in world.output and "ARP" not in world.output:
        return "none"
    return None


chapter.step(
    "drain worker",
    waits=[
        Wait(
            "both tasks to reply from worker-1",
            "docker exec ann sh -c 'for i in $(seq 12); do timeout 1 wget -qO- "
            "http://web:8080/hostname; done | sort -u'",
            until="on-worker-1",
            count=2,
            container="ann",
        ).before_line("service ps")
    ],
)


# `ann` fetches a page from `web`. What does the capture reveal?
step = chapter.step("plain capture")


@step.outcome
def _(world: Attempt) -> str | None:
    if "GET /" in world.output:
        return "the HTTP request and response"
    return "only that two nodes exchange packets" if " ESP " in world.output else None


FRONT = "%docker network create -d overlay --attachable front"
MTU = "--opt com.docker.network.driver.mtu"

step = chapter.step(
    "Task 13.2",
    hint="Follow a container's largest packet to the node's interface. What is added on the way?",
    right=[f"%docker network create front --driver=overlay --attachable=true {MTU}=1400"],
)


@step.check(
    title="front is an overlay that docker run can use",
    wrong=[f"%docker network create {MTU}=1450 front", "%docker network create -d overlay front"],
)
def is_attachable_overlay(world: Attempt) -> Iterator[Verdict]:
    network = world.details("network", "front")
    yield expect_equal(
        network["Driver"],
        "overlay",
        hint="Choose the driver with `-d`. The default, `bridge`, works on one node only.",
    )
    yield expect(
        network["Attachable"],
        expected="a network for services and containers",
        found="one for services only",
        hint="Compare how `back` was created.",
    )


@step.check(
    title="A container's largest packet fits through an MTU of 1450",
    hint="Give the option the MTU of the machines. The driver subtracts its own 50 bytes.",
    wrong=[FRONT, f"{FRONT} {MTU}=1500"],
)
def packets_fit(world: Attempt) -> Verdict:
    result = world.run("docker run --rm --network front busybox:1.38 cat /sys/class/net/eth0/mtu")
    if result.exit_code:
        return expect_output(result)
    mtu = int(result.stdout)
    return expect(
        mtu + 50 <= 1450,
        expected="at most 1450 bytes on the underlay",
        found=f"{mtu} in the container, and {mtu + 50} on the underlay",
        hint="The default leaves room for one tunnel in 1500 bytes. Here there are two.",
    )


# -- Part 13.3 ------------------------------------------------------------------------------------


# `ann` looks up the name `web`. The service has two tasks. How many addresses does DNS return?
step = chapter.step(
    "virtual ip",
    waits=[
        Wait(
            "the name to resolve",
            "docker exec ann nslookup web",
            until="^Address: ",
            container="ann",
        )
    ],
)


@step.outcome
def _(world: Attempt) -> str | None:
    return {1: "one", 2: "two"}.get(
        len(re.findall(r"^Address: +10\.10\.", world.output, re.MULTILINE))
    )


# packets = %lab capture --overlay manager-1/ann -- docker exec ann wget -qO- http://web
chapter.step(
    "trace request",
    waits=[
        Wait(
            "web to answer",
            "docker exec ann sh -c 'for i in $(seq 10); do timeout 2 wget -qO- "
            "http://web:8080/hostname; done'",
            until="-on-",
            count=10,
            container="ann",
        )
    ],
)


chapter.step(
    "second network",
    waits=[
        Wait(
            "the name to resolve on office",
            "docker exec dan nslookup web",
            until="^Address: ",
            container="dan",
        ).before_line("exec dan")
    ],
)


# %docker network create -d overlay --attachable --opt encrypted secure
chapter.step(
    "encrypted overlay",
    waits=[
        Wait(
            "vault to answer",
            "docker exec bea timeout 2 wget -qO- http://vault:8080/hostname",
            until="gold",
            container="bea",
        ).before_line("exec bea")
    ],
)


# `bea` fetches a page from `vault`. Whose addresses can you still read in the capture?
step = chapter.step("encrypted capture")


@step.outcome
def _(world: Attempt) -> str | None:
    if "GET /" in world.output:
        return "the containers' and the nodes'"
    return "only the nodes'" if " ESP " in world.output else None


# The tasks of `web` run only on workers. A client outside the overlay connects to the …
step = chapter.step(
    "routing mesh",
    waits=[
        Wait(
            "the published port to open",
            "docker --context worker-2 run --rm busybox:1.38 sh -c 'for i in $(seq 30); "
            "do timeout 2 wget -qO- $0 || break; done' http://{manager_ip}:{port}/hostname",
            until="on-worker",
            count=30,
        ).before_line("wget")
    ],
)


@step.outcome
def _(world: Attempt) -> str | None:
    return "a task on a worker replies" if "-on-worker-" in world.output else None


step = chapter.step(
    "Task 13.3",
    hint="Find the step in the view that replaces the address of `ann`. Why is it needed, and how "
    "could a request do without it?",
    mistakes={
        "--mode[ =]+dnsrr": (
            "--mode chooses between replicated and global. The option for name resolution is "
            "--endpoint-mode."
        )
    },
    right=[
        (
            "%docker service create -d --name direct --replicas 2 --network back --endpoint-mode "
            "dnsrr shop:1"
        ),
        (
            "%docker service create -d --name direct --endpoint-mode=dnsrr --network name=back "
            "shop:1\n"
            "%docker service scale -d direct=2"
        ),
    ],
    failing=[
        ("%docker service create -d --name direct --replicas 2 --network back --mode dnsrr shop:1")
    ],
)


@step.check(
    title="The service direct exists",
    wrong=[
        (
            "%docker service create -d --name directly --replicas 2 --network back "
            "--endpoint-mode dnsrr \\\n"
            "    shop:1"
        )
    ],
)
def direct_exists(world: Attempt) -> Verdict:
    return expect_service(world, "direct")


@step.check(
    title="Its image is shop:1",
    wrong=[
        r"""
        %docker service create -d --name direct --replicas 2 --network back --endpoint-mode dnsrr \
            busybox sleep 600
        """
    ],
)
def direct_is_shop(world: Attempt) -> Verdict:
    spec = world.service("direct").details["Spec"]["TaskTemplate"]["ContainerSpec"]
    return expect_image(spec["Image"], "shop:1")


@step.check(
    title="It has two replicas",
    wrong=[("%docker service create -d --name direct --network back --endpoint-mode dnsrr shop:1")],
)
def has_replicas(world: Attempt) -> Verdict:
    return expect_equal(
        world.service("direct").replicas,
        2,
        hint="`--replicas` sets the number. The default is one.",
    )


@step.check(
    title="It is on the network back",
    wrong=[("%docker service create -d --name direct --replicas 2 --endpoint-mode dnsrr shop:1")],
)
def is_on_back(world: Attempt) -> Verdict:
    attachments = dig(
        world.service("direct").details, "Spec", "TaskTemplate", "Networks", default=[]
    )
    names = [world.details("network", entry["Target"])["Name"] for entry in attachments]
    return expect_in(
        "back",
        names,
        hint="A service's name resolves only on the networks to which it is attached.",
    )


@step.check(
    title="No load balancer replaces the client's address",
    hint="A service with `--endpoint-mode dnsrr` has no VIP, so clients connect to its tasks.",
    wrong=["%docker service create -d --name direct --replicas 2 --network back shop:1"],
)
def has_no_vip(world: Attempt) -> Verdict:
    return expect_equal(
        dig(world.service("direct").details, "Spec", "EndpointSpec", "Mode", default="vip"),
        "dnsrr",
        hint="A request to a VIP needs SNAT, so that its reply returns the same way.",
    )


@step.check(
    title="Both tasks answer, and log the address of ann",
    wait_s=30,
    wrong=[
        r"""
        %docker service create -d --name direct --replicas 2 --network back --endpoint-mode dnsrr \
            --constraint node.role==none shop:1
        """
    ],
)
def resolves_to_tasks(world: Attempt) -> Iterator[Verdict]:
    yield expect_tasks(world, "direct", 2)
    count = world.run("docker exec ann nslookup direct").stdout.count("\nAddress: ")
    yield expect_equal(f"{count} addresses", "2 addresses")
    yield expect_available(
        lambda argv: world.run("docker exec ann " + shlex.join(argv)), "http://direct:8080"
    )
    address = world.inspect("ann")["NetworkSettings"]["Networks"]["back"]["IPAddress"]
    yield expect_output(world.run("docker service logs --tail 3 direct"), f"{address} ")
