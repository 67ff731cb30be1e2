"""The requirements, waits and outcomes of chapter 16, and the answers that test them."""

import re
from collections.abc import Iterator
from types import SimpleNamespace
from typing import Any

from labkit.checks import (
    Attempt,
    Chapter,
    Premise,
    Verdict,
    Wait,
    dig,
    expect,
    expect_equal,
    expect_in,
    expect_object,
    expect_output,
)
from labkit.controller import judge

chapter = Chapter()
chapter.retire("6f325a71 a6319c49 eb85f39e")
chapter.retire("389336c6")
chapter.retire(
    "06e04ad2 0bfb94f5 0da358c6 26f2407c 37c77c36 4c1feffe 576e7b12 67a5f0ca 69a13ff9 750cbe96 "
    "9d5e19ac da90a6d3"
)
chapter.retire("80884dfc 9224193d 94e328a3 ae02b382 f4949e7c")
chapter.retire("09befa08 3f3d2632")
chapter.retire("f2f2ba6d")
chapter.retire("72196803 7ced0cff a855f453 d1eb955d")

COUNT_ANSWERS = (
    "kubectl exec client -- sh -c 'for i in $(seq 50); do wget -qO- shop 2>&1 & done; wait' | "
    "sort | uniq -c"
)


def for_three_servers(app: str) -> Wait:
    """A server that is deleted before it handles SIGTERM uses up its grace period."""
    return Wait("the servers to start", f"kubectl logs -l app={app}", until="listens", count=3)


def wait_for_controller(world: Attempt, name: str) -> None:
    """Wait until the controller of an object, such as `rs/shop`, has seen its latest change."""
    generation = world.read(f"kubectl get {name} -o jsonpath={{.metadata.generation}}")
    condition = "jsonpath={.status.observedGeneration}"
    world.run(f"kubectl wait --for={condition}={generation} {name} --timeout=30s")


def shop_spec(world: Attempt) -> Any:
    return world.object("deployments.apps", "shop")["spec"]


def shop_container(world: Attempt) -> Any:
    return shop_spec(world)["template"]["spec"]["containers"][0]


def expect_completions(world: Attempt, job: str, count: int) -> Verdict:
    status = world.object("jobs.batch", job).get("status", {})
    succeeded, failed = status.get("succeeded", 0), status.get("failed", 0)
    return expect(
        succeeded == count,
        expected=f"{count} succeeded",
        found=f"{succeeded} succeeded, {failed} failed",
        look=f"%kubectl describe pods -l job-name={job}",
        final=failed > 0,
    )


# -- Part 16.1 ------------------------------------------------------------------------------------


# %kubectl get rs,pods
FOR_THREE_PODS = Wait("the Pods to start", "kubectl get rs shop", until="3 +3 +3")
chapter.step("replicaset", waits=[FOR_THREE_PODS])


POD_TO_STOP = Wait(
    "the Pod to stop", "kubectl get pods", until="Terminating|Completed|Error", count=0
)


def replicas(world: Attempt) -> list[Any]:
    """Return the Pods that the ReplicaSet counts."""
    counted = []
    for pod in world.objects("pods"):
        is_selected = dig(pod, "metadata", "labels", "app", default="") == "shop"
        if is_selected and "deletionTimestamp" not in pod["metadata"]:
            counted.append(pod)
    return counted


def board(world: Attempt) -> tuple[int, int, int]:
    """Return how many Pods the ReplicaSet wants, has on nodes, and has without a node."""
    pods = replicas(world)
    assigned = sum("nodeName" in pod["spec"] for pod in pods)
    desired = world.object("replicasets.apps", "shop")["spec"]["replicas"]
    return desired, assigned, len(pods) - assigned


def is_manual(world: Attempt) -> bool:
    return "labkit-manual-control" in world.read("kubectl get leases -n kube-system -o name")


def is_tainted(world: Attempt) -> bool:
    return "out-of-service" in world.read("kubectl get node kube-2 -o jsonpath={.spec.taints}")


def lacks_a_pod(world: Attempt) -> bool:
    desired, assigned, waiting = board(world)
    return assigned < desired and not waiting


def manual(need: str, counts: tuple[int, int, int]) -> list[Premise]:
    """Return the premises of a move: the controllers are off, and `board` has these counts."""
    return [CONTROLLERS_OFF, Premise(need, lambda world: board(world) == counts)]


