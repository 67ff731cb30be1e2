"""The requirements, waits and outcomes of chapter 20, and the answers that test them."""

import base64
import re
from collections.abc import Iterator
from typing import Any

from labkit.checks import (
    Attempt,
    CannotJudge,
    Chapter,
    Premise,
    Verdict,
    Wait,
    dig,
    eventually,
    expect,
    expect_equal,
    expect_image,
    expect_object,
    expect_output,
    expect_pod_running,
)

chapter = Chapter()
chapter.retire("a426cafd c79f01a3")
chapter.retire("771f686e")
chapter.retire("038b6906 06729f4b 1667eee4 26b4056d 451c692e c1f2a4c3 c7538ead cb542a4a")
chapter.retire("ec0a214a f61f1adc")
chapter.retire("262ffa33 5a1835ff")
chapter.retire("4186f915 6c16b907")

FOR_VOTE_TO_REACH_QUEUE = Wait(
    "vote to reach the queue",
    "curl -s -m 2 --fail-early localhost:{vote_port}'/queue?[1-8]'",
    until="PONG",
    count=8,
)
FOR_VOTE_TO_BE_COUNTED = Wait(
    "the vote to be counted", "curl -s -m 5 localhost:{result_port}", until="^tea"
)
FOR_FIVE_SERVICES_TO_RUN = Wait(
    "the five services to run",
    "docker stack ps -f desired-state=running town",
    until="Running +Running",
    count=5,
)
FOR_VOTE_TO_REACH_QUEUE_2 = Wait(
    "vote to reach the queue",
    "kubectl exec deployment/vote -- timeout 5 wget -qO- http://127.0.0.1:8080/queue",
    until="PONG",
)
BUDGETS = "poddisruptionbudgets.policy"


def running_services(world: Attempt) -> list[str]:
    """Return the service of each running container of the project."""
    containers = world.containers(all=False, label="com.docker.compose.project=town")
    return sorted(container.labels["com.docker.compose.service"] for container in containers)


# -- Part 20.1 ------------------------------------------------------------------------------------


# !curl -sS "localhost:{vote_port}/?tea"
chapter.step(
    "compose vote",
    waits=[
        FOR_VOTE_TO_REACH_QUEUE.before_line("?tea"),
        FOR_VOTE_TO_BE_COUNTED.before_line("result_port"),
    ],
)


# While the worker is stopped, a client votes for coffee. Then the worker starts again. What …
step = chapter.step(
    "stopped worker",
    waits=[
        Wait(
            "the vote to be counted", "curl -s -m 5 localhost:{result_port}", until="^coffee"
        ).before_line("# after")
    ],
)


@step.outcome
def _(world: Attempt) -> str | None:
    before, _, after = world.output.partition("Start")
    if "voting coffee" in before and "\ncoffee " in after:
        return "the vote is accepted, and counted later"
    return None


step = chapter.step(
    "Task 20.1",
    hint="`%compose up --help` has a flag that sets the number of containers of a service. "
    "Remember -d.",
    mistakes={
        "--replicas": "--replicas belongs to Swarm and Kubernetes. Compose takes SERVICE=NUMBER.",
        r"(?s)\A(?!.*town).*compose": "Without -p town, Compose works on a different project.",
        "worker +2": "Join the service and the number with an equals sign.",
    },
    undo=["compose -p town up -d --scale worker=1"],
    right=["%compose --project-name town scale worker=2"],
    failing=["%compose -p town up -d --replicas 2", "%compose -p town scale worker 2"],
)


@step.check(
    title="Two containers of worker are running",
    wrong=["%compose up -d --scale worker=2 worker", "%compose -p town up -d --scale worker=3"],
)
def has_two_workers(world: Attempt) -> Verdict:
    return expect_equal(
        running_services(world).count("worker"),
        2,
        look="%compose -p town ps",
        hint="`%compose up --help` has an option that sets the number of containers of a "
        "service. Remember `-d`.",
    )


@step.check(
    title="Each other service still has one",
    wrong=["%compose -p town up -d --scale worker=2 --scale result=0"],
)
def keeps_the_others(world: Attempt) -> Verdict:
    others = [name for name in running_services(world) if name != "worker"]
    return expect_equal(others, ["db", "redis", "result", "vote"], hint="Scale only `worker`.")


# -- Part 20.2 ------------------------------------------------------------------------------------


# %docker stack services town
chapter.step(
    "swarm vote",
    waits=[
        FOR_FIVE_SERVICES_TO_RUN,
        FOR_VOTE_TO_REACH_QUEUE.before_line("?tea"),
        FOR_VOTE_TO_BE_COUNTED.before_line("result_port"),
    ],
)


# This node crashes. After Swarm has reacted, a client votes for coffee. What does the result …
step = chapter.step(
    "database node crash",
    waits=[
        Wait(
            "the manager to miss the heartbeats",
            "docker stack ps -f desired-state=running town",
            until="{db_node}",
            count=0,
        ).before_line("service ps"),
        FOR_FIVE_SERVICES_TO_RUN.before_line("service ps"),
        FOR_VOTE_TO_REACH_QUEUE.before_line("?coffee"),
        Wait(
            "the vote to be counted",
            "curl -s -m 5 --fail-early localhost:{result_port}'/?[1-6]'",
            until="^coffee",
            count=6,
        ).before_line("result_port"),
    ],
)


