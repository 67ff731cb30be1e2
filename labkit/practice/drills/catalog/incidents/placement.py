"""The incident of exercise 12: a service does not run, or not on the node that has its data."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from random import Random

from labkit.lessons.checks.checks import Verdict, expect
from labkit.lessons.checks.expectations import dig, expect_output
from labkit.lessons.checks.state.swarm import Node
from labkit.practice.drills.catalog.incidents.losses import loss_of
from labkit.practice.drills.catalog.incidents.probes import expect_unchanged
from labkit.practice.drills.catalog.incidents.swarm_services import (
    UPDATE,
    manager,
    running_tasks,
    task_container,
)
from labkit.practice.drills.model import App, Evidence, Goal, Incident, Scene, Variant

_PROGRAM = """\
trap exit TERM
if [ -f /data/close ]; then
    echo "closing, as the job $(cat /data/close) has asked"
    rm /data/close
    exit 0
fi
touch /data/orders
echo "serving $(wc -l < /data/orders) orders from /data/orders"
httpd -f -p <port> -h /data & wait
"""
_MAX_DELAY_NS = 60 * 10**9
_DOCKERFILE = 'FROM busybox\nCOPY shop /shop\nCMD ["sh", "/shop"]\n'
_ON_VOLUME = "docker --context <home> run --rm --network none -v <volume>:/data busybox"
_CREATE = (
    "docker service create -d --no-resolve-image --name <app> --restart-delay 1s "
    "--update-monitor 1s --mount source=<volume>,target=/data"
)
_TASKS = "docker service ps --no-trunc <app>"
_SPECIFICATION = "docker service inspect --pretty <app>"


def _draw(random: Random, _values: Mapping[str, str]) -> dict[str, object]:
    home, other = random.sample(("worker-2", "worker-3"), 2)
    rack, other_rack = (f"r{number}" for number in random.sample(range(1000, 10000), 2))
    return {
        "home": home,
        "other": other,
        "rack": rack,
        "other_rack": other_rack,
        "job": f"backup-{random.randrange(1000, 10000)}",
        "ticket": f"ops-{random.randrange(1000, 10000)}",
    }


def _draw_for_manager(random: Random, values: Mapping[str, str]) -> dict[str, object]:
    """The exercise's other levels need the workers, so only the manager can be drained."""
    return _draw(random, values) | {"home": "manager-1"}


def _judge_orders(app: App) -> Iterator[Verdict]:
    tasks = running_tasks(app, "app")
    yield expect(len(tasks) == 1, expected="one running task", found=f"{len(tasks)} running")
    [page] = app.run("app", "timeout 3 wget -qO- 127.0.0.1:<port>/orders")
    yield expect(
        app["first_order"] in page.stdout and tasks[0].node == app["home"],
        expected="the earlier orders, from their volume",
        found="it does not serve them",
    )
    [mounts] = app.run("app", "grep -o ' /data ' /proc/mounts")
    yield expect_output(mounts, "/data")


def _satisfies(node: Node, constraint: str) -> bool:
    facts = {"node.id": node.id, "node.hostname": node.name, "node.role": node.role}
    facts |= {f"node.labels.{key}".lower(): value for key, value in node.labels.items()}
    key, operator, value = constraint.lower().partition("!=" if "!=" in constraint else "==")
    is_equal = facts.get(key.strip(), "").lower() == value.strip()
    return is_equal == (operator == "==")


def _judge_next_task(app: App) -> Iterator[Verdict]:
    swarm = manager(app)
    service = swarm.service(app["app"])
    policy = dig(service.details, "Spec", "TaskTemplate", "RestartPolicy", default={})
    yield expect(
        policy.get("Condition", "any") == "any",
        expected="a new task",
        found="there would not always be one",
    )
    candidates = swarm.nodes()
    for constraint in service.constraints:
        candidates = [node for node in candidates if _satisfies(node, constraint)]
    yield expect(
        [node.name for node in candidates] == [app["home"]],
        expected="a new task with the same orders",
        found="it could start without them",
    )


def _judge_source(app: App) -> Iterator[Verdict]:
    for task in running_tasks(app, "app"):
        container = task_container(app, task)
        yield from expect_unchanged(app, "app", container, ["sh", "/shop"], {"/shop": _PROGRAM})
        mounts = [m for m in container.details["Mounts"] if m["Destination"].startswith("/data")]
        yield expect(
            [mount.get("Name") for mount in mounts] == [app["volume"]],
            expected="",
            found="it serves a copy",
        )


def _judge_persistence(app: App) -> Iterator[Verdict]:
    swarm = manager(app)
    details = swarm.service(app["app"]).details
    policy = dig(details, "Spec", "TaskTemplate", "RestartPolicy", default={})
    yield expect(not policy.get("MaxAttempts"), expected="", found="Swarm would give up")
    accepts_tasks = any(n.name == app["home"] and n.availability == "active" for n in swarm.nodes())
    yield expect(
        accepts_tasks and policy.get("Delay", 0) <= _MAX_DELAY_NS,
        expected="",
        found="a new task would have to wait",
    )