CONTROLLERS_OFF = Premise("the controllers to be off", is_manual)
CONTROLLERS_ON = Premise("the controllers to be on", lambda world: not is_manual(world))
LACKS_A_POD = Premise("a Pod to be missing, and none to wait for a node", lacks_a_pod)
KUBE_2_IS_OUT = Premise("`kube-2` to be out of service", is_tainted)
KUBE_2_IS_IN = Premise("`kube-2` to be in service", lambda world: not is_tainted(world))

chapter.step("manual create", premises=manual("two of three Pods to be left", (3, 2, 0)))
chapter.step("manual bind", premises=manual("three Pods, one of them without a node", (3, 2, 1)))
chapter.step("night", premises=manual("all three Pods to be on nodes", (3, 3, 0)))
chapter.step("dead node", premises=[CONTROLLERS_OFF, LACKS_A_POD])
chapter.step("manual repair", premises=[CONTROLLERS_OFF, KUBE_2_IS_OUT, LACKS_A_POD])

# The API server and the kubelets still work. What replaces the Pod?
step = chapter.step(
    "unnoticed loss",
    premises=manual("all three Pods to be on nodes", (3, 3, 0)),
    waits=[POD_TO_STOP.before_line("get pods -l")],
)


@step.outcome
def _(world: Attempt) -> str | None:
    listed = re.findall(
        r"^shop-\w+ +\d/1 +(?!Terminating|Completed|Error)\w", world.output, re.MULTILINE
    )
    return "nothing" if "deleted" in world.output and len(listed) < 3 else None


chapter.step(
    "manual delete",
    premises=manual("three Pods, where two are wanted", (2, 3, 0)),
    waits=[POD_TO_STOP.after_cell()],
)


# Gap: %kubectl label --overwrite pod {suspect} ____
step = chapter.step(
    "relabel pod",
    premises=[CONTROLLERS_OFF, Premise("a Pod on a node", lambda world: board(world)[1])],
    hint="Which label makes the Pod match the selector? `%kubectl label --help` shows the syntax.",
    mistakes={
        r"^(?!app)\w+=": (
            "That adds a second label. The Pod still has app=shop, so it still matches the "
            "selector."
        )
    },
    undo=["kubectl label --overwrite pod {suspect} app=shop"],
    failing=["app:debug"],
)


@step.check(title="the Pod no longer matches the selector", wrong=["debug=true"])
def leaves_selector(world: Attempt) -> Verdict:
    pod = world.object("pods", str(world.variables["suspect"]))
    labels = pod["metadata"].get("labels", {})
    return expect(
        labels.get("app") != "shop",
        expected="labels without app: shop",
        found=labels,
        hint="The selector is `app=shop`. Change or remove that label.",
    )


chapter.step(
    "busy day",
    premises=[CONTROLLERS_OFF, KUBE_2_IS_OUT],
    waits=[
        Wait(
            "the referee",
            "kubectl get rs shop -o jsonpath={.metadata.annotations}",
            until="busy-day",
        ).after_cell()
    ],
)
chapter.step(
    "controllers on",
    waits=[Wait("the last change", "lab jobs", until="running.*churn", count=0).after_cell()],
)


# You delete all three Pods. Which Pods exist a moment later?
step = chapter.step("deleted pods", premises=[CONTROLLERS_ON], waits=[POD_TO_STOP, FOR_THREE_PODS])


@step.outcome
def _(world: Attempt) -> str | None:
    deleted = set(re.findall(r'"(shop-\w+)" deleted', world.output))
    listed = set(re.findall(r"^shop-\w+", world.output, re.MULTILINE))
    if len(deleted) == len(listed) == 3 and not deleted & listed:
        return "three new Pods"
    return None


# Which version do the ReplicaSet's three Pods run afterwards?
step = chapter.step(
    "replicaset image",
    premises=[CONTROLLERS_ON],
    waits=[
        POD_TO_STOP,
        FOR_THREE_PODS,
        Wait(
            "the controller to see the change",
            "kubectl get rs shop -o jsonpath={.metadata.generation}/{.status.observedGeneration}",
            until=r"^(\d+)/\1$",
        ).before_line("get pods"),
    ],
)


@step.outcome
def _(world: Attempt) -> str | None:
    return "version 1" if world.output.count("shop:1") == 3 else None


DELETE_ALL = "%kubectl delete pods -l app=shop --now"
SCALE_UP = "%kubectl scale rs/shop --replicas 4"

