"""The requirements, waits and outcomes of chapter 08, and the answers that test them."""

import re
from collections.abc import Iterator
from ipaddress import ip_address
from typing import Any

from labkit.checks import (
    Attempt,
    Chapter,
    Verdict,
    Wait,
    expect,
    expect_command,
    expect_equal,
    expect_image,
    expect_in,
    expect_output,
    expect_running,
)

chapter = Chapter()
chapter.retire("34ff23a1")
chapter.retire("402126a7 5c1e08a2 5c1e08a4 5c250f03 72374034 97154821 ca7dcb0e e47a28b7")
chapter.retire("b41b6e28 19dac276 7b7bac30")
chapter.retire("1fa6cde8 5d82881f 873074a2")
chapter.retire("6bffdd0d bd739f6c ccff1add")
chapter.retire("03ebf34f 23ed5a33 91a2a327 4f1ddebc")
chapter.retire("ba5fdfb0")
chapter.retire("3e7a968f 4b54cf85 74777fed 8e4f788d")

FOR_DB_TO_ANSWER = Wait(
    "`db` to answer",
    "docker exec db wget -T 2 -qO- http://127.0.0.1:8080",
    until="order",
    container="db",
)
FOR_SITE_TO_ANSWER = Wait(
    "`site` to answer",
    "docker exec site wget -T 2 -qO- http://127.0.0.1:8080",
    until="welcome",
    container="site",
)


def removal_of(network: str) -> list[str]:
    commands = [f"docker network disconnect -f {network} {name}" for name in ("db", "web", "cache")]
    return [*commands, f"docker network rm {network}"]


def networks_of(world: Attempt, container: str) -> dict[str, Any]:
    return dict(world.inspect(container)["NetworkSettings"]["Networks"] or {})


def published_ports(world: Attempt, container: str) -> dict[str, Any]:
    ports = world.inspect(container)["NetworkSettings"]["Ports"] or {}
    return {port: bindings for port, bindings in ports.items() if bindings}


# -- Part 08.1 ------------------------------------------------------------------------------------


# %docker run -d --name db …
chapter.step("default bridge", waits=[FOR_DB_TO_ANSWER.before_line("wget -T")])


# `web` still uses the same address. Which container answers?
step = chapter.step(
    "reused address",
    waits=[
        Wait(
            "`cache` to answer",
            "docker exec cache wget -T 2 -qO- http://127.0.0.1:8080",
            until="cache",
            container="cache",
        ).before_line("wget -T"),
        FOR_DB_TO_ANSWER.before_line("wget -T"),
    ],
)


@step.outcome
def _(world: Attempt) -> str | None:
    return next(
        (
            choice
            for text, choice in {"I am the cache": "the cache", "order 1": "the database"}.items()
            if text in world.output
        ),
        None,
    )


step = chapter.step(
    "Task 08.1",
    hint="`%docker network --help` lists the two subcommands that you need.",
    mistakes={
        "connect (web|cache)": "The network comes first, then the container.",
        "metrics (web cache|cache web)": "`docker network connect` takes one container at a time.",
        "docker run": "Both containers already exist. Connect them instead of creating new ones.",
    },
    undo=removal_of("metrics"),
    right=[
        """
        %docker network create --driver bridge metrics
        for name in ("cache", "web"):
            %docker network connect metrics {name}
        """,
        """
        docker network create metrics
        for name in web cache; do docker network connect metrics $name; done
        """,
    ],
    failing=["%docker network create metrics\n%docker network connect metrics web cache"],
)


@step.check(title="a network named `metrics` exists", wrong=["%docker network create metric"])
def network_exists(world: Attempt) -> Verdict:
    return expect_in(
        "metrics",
        world.read("docker network ls --format {{.Name}}").split(),
        hint="Create it with `docker network create`.",
    )


@step.check(
    title="`web` is connected to it",
    wrong=[
        """
        %docker network create metrics
        %docker network connect metrics db
        %docker network connect metrics cache
        """
    ],
)
def connects_web(world: Attempt) -> Verdict:
    return expect_in(
        "metrics",
        list(networks_of(world, "web")),
        hint="`docker network connect` takes the network and one container.",
    )