@step.outcome
def _(world: Attempt) -> str | None:
    counted = set(re.findall(r"^(tea|coffee) \d+", world.output, re.MULTILINE))
    if counted == {"coffee"}:
        return "only coffee"
    return "both tea and coffee" if len(counted) == 2 else None


# %lab chaos restart {db_node}
chapter.step(
    "restart node",
    waits=[
        Wait("the node to be Ready", "docker node ls", until="Ready", count=3).before_line(
            "node ls"
        )
    ],
)


step = chapter.step(
    "Task 20.2",
    hint="Where is the vote for tea now? And what decides on which node a task may run?",
    mistakes={
        "--constraint[ =]": (
            "--constraint belongs to service create. service update has flags that add or "
            "remove one."
        ),
        r"node\.hostname=[^=]": "A constraint compares with two equals signs.",
        r"node\.name": "The attribute is called node.hostname.",
    },
    undo=["docker stack deploy -c compose.yaml -d --resolve-image never town"],
    right=[
        (
            '%docker service update -d --constraint-add "node.id == $(docker node inspect -f '
            '{{.ID}} {db_node})" town_db'
        ),
        (
            "%docker node update --label-add data=votes {db_node}\n"
            "%docker service update -d --constraint-add node.labels.data==votes town_db"
        ),
    ],
    failing=[
        "%docker service update --detach --constraint node.hostname=={db_node} town_db",
        "%docker service update --detach --constraint-add node.hostname={db_node} town_db",
    ],
)


@step.check(
    title="The database cannot start on just any node",
    hint=(
        "The vote is in the volume on the node that crashed. Chapter 12 tied a service to nodes.",
        "`%docker service update --help | grep constraint` shows the option.",
    ),
    wrong=["%docker service update --detach --force town_db"],
)
def has_constraint(world: Attempt) -> Verdict:
    return expect(
        world.service("town_db").constraints,
        expected="a rule for the placement of town_db",
        found="none",
        hint="Moving the task once is not enough: after the next crash, Swarm chooses again.",
    )


def rules_met_by(world: Attempt, name: str) -> set[str]:
    """Return the constraints with `==` that could single out this node."""
    node = world.details("node", name)
    labels = dig(node, "Spec", "Labels") or {}
    rules = {f"node.labels.{key}=={value}" for key, value in labels.items()}
    return rules | {f"node.hostname=={name}", f"node.id=={node['ID']}"}


@step.check(
    title="It may run only on the node that has the vote",
    hint="A constraint for one node looks like `node.hostname==NAME`.",
    wrong=[
        "%docker service update --detach --constraint-add node.name=={db_node} town_db",
        "%docker service update --detach --constraint-add node.role==worker town_db",
        "%docker service update --detach --constraint-add node.hostname!={db_node} town_db",
    ],
)
def admits_original_node(world: Attempt) -> Verdict:
    name = str(world.variables["db_node"])
    rules = {rule.replace(" ", "") for rule in world.service("town_db").constraints}
    unique = rules_met_by(world, name)
    for other in set(world.read("docker node ls --format {{.Hostname}}").split()) - {name}:
        unique -= rules_met_by(world, other)
    return expect(
        rules & unique,
        expected="a constraint that only this node meets",
        found=", ".join(sorted(rules)),
        hint="Any other node, also one that joins later, would give the database another volume.",
    )


@step.check(
    title="The database runs there",
    wait_s=40,
    wrong=[
        (
            "%docker service update --detach --replicas 0 --constraint-add "
            "node.hostname=={db_node} town_db"
        )
    ],
)
def runs_there(world: Attempt) -> Iterator[Verdict]:
    yield expect_equal(f"replicas: {world.service('town_db').replicas}", "replicas: 1", final=True)
    nodes = [task.node for task in world.tasks("town_db") if task.running]
    yield expect_equal(
        nodes, [str(world.variables["db_node"])], look="docker service ps --no-trunc town_db"
    )


# !curl -sS localhost:{result_port}
chapter.step(
    "recovered result",
    waits=[Wait("the database to start", "curl -s -m 5 localhost:{result_port}", until="^tea")],
)


# -- Part 20.3 ------------------------------------------------------------------------------------


DEPLOYMENTS, STATEFUL_SETS = "deployments.apps", "statefulsets.apps"
START_S, ANSWER_S = 60, 20


def workload(kind: str, name: str, container: str, *, pod: str = "", spec: str = "") -> str:
    """Return a manifest for an answer. `container`, `pod` and `spec` are fields in flow style."""
    labels = f"{{app: {name}}}"
    template = f"metadata: {{labels: {labels}}}, spec: {{containers: [{{{container}}}], {pod}}}"
    return (
        f"apiVersion: apps/v1\nkind: {kind}\nmetadata: {{name: {name}}}\n"
        f"spec: {{selector: {{matchLabels: {labels}}}, template: {{{template}}}, {spec}}}"
    )


