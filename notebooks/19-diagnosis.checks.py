"""The requirements, waits and outcomes of chapter 19, and the answers that test them."""

import re
from collections.abc import Iterator
from typing import Any

from labkit.checks import (
    Attempt,
    Chapter,
    Verdict,
    Wait,
    dig,
    expect,
    expect_all,
    expect_equal,
    expect_in,
    expect_output,
    expect_pod_running,
    parse_quantity,
    selector_matches,
)

chapter = Chapter()
chapter.retire("79e5e23a da009e4e")
chapter.retire("82530b56")
chapter.retire("10891091 16246b97 26cc704b 69fd1a59 756de26c 810af0c2 8bb4910b a3919915")
chapter.retire("baker-ready c01173fb c17f39f3 d1819ef8 dbf9be1f sleepers-ready")
chapter.retire("b9d1db20")
chapter.retire("9b3f6d5f b7570a5d")


def sleepers_resource(world: Attempt, kind: str, resource: str) -> Any:
    pod = world.object("deployments.apps", "sleepers")["spec"]["template"]["spec"]
    return dig(pod, "containers", 0, "resources", kind, resource)


def budget_status(world: Attempt) -> Any:
    return world.object("poddisruptionbudgets.policy", "shop").get("status", {})


def cordoned_nodes(world: Attempt) -> list[str]:
    return [
        node["metadata"]["name"]
        for node in world.objects("nodes", "")
        if node["spec"].get("unschedulable")
    ]


# -- Part 19.1 ------------------------------------------------------------------------------------


# %kubectl get pods
chapter.step(
    "broken pods",
    waits=[
        Wait("the Pods to fail", "kubectl get pods", until="^butcher .*(Error|CrashLoopBackOff)")
    ],
)


chapter.step(
    "butcher logs", waits=[Wait("butcher to run", "kubectl logs butcher", until="corrupt")]
)


# %kubectl describe pod grocer | tail -n 6
chapter.step(
    "grocer events",
    waits=[Wait("the kubelet to try", "kubectl describe pod grocer", until="not found")],
)


# What does `tools` share with `main`?
step = chapter.step(
    "debug florist",
    waits=[
        Wait("the probe to fail", "kubectl describe pod florist", until="probe failed"),
        Wait("the server to start", "kubectl logs florist -c main", until="listens"),
        Wait(
            "`tools` to start", "kubectl exec florist -c tools -- echo started", until="^started"
        ).before_line("netstat"),
    ],
)


@step.outcome
def _(world: Attempt) -> str | None:
    shared = re.findall(r"(\w+) \d+ shared with [^;\n]*\btools\b", world.output)
    is_expected = {"net", "pid"} <= set(shared) and "mnt" not in shared
    return "network and processes" if is_expected else None


step = chapter.step(
    "Task 19.1",
    hint="Read the events in `%kubectl describe pod baker`, and compare it with the other Pods.",
    mistakes={
        "baker=": (
            "The name before the equals sign is the container's, not the Pod's. describe shows "
            "it under Containers."
        ),
        "deploy": "baker is a Pod without a Deployment. Refer to it as pod/baker.",
        "(?s)^(?!.*(set|patch|apply)).*kubectl +(describe|get|logs)": (
            "That is the right way to investigate. Now repair pods.yaml, and apply it."
        ),
    },
    undo=["kubectl set image pod/baker main=shob:1"],
    right=[
        "%kubectl set image pod/baker main=shop:1",
        '%kubectl patch pod baker -p "spec: {containers: [{name: main, image: shop:1}]}"',
    ],
    failing=[
        "%kubectl set image pod/baker baker=shop:1",
        "%kubectl set image deployment/baker main=shop:1",
    ],
)


@step.check(title="baker has the image shop:1", wrong=["%kubectl describe pod baker"])
def has_image(world: Attempt) -> Verdict:
    image = world.object("pods", "baker")["spec"]["containers"][0]["image"]
    return expect_equal(
        image.rpartition("/")[2],
        "shop:1",
        hint="`%kubectl describe pod baker` shows the container's name and its image. "
        "Change it in pods.yaml, save, and apply the file.",
    )