@step.check(
    title="`cache` is connected to it",
    wrong=["%docker network create metrics\n%docker network connect metrics web"],
)
def connects_cache(world: Attempt) -> Verdict:
    return expect_in(
        "metrics",
        list(networks_of(world, "cache")),
        hint="`docker network connect` takes the network and one container.",
    )


# -- Part 08.2 ------------------------------------------------------------------------------------


step = chapter.step(
    "Task 08.2",
    hint="Each veth pair is one connection to a network. Which network does `docker0` belong to?",
    mistakes={
        "docker0": "`docker0` is the name on the host. `docker network ls` has the network's name.",
        "disconnect db": "The network comes first, then the container.",
    },
    undo=[
        "docker start db",
        "docker network connect bridge db",
        "docker network connect app db",
        "docker network connect app web",
    ],
    right=["%docker network disconnect --force bridge db"],
    failing=["%docker network disconnect docker0 db"],
)


@step.check(
    title="`db` has no connection to `docker0`", wrong=["%docker network disconnect app db"]
)
def left_default_network(world: Attempt) -> Verdict:
    networks = networks_of(world, "db")
    return expect(
        "bridge" not in networks,
        expected="only user-defined networks",
        found=", ".join(networks),
        hint="`docker0` belongs to the default network. Disconnect `db` from that one.",
    )


@step.check(
    title="`web` still reaches it by name",
    wait_s=10,
    wrong=["%docker network disconnect bridge db\n%docker network disconnect app db"],
)
def still_reaches_db(world: Attempt) -> Verdict:
    shared = networks_of(world, "web").keys() & networks_of(world, "db").keys()
    return expect(
        shared,
        expected="a network with both containers",
        found="none",
        hint="Both must stay on `app`.",
        final=True,
    ) and expect_output(world.run("docker exec web wget -T 2 -qO- http://db:8080"))


# -- Part 08.3 ------------------------------------------------------------------------------------


chapter.step("one network", waits=[FOR_DB_TO_ANSWER.after_cell()])

BACK = "docker network create --internal back\ndocker network connect back db\n"
JOIN, LEAVE = "docker network connect back api\n", "docker network disconnect front db\n"

step = chapter.step(
    "Task 08.3a",
    hint="Two containers can talk only if they share a network. Draw the three containers, and "
    "the networks that each of them needs.",
    mistakes={
        "%docker": "`%docker` works only in a notebook. In a script, write `docker`.",
        r"connect\s+(web|api|db)\b": "The network comes first, then the container.",
    },
    undo=[
        *(f"docker network disconnect -f back {name}" for name in ("web", "api", "db")),
        "docker network rm back",
        *(f"docker network connect front {name}" for name in ("web", "api", "db")),
    ],
    right=[
        LEAVE + BACK + JOIN,
        """
        set -e
        docker network create --driver bridge --internal=true back
        for name in db api; do docker network connect back "$name"; done
        docker network disconnect --force front db
        """,
    ],
    failing=[f"{BACK}{LEAVE}%{JOIN}", f"{BACK}{LEAVE}docker network connect api back"],
)


def shared_networks(world: Attempt, one: str, other: str) -> list[str]:
    return sorted(networks_of(world, one).keys() & networks_of(world, other).keys())


@step.check(
    title="`web` cannot reach `db`",
    wrong=[BACK + JOIN, BACK + JOIN + LEAVE + "docker network connect back web"],
)
def separates_web_and_db(world: Attempt) -> Verdict:
    shared = shared_networks(world, "web", "db")
    if "front" in shared:
        hint = "`connect` adds a network, and keeps the earlier ones. Disconnect `db` from `front`."
    else:
        hint = "`web` needs only `api`, so keep it off the database's network."
    return expect(not shared, expected="no shared network", found=", ".join(shared), hint=hint)


@step.check(title="`api` reaches `db` by name, on `back`", wait_s=5, wrong=[BACK + LEAVE])
def api_reaches_db(world: Attempt) -> Verdict:
    shared = shared_networks(world, "api", "db")
    return expect(
        "back" in shared,
        expected="both on `back`",
        found=", ".join(shared) or "no shared network",
        hint="Both containers must be on the new network. A container can be on several.",
        final=True,
    ) and expect_output(world.run("docker exec api wget -T 2 -qO- http://db:8080"))