def service(name: str, port: int, target: int | str) -> str:
    """Return the manifest of a Service, to follow that of its workload."""
    return (
        f"\n---\napiVersion: v1\nkind: Service\nmetadata: {{name: {name}}}\n"
        f"spec: {{selector: {{app: {name}}}, ports: [{{port: {port}, targetPort: {target}}}]}}"
    )


def container_of(world: Attempt, name: str, resource: str = DEPLOYMENTS) -> dict[str, Any]:
    return dict(world.object(resource, name)["spec"]["template"]["spec"]["containers"][0])


def expect_label(world: Attempt, name: str) -> Verdict:
    labels = world.object(DEPLOYMENTS, name)["spec"]["template"]["metadata"]["labels"]
    hint = "The labels of the Pods are under `template`. Later cells find the Pods by this one."
    return expect(labels.get("app") == name, expected=f"app: {name}", found=labels, hint=hint)


def expect_started(world: Attempt, name: str, resource: str = DEPLOYMENTS) -> Verdict:
    """Wait until the Pods of a workload run, or one of them plainly cannot."""
    spec = world.object(resource, name)["spec"]
    labels = spec["template"]["metadata"]["labels"]

    def are_running() -> Verdict:
        names = []
        for pod in world.objects("pods"):
            is_selected = labels.items() <= pod["metadata"].get("labels", {}).items()
            if is_selected and "deletionTimestamp" not in pod["metadata"]:
                names.append(pod["metadata"]["name"])
        for pod_name in names:
            verdict = expect_pod_running(world, pod_name)
            if not verdict.passed:
                return verdict
        return expect(names, expected="a Pod", found="none", look=f"%kubectl describe {resource}")

    return eventually(are_running, START_S)


def expect_page(world: Attempt, url: str, text: str, hint: str) -> Verdict:
    """Request a page from inside a Pod of `vote`, until it has the text."""
    request = f"kubectl exec deployment/vote -- timeout 5 wget -qO- {url}"
    return eventually(lambda: expect_output(world.run(request), text, hint=hint), ANSWER_S)


def expect_service(world: Attempt, name: str, port: int, target: int) -> Iterator[Verdict]:
    """Judge the ports of a Service. Only a request can tell whether a named port is right."""
    yield expect_object(world, "services", name, hint="A name in DNS comes from a Service.")
    ports = world.object("services", name)["spec"].get("ports", [])
    targets = {entry["port"]: entry["targetPort"] for entry in ports}
    yield expect(port in targets, expected=f"port: {port}", found=list(targets))
    yield expect(
        targets[port] == target or isinstance(targets[port], str),
        expected=f"targetPort: {target}",
        found=targets[port],
        hint="`targetPort` is the port on which the container listens.",
    )


SELECTOR_HINT = "Does the Service's selector match the labels of the Pods?"
VOTE = workload("Deployment", "vote", "name: web, image: 'voting:1'", spec="replicas: 2")
NAMED_PORT = "name: web, ports: [{name: http, containerPort: 8080}]"
step = chapter.step(
    "Task 20.3a",
    hint="The Deployment needs `replicas`, a `selector`, and a `template` with the same labels. "
    "The Service selects those labels too.",
    right=[VOTE.replace("name: web", NAMED_PORT) + service("vote", 80, "http")],
    failing=[VOTE.replace("apps/v1", "v1")],
)


@step.check(
    title="The Deployment vote runs two Pods of the application",
    hint="`%kubectl create deployment vote --image voting:1 --replicas 2 --dry-run=client -o yaml` "
    "prints all that it needs.",
    wrong=[VOTE.replace("replicas: 2", ""), VOTE.replace("app: vote", "app: voting")],
)
def runs_vote(world: Attempt) -> Iterator[Verdict]:
    yield expect_equal(world.object(DEPLOYMENTS, "vote")["spec"]["replicas"], 2)
    yield expect_label(world, "vote")
    yield expect_equal(container_of(world, "vote")["image"], "voting:1")
    yield expect_started(world, "vote")


@step.check(
    title="Its page answers at http://vote",
    hint="`%kubectl create service clusterip vote --tcp 80:8080 --dry-run=client -o yaml` prints "
    "such a Service.",
    wrong=[VOTE, VOTE + service("vote", 80, 80)],
)
def vote_answers(world: Attempt) -> Iterator[Verdict]:
    yield from expect_service(world, "vote", 80, 8080)
    yield expect_page(world, "http://vote", "Tea or coffee?", SELECTOR_HINT)


chapter.step(
    "no queue",
    waits=[
        Wait("the Pods to start", "kubectl get pods -l app=vote", until="Running", count=2),
        Wait(
            "the page",
            "kubectl exec deployment/vote -- timeout 5 wget -qO- http://127.0.0.1:8080/health",
            until="^ok",
        ),
        Wait("the log", "kubectl logs -l app=vote --tail 2", until="error").before_line("logs"),
    ],
)

