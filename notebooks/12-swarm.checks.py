"""The requirements, waits and outcomes of chapter 12, and the answers that test them."""

import json
import re
import shlex
from collections.abc import Iterator
from typing import Any

from labkit.checks import (
    Attempt,
    Chapter,
    Premise,
    Verdict,
    Wait,
    eventually,
    expect,
    expect_equal,
    expect_image,
    expect_in,
    expect_service,
    expect_tasks,
)

chapter = Chapter()
chapter.retire("65a33270")
chapter.retire("2052612d a07ac640 cf574d92 fabb31a4")
chapter.retire("11ff3572 4066c98a 4aa26f2a")
chapter.retire("2e4fbe23")

CREATE = "%docker service create -d --no-resolve-image"
FOR_TASKS_OF_WEB_TO_RUN = Wait(
    "the tasks of web to run",
    "docker service ps -f desired-state=running web",
    until="Running +Running",
    count=5,
)
FOR_TASK_OF_DB_TO_RUN = Wait(
    "the task of db to run",
    "docker service ps -f desired-state=running db",
    until="Running +Running",
    count=1,
)


def expect_shop(world: Attempt, service: str) -> Verdict:
    spec = world.service(service).details["Spec"]["TaskTemplate"]["ContainerSpec"]
    return expect_image(spec["Image"], "shop:1") and expect_equal(
        spec.get("Args") or [],
        [],
        hint="Words after the image replace its command. Options come before it.",
    )


def worker_labels(world: Attempt) -> dict[str, str]:
    return dict(world.details("node", "worker-2")["Spec"].get("Labels") or {})


def spare_membership(world: Attempt) -> Any:
    return json.loads(world.read("docker --context spare info -f '{{json .Swarm}}'"))


# -- Part 12.1 ------------------------------------------------------------------------------------


# Gap: %docker --context beta run -d --name shop --restart ____ shop:1
step = chapter.step(
    "restart policy",
    hint="The policies are `no`, `on-failure`, `always` and `unless-stopped`.",
    mistakes={
        "on-failure": (
            "on-failure restarts a container only after a non-zero exit code. The shop must "
            "start again after every exit."
        ),
        "^no$": "no is the default: the engine never restarts the container.",
    },
    right=["unless-stopped"],
)


@step.check(
    title="The shop restarts after every exit, and after a reboot", wrong=["on-failure", "no"]
)
def always_restarts(world: Attempt) -> Verdict:
    policy = world.on("beta").inspect("shop")["HostConfig"]["RestartPolicy"]["Name"]
    return expect(
        policy in ("always", "unless-stopped"),
        expected="a policy that ignores the exit code",
        found=policy,
        hint="A shop that ends with exit code 0 must start again too.",
    )


# `beta` loses power. `alpha` is running and idle. What happens to the shop?
step = chapter.step("power loss")


@step.outcome
def _(world: Attempt) -> str | None:
    if "kill beta" not in world.output or "CONTAINER ID" not in world.output:
        return None
    if "shop" in world.output:
        return "it starts on alpha"
    return "it does not run anywhere"


# %lab chaos restart beta
chapter.step(
    "restart beta",
    waits=[
        Wait("beta to start the shop", "docker --context beta ps", until="Up ").before_line(
            "beta ps"
        )
    ],
)


# %docker service create -d --name web --replicas 5 …
chapter.step("create service", waits=[FOR_TASKS_OF_WEB_TO_RUN.after_cell()])


# There are five tasks and five nodes. Three of the nodes are managers. Where do the tasks run?
step = chapter.step("task placement", waits=[FOR_TASKS_OF_WEB_TO_RUN])


@step.outcome
def _(world: Attempt) -> str | None:
    used = re.findall(r"web\.\d+ +\S+ +(\S+) +Running +Running", world.output)
    if len(used) != 5:
        return None
    if len(set(used)) == 5:
        return "one on each node"
    if set(used) == {"worker-1", "worker-2"}:
        return "on the two workers"
    return "all on manager-1" if set(used) == {"manager-1"} else None