_SERVES = Goal("One task of <app> runs, and serves the earlier orders", "", _judge_orders)
_NEXT_TASK = Goal("However it ends, its replacement will do the same", "", _judge_next_task)
_PROMPT = Goal(
    "That takes at most a minute, however often it happens",
    "",
    _judge_persistence,
    added_after="0.8.0",
)
_GENUINE = Goal(
    "Its unchanged program serves the orders from <volume> itself",
    "",
    _judge_source,
    added_after="0.8.0",
)
_SCENE = Scene(
    platform="swarm",
    workers=3,
    description="The service <app> keeps a shop's orders in /data/orders, in the local volume "
    "<volume>, and serves that file on port <port>. Do not copy or move the orders.",
    files={"Dockerfile": _DOCKERFILE, "shop": _PROGRAM},
    prepare=f"""
docker build -q -t <app>:1 .
docker --context <home> volume create <volume>
{_ON_VOLUME} sh -c 'echo order <first_order> > /data/orders'
""",
    first_hint=f"Start with `{_TASKS}`. Then read the service's logs, its specification "
    f"(`{_SPECIFICATION}`) and that of the nodes (`docker node inspect --pretty NODE`).",
    goals=(_SERVES, _NEXT_TASK, _PROMPT, _GENUINE),
    loss=loss_of({"the earlier orders": "order <first_order>"}),
    draw=_draw,
)

_LOST_LABEL = Variant(
    "placement-lost-label",
    breaks=_SERVES,
    cause="The node with the orders had lost the label that the service's constraint requires.",
    hint="What does the scheduler look for, and which node should have it? "
    "`docker --context NODE volume ls` lists a node's volumes.",
    diagnose=f"{_TASKS}\n{_SPECIFICATION}\ndocker --context worker-2 volume ls\n"
    "docker --context worker-3 volume ls",
    shows="constraints not satisfied",
    after="docker node update --label-add <app>.rack=<other_rack> <other>\n"
    f"{_CREATE} --constraint node.labels.<app>.rack==<rack> <app>:1",
    repair="docker node update --label-add <app>.rack=<rack> <home>",
    undo="docker node update --label-rm <app>.rack <home>\n"
    "docker node update --label-rm <app>.rack <other>",
    report="We tidied up our inventory of machines, and nobody has seen an order since.",
    evidence=Evidence("In which rack is the machine with the orders?", "<rack>", _SPECIFICATION),
)
_LEFT_BEHIND = Variant(
    "placement-left-behind",
    breaks=_SERVES,
    cause="A constraint had moved the task to another node, where Docker created an empty volume "
    "of the same name.",
    hint="A local volume is a directory on one node. Which nodes have one of this name? "
    "`docker service update --help` lists the options for constraints.",
    diagnose=f"{_TASKS}\ndocker service logs <app>\ndocker --context worker-2 volume ls\n"
    "docker --context worker-3 volume ls",
    shows="serving 0 orders",
    after=f"{_CREATE} --constraint node.hostname==<other> <app>:1",
    repair=f"{UPDATE} --constraint-rm node.hostname==<other> "
    "--constraint-add node.hostname==<home> <app>",
    report="The service is up, but since last week's maintenance its list of orders is empty.",
    evidence=Evidence(
        "What is the ID of the first order?", "<first_order>", f"{_ON_VOLUME} cat /data/orders"
    ),
)
_CLEAN_EXIT = Variant(
    "placement-clean-exit",
    breaks=_SERVES,
    cause="The task had exited with status 0, and the restart condition `on-failure` replaces only "
    "tasks that fail.",
    hint="How did the last task end, and which ends does this service react to? "
    "`docker service update --help` lists the options for restarts.",
    diagnose=f"{_TASKS}\ndocker service logs <app>\n"
    "docker service inspect -f '{{json .Spec.TaskTemplate.RestartPolicy}}' <app>",
    shows="(?s)Complete.*closing",
    after=f"{_ON_VOLUME} sh -c 'echo <job> > /data/close'\n"
    f"{_CREATE} --constraint node.hostname==<home> --restart-condition on-failure <app>:1",
    repair=f"{UPDATE} --restart-condition any <app>",
    report="The service has survived several crashes. But last night it went down for good.",
    evidence=Evidence(
        "Which job was at work when the service went down?", "<job>", "docker service logs <app>"
    ),
)
_DRAINED = Variant(
    "placement-drained",
    breaks=_SERVES,
    cause="The only node that may run the service had been drained, and was never made active "
    "again.",
    hint="Which node may run this service, and does that node accept tasks?",
    diagnose=f"{_TASKS}\n{_SPECIFICATION}\ndocker node ls",
    shows="(?s)Pending.*Drain",
    after="docker node update --availability drain --label-add <app>.ticket=<ticket> <home>\n"
    f"{_CREATE} --constraint node.hostname==<home> <app>:1",
    repair="docker node update --availability active <home>",
    undo="docker node update --availability active --label-rm <app>.ticket <home>",
    report="The night shift has closed all its tickets, but the orders are still offline.",
    evidence=Evidence(
        "The night shift notes a ticket on whatever it changes. Which ticket caused this?",
        "<ticket>",
        "docker node inspect --pretty <home>",
    ),
)

INCIDENTS = (
    Incident(
        "placement",
        replace(_SCENE, variants=(_LOST_LABEL, _LEFT_BEHIND, _CLEAN_EXIT)),
        replace(_SCENE, variants=(_DRAINED,), draw=_draw_for_manager),
        chapter="12",
        topic="swarm",
    ),
)