@step.check(
    title="baker runs", wait_s=45, wrong=["%kubectl set image pod/baker main=Library/Shop/shop:1"]
)
def baker_runs(world: Attempt) -> Verdict:
    return expect_pod_running(world, "baker")


# -- Part 19.2 ------------------------------------------------------------------------------------


# The cluster has three nodes. You scale to four replicas. How many Pods run?
step = chapter.step(
    "four replicas",
    waits=[
        Wait(
            "the Pods to start", "kubectl get pods -l app=sleepers", until="Running", count=3
        ).before_line("%kubectl get pods -l app=sleepers -o wide")
    ],
)


@step.outcome
def _(world: Attempt) -> str | None:
    if (world.output.count("Running"), world.output.count("Pending")) == (3, 1):
        return "three"
    return None


# %kubectl scale deployment sleepers --replicas 5
chapter.step(
    "scheduler scores",
    waits=[
        Wait(
            "the smaller Pods to roll out",
            "kubectl rollout status deployment/sleepers --timeout=5s",
            until="successfully rolled out",
        )
    ],
)


chapter.step(
    "over the limit",
    waits=[Wait("a restart", "kubectl describe pods -l app=hungry", until="Last State")],
)
chapter.step(
    "higher limit",
    waits=[
        Wait("the new Pod", "kubectl logs -l app=hungry", until="^loaded").before_line("logs"),
        Wait(
            "the old Pod to go", "kubectl get pods -l app=hungry", until="^hungry", count=1
        ).before_line("logs"),
    ],
)


def set_share(option: str, share: float) -> str:
    """Return an answer that sets the CPU request or limit to a share of a node."""
    return (
        "share = %kubectl get node kube-1 -o jsonpath={.status.allocatable.cpu} | "
        f"awk '{{print $1 * {share}}}'\n"
        f"%kubectl set resources deployment sleepers {option} cpu={{share}}"
    )