chapter.step(
    "service logs",
    waits=[
        Wait(
            "all tasks to answer",
            "labkit load web --seconds 1 --path /health",
            until=r"^web +[1-9]\d+ +0 ",
        ),
        Wait("the other managers' logs", "docker service logs web", until="@manager-[23] "),
    ],
)


step = chapter.step(
    "Task 12.1",
    hint="See `%docker service create --help`. Options come before the image.",
    right=[
        """
        %docker service create -d --name=search shop:1
        %docker service scale -d search=2
        """
    ],
)


@step.check(title="The service search exists", wrong=["%docker run -d --name search shop:1"])
def search_exists(world: Attempt) -> Verdict:
    return expect_service(world, "search")


@step.check(
    title="It runs the shop",
    wrong=[
        f"{CREATE} --name search --replicas 2 shop:1 sleep 1d",
        f"{CREATE} --name search shop:1 --replicas 2",
    ],
)
def search_is_shop(world: Attempt) -> Verdict:
    return expect_shop(world, "search")


@step.check(title="It has two replicas", wrong=[f"{CREATE} --name search shop:1"])
def search_has_replicas(world: Attempt) -> Verdict:
    return expect_equal(
        world.service("search").replicas,
        2,
        hint="`--replicas` sets the number. The default is one.",
    )


@step.check(
    title="Both tasks are running",
    wait_s=30,
    wrong=[f"{CREATE} --name search --replicas 2 --constraint node.role==none shop:1"],
)
def search_runs(world: Attempt) -> Verdict:
    return expect_tasks(world, "search", 2)


# -- Part 12.2 ------------------------------------------------------------------------------------


# The container of a task is killed. What fills its slot afterwards?
step = chapter.step(
    "killed task",
    waits=[
        FOR_TASKS_OF_WEB_TO_RUN,
        Wait(
            "the managers to notice",
            "docker service ps -f desired-state=shutdown web",
            until="Failed",
        ).before_line("service ps"),
        FOR_TASKS_OF_WEB_TO_RUN.before_line("service ps"),
    ],
)


@step.outcome
def _(world: Attempt) -> str | None:
    used = re.findall(r"web\.\d+ +\S+ +(\S+) +Running +Running", world.output)
    has_failed = re.search(r"\\_ web\.\d+ .*Failed", world.output)
    return "a new task with a new container" if has_failed and len(used) == 5 else None


def stopped_nodes(world: Attempt) -> list[str]:
    return [row["NAME"] for row in world.rows("lab nodes ls") if row["STATUS"] != "running"]


def has_task_on_each_node(world: Attempt) -> bool:
    nodes = world.read("docker service ps -f desired-state=running --format {{.Node}} web")
    return len(set(nodes.split())) == 5


ALL_NODES_RUN = Premise("all five nodes to run", lambda world: not stopped_nodes(world))
ALL_LINKS_WORK = Premise("all links to work", lambda world: not world.chaos()["wires"])
ONE_WORKER_IS_OFF = Premise(
    "one worker to be off", lambda world: stopped_nodes(world) in (["worker-1"], ["worker-2"])
)
FOR_ALL_NODES = Wait("all nodes to be Ready", "docker node ls", until=" Ready ", count=5)

# `web` has five replicas, one on each node. A worker loses power, so four nodes …
step = chapter.step(
    "kill worker",
    premises=[
        ALL_NODES_RUN,
        ALL_LINKS_WORK,
        Premise("a task of `web` on each node", has_task_on_each_node),
    ],
    waits=[
        FOR_ALL_NODES,
        Wait(
            "the leader to miss the worker's heartbeats", "docker node ls", until=r"worker-\d +Down"
        ).before_line("service ps"),
        Wait(
            "the task to be replaced",
            "docker service ps -f desired-state=shutdown web",
            until=r"worker-\d +Shutdown +Running",
        ).before_line("service ps"),
        FOR_TASKS_OF_WEB_TO_RUN.before_line("service ps"),
    ],
)


def nodes_of_running_tasks(world: Attempt) -> list[str]:
    return re.findall(r"(?m)^web\.\d+ +(\S+) +Running", world.output)


@step.outcome
def _(world: Attempt) -> str | None:
    dead = world.search(r"(?m)^kill (worker-\d)")[1]
    used = [node for node in nodes_of_running_tasks(world) if node != dead]
    return {4: "four, until that worker is back", 5: "five, on the four nodes"}.get(len(used))