step = chapter.step(
    "Task 16.1",
    premises=[CONTROLLERS_ON],
    hint="Which version does a Pod get that the controller creates now? And what are the two "
    "ways to make it create one?",
    mistakes={
        "deploy": "shop is a ReplicaSet, not a Deployment. Its short name is rs.",
        "shop[= ]4": "Unlike Docker, kubectl takes the number as a flag, `--replicas`.",
    },
    right=[
        (
            "%kubectl set image $(kubectl get pods -l app=shop -o name "
            "--sort-by=.spec.containers[0].image | sed -n 3p) web=shop:2\n"
            '%kubectl patch replicaset shop -p "spec: {replicas: 4}"'
        )
    ],
    failing=["%kubectl scale deployment shop --replicas 4"],
)


def replica_images(world: Attempt) -> list[str]:
    return sorted(pod["spec"]["containers"][0]["image"] for pod in replicas(world))


@step.undo
def _(world: Attempt) -> str | None:
    # A second try may name a Pod on the screen, so those stay for as long as it can succeed.
    images = replica_images(world)
    template = world.object("replicasets.apps", "shop")["spec"]["template"]["spec"]
    if images.count("shop:1") >= 2 and template["containers"][0]["image"] == "shop:2":
        return None
    world.run("kubectl set image rs/shop web=shop:1")
    world.run("kubectl scale rs/shop --replicas 3")
    wait_for_controller(world, "rs/shop")
    world.run("kubectl delete pods -l app=shop --now")
    world.run("kubectl wait --for=jsonpath={.status.readyReplicas}=3 rs/shop --timeout=60s")
    world.run("kubectl set image rs/shop web=shop:2")
    wait_for_controller(world, "rs/shop")
    return (
        "It had left no way to two Pods of version 1, so there are three new ones, with new names."
    )


@step.check(
    title="the ReplicaSet shop asks for four replicas",
    wrong=[f"{DELETE_ALL}\n%kubectl scale rs/shop --replicas 3"],
)
def has_four_replicas(world: Attempt) -> Verdict:
    replicas = world.object("replicasets.apps", "shop")["spec"]["replicas"]
    return expect_equal(replicas, 4, hint="`--replicas` takes the new total.")


@step.check(
    title="two Pods have version 1, and two have version 2",
    wait_s=10,
    hint=(
        "The controller creates a Pod whenever it counts too few, whatever the reason.",
        "Scaling gives you one new Pod. For the second, one old Pod must go.",
    ),
    wrong=[SCALE_UP, f"{DELETE_ALL}\n{SCALE_UP}"],
)
def is_half_updated(world: Attempt) -> Verdict:
    images = replica_images(world)
    return expect_equal(
        images,
        ["shop:1", "shop:1", "shop:2", "shop:2"],
        final=len(images) == 4,
        hint="Only new Pods get the template's version. How many new ones do you need?",
    )


# -- Part 16.2 ------------------------------------------------------------------------------------


SHOP = """
apiVersion: apps/v1
kind: Deployment
metadata:
  name: shop
spec:
  replicas: 4
  selector:
    matchLabels: {app: shop}
  template:
    metadata:
      labels: {app: shop}
    spec:
      containers:
        - name: shop
          image: shop:1
          ports: [{name: http, containerPort: 8080}]
"""

step = chapter.step(
    "first deployment",
    premises=[KUBE_2_IS_IN],
    hint="A Deployment has the `apiVersion` and the fields of the ReplicaSet in part 1.",
    mistakes={"apiVersion: *v1": "Deployments are in the API group `apps`: write `apps/v1`."},
    right=[SHOP, SHOP.replace("labels: {app: shop}", "labels: {app: shop, tier: web}")],
    failing=[SHOP.replace("apps/v1", "v1")],
)


@step.check(
    title="the Deployment shop asks for four Pods with the label app: shop",
    wrong=[SHOP.replace("  replicas: 4\n", ""), SHOP.replace("app: shop", "app: web")],
)
def asks_for_four(world: Attempt) -> Iterator[Verdict]:
    spec = shop_spec(world)
    yield expect_equal(spec["replicas"], 4, hint="Set `replicas`, which is 1 by default.")
    hint = "`-l app=shop` finds Pods by a label, which they get from the template."
    yield expect_equal(dig(spec, "template", "metadata", "labels", "app"), "shop", hint=hint)


@step.check(
    title="the container shop runs shop:1", wrong=[SHOP.replace("- name: shop", "- name: web")]
)
def runs_version_1(world: Attempt) -> Verdict:
    containers = shop_spec(world)["template"]["spec"]["containers"]
    images = {container["name"]: container["image"] for container in containers}
    hint = "Later cells find the container by its name, `shop`. Version 1 is the image `shop:1`."
    return expect_equal(images, {"shop": "shop:1"}, hint=hint)