@step.check(
    title="`web` still reaches `api`, on `front`",
    wrong=[BACK + JOIN + LEAVE + "docker network disconnect front api"],
)
def web_reaches_api(world: Attempt) -> Verdict:
    return expect_in(
        "front", shared_networks(world, "web", "api"), hint="Both must stay on `front`."
    )


@step.check(
    title="`db` cannot reach the internet", wrong=[BACK.replace("--internal ", "") + JOIN + LEAVE]
)
def db_is_internal(world: Attempt) -> Verdict:
    networks = networks_of(world, "db")
    outward = [name for name in networks if not world.details("network", name)["Internal"]]
    return expect(
        not outward,
        expected="only internal networks",
        found=f"{', '.join(outward)}, with a route to the outside",
        hint="Create the database's network with `--internal`.",
    )


# %docker run -d --name s1 --network front --network-alias search …
chapter.step(
    "aliases",
    waits=[
        Wait(
            "`s1` to answer",
            "docker exec s1 wget -T 2 -qO- http://127.0.0.1:8080",
            until="s1",
            container="s1",
        ).after_cell(),
        Wait(
            "`s2` to answer",
            "docker exec s2 wget -T 2 -qO- http://127.0.0.1:8080",
            until="s2",
            container="s2",
        ).after_cell(),
    ],
)


chapter.step(
    "failing searches",
    waits=[Wait("the script's changes", "docker logs trial", until="listens").before_line("wget")],
)


# Some requests to `search` get an error. What is your guess?
step = chapter.step(
    "find the cause",
    hint="The client is `web`, and the name is `search`. Try the table's commands one by one.",
    mistakes={
        "/etc/hosts": "The file has no line for `search`, which rules out one guess. Test another.",
        "logs s[12]": "This server answered each request with `200`, a success. Who sent `500`?",
    },
    right=[
        "exec web nslookup search",
        "inspect -f '{{json .NetworkSettings.Networks}}' trial",
        "logs trial",
    ],
)


def shows_third_server(world: Attempt) -> bool:
    """Return whether the output has a third address, or that server's alias or failed requests."""
    addresses = set(re.findall(r"Name:\s+search\S*\s+Address: (\S+)", world.output))
    has_alias = "search" in world.output and "trial" in world.output + world.typed
    return len(addresses) > 2 or has_alias or "' 500" in world.output


@step.check(title="the output shows the cause", wrong=["exec web cat /etc/hosts", "logs s1"])
def shows_cause(world: Attempt) -> Verdict:
    return expect(
        shows_third_server(world),
        expected="evidence for one of the guesses",
        found="nothing that decides",
        hint="Ask DNS, from `web`, where `search` leads. After the repair, first run the "
        "colleague's script again.",
    )


@step.outcome
def _(world: Attempt) -> str | None:
    return "the name leads to a third server" if shows_third_server(world) else None


step = chapter.step(
    "Task 08.3",
    hint="Search the options with `%docker run --help | grep network`.",
    mistakes={
        r"shop:1\s+-": (
            "Options go before the image name. Everything after it is the container's command."
        ),
        r"(?s)\A(?!.*--net(work)?[ =]).*--net(work)?-alias": (
            "Without `--network`, the container joins the default bridge, which has no aliases."
        ),
    },
    right=[
        "%docker run -d --name worker --network name=back,alias=jobs shop:1",
        """
        %docker run -d --name worker shop:1
        %docker network connect --alias jobs back worker
        %docker network disconnect bridge worker
        """,
    ],
)

step.require_container("worker", "shop:1", "python shop.py")


@step.check(
    title="it is only on the network `back`",
    wrong=[
        """
        %docker run -d --name worker shop:1
        %docker network connect --alias jobs back worker
        """,
        "%docker run -d --name worker --network front --network-alias jobs shop:1",
        """
        %docker run -d --name worker --network back --network-alias jobs shop:1
        %docker network connect front worker
        """,
    ],
)
def is_only_on_back(world: Attempt) -> Verdict:
    networks = list(networks_of(world, "worker"))
    hint = "Choose the network with `--network`."
    if len(networks) > 1:
        hint += " `docker network connect` adds a network, and keeps the earlier ones."
    return expect_equal(networks, ["back"], hint=hint)