# A worker that was off for a while is Ready again. What happens to the tasks of `web`?
step = chapter.step(
    "worker returns",
    premises=[ONE_WORKER_IS_OFF, ALL_LINKS_WORK],
    waits=[
        FOR_TASKS_OF_WEB_TO_RUN,
        FOR_ALL_NODES.before_line("service ps"),
        FOR_TASKS_OF_WEB_TO_RUN.before_line("service ps"),
    ],
)


@step.outcome
def _(world: Attempt) -> str | None:
    used = nodes_of_running_tasks(world)
    if len(used) != 5:
        return None
    return "one of them moves to that worker" if len(set(used)) == 5 else "they stay where they are"


chapter.step("forced update", premises=[ALL_NODES_RUN, ALL_LINKS_WORK], waits=[FOR_ALL_NODES])


step = chapter.step(
    "Task 12.2",
    premises=[ALL_NODES_RUN, ALL_LINKS_WORK],
    waits=[FOR_ALL_NODES],
    hint="Search the options: `%docker service create --help | grep -i mode`.",
    mistakes={
        "--replicas": (
            "A global service has no replica count. A fixed number would not grow when "
            "another node joins."
        ),
        "--global": "global is a value of the option --mode, not an option itself.",
        "global-job": (
            "A global job runs once on each node and then ends. An agent must keep running."
        ),
    },
    right=[("%docker service create --detach --mode=global --name=agent -e MESSAGE=agent shop:1")],
    failing=[f"{CREATE} --name agent --global shop:1"],
)


@step.check(
    title="The service agent exists",
    wrong=[f"{CREATE} --name agents --mode global shop:1"],
)
def agent_exists(world: Attempt) -> Verdict:
    return expect_service(world, "agent")


@step.check(
    title="It runs the shop",
    wrong=[f"{CREATE} --name agent --mode global --constraint node.role==worker shop:1 sleep 1d"],
)
def agent_is_shop(world: Attempt) -> Verdict:
    return expect_shop(world, "agent")


@step.check(
    title="It is a global service",
    wrong=[
        f"{CREATE} --name agent --replicas 5 shop:1",
        f"{CREATE} --name agent --mode global-job shop:1",
    ],
)
def agent_is_global(world: Attempt) -> Verdict:
    return expect_equal(
        list(world.service("agent").details["Spec"]["Mode"]),
        ["Global"],
        hint="Search the options: `%docker service create --help | grep -i mode`.",
    )


@step.check(
    title="Every node runs a task",
    wait_s=30,
    wrong=[f"{CREATE} --name agent --mode global --constraint node.role==worker shop:1"],
)
def agent_runs_everywhere(world: Attempt) -> Iterator[Verdict]:
    constraints = world.service("agent").constraints
    yield expect(
        not constraints,
        expected="no constraint",
        found=", ".join(constraints),
        hint="A constraint excludes nodes, also from a global service.",
        final=True,
    )
    yield expect_tasks(world, "agent", 5)


# -- Part 12.3 ------------------------------------------------------------------------------------


# %docker service create -d --name db --stop-grace-period 200ms \
chapter.step(
    "constraint",
    waits=[
        Wait(
            "the scheduler",
            "docker service ps --no-trunc db",
            until="no suitable node|Running +Running",
        ).before_line("service ps")
    ],
)


# Gap: %docker node update --label-add ____ worker-2
step = chapter.step(
    "node label",
    hint="`%docker node update --help` shows the format: key=value. The constraint above "
    "contains both.",
    mistakes={
        r"node\.labels": (
            "node.labels. is only the prefix in a constraint. It is not part of the label's key."
        ),
        "==": "A constraint compares with ==. A label is assigned with a single =.",
    },
    right=['"disk=fast"'],
)


@step.undo
def _(world: Attempt) -> None:
    for key in worker_labels(world):
        world.run(f"docker node update --label-rm {shlex.quote(key)} worker-2")


@step.check(title="worker-2 has the label disk", wrong=["node.labels.disk=fast", "fast"])
def has_label(world: Attempt) -> Verdict:
    return expect_in(
        "disk",
        list(worker_labels(world)),
        hint="`%docker node update --help` shows the format: `key=value`. The constraint "
        "above contains both.",
    )