@step.check(
    title="the Pods start",
    wait_s=30,
    wrong=[SHOP.replace("ports:", "imagePullPolicy: Always\n          ports:")],
)
def starts_four(world: Attempt) -> Iterator[Verdict]:
    yield expect(
        shop_container(world)["imagePullPolicy"] != "Always",
        expected="the image that you have built",
        found="the node must pull it",
        final=True,
        hint="No registry has this image. Leave `imagePullPolicy` out.",
    )
    ready = dig(world.object("deployments.apps", "shop"), "status", "readyReplicas", default=0)
    yield expect_equal(f"{ready} ready", "4 ready", look="%kubectl describe pods -l app=shop")


step = chapter.step(
    "Task 16.2a",
    hint="Change the line with `image`, and save with Ctrl+S. Then run `%kubectl diff -f FILE`.",
    right=["!sed -i 's/image: .*/image: shop:2/' shop.yaml"],
)


@step.check(
    title="shop.yaml has the image shop:2",
    wrong=["%kubectl diff -f shop.yaml", "%kubectl get -f shop.yaml"],
)
def file_has_version_2(world: Attempt) -> Iterator[Verdict]:
    result = world.run("kubectl create --dry-run=client -f shop.yaml -o jsonpath={..image}")
    yield expect_output(result)
    yield expect_equal(result.stdout.strip(), "shop:2", hint="Change the file, and save it.")


# What does the Deployment controller do with the ReplicaSet?
step = chapter.step("deployment image")


@step.outcome
def _(world: Attempt) -> str | None:
    desired = sorted(re.findall(r"^shop-\w+ +(\d+) ", world.output, re.MULTILINE))
    if desired[-2:] == ["0", "4"]:
        return "it keeps it and creates a second one"
    return None


# How many of the four old Pods stay available?
step = chapter.step(
    "stuck rollout",
    waits=[
        Wait(
            "the rollout to go as far as it can",
            "kubectl get deployment shop -o jsonpath={.status.updatedReplicas}/{.status.replicas}",
            until="^2/5$",
        ).before_line("%kubectl get deployments,rs,pods")
    ],
)


@step.outcome
def _(world: Attempt) -> str | None:
    return {"0": "none", "3": "three", "4": "four"}.get(
        world.search(r"deployment.apps/shop +\S+ +\d+ +(\d+)")[1]
    )


# Gap: %kubectl ____
step = chapter.step(
    "undo rollout",
    hint="`%kubectl rollout --help` lists the subcommands.",
    mistakes={
        "rollback": "That is Swarm's word. `%kubectl rollout --help` lists kubectl's.",
        "restart": (
            "`restart` recreates the Pods from the current template, which has the wrong image."
        ),
    },
    right=["set image deployment/shop shop=shop:2"],
    failing=["rollout rollback deployment/shop"],
)


@step.undo
def _(world: Attempt) -> str:
    world.run("kubectl rollout resume deployment/shop")
    for image in ("shop:2", "shop:22"):  # restore the order of the revisions
        world.run(f"kubectl set image deployment/shop shop={image}")
        wait_for_controller(world, "deployment/shop")
    return "The rollout of `shop:22` is stuck again, and the revisions have new numbers."


@step.check(
    title="the template has the image shop:2 again", wrong=["rollout restart deployment/shop"]
)
def returns_to_2(world: Attempt) -> Verdict:
    return expect_equal(
        shop_container(world)["image"], "shop:2", hint="Return to the previous revision."
    )


step = chapter.step(
    "Task 16.2",
    hint="`%kubectl rollout undo --help` shows how to choose a revision.",
    mistakes={
        "--revision": (
            "`--revision` belongs to `rollout history`. The flag of `rollout undo` is "
            "`--to-revision`."
        )
    },
    right=["%kubectl rollout undo deploy shop --to-revision=1"],
    failing=["%kubectl rollout undo deployment/shop --revision 1"],
)


@step.undo
def _(world: Attempt) -> str | None:
    if shop_container(world)["image"] == "shop:2" and not shop_spec(world).get("paused"):
        return None
    world.run("kubectl rollout resume deployment/shop")
    world.run("kubectl set image deployment/shop shop=shop:2")
    world.run("kubectl rollout status deployment/shop --timeout=30s")
    # A rollback renumbers the revision that it returns to.
    for row in world.read("kubectl get rs -l app=shop -o wide").splitlines():
        if "shop:1" in row.split():
            name = row.split()[0]
            world.run(f"kubectl annotate --overwrite rs {name} deployment.kubernetes.io/revision=1")
    return "The Pods run version 2 again, and version 1 is still revision 1."