@step.check(
    title="it has the alias `jobs` there",
    wrong=["%docker run -d --name worker --network back --hostname jobs shop:1"],
)
def has_alias(world: Attempt) -> Verdict:
    return expect_in(
        "jobs",
        networks_of(world, "worker")["back"].get("Aliases") or [],
        hint="Give it a network alias, as for `s1`. `--hostname` sets the container's own "
        "hostname.",
    )


# -- Part 08.4 ------------------------------------------------------------------------------------


# Which component changes the packet on its way to `site`?
step = chapter.step("port translation", waits=[FOR_SITE_TO_ANSWER])


@step.outcome
def _(world: Attempt) -> str | None:
    return "the host" if "a new destination" in world.output else None


# `helper` runs no server, and asks `127.0.0.1` for a page. Who answers?
step = chapter.step("shared network")


@step.outcome
def _(world: Attempt) -> str | None:
    return "`site`" if "welcome" in world.output.splitlines() else None


LEDGER = "%docker run -d --name ledger"

step = chapter.step(
    "Task 08.4",
    hint="There are two ways into a container: through a published port, and over a network that "
    "it shares. Decide for each who may use it.",
    mistakes={
        r"shop:1\s+-": (
            "Options go before the image name. Everything after it is the container's command."
        ),
        r"127\.0\.0\.1:8080\s": (
            "With one colon, Docker reads the address as a host port. Use two colons."
        ),
    },
    right=[
        f"""
        %docker network create backup
        {LEDGER} --network backup --publish=127.0.0.1:0:8080/tcp shop:1
        %docker network connect back ledger
        """,
        f"""
        %docker network create accounts
        {LEDGER} --network accounts -e PORT=9000 -p 127.0.0.1::9000 shop:1
        %docker network connect accounts api
        """,
    ],
    failing=[f"{LEDGER} -p 127.0.0.1:8080 shop:1"],
)


@step.undo
def _(world: Attempt) -> None:
    for network in networks_of(world, "api").keys() - {"front", "back"}:
        world.run(f"docker network disconnect {network} api")


step.require_container("ledger", "shop:1", "python shop.py")


def ledger_port(world: Attempt) -> str:
    return world.container("ledger").env.get("PORT", "8080")


@step.check(
    title="the host has a published port to it",
    hint="An internal network cannot publish a port, so `ledger` needs another network.",
    wrong=[f"{LEDGER} --network back -p 127.0.0.1::8080 shop:1"],
)
def ledger_publishes_port(world: Attempt) -> Verdict:
    port = ledger_port(world)
    return expect_in(
        f"{port}/tcp",
        list(published_ports(world, "ledger")),
        hint=f"`ledger` listens on port {port}. Part 3 says when Docker ignores `-p`.",
    )


@step.check(
    title="only the host itself can use that port",
    hint="Publish it on the loopback address: `-p 127.0.0.1::8080`.",
    wrong=[f"{LEDGER} -p 8080 shop:1", f"{LEDGER} -p 127.0.0.1::8080 -p 8080 shop:1"],
)
def is_only_on_loopback(world: Attempt) -> Verdict:
    addresses: set[str] = set()
    for bindings in published_ports(world, "ledger").values():
        addresses.update(binding["HostIp"] for binding in bindings)
    return expect(
        all(ip_address(address).is_loopback for address in addresses),
        expected="an address that others cannot reach",
        found=", ".join(sorted(addresses)),
        hint="`guest` can do what it did to `site`. Which address leads only to the host itself?",
    )


@step.check(
    title="it shares no network with `guest` or `web`",
    hint="Create a network for `ledger`, and connect `api` to it.",
    wrong=[
        f"{LEDGER} -p 127.0.0.1::8080 shop:1",
        f"{LEDGER} --network front -p 127.0.0.1::8080 shop:1",
    ],
)
def is_isolated(world: Attempt) -> Verdict:
    exposed = {"bridge", *networks_of(world, "web")}  # `guest` is on the default bridge
    shared = exposed & networks_of(world, "ledger").keys()
    return expect(
        not shared,
        expected="networks that neither is on",
        found=", ".join(sorted(shared)),
        hint="Containers on one network reach each other on every port, published or not.",
    )