def places_per_node(world: Attempt) -> list[int]:
    """Return how many sleepers fit on each empty node. Without a request, that is its Pod limit."""
    places = []
    for node in world.objects("nodes", ""):
        offered = node["status"]["allocatable"]
        counts = [int(offered["pods"])]
        for resource in ("cpu", "memory"):
            # A missing request defaults to the limit.
            amount = sleepers_resource(world, "requests", resource)
            amount = amount or sleepers_resource(world, "limits", resource)
            if request := parse_quantity(amount or 0):
                counts.append(parse_quantity(offered[resource]) // request)
        places.append(min(counts))
    return places


step = chapter.step(
    "Task 19.2",
    hint="Scoring only prefers a node. Which step can rule one out, and which number does it use?",
    undo=[
        (
            'kubectl patch deployment sleepers --type json -p \'[{"op": "replace", "path": '
            '"/spec/template/spec/containers/0/resources", "value": {"requests": {"cpu": '
            '"100m"}}}]\''
        ),
        "kubectl scale deployment sleepers --replicas 5",
    ],
    right=[set_share("--requests", 0.35)],
)


@step.check(
    title="a third sleeper fits on no node",
    hint=(
        "With 60% of a node each, only one sleeper fitted. With which share do exactly two?",
        "Three requests must exceed what a node offers, which the first cell of this part shows.",
    ),
    wrong=[set_share("--limits", 0.4)],
)
def excludes_third(world: Attempt) -> Verdict:
    most = max(places_per_node(world))
    hint = "They are spread now only because the scheduler prefers that."
    if sleepers_resource(world, "limits", "cpu"):
        hint = "The scheduler adds up requests, and does not look at limits."
    return expect(most <= 2, expected="room for two", found=f"room for {most}", hint=hint)


@step.check(
    title="all five run",
    wait_s=60,
    hint="Other Pods have requests too, so stay a little below half of a node.",
    wrong=[set_share("--requests", 0.6)],
)
def runs_five(world: Attempt) -> Iterator[Verdict]:
    places = sum(places_per_node(world))
    yield expect(
        places >= 5,
        expected="room for five in the cluster",
        found=f"room for {places}",
        final=True,
        hint="Five Pods on three nodes means that some must share one.",
    )
    replicas = world.object("deployments.apps", "sleepers")["spec"]["replicas"]
    yield expect(replicas >= 5, expected="5 replicas", found=replicas, final=True)
    yield expect_output(world.run("kubectl rollout status deployment/sleepers --timeout=5s"))


# -- Part 19.3 ------------------------------------------------------------------------------------


# There are two replicas, each with a readiness probe and a preStop hook. Do any requests fail …
step = chapter.step("drain under load")


@step.outcome
def _(world: Attempt) -> str | None:
    if "evicted" in world.output and re.search(r"shop +\d+ +[1-9]", world.output):
        return "yes, for a few seconds"
    return None


BUDGET = """apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: shop}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: shop}}"""

step = chapter.step(
    "Task 19.3a",
    hint="A budget sets either the minimum number of available Pods or the maximum number of "
    "unavailable ones. `shop.yaml` has a selector for the shop's Pods.",
    mistakes={
        "replicas": "A budget does not set the number of replicas, but how many must stay.",
        r"selector:\W*app": "As in a Deployment, the labels go under `matchLabels`.",
    },
    right=[BUDGET, BUDGET.replace("maxUnavailable: 1", "minAvailable: 50%")],
    failing=[
        BUDGET.replace("maxUnavailable", "replicas"),
        BUDGET.replace("{matchLabels: {app: shop}}", "{app: shop}"),
    ],
)


@step.check(
    title="the budget shop selects the shop's Pods",
    wrong=[BUDGET.replace("app: shop", "app: web"), BUDGET.rpartition("\n")[0]],
)
def selects_shop(world: Attempt) -> Verdict:
    selector = world.object("poddisruptionbudgets.policy", "shop")["spec"].get("selector")
    labels = world.object("deployments.apps", "shop")["spec"]["template"]["metadata"]["labels"]
    hint = "A budget does not find its Pods by name. Without a `selector`, it protects nothing."
    if selector:
        hint = "`%kubectl get pods --show-labels` shows the labels to select."
    return expect(
        selector is not None and selector_matches(selector, labels),
        expected="a selector that matches the shop's Pods",
        found=selector or "no selector",
        hint=hint,
    )


@step.check(title="one Pod must stay available", wait_s=5, wrong=[BUDGET.replace(": 1", ": 2")])
def keeps_one(world: Attempt) -> Verdict:
    status = budget_status(world)
    kept = status.get("desiredHealthy", 0)
    return expect(
        kept >= 1,
        expected="1 must stay",
        found=f"{kept} must stay",
        final=bool(status.get("expectedPods")),
        hint="If both Pods may go at once, requests fail as before.",
    )


@step.check(
    title="one Pod may be evicted", wrong=[BUDGET.replace("maxUnavailable: 1", "minAvailable: 2")]
)
def frees_one(world: Attempt) -> Verdict:
    return expect_equal(
        f"{budget_status(world)['desiredHealthy']} must stay",
        "1 must stay",
        hint="If both Pods must stay, the drain can never finish.",
    )


chapter.step(
    "stuck drain",
    waits=[
        Wait("the cluster to react", "kubectl get pods -l app=shop", until="Pending").after_cell()
    ],
)


def shows_no_node(output: str) -> bool:
    """Return whether the output has the waiting Pod, its event, or three cordoned nodes."""
    cordoned = re.findall(r"SchedulingDisabled|[Uu]nschedulable: +true", output)
    return len(cordoned) >= 3 or bool(re.search(r"Pending|3 node\(s\) were unschedulable", output))


# A drain cannot evict the shop's second Pod, however long it waits. What is your guess?
step = chapter.step(
    "why stuck",
    hint="Two guesses are about a new Pod. Begin as in part 1, with its status.",
    right=["get nodes", "events --types Warning"],
)


@step.check(title="the output shows what the drain waits for", wrong=["get pdb", "get deployments"])
def shows_obstacle(world: Attempt) -> Verdict:
    return expect(
        shows_no_node(world.output),
        expected="the state of the shop's Pods, or of the nodes",
        found="output that fits more than one guess",
        hint="A count does not say why a Pod is missing. Look at the Pods themselves.",
    )


@step.outcome
def _(world: Attempt) -> str | None:
    return "the replacement has no node" if shows_no_node(world.output) else None


# You make the other nodes schedulable, and drain `kube-1`. What happens?
step = chapter.step("drain with budget")


@step.outcome
def _(world: Attempt) -> str | None:
    answered, failed = map(int, world.search(r"shop +(\d+) +(\d+) ").groups())
    if "disruption budget" in world.output and answered >= 40 and failed == 0:
        return "the drain takes longer, and no request fails"
    return None


step = chapter.step(
    "Task 19.3",
    hint="One subcommand both cordons a node and evicts its Pods. `%kubectl --help` lists it.",
    mistakes={
        r"drain +node\s": "`drain` takes the name of the node directly, without the word `node`."
    },
    undo=["kubectl uncordon kube-1 kube-3"],
    right=[
        """
        %kubectl cordon kube-3
        %kubectl drain node/kube-3 --ignore-daemonsets --delete-emptydir-data
        """
    ],
    failing=["%kubectl drain node kube-3"],
)


@step.check(title="kube-3 accepts no new Pods", wrong=["%kubectl cordon kube-1"])
def is_cordoned(world: Attempt) -> Verdict:
    is_closed = "kube-3" in cordoned_nodes(world)
    return expect(
        is_closed,
        expected="SchedulingDisabled",
        found="it accepts Pods",
        look="%kubectl get nodes",
        hint="One subcommand both cordons a node and evicts its Pods. You used it for `kube-2`.",
    )


@step.check(title="it runs no Pod of shop", wrong=["%kubectl cordon kube-3"])
def is_drained(world: Attempt) -> Verdict:
    pods = [
        pod
        for pod in world.objects("pods")
        if dig(pod, "metadata", "labels", "app") == "shop"
        and "deletionTimestamp" not in pod["metadata"]
    ]
    return expect_all(
        pods,
        lambda pod: pod["spec"].get("nodeName") != "kube-3",
        expected="the Pods of shop on other nodes",
        describe=lambda pod: f"{pod['metadata']['name']} on {pod['spec'].get('nodeName')}",
        empty="no Pod of shop at all",
        hint="`cordon` only keeps new Pods away. The Pods that are already on the node keep "
        "running.",
    )


# -- Part 19.4 ------------------------------------------------------------------------------------


# The leader's node is down, and you create three Pods. Are they scheduled?
step = chapter.step(
    "leader down",
    waits=[
        Wait(
            "the Pods to be created", "kubectl get pods -l app=late", until="^late-", count=3
        ).before_line("PodScheduled")
    ],
)


@step.outcome
def _(world: Attempt) -> str | None:
    if len(re.findall(r"pod/late\S+ condition met", world.output)) >= 3:
        return "yes, after a short delay"
    return None


step = chapter.step(
    "Task 19.4",
    hint="Part 3 used this subcommand to keep new Pods away from a node. `%kubectl --help` "
    "lists it.",
    mistakes={
        "uncordon": "`uncordon` does the opposite: it makes a node schedulable again.",
        r"cordon +node\s": (
            "`cordon` takes the name of the node directly, without the word `node`."
        ),
    },
    undo=["kubectl uncordon kube-1 kube-2 kube-3"],
    right=['%kubectl patch node {failed_node} -p "spec: {unschedulable: true}"'],
    failing=["%kubectl cordon node {failed_node}"],
)


@step.check(title="the failed node is unschedulable", wrong=["%kubectl uncordon {failed_node}"])
def cordons_failed_node(world: Attempt) -> Verdict:
    return expect_in(
        world.variables["failed_node"],
        cordoned_nodes(world),
        look="%kubectl get nodes",
        hint="Part 3 kept new Pods away from nodes. `{failed_node}` inserts the name of this one.",
    )


@step.check(
    title="the other nodes still accept Pods", wrong=["%kubectl cordon kube-1 kube-2 kube-3"]
)
def cordons_no_other(world: Attempt) -> Verdict:
    return expect_equal(
        cordoned_nodes(world), [world.variables["failed_node"]], hint="Cordon only the failed node."
    )