@step.check(
    title="the Deployment has the template of revision 1",
    wrong=["%kubectl rollout undo deployment/shop"],
)
def returns_to_1(world: Attempt) -> Verdict:
    return expect_equal(
        shop_container(world)["image"],
        "shop:1",
        look="%kubectl rollout history deployment/shop",
        hint="Without a flag, `undo` goes back only one revision. `%kubectl rollout undo "
        "--help` shows how to choose one.",
    )


# -- Part 16.3 ------------------------------------------------------------------------------------


# %kubectl run client --image shop:1
chapter.step(
    "client pod",
    waits=[
        Wait(
            "every Pod to answer",
            COUNT_ANSWERS,
            until="50 shop, version 1",
        ).before_line("%kubectl exec client -- sh -c 'for i in $(seq 50")
    ],
)


# The shop is updated to version 2 under load. What do the clients see?
step = chapter.step("update under load")


@step.outcome
def _(world: Attempt) -> str | None:
    return "some failed requests" if re.search(r"shop +\d+ +[1-9]", world.output) else None


APPLY_STABLE = "kubectl apply -f stable.yaml"
PROBE_AND_HOOK = f"""%%writefile -a stable.yaml && {APPLY_STABLE}
          readinessProbe:
            httpGet:
              path: /ready
              port: 8080
            periodSeconds: 1
          lifecycle:
            preStop:
              exec:
                command: [sleep, "1"]"""

step = chapter.step(
    "Task 16.3",
    hint="Chapter 15 has a readiness probe. Align `readinessProbe` and `lifecycle` with `env`, "
    f"save, and run `%{APPLY_STABLE}`.",
    right=[PROBE_AND_HOOK],
)


@step.check(
    title="the probe requests /ready at the shop's port",
    wrong=[
        f"%{APPLY_STABLE}",
        PROBE_AND_HOOK.replace("8080", "80"),
        PROBE_AND_HOOK.replace("/ready", "/"),
    ],
)
def probes_the_shop(world: Attempt) -> Iterator[Verdict]:
    request = dig(shop_container(world), "readinessProbe", "httpGet")
    hint = "Add a `readinessProbe`, save the file, and apply it."
    yield expect(request, expected="a probe with `httpGet`", found="none", hint=hint)
    port, hint = request["port"], "A probe connects to the container, and not to the Service."
    yield expect(port in ("http", 8080), expected="http or 8080", found=port, hint=hint)
    path = f"/{request['path'].lstrip('/')}"
    hint = "That page takes two seconds, and a probe waits for only one." if path == "/" else ""
    yield expect_equal(path, "/ready", hint=hint)


@step.check(
    title="it runs every second, and the container has a preStop hook",
    wrong=[PROBE_AND_HOOK.replace("preStop", "postStart")],
)
def has_hook(world: Attempt) -> Iterator[Verdict]:
    container = shop_container(world)
    period = container["readinessProbe"]["periodSeconds"]
    yield expect_equal(period, 1, hint="`periodSeconds` is 10 by default.")
    yield expect(dig(container, "lifecycle", "preStop"), expected="a preStop hook", found="none")


# %lab open service/shop
chapter.step(
    "open shop",
    waits=[
        Wait(
            "the new manifest to roll out",
            "kubectl rollout status deployment/shop --timeout=5s",
            until="successfully rolled out",
        )
    ],
)


# You repeat the update. How many requests fail now?
step = chapter.step(
    "update with probe",
    waits=[
        Wait(
            "the new manifest to roll out",
            "kubectl rollout status deployment/shop --timeout=5s",
            until="successfully rolled out",
        )
    ],
)


@step.outcome
def _(world: Attempt) -> str | None:
    answered, failed = map(int, world.search(r"shop +(\d+) +(\d+) ").groups())
    is_updated = "image updated" in world.output and "successfully rolled out" in world.output
    if is_updated and answered >= 40 and failed == 0:
        return "none"
    return None


# What share of the requests does the canary receive?
step = chapter.step(
    "canary share",
    waits=[
        Wait(
            "the canary to receive traffic",
            "kubectl exec client -- sh -c 'for i in $(seq 20); do wget -SqO- shop/ready; done'",
            until="X-Served-By: canary",
        )
    ],
)