@step.check(
    title="`api` reaches it by name",
    wait_s=10,
    hint="`docker network connect` adds `api` to the network of `ledger`.",
    wrong=[f"{LEDGER} --network app -p 127.0.0.1::8080 shop:1"],
)
def api_reaches_ledger(world: Attempt) -> Verdict:
    shared = networks_of(world, "api").keys() & networks_of(world, "ledger").keys()
    return expect(
        shared,
        expected="a network with both containers",
        found="none",
        hint="A name resolves only within a network.",
        final=True,
    ) and expect_output(world.run(f"docker exec api wget -T 2 -qO- ledger:{ledger_port(world)}"))


# -- Part 08.5 ------------------------------------------------------------------------------------


# `ann` pings `bob` on the other host. Between the hosts, to whom is the packet addressed?
step = chapter.step(
    "overlay",
    waits=[
        Wait(
            "the hosts to learn of each other's containers",
            "docker --context manager-1 exec ann ping -c 1 -W 1 bob",
            until="bytes from",
        ).before_line("exec ann")
    ],
)


@step.outcome
def _(world: Attempt) -> str | None:
    return "to the host of `bob`" if re.search(r"\bVNI \d+", world.output) else None


MANAGER = "docker --context manager-1"
HOSTS = {"ann": "manager-1", "bob": "worker-1", "carl": "worker-1", "dora": "manager-1"}


def start_both(network: str) -> str:
    rest = f"--network {network} busybox:1.38 sleep 1d"
    return "\n".join(
        f"%docker --context {HOSTS[name]} run -d --name {name} {rest}" for name in ("carl", "dora")
    )


def networks_by_id(world: Attempt, container: str) -> dict[str, str]:
    """Return the names of a container's networks by ID, since two hosts can use the same name."""
    networks = world.on(HOSTS[container]).inspect(container)["NetworkSettings"]["Networks"] or {}
    return {endpoint["NetworkID"]: name for name, endpoint in networks.items()}


step = chapter.step(
    "Task 08.5",
    hint="Separate them with a network of their own, as in part 3. Which kind must it be?",
    right=[
        f"%{MANAGER} network create --driver overlay --attachable --internal private\n"
        + start_both("private")
    ],
)


@step.check(
    title="both run `sleep 1d` in `busybox:1.38`, each on its host",
    hint="Select the host with `--context`, before `run`.",
    wrong=[f"%{MANAGER} run -d --name carl busybox:1.38 sleep 1d"],
)
def both_run(world: Attempt) -> Iterator[Verdict]:
    for name in ("carl", "dora"):
        host = world.on(HOSTS[name])
        yield expect_running(host, name)
        yield expect_image(host.container(name).image, "busybox:1.38")
        yield expect_command(host.container(name).command, "sleep 1d")


@step.check(title="they share no network with `ann` or `bob`", wrong=[start_both("wide")])
def both_are_isolated(world: Attempt) -> Verdict:
    private = networks_by_id(world, "carl") | networks_by_id(world, "dora")
    exposed = networks_by_id(world, "ann") | networks_by_id(world, "bob")
    return expect(
        not private.keys() & exposed.keys(),
        expected="networks that neither is on",
        found=", ".join(sorted(private.values())),
        hint="Containers on one network reach each other, also on an overlay.",
    )


@step.check(
    title="`dora` reaches `carl` by name",
    wait_s=20,
    hint="Create a second overlay on `manager-1`, and start both containers on it.",
    wrong=[start_both("near")],
)
def dora_reaches_carl(world: Attempt) -> Verdict:
    return expect(
        networks_by_id(world, "carl").keys() & networks_by_id(world, "dora").keys(),
        expected="a network with both containers",
        found="none",
        hint="Both must be on the same overlay. A bridge network ends at its host.",
        final=True,
    ) and expect_output(world.run(f"{MANAGER} exec dora ping -c 1 -W 1 carl"))