CREATE_REDIS = "%kubectl create deployment redis --image redis:8"
step = chapter.step(
    "Task 20.3",
    hint="`kubectl create deployment` sets that label. `kubectl expose` gives a Deployment a "
    "Service.",
    right=[
        "%%writefile queue.yaml && kubectl apply -f queue.yaml\n"
        + workload("Deployment", "redis", "name: queue, image: 'redis:8'")
        + service("redis", 6379, 6379)
    ],
)


@step.check(
    title="The Deployment redis runs one Redis server",
    wrong=[f"{CREATE_REDIS} --replicas 2"],
)
def runs_redis(world: Attempt) -> Iterator[Verdict]:
    yield expect_equal(
        world.object(DEPLOYMENTS, "redis")["spec"]["replicas"],
        1,
        hint="Each replica would have a queue of its own.",
    )
    yield expect_label(world, "redis")
    yield expect_image(container_of(world, "redis")["image"], "redis")
    yield expect_started(world, "redis")


@step.check(
    title="vote reaches the queue",
    wrong=[
        CREATE_REDIS,
        f"{CREATE_REDIS}\n%kubectl expose deployment redis --name queue --port 6379",
    ],
)
def reaches_queue(world: Attempt) -> Iterator[Verdict]:
    yield from expect_service(world, "redis", 6379, 6379)
    yield expect_page(world, "http://127.0.0.1:8080/queue", "PONG", SELECTOR_HINT)


chapter.step("kubernetes vote", waits=[FOR_VOTE_TO_REACH_QUEUE_2])


# -- Part 20.4 ------------------------------------------------------------------------------------


PASSWORD = "open-sesame"
step = chapter.step(
    "secret",
    hint="A Secret with keys of your own has the type `generic`. `--from-file` adds a file.",
    right=[f"generic password --from-literal password={PASSWORD}"],
)


@step.check(
    title="The Secret password has the password under the key password",
    wrong=["generic password --from-literal password=password"],
)
def has_password(world: Attempt) -> Verdict:
    data = world.object("secrets", "password").get("data", {})
    return expect(
        base64.b64decode(data.get("password", "")) == PASSWORD.encode(),
        expected="the content of the file `password`",
        found="another value" if "password" in data else f"the keys {list(data)}",
    )


def claimed_paths(world: Attempt, name: str) -> list[str]:
    """Return where a StatefulSet's container mounts the claims from its templates."""
    templates = world.object(STATEFUL_SETS, name)["spec"].get("volumeClaimTemplates", [])
    claims = {template["metadata"]["name"] for template in templates}
    mounts = container_of(world, name, STATEFUL_SETS).get("volumeMounts", [])
    return [mount["mountPath"].rstrip("/") for mount in mounts if mount["name"] in claims]


def remove_stateful_set(name: str) -> list[str]:
    """Return the commands that undo an attempt. Its claim would keep the first settings."""
    return [
        f"kubectl delete statefulset {name} --cascade=foreground --ignore-not-found",
        f"kubectl delete pvc data-{name}-0 --ignore-not-found",
    ]


DATA = "/var/lib/postgresql/data"
CLAIM = (
    "volumeClaimTemplates: [{metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], "
    "resources: {requests: {storage: 100Mi}}}}]"
)
FROM_SECRET = "valueFrom: {secretKeyRef: {name: password, key: password}}"
DATABASE = workload(
    "StatefulSet",
    "db",
    f"name: postgres, image: 'postgres:17', volumeMounts: [{{name: data, mountPath: {DATA}/}}], "
    f"env: [{{name: POSTGRES_PASSWORD, {FROM_SECRET}}}]",
    spec=f"serviceName: db, {CLAIM}",
)
step = chapter.step(
    "Task 20.4",
    hint="The Pod has two volumes. The Secret goes under `volumes`, the claim under "
    "`volumeClaimTemplates`, and the container lists both under `volumeMounts`.",
    undo=remove_stateful_set("db"),
    right=[DATABASE + service("db", 5432, 5432)],
)


@step.check(
    title="The StatefulSet db has its data directory on a claim",
    hint="`volumeClaimTemplates` stands beside `template`. Its entry has `metadata` with a name, "
    "and the `spec` of a claim.",
    wrong=[DATABASE.replace(DATA, "/data")],
)
def has_claim(world: Attempt) -> Verdict:
    paths = claimed_paths(world, "db")
    return expect(
        DATA in paths,
        expected=f"a claim mounted at {DATA}",
        found=", ".join(paths) or "no claim is mounted",
        hint="`compose.yaml` has the path. The mount has the name of the claim's template.",
    )


@step.check(
    title="It starts with a password that is not in its manifest",
    hint="A volume of the type `secret` names its Secret in `secretName`. In the mount, "
    "`subPath` is the key.",
    wrong=[DATABASE.replace(FROM_SECRET, f"value: {PASSWORD}")],
)
def hides_password(world: Attempt) -> Iterator[Verdict]:
    yield expect(
        PASSWORD not in str(world.object(STATEFUL_SETS, "db")["spec"]),
        expected="the name of the Secret",
        found="the password itself",
    )
    yield expect_started(world, "db", STATEFUL_SETS)