@step.outcome
def _(world: Attempt) -> str | None:
    if "wget:" in world.output:
        return None
    share = int(world.search(r"(\d+) shop, version 3")[1]) / 200
    if 0.05 < share < 0.35:
        return "about a fifth"
    return "about half" if 0.35 <= share < 0.65 else None


# %kubectl exec client -- sh -c 'for i in $(seq 50); do wget -qO- shop 2>&1 & done; wait' | …
chapter.step(
    "switched requests",
    waits=[
        Wait(
            "the nodes to see the new selector",
            COUNT_ANSWERS,
            until="50 shop, version 3",
        )
    ],
)


# -- Part 16.4 ------------------------------------------------------------------------------------


# Gap: %kubectl ____
step = chapter.step(
    "job",
    hint="The form is `create job NAME --image IMAGE -- COMMAND`.",
    mistakes={"^run": "`kubectl run` creates a single Pod, not a Job."},
    right=['create job report --image=busybox -- sh -c "echo 12 orders"'],
)


@step.check(title="the Job report exists", wrong=['run report --image busybox -- echo "12 orders"'])
def report_exists(world: Attempt) -> Verdict:
    return expect_object(world, "jobs.batch", "report", hint="Create a Job, and name it `report`.")


@step.check(
    title="it completes", wait_s=30, wrong=['create job report --image busybox -- "echo 12 orders"']
)
def report_completes(world: Attempt) -> Verdict:
    return expect_completions(world, "report", 1)


@step.check(title="it prints 12 orders", wrong=["create job report --image busybox"])
def report_prints(world: Attempt) -> Verdict:
    return expect_output(
        world.run("kubectl logs job/report"),
        "12 orders",
        hint="The container's command follows `--`.",
    )


# Gap: %kubectl create cronjob nightly --image busybox --schedule ____ -- echo "12 orders"
step = chapter.step(
    "cron schedule",
    hint="Write five fields, separated by spaces and enclosed in quotes. See `%kubectl create "
    "cronjob --help`.",
    mistakes={
        r"\b0?3[ :]30": "The minute comes first, then the hour.",
        r"^\d": "Put the schedule in quotes, so that it is one argument.",
    },
    right=["'30 03 * * *'", '"30 03 * * 0-6"'],
    failing=['"3 30 * * *"', "30 3 * * *"],
)


@step.check(title="the schedule is 03:30 every night", wrong=['"30 15 * * *"'])
def runs_at_half_past_three(world: Attempt) -> Verdict:
    schedule = world.object("cronjobs.batch", "nightly")["spec"]["schedule"]
    fields = [field.removesuffix("/1") for field in schedule.lower().split()]
    time = [field.lstrip("0") for field in schedule.split()[:2]]
    whole_ranges = (["1-31"], ["1-12", "jan-dec"], ["0-6", "sun-sat", "0,1,2,3,4,5,6"])
    is_daily = all(
        field in ("*", "?", *whole) for field, whole in zip(fields[2:], whole_ranges, strict=False)
    )
    return expect(
        time == ["30", "3"] and is_daily,
        expected="minute 30 of hour 3, every day",
        found=schedule,
        hint="The fields are minute, hour, day of the month, month and day of the week.",
    )


MONITORS_TO_START = [
    Wait(
        "the controller",
        "kubectl rollout status daemonset/monitor --timeout=5s",
        until="successfully rolled out",
    ).before_line("kubectl logs"),
    Wait("the logs", "kubectl logs -l app=monitor", until="listens", count=2).before_line(
        "kubectl logs"
    ),
]
chapter.step("monitor release", waits=MONITORS_TO_START)

# The logs still say `version 1`. What is your guess?
step = chapter.step(
    "examine monitor",
    hint="`describe TYPE NAME` works for every type of object.",
    right=["get ds monitor -o yaml", "describe pods -l app=monitor"],
)


@step.check(title="the output shows the container's image and settings", wrong=["get ds -o wide"])
def shows_template(world: Attempt) -> Verdict:
    return expect(
        "shop:" in world.output and re.search("VERSION|Environment", world.output),
        expected="the image and the variables",
        found="not both",
        hint="`describe` and `get -o yaml` show the whole template.",
    )


@step.outcome
def _(world: Attempt) -> str | None:
    if "shop:2" in world.output and "VERSION" in world.output:
        return "the new template overrides a setting of the image"
    return None


chapter.step("monitor repair", waits=MONITORS_TO_START)