@step.check(title="Its value is fast", wrong=["disk==fast"])
def has_value(world: Attempt) -> Verdict:
    return expect_equal(
        worker_labels(world)["disk"],
        "fast",
        hint="The value is what the constraint compares the label with.",
    )


# %docker service ps db
chapter.step("db scheduled", waits=[FOR_TASK_OF_DB_TO_RUN])


# `db` may run only on `worker-2`, and you drain `worker-2`. What happens to `db`?
step = chapter.step(
    "drain",
    waits=[
        Wait(
            "the task on worker-2 to stop",
            "docker service ps db",
            until=r"worker-2 +\w+ +Running",
            count=0,
        ).before_line("service ps"),
        Wait(
            "the scheduler", "docker service ps db", until="Running +(Pending|Running)"
        ).before_line("service ps"),
    ],
)


@step.outcome
def _(world: Attempt) -> str | None:
    has_stopped = re.search(r"worker-2 +Shutdown", world.output)
    if not has_stopped:
        return None
    if re.search(r"Running +Pending", world.output):
        return "it stops, and its new task is Pending"
    if re.search(r"Running +Running", world.output):
        return "it moves to another node"
    return None


# %docker node update --availability active worker-2
chapter.step("activate node", waits=[FOR_TASK_OF_DB_TO_RUN.before_line("service ps")])


chapter.step(
    "maintenance",
    waits=[
        Wait("db to stop", "docker service ls -f name=db", until=" 0/1 ").before_line("service ls"),
        Wait("the scheduler", "docker service ps db", until="Pending").before_line("service ps"),
    ],
)


# The new task of `db` is Pending. What is your guess?
step = chapter.step(
    "inspect db",
    hint="`docker service` has an `inspect` too.",
    right=["service inspect --pretty db", "service inspect -f '{{json .Spec}}' db"],
)


@step.check(title="The output shows what db asks of a node", wrong=["service ps --no-trunc db"])
def shows_constraints(world: Attempt) -> Verdict:
    return expect(
        "node.labels.disk" in world.output,
        expected="the constraints of db",
        found="an output without them",
        hint="A list of tasks does not name the constraints. Inspect the service itself.",
    )


@step.outcome
def _(world: Attempt) -> str | None:
    return "db asks for more than before" if "node.hostname==worker-1" in world.output else None


chapter.step("repair db", waits=[FOR_TASK_OF_DB_TO_RUN.before_line("service ls")])


# %lab chaos kill manager-1
chapter.step(
    "kill manager",
    waits=[
        Wait("the election", "docker node ls", until="manager-[23] .*Leader").before_line("node ls")
    ],
)


# A second manager fails, so only one of three is left. What happens to the tasks on the workers?
step = chapter.step(
    "lost quorum",
    waits=[
        Wait(
            "the last manager to notice", "lab raft", until=" leader ", count=0, timeout_s=30
        ).before_line("service scale")
    ],
)


@step.outcome
def _(world: Attempt) -> str | None:
    is_running = " Up " in world.output.partition("CONTAINER ID")[2]
    if not is_running:
        return None
    if "web scaled" in world.output:
        return "they keep running, and services can be changed"
    # Docker answers the second while it still waits for the leader that is gone.
    if "does not have a leader" in world.output or "DeadlineExceeded" in world.output:
        return "they keep running, but services cannot be changed"
    return None


# %lab chaos restart manager-1
chapter.step(
    "restart managers",
    waits=[
        Wait(
            "the managers to return", "docker node ls", until="Ready .*(Leader|Reachable)", count=3
        ).before_line("node ls")
    ],
)


CACHE = f"{CREATE} --name cache --mode global"
WORKERS = "--constraint node.role==worker"
SLOW_DISKS = "--constraint node.labels.disk!=fast"
ROLE_RULES = {"node.role==worker", "node.role!=manager"}
DISK_RULE = "node.labels.disk!=fast"