@step.check(title="The host db accepts that password", wrong=[DATABASE])
def accepts_password(world: Attempt) -> Iterator[Verdict]:
    yield from expect_service(world, "db", 5432, 5432)
    login = ["env", f"PGPASSWORD={PASSWORD}", "PGCONNECT_TIMEOUT=5", "psql", "-hdb", "-Upostgres"]

    def answers() -> Verdict:
        running = expect_pod_running(world, "db-0", hint="`%kubectl logs db-0` says why it ended.")
        if not running.passed:
            return running
        return expect_output(world.pod_exec("db-0", [*login, "-cSELECT 1"]), hint=SELECTOR_HINT)

    yield eventually(answers, START_S)


# -- Part 20.5 ------------------------------------------------------------------------------------


def expect_program(world: Attempt, name: str, hint: str) -> Verdict:
    """Judge which of the image's programs a Deployment selects."""
    container = container_of(world, name)
    command, args = container.get("command", []), container.get("args", [])
    return expect(
        [*command, *args][-1:] == [name] and command != [name],
        expected=f"the argument {name}",
        found=f"command: {command}" if command else " ".join(args) or "no argument",
        hint=hint,
    )


MOUNT = "volumeMounts: [{name: key, mountPath: /run/secrets/password, subPath: password}]"
RESULT = workload(
    "Deployment",
    "result",
    f"name: page, image: 'voting:1', args: [result], {MOUNT}",
    pod="volumes: [{name: key, secret: {secretName: password}}]",
)
RESULT_SERVICE = service("result", 80, 8080)
step = chapter.step(
    "Task 20.5a",
    hint="Begin with a copy of `vote.yaml`. Add `args`, and the password's volume and mount from "
    "`db.yaml`.",
    right=[RESULT.replace("args: [", "command: [python, voting.py, ") + RESULT_SERVICE],
)


@step.check(
    title="The Deployment result runs the program result",
    wrong=[RESULT.replace("args: [result], ", ""), RESULT.replace("args:", "command:")],
)
def runs_result(world: Attempt) -> Iterator[Verdict]:
    yield expect_program(world, "result", "Compose's `command` is called `args` in Kubernetes.")
    yield expect_started(world, "result")


@step.check(
    title="http://result shows the database's totals",
    wrong=[RESULT, RESULT.replace(MOUNT, "") + RESULT_SERVICE],
)
def shows_totals(world: Attempt) -> Iterator[Verdict]:
    yield from expect_service(world, "result", 80, 8080)
    hint = (
        "After a 503, `%kubectl logs deployment/result` has the reason. Without any answer, "
        "compare the Service's selector with the labels of the Pod."
    )
    yield expect_page(world, "http://result", "", hint)


def has_kept_vote(world: Attempt) -> bool:
    def is_queued_or_counted() -> Verdict:
        queue = world.run("kubectl exec deployment/redis -- redis-cli llen votes").stdout
        page = world.run("kubectl exec deployment/vote -- timeout 2 wget -qO- http://result").stdout
        is_kept = queue.strip() not in ("", "0") or "coffee" in page
        return expect(is_kept, expected="the vote for coffee", found="it is gone")

    return eventually(is_queued_or_counted, 3).passed  # a worker may have it at the moment


# Redis keeps its queue in memory, so deleting its Pod in the view loses the vote.
VOTE_IS_KEPT = Premise("the vote for coffee, which Redis had in memory", has_kept_vote)
chapter.step("queued vote", premises=[VOTE_IS_KEPT])


chapter.step(
    "uncounted vote",
    waits=[
        FOR_VOTE_TO_REACH_QUEUE_2,
        Wait(
            "the database to start",
            "kubectl exec deployment/vote -- timeout 5 wget -qO- http://result",
            until=r"^(nothing yet|\w+ \d+)$",
        ),
    ],
)

# The vote waits in the queue, and the worker's log is empty. What is the cause?
WRONG_ARGUMENT = r"(?i)args\W+result|voting\.py\W*result|\[\W?result\W?\]"
step = chapter.step(
    "worker settings",
    hint="`describe` shows the settings of a Deployment or a Pod.",
    right=["get deployment worker -o yaml", "describe pod -l app=worker"],
)


@step.outcome
def _(world: Attempt) -> str | None:
    return "the worker runs the wrong program" if re.search(WRONG_ARGUMENT, world.output) else None


@step.check(
    title="The output shows the worker's arguments",
    wrong=["get deployment worker", "describe deployment result"],
)
def shows_arguments(world: Attempt) -> Verdict:
    has_arguments = re.search(rf"{WRONG_ARGUMENT}|args\W+worker", world.output)
    return expect(
        has_arguments and "worker" in world.typed + world.output,
        expected="the settings of the worker's container",
        found="other output",
        hint="Use `describe`, or `get` with `-o yaml`, on the Deployment `worker`.",
    )