step = chapter.step(
    "Task 16.4",
    hint="Get a draft from `%kubectl create job` with `--dry-run=client -o yaml`, and see "
    "`%kubectl explain job.spec`.",
    mistakes={
        "apiVersion: *(apps/)?v1": "Jobs belong to the API group `batch/v1`.",
        r"^(?![\s\S]*restartPolicy\W+(Never|OnFailure))": (
            "A Job's Pod template needs the `restartPolicy` `Never` or `OnFailure`."
        ),
    },
    right=[
        """
        apiVersion: batch/v1
        kind: Job
        metadata: {name: backup}
        spec:
          completions: 2
          parallelism: 2
          template:
            spec:
              restartPolicy: OnFailure
              containers:
                - {name: backup, image: busybox, command: [sh, -c, "echo done"]}
        """
    ],
    failing=[
        """
        apiVersion: apps/v1
        kind: Job
        metadata: {name: backup}
        spec:
          completions: 2
          template:
            spec:
              restartPolicy: Never
              containers:
                - {name: backup, image: busybox, command: [echo, done]}
        """,
        """
        apiVersion: batch/v1
        kind: Job
        metadata: {name: backup}
        spec:
          completions: 2
          template:
            spec:
              containers:
                - {name: backup, image: busybox, command: [echo, done]}
        """,
    ],
)


@step.check(
    title="the Job backup runs busybox",
    wrong=[
        """
        apiVersion: batch/v1
        kind: Job
        metadata:
          name: backup
        spec:
          completions: 2
          template:
            spec:
              restartPolicy: Never
              containers:
                - name: main
                  image: alpine
                  command: [echo, done]
        """
    ],
)
def backup_uses_busybox(world: Attempt) -> Verdict:
    return expect_in(
        "busybox",
        world.object("jobs.batch", "backup")["spec"]["template"]["spec"]["containers"][0]["image"],
    )


@step.check(
    title="it needs two completions",
    wrong=[
        """
        apiVersion: batch/v1
        kind: Job
        metadata: {name: backup}
        spec:
          parallelism: 2
          template:
            spec:
              restartPolicy: Never
              containers:
                - {name: backup, image: busybox, command: [echo, done]}
        """
    ],
)
def needs_two_completions(world: Attempt) -> Verdict:
    return expect_equal(
        world.object("jobs.batch", "backup")["spec"].get("completions"),
        2,
        hint="The number of successful runs is `spec.completions`. `parallelism` is how many "
        "run at once.",
    )


@step.check(
    title="both Pods succeed",
    wait_s=30,
    wrong=[
        """
        apiVersion: batch/v1
        kind: Job
        metadata:
          name: backup
        spec:
          completions: 2
          template:
            spec:
              restartPolicy: Never
              containers:
                - name: main
                  image: busybox
                  command: [echo done]
        """
    ],
)
def backup_completes(world: Attempt) -> Verdict:
    return expect_completions(world, "backup", 2)


@step.check(
    title="they print done",
    wrong=[
        """
        apiVersion: batch/v1
        kind: Job
        metadata: {name: backup}
        spec:
          completions: 2
          template:
            spec:
              restartPolicy: Never
              containers:
                - {name: backup, image: busybox, command: ["true"]}
        """
    ],
)
def backup_prints(world: Attempt) -> Verdict:
    return expect_equal(
        world.run("kubectl logs job/backup").stdout.strip(),
        "done",
        hint="The command is `echo done`.",
    )


# -- Part 16.5 ------------------------------------------------------------------------------------


# Gap: ignored["terminating"] = lambda pod: ____
step = chapter.step(
    "terminating pods",
    hint="Write a Python expression that is true only for a terminating Pod.",
    mistakes={
        r"\bnot in\b": "The test must be true for the Pods to ignore.",
        r'\["deletionTimestamp"\]': (
            "Other Pods do not have that key, so this raises KeyError. Use `in` or `get`."
        ),
    },
    right=['pod.value["metadata"].get("deletionTimestamp")'],
)


@step.undo
def _(world: Attempt) -> None:
    world.variables.get("ignored", {}).pop("terminating", None)


@step.check(
    title="terminating Pods are not counted",
    wrong=[
        '"deletionTimestamp" not in pod.value["metadata"]',
        'pod.value["metadata"]["deletionTimestamp"]',
    ],
)
def ignores_terminating(world: Attempt) -> Iterator[Verdict]:
    running = {"name": "web-0", "creationTimestamp": "2026-01-01T00:00:00Z"}
    terminating = {**running, "deletionTimestamp": "2026-01-01T00:01:00Z"}
    test = world.variables["ignored"]["terminating"]
    for kind, metadata, expected in (
        ("terminating", terminating, True),
        ("running", running, False),
    ):
        try:
            found: object = bool(test(SimpleNamespace(value={"metadata": metadata})))
        except Exception as error:  # noqa: BLE001 - the learner's code
            found = error
        yield expect(
            found is expected,
            expected=f"{expected} for a {kind} Pod",
            found=found,
            hint="The test must be true for a Pod with that key, and false for any other.",
        )