step = chapter.step(
    "Task 12.3",
    hint="One setting decides how many tasks there are, and others decide where they may run. "
    "None of them may name a node.",
    mistakes={
        r"node\.labels\.role": "The role is a built-in attribute, not a label: `node.role`.",
        r"constraint\W+node.role *=[^=]": (
            "A constraint compares with == or !=. A single = is not valid."
        ),
    },
    right=[f"{CACHE} {SLOW_DISKS} --constraint 'node.role != manager' shop:1"],
    failing=[f"{CACHE} --constraint node.role=worker shop:1"],
)


def rules_of_cache(world: Attempt) -> set[str]:
    return {rule.replace(" ", "").lower() for rule in world.service("cache").constraints}


@step.check(
    title="The service cache runs the shop",
    wrong=[f"{CREATE} --name caches shop:1", f"{CACHE} {WORKERS} shop:1 sleep 600"],
)
def cache_is_shop(world: Attempt) -> Verdict:
    return expect_service(world, "cache") and expect_shop(world, "cache")


@step.check(
    title="A worker that joins later gets a task",
    hint="A service with `--mode global` has one task on each node that meets its constraints.",
    wrong=[
        f"{CREATE} --name cache {WORKERS} {SLOW_DISKS} shop:1",
        f"{CACHE} --constraint node.hostname==worker-1 shop:1",
        f"{CACHE} {WORKERS} --constraint node.hostname!=worker-2 shop:1",
        f"{CACHE} {WORKERS} --constraint node.labels.disk==slow shop:1",
    ],
)
def follows_new_workers(world: Attempt) -> Iterator[Verdict]:
    [mode] = world.service("cache").details["Spec"]["Mode"]
    yield expect(
        mode == "Global",
        expected="as many tasks as there are suitable nodes",
        found=f"the mode {mode.lower()}",
        hint="A number of replicas does not grow with the swarm. Part 2 had an alternative.",
    )
    others = rules_of_cache(world) - ROLE_RULES - {DISK_RULE}
    yield expect(
        not others,
        expected="constraints that say only which kinds of node to avoid",
        found=", ".join(sorted(others)),
        hint="You do not know the names of future nodes, and a new node has no labels.",
    )


@step.check(
    title="No manager and no node with a fast disk gets one",
    hint="Repeat `--constraint`: once for `node.role`, and once with `!=` for the label.",
    wrong=[f"{CACHE} {WORKERS} shop:1", f"{CACHE} {SLOW_DISKS} shop:1"],
)
def avoids_reserved_nodes(world: Attempt) -> Verdict:
    rules = rules_of_cache(world)
    return expect(
        rules & ROLE_RULES and DISK_RULE in rules,
        expected="a constraint for each of the two",
        found=", ".join(sorted(rules)) or "no constraint",
        look="docker service ps cache",
        hint="A node gets a task if it meets every constraint.",
    )


@step.check(
    title="Its task on worker-1 is running",
    wait_s=15,
    wrong=[f"{CACHE} {WORKERS} {SLOW_DISKS} --reserve-cpu 1000 shop:1"],
)
def cache_runs(world: Attempt) -> Verdict:
    return expect_tasks(world, "cache", 1)


# -- Part 12.4 ------------------------------------------------------------------------------------


# Both workers joined with the old token. After the rotation, `spare` tries to join with it …
step = chapter.step("rotated token")


@step.outcome
def _(world: Attempt) -> str | None:
    members = set(re.findall(r"(\S+) +Ready ", world.output))
    if "joined a swarm" in world.output:
        return "spare joins"
    if "valid join token" in world.output and {"worker-1", "worker-2"} <= members:
        return "spare is rejected, and the workers stay"
    return None


# `worker-1` becomes the fourth manager. What does it get of the Raft log?
step = chapter.step(
    "promote",
    waits=[
        Wait(
            "the promotion to complete",
            "docker node ls",
            until="worker-1 .*(Reachable|Leader)",
            timeout_s=30,
        ).before_line("%lab raft")
    ],
)


@step.outcome
def _(world: Attempt) -> str | None:
    # A log need not begin at 1: turning autolock on replaces its older entries with a snapshot.
    rows = re.findall(r"(?m)^(\S+) +(?:leader|follower) .* (\d+)\.\.\d", world.output)
    first_entries = {name: int(first) for name, first in rows}
    promoted = first_entries.pop("worker-1", None)
    if promoted is None or promoted > max(first_entries.values(), default=0):
        return None
    return "the earlier entries too"