def patch_container(name: str, fields: str) -> str:
    """Return an answer that changes the container of a Deployment."""
    patch = "spec: {template: {spec: {containers: [{name: " + f"{name}, {fields}" + "}]}}}"
    return f"%kubectl patch deployment {name} -p '{patch}'"


step = chapter.step(
    "Task 20.5",
    premises=[VOTE_IS_KEPT],
    hint="`args` selects one of the image's three programs. Compare it with `compose.yaml`.",
    right=[patch_container("worker", "args: [worker]")],
)


@step.check(
    title="The Deployment worker runs the worker's program",
    wrong=["%kubectl apply -f vote.yaml", patch_container("worker", "args: [vote]")],
)
def runs_worker(world: Attempt) -> Verdict:
    return expect_program(world, "worker", "Change `args`, and save the file before you apply it.")


chapter.step(
    "counted late",
    premises=[VOTE_IS_KEPT],
    waits=[
        Wait(
            "the vote to be counted",
            "kubectl exec deployment/vote -- timeout 5 wget -qO- http://result",
            until="^coffee",
        )
    ],
)


# -- Part 20.6 ------------------------------------------------------------------------------------


# The worker runs again. How many of the votes for milk are counted?
step = chapter.step(
    "queued votes",
    waits=[
        FOR_VOTE_TO_REACH_QUEUE_2,
        FOR_VOTE_TO_REACH_QUEUE_2.before_line("?water"),
        Wait(
            "the vote to be counted",
            "kubectl exec deployment/vote -- timeout 5 wget -qO- http://result",
            until="^water",
        ).before_line("http://result"),
    ],
)


@step.outcome
def _(world: Attempt) -> str | None:
    load = re.search(r"^deployment/vote +([1-9]\d*) ", world.output, re.MULTILINE)
    totals = {
        vote: int(count)
        for vote, count in re.findall(r"^([a-z]+) (\d+)$", world.output, re.MULTILINE)
    }
    counted = totals.get("milk", 0)
    if not load or "water" not in totals:
        return None
    if not counted:
        return "none"
    return "all" if counted >= int(load[1]) else "some"


QUEUE = """args: [redis-server, --appendfsync, always, --appendonly, "yes"]
          volumeMounts: [{name: data, mountPath: /data/}]
  """
step = chapter.step(
    "Task 20.6a",
    hint="The two options go into `args`. The mount and `volumeClaimTemplates` are like those in "
    "your `db.yaml`.",
    undo=remove_stateful_set("redis"),
    right=[QUEUE + CLAIM],
    failing=[QUEUE.replace('"yes"', "yes") + CLAIM],
)


@step.check(title="/data is on a claim", wrong=[QUEUE.replace("/data/", "/votes") + CLAIM])
def queue_has_claim(world: Attempt) -> Verdict:
    paths = claimed_paths(world, "redis")
    found = ", ".join(paths) or "no claim is mounted"
    return expect("/data" in paths, expected="a claim mounted at /data", found=found)


@step.check(
    title="Redis writes each change to the disk before it replies",
    wrong=[QUEUE.replace("--appendfsync, always, ", "") + CLAIM],
)
def queue_is_durable(world: Attempt) -> Iterator[Verdict]:
    yield expect_started(world, "redis", STATEFUL_SETS)
    yield expect_page(world, "http://127.0.0.1:8080/queue", "PONG", SELECTOR_HINT)
    for option, value in (("appendonly", "yes"), ("appendfsync", "always")):
        setting = world.pod_exec("redis-0", ["redis-cli", "config", "get", option])
        yield expect_output(setting, value, hint=f"Add `--{option}` and its value to `args`.")


# Is every accepted vote counted?
step = chapter.step(
    "votes under load",
    waits=[
        FOR_VOTE_TO_REACH_QUEUE_2,
        FOR_VOTE_TO_REACH_QUEUE_2.before_line("?juice"),
        Wait(
            "the queue to empty", "kubectl exec redis-0 -- redis-cli llen votes", until="^0"
        ).before_line("http://result"),
        Wait(
            "the vote to be counted",
            "kubectl exec deployment/vote -- timeout 5 wget -qO- http://result",
            until="^juice",
        ).before_line("http://result"),
    ],
)


@step.outcome
def _(world: Attempt) -> str | None:
    load = re.search(r"^deployment/vote +([1-9]\d*) ", world.output, re.MULTILINE)
    totals = {
        vote: int(count)
        for vote, count in re.findall(r"^([a-z]+) (\d+)$", world.output, re.MULTILINE)
    }
    counted = totals.get("cocoa", 0)
    if not load or "juice" not in totals:
        return None
    return "yes" if counted >= int(load[1]) else None