# Gap: ignored["finished"] = lambda pod: ____
step = chapter.step(
    "failed pods",
    hint='`pod.value.get("status", {})` is the status, or an empty dictionary.',
    mistakes={
        "Error|Crash": (
            "That is a container's reason, which kubectl shows under STATUS. It is not a Pod phase."
        )
    },
    right=['"status" in pod.value and pod.value["status"].get("phase") in ("Failed", "Succeeded")'],
)


@step.undo
def _(world: Attempt) -> None:
    world.variables.get("ignored", {}).pop("finished", None)


@step.check(
    title="the controller passes every scenario",
    wrong=['pod.value.get("status", {}).get("phase") == "Error"', "False"],
)
def passes_scenarios(world: Attempt) -> Verdict:
    fault = judge(world.variables["reconcile"], decisions_max=500).fault
    return expect(
        fault is None,
        expected="no fault",
        found="the fault that `%lab judge` shows above",
        hint='The test must be true only for the phase `"Failed"`, and must not raise for a '
        "Pod without a status.",
    )


# %kubectl delete pod crew-1
chapter.step(
    "podset repair",
    waits=[
        for_three_servers("crew"),
        Wait(
            "your controller to act", "kubectl get pods -l app=crew", until="^crew-", count=3
        ).before_line("get podsets"),
    ],
)


step = chapter.step(
    "Task 16.5",
    hint="See `%kubectl patch --help`, and the patch of the Service in part 3.",
    mistakes={
        "(?s)^(?!.*--type).*patch": (
            "The default patch type works only for built-in kinds. Add `--type merge`."
        )
    },
    undo=['kubectl patch podset crew --type merge -p "spec: {replicas: 3}"'],
    right=[
        (
            '%kubectl patch podsets/crew --type=json -p \'[{"op": "replace", "path": '
            '"/spec/replicas", "value": 4}]\''
        )
    ],
    failing=['%kubectl patch podset crew -p "spec: {replicas: 4}"'],
)


@step.check(
    title="the PodSet asks for four replicas, and your controller creates them",
    wait_s=30,
    wrong=['%kubectl patch podset crew --type merge -p "replicas: 4"'],
)
def podset_has_four(world: Attempt) -> Iterator[Verdict]:
    replicas = world.object("podsets.labkit.example", "crew")["spec"].get("replicas")
    hint = ""
    if "spec" not in world.typed:
        hint = "A patch has the structure of the manifest, so `replicas` belongs inside `spec`."
    yield expect_equal(replicas, 4, hint=hint, final=True)
    pods = world.read("kubectl get pods -l app=crew -o name").split()
    yield expect_equal(
        f"{len(pods)} Pods",
        "4 Pods",
        look="%lab control",
        hint="Your controller must be running: `%lab control reconcile` starts it.",
    )


# -- Part 16.6 ------------------------------------------------------------------------------------


chapter.step(
    "endless job",
    waits=[Wait("main to exit", "kubectl get pods -l job-name=stock", until="1/2 +NotReady")],
)

SIDECAR = "initContainers: [{name: shop, image: 'shop:1', restartPolicy: Always}]"

step = chapter.step(
    "Task 16.6", hint="Compare the sidecars of `stock` and `export`.", right=[SIDECAR]
)


@step.check(
    title="the Job recount completes beside its sidecar",
    wait_s=45,
    wrong=["initContainers: []", SIDECAR.replace(", restartPolicy: Always", "")],
)
def completes_with_sidecar(world: Attempt) -> Iterator[Verdict]:
    pod = world.object("jobs.batch", "recount")["spec"]["template"]["spec"]
    policies = {item["image"]: item.get("restartPolicy") for item in pod.get("initContainers", [])}
    yield expect(
        "shop:1" in policies,
        expected="shop:1 under `initContainers`",
        found="it is not there",
        final=True,
    )
    yield expect_equal(
        policies["shop:1"],
        "Always",
        final=True,
        hint="The sidecar needs its own `restartPolicy`, or the kubelet waits for it to exit.",
    )
    yield expect_completions(world, "recount", 1)