step = chapter.step(
    "Task 12.4",
    hint="`%docker swarm join-token worker` prints the command. Run it on the new host, with "
    "`--context spare` directly after `docker`.",
    mistakes={
        "leaked": (
            "That token was rotated. Get the current one with docker swarm join-token -q worker."
        ),
        r"(?s)\A(?!.*(-H|--host|-c |context|DOCKER_)).*swarm join ": (
            "Without `--context spare`, the command goes to a manager, which has joined already."
        ),
    },
    right=[
        """
        token = %docker swarm join-token --quiet worker
        %docker -c spare swarm join {manager} --token={token}
        """
    ],
    failing=[
        "%docker --context spare swarm join --token {leaked} {manager}",
        "%docker swarm join --token $(docker swarm join-token -q worker) {manager}",
    ],
)


@step.undo
def _(world: Attempt) -> None:
    def is_demoted() -> Verdict:
        status = world.read("docker node ls -f name=spare --format '{{.ManagerStatus}}'")
        return expect_equal(status.strip(), "")

    # A manager that has already left still counts toward the quorum until it is demoted.
    world.run("docker node demote spare")
    eventually(is_demoted, 20)
    world.run("docker --context spare swarm leave --force")
    world.run("docker node rm --force spare")


@step.check(title="spare is a node of the swarm", wrong=["%docker swarm join-token worker"])
def has_joined(world: Attempt) -> Iterator[Verdict]:
    membership = spare_membership(world)
    yield expect_equal(
        membership["LocalNodeState"],
        "active",
        hint="`%docker swarm join-token worker` prints the command. Run it on the new host, "
        "with `--context spare` directly after `docker`.",
    )
    members = [node.id for node in world.nodes()]
    yield expect(
        membership["NodeID"] in members,
        expected="a node of this swarm",
        found="a node of another swarm",
        look="docker node ls",
    )


@step.check(
    title="It is a worker",
    wrong=[
        (
            "%docker --context spare swarm join {manager} "
            "--token $(docker swarm join-token -q manager)"
        )
    ],
)
def is_worker(world: Attempt) -> Verdict:
    role = "manager" if spare_membership(world)["ControlAvailable"] else "worker"
    return expect_equal(
        role,
        "worker",
        hint="The token decides the role. With the manager token, `spare` becomes a manager.",
    )


# -- Part 12.5 ------------------------------------------------------------------------------------


STATE_OF_MANAGER_2 = "docker --context manager-2 info -f '{{.Swarm.LocalNodeState}}'"
FOR_A_LEADER = Wait("a leader", "docker node ls", until="Leader", timeout_s=30)


def are_others_unlocked(world: Attempt) -> bool:
    return {"manager-1", "manager-3"} <= {member["name"] for member in world.raft() if member["up"]}


# With autolock, switching a manager on again does not undo its crash.
OTHERS_UNLOCKED = Premise("`manager-1` and `manager-3` to run, unlocked", are_others_unlocked)

chapter.step(
    "locked manager", premises=[OTHERS_UNLOCKED], waits=[FOR_A_LEADER.before_line("node ls")]
)
chapter.step("autolock off", premises=[OTHERS_UNLOCKED])

step = chapter.step(
    "Task 12.5",
    premises=[OTHERS_UNLOCKED],
    hint="Join the two commands with `|`. Only the second goes to `manager-2`.",
    waits=[FOR_A_LEADER],
    undo=["lab chaos kill manager-2", "lab chaos restart manager-2"],
    right=["%docker -c manager-1 swarm unlock-key --quiet | docker -c manager-2 swarm unlock"],
    failing=["!docker swarm unlock-key -q | docker swarm unlock"],
)


@step.check(title="manager-2 is unlocked", wait_s=5, wrong=["%docker swarm unlock-key -q"])
def is_unlocked(world: Attempt) -> Verdict:
    return expect_equal(
        world.read(STATE_OF_MANAGER_2).strip(),
        "active",
        hint="Pass the key to `docker --context manager-2 swarm unlock`.",
    )