step = chapter.step(
    "Task 20.6",
    hint="`%kubectl explain pdb` shows the API group and version, and `%kubectl explain "
    "pdb.spec` shows the fields.",
    mistakes={
        r"apiVersion: *(apps/)?v1\b": (
            "A PodDisruptionBudget belongs to the API group policy, so its apiVersion is policy/v1."
        ),
        r"selector:\s*\{?\s*app": ("As in a Deployment, the labels go under selector.matchLabels."),
    },
    right=[
        """
        apiVersion: policy/v1
        kind: PodDisruptionBudget
        metadata: {name: vote}
        spec: {minAvailable: 1, selector: {matchLabels: {app: vote}}}
        """,
        (
            "apiVersion: policy/v1\n"
            "kind: PodDisruptionBudget\n"
            "metadata: {name: vote}\n"
            "spec: {maxUnavailable: 1, selector: {matchExpressions: [{key: app, operator: In, "
            "values: [vote]}]}}"
        ),
        """
        apiVersion: policy/v1
        kind: PodDisruptionBudget
        metadata: {name: vote}
        spec: {minAvailable: "50%", selector: {matchLabels: {app: vote}}}
        """,
    ],
    failing=[
        """
        apiVersion: v1
        kind: PodDisruptionBudget
        metadata: {name: vote}
        spec: {minAvailable: 1, selector: {matchLabels: {app: vote}}}
        """,
        """
        apiVersion: policy/v1
        kind: PodDisruptionBudget
        metadata: {name: vote}
        spec: {minAvailable: 1, selector: {app: vote}}
        """,
    ],
)


@step.check(
    title="The PodDisruptionBudget vote exists",
    wrong=[
        """
        apiVersion: policy/v1
        kind: PodDisruptionBudget
        metadata:
          name: votes
        spec:
          minAvailable: 1
          selector:
            matchLabels: {app: vote}
        """
    ],
)
def budget_exists(world: Attempt) -> Verdict:
    return expect_object(world, BUDGETS, "vote")


@step.check(
    title="It selects the Pods with app: vote",
    wrong=[
        """
        apiVersion: policy/v1
        kind: PodDisruptionBudget
        metadata: {name: vote}
        spec: {minAvailable: 1, selector: {matchLabels: {app: result}}}
        """
    ],
)
def budget_selects_vote(world: Attempt) -> Verdict:
    selector = world.object(BUDGETS, "vote")["spec"].get("selector", {})
    rules = [
        (rule["key"], rule["operator"], rule.get("values"))
        for rule in selector.get("matchExpressions", [])
    ]
    rules += [(key, "In", [value]) for key, value in selector.get("matchLabels", {}).items()]
    return expect(
        rules and all(rule == ("app", "In", ["vote"]) for rule in rules),
        expected="app: vote",
        found=selector or "no labels",
        hint="" if rules else "As in a Deployment, the labels go under `selector.matchLabels`.",
    )


@step.check(
    title="Kubernetes counts both Pods",
    wait_s=10,
    wrong=[
        """
        apiVersion: policy/v1
        kind: PodDisruptionBudget
        metadata:
          name: vote
        spec:
          selector:
            matchLabels: {app: vote}
        """
    ],
)
def counts_both_pods(world: Attempt) -> Iterator[Verdict]:
    budget = world.object(BUDGETS, "vote")
    yield expect(
        {"minAvailable", "maxUnavailable"} & set(budget["spec"]),
        expected="a number of Pods",
        found="none",
        hint="Set `minAvailable` or `maxUnavailable`.",
        final=True,
    )
    count = dig(budget, "status", "expectedPods", default=0)
    yield expect(count >= 2, expected="2", found=count, look="%kubectl get pods -l app=vote")


@step.check(
    title="At least one Pod stays available",
    wrong=[
        """
        apiVersion: policy/v1
        kind: PodDisruptionBudget
        metadata: {name: vote}
        spec: {maxUnavailable: 2, selector: {matchLabels: {app: vote}}}
        """
    ],
)
def keeps_one(world: Attempt) -> Verdict:
    kept = world.object(BUDGETS, "vote")["status"]["desiredHealthy"]
    return expect(
        kept >= 1,
        expected="1 must stay",
        found=f"{kept} must stay",
        hint="This budget allows both Pods to be evicted. See `%kubectl explain pdb.spec`.",
    )


@step.check(
    title="A drain can evict the other",
    wrong=[
        """
        apiVersion: policy/v1
        kind: PodDisruptionBudget
        metadata: {name: vote}
        spec: {minAvailable: 2, selector: {matchLabels: {app: vote}}}
        """
    ],
)
def frees_one(world: Attempt) -> Verdict:
    kept = world.object(BUDGETS, "vote")["status"]["desiredHealthy"]
    return expect_equal(
        f"{kept} must stay",
        "1 must stay",
        hint="With two replicas, this budget forbids every eviction, and a drain never finishes.",
    )


# -- Part 20.7 ------------------------------------------------------------------------------------


def current_results(world: Attempt) -> dict[str, dict[str, Any]]:
    """Return the results of the disturbances since the last change of `kiosk`."""
    metadata = world.object("deployments.apps", "kiosk")["metadata"]
    return {
        name: result
        for name, result in world.disturbances("deployment/kiosk").items()
        if (result["uid"], result["generation"]) == (metadata["uid"], metadata["generation"])
    }


def expect_tested(world: Attempt, *names: str) -> Verdict:
    tested = current_results(world)
    return expect(
        tested.keys() >= set(names),
        expected=f"a test of {' and '.join(names)} after the last change",
        found=", ".join(tested) or "none",
        hint=f"Run `%lab load deployment/kiosk --disturb {','.join(names)}`.",
    )


APPEND = "%%writefile -a kiosk.yaml && kubectl apply -f kiosk.yaml\n" + 10 * " "
PROBE = "readinessProbe: {httpGet: {path: /health, port: 8080}, periodSeconds: 1}"
step = chapter.step(
    "Task 20.7a",
    hint="The result names the field. Align it with `resources`; `redis.yaml` has a probe too.",
    right=[APPEND + PROBE],
)


@step.check(
    title="A Pod is ready only once /health answers, which is tested every second",
    wrong=[
        "%kubectl apply -f kiosk.yaml",
        patch_container("kiosk", PROBE.replace("8080", "80")),
    ],
)
def has_probe(world: Attempt) -> Iterator[Verdict]:
    probe = container_of(world, "kiosk").get("readinessProbe", {})
    hint = "Add a `readinessProbe` with `httpGet`, save the file, and apply it."
    yield expect("httpGet" in probe, expected="a probe of a page", found="none", hint=hint)
    port, hint = probe["httpGet"]["port"], "A probe connects to the container, not to the Service."
    yield expect(port in ("http", 8080), expected="http or 8080", found=port, hint=hint)
    yield expect_equal(f"/{probe['httpGet']['path'].lstrip('/')}", "/health")
    yield expect_equal(f"periodSeconds: {probe['periodSeconds']}", "periodSeconds: 1")


step = chapter.step("second rollout", hint="It is the same command as in the first test.")


@step.check(title="The changed Deployment was tested", wrong=["deployment/kiosk --seconds 1"])
def has_repeated_test(world: Attempt) -> Verdict:
    return expect_tested(world, "rollout")


HOOK = "lifecycle: {preStop: {sleep: {seconds: 4}}}"
step = chapter.step(
    "Task 20.7b",
    hint="A preStop hook runs before the container gets SIGTERM. Align `lifecycle` with the probe.",
    right=[APPEND + HOOK],
)


@step.check(
    title="A deleted Pod waits at least three seconds before it stops",
    wrong=["%kubectl apply -f kiosk.yaml", patch_container("kiosk", HOOK.replace("4", "1"))],
)
def has_hook(world: Attempt) -> Verdict:
    hook = dig(container_of(world, "kiosk"), "lifecycle", "preStop", default={})
    command = re.search(r"sleep (\d+)", " ".join(dig(hook, "exec", "command", default=[])))
    seconds = int(command[1]) if command else dig(hook, "sleep", "seconds", default=0)
    return expect(
        seconds >= 3,
        expected="a sleep of 3 s or more",
        found=f"{seconds} s",
        hint="Set `seconds` under `lifecycle`, `preStop` and `sleep`.",
    )


# The one Pod of `kiosk` now has a probe and a hook. Which disturbances still lose requests?
@chapter.step("crash and rollout").outcome
def _(world: Attempt) -> str | None:
    # The gap tells a row from the line below the table that begins with "crash not noticed yet".
    rows = dict(re.findall(r"^(crash|rollout)  +(\w+)", world.output, re.MULTILINE))
    if rows.get("crash") != "failed":
        return None
    if rows.get("rollout") == "failed":
        return "both a crash and a rollout"
    has_no_loss = re.search(r"^rollout +\w+ +\d+ +0\b", world.output, re.MULTILINE)
    return "a crash, but not a rollout" if has_no_loss else None


TEST = "%lab load deployment/kiosk --disturb drain,crash"
step = chapter.step(
    "Task 20.7",
    hint="Two things are left: how many Pods there are, and where they may run.",
    right=[
        (
            "%kubectl patch deployment kiosk -p "
            f"'spec: {{replicas: 3, template: {{spec: {{nodeSelector: null}}}}}}'\n{TEST}"
        )
    ],
)


@step.check(
    title="The Deployment was tested with a crash and a drain",
    wrong=["%kubectl scale deployment kiosk --replicas 2"],
)
def has_final_test(world: Attempt) -> Verdict:
    return expect_tested(world, "crash", "drain")


@step.check(title="It passed both", wrong=[f"%kubectl scale deployment kiosk --replicas 2\n{TEST}"])
def passes(world: Attempt) -> Iterator[Verdict]:
    results = current_results(world)
    for result in (results["crash"], results["drain"]):
        if result["verdict"] == "inconclusive":
            raise CannotJudge("the machine was too busy for the test", hint="run it again")
        causes = [cause for cause in result["causes"] if not cause["unavoidable"]]
        yield expect(
            result["verdict"] in ("survived", "recovered"),
            expected=f"no avoidable loss in the {result['name']}",
            found=causes[0]["sentence"] if causes else result["problem"] or result["action"],
            hint=causes[0]["remedy"] if causes else "",
        )
