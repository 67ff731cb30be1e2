"""The requirements, waits and outcomes of chapter 15, and the answers that test them."""

import re
from collections.abc import Iterator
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
    expect_object,
    expect_output,
    expect_pod_running,
    recording,
)

chapter = Chapter()
chapter.retire("2a1b8c69")
chapter.retire("6f4bc07e fcfbbaa7")
chapter.retire("0ea1414f 17dd5ee0 2fdf61c6 31e0a675 7b59ac96 8ca588be a298a329 bbf66eab fc135b73")
chapter.retire("afaf5709 bfcd23b9")
chapter.retire("574ded9a")
chapter.retire("07f68fdd c41e9a70")


def first_container(world: Attempt, pod: str) -> Any:
    return world.object("pods", pod)["spec"]["containers"][0]


# -- Part 15.1 ------------------------------------------------------------------------------------


# Gap: %docker run -d --name sidecar --network ____ busybox:1.38 sleep 1d
step = chapter.step(
    "shared network",
    hint="`--network` takes a network's name, or `container:NAME` to join the network namespace "
    "of another container.",
    mistakes={
        "^web$": (
            "Docker looks for a network named web. To name a container, write `container:NAME`."
        ),
        "^(bridge|host)$": (
            "That does not join the network namespace of web, so localhost does not lead to it."
        ),
    },
    waits=[
        Wait(
            "the web server to start", "docker logs web", until="listens", container="web"
        ).before_line("docker exec")
    ],
    right=['"container:web"'],
    failing=["web"],
)


@step.check(title="sidecar is in the network namespace of web", wrong=["bridge"])
def shares_namespace(world: Attempt) -> Verdict:
    server = world.read("docker exec web readlink /proc/self/ns/net")
    return expect_equal(
        world.read("docker exec sidecar readlink /proc/self/ns/net"),
        server,
        hint="Name the container whose network namespace the sidecar joins: `container:NAME`.",
    )


# You remove `web` and create it again. What does the sidecar find at `localhost`?
step = chapter.step(
    "orphaned sidecar",
    waits=[
        Wait(
            "the web server to start", "docker logs web", until="listens", container="web"
        ).before_line("docker exec")
    ],
)


@step.outcome
def _(world: Attempt) -> str | None:
    is_answered = re.search(r"^[0-9a-f]{12}$", world.output, re.MULTILINE)
    if is_answered:
        return "the new web server"
    return "no server" if "Connection refused" in world.output else None


chapter.step(
    "localhost",
    waits=[Wait("the web server to start", "kubectl logs shop -c web", until="listens")],
)


# The Pod has two containers. How many does the node run for it?
step = chapter.step("pause container")


@step.outcome
def _(world: Attempt) -> str | None:
    images = re.findall(r"(?m)^\S*(?:shop|busybox|pause)\S*$", world.output)
    return {1: "one", 2: "two", 3: "three"}.get(len(images))


# You kill the container `web` directly on the node. What does the sidecar find at `localhost` …
step = chapter.step(
    "killed container",
    waits=[
        Wait(
            "the kubelet to notice", "kubectl get pod shop", until="2/2 +Running +[1-9]"
        ).before_line("%kubectl exec shop -c sidecar -- wget -qO- local"),
        Wait(
            "the Pod to settle", "kubectl exec shop -c sidecar -- netstat -tln", until=":8080 "
        ).before_line("%kubectl exec shop -c sidecar -- wget -qO- local"),
    ],
)


@step.outcome
def _(world: Attempt) -> str | None:
    is_restarted = re.search(r"Running +[1-9]", world.output)
    if is_restarted and "shop" in world.output.splitlines():
        return "a new web server"
    return None


step = chapter.step(
    "Task 15.1",
    hint="`%kubectl exec --help` shows how to choose a container. touch creates a file.",
    mistakes={
        "exec (pod/)?web": "`exec` takes the name of the Pod. Choose the container with `-c`."
    },
    undo=[
        "kubectl exec shop -c web -- rm -rf /tmp/checked",
        "kubectl exec shop -c sidecar -- rm -rf /tmp/checked",
    ],
    right=["%kubectl exec pod/shop --container=web -- sh -c 'echo ok > /tmp/checked'"],
    failing=["%kubectl exec web -- touch /tmp/checked"],
)


@step.check(
    title="/tmp/checked is a file in the container web",
    wrong=[
        "%kubectl exec shop -- touch /tmp/checked",
        "%kubectl exec shop -c web -- mkdir /tmp/checked",
    ],
)
def has_file(world: Attempt) -> Verdict:
    result = world.run("kubectl exec shop -c web -- stat -c %F /tmp/checked")
    hint = "`touch` creates a file."
    if result.exit_code and "checked" in world.read("kubectl exec shop -c sidecar -- ls /tmp"):
        hint = "The file is in the sidecar. Without `-c`, kubectl uses the first container."
    return expect_output(result, "regular", hint=hint)


# -- Part 15.2 ------------------------------------------------------------------------------------


# What happens to the Pod?
step = chapter.step(
    "node selector",
    waits=[
        Wait("the scheduler", "kubectl events --for pod/picky", until="Schedul").before_line(
            "get pod"
        )
    ],
)


@step.outcome
def _(world: Attempt) -> str | None:
    if re.search(r"picky .*Pending", world.output) and "kube-1" not in world.output:
        return "it is stored and waits"
    return None


# Gap: %kubectl label ____
PICKY_EXISTS = Premise(
    "the Pod `picky`", lambda world: "deletionTimestamp" not in world.pod("picky")["metadata"]
)
chapter.step("pod events", premises=[PICKY_EXISTS])

step = chapter.step(
    "node label",
    premises=[PICKY_EXISTS],
    hint="Give the type and the name of the object, then `KEY=VALUE`. `%kubectl get nodes` "
    "shows the name.",
    mistakes={
        ":": "YAML uses a colon, but the command line uses `KEY=VALUE`.",
        "^pod": "The Pod selects nodes by their labels, so the label belongs on the node.",
    },
    undo=["kubectl label node kube-1 disk-"],
    right=["nodes --all disk=fast"],
    failing=["node kube-1 disk:fast"],
)


@step.check(
    title="the node has the label that the Pod selects, and runs the Pod",
    wait_s=30,
    wrong=["pod picky disk=fast", "node kube-1 disk=ssd"],
)
def labels_node(world: Attempt) -> Iterator[Verdict]:
    labels = world.object("nodes", "kube-1", "")["metadata"]["labels"]
    yield expect_equal(
        labels.get("disk"),
        "fast",
        look="%kubectl get nodes --show-labels",
        final=True,
        hint="Label the node, with the key and the value of the Pod's `nodeSelector`.",
    )
    yield expect_pod_running(world, "picky")


# You delete the Pod. Does a control loop recreate it?
step = chapter.step(
    "deleted pod",
    premises=[PICKY_EXISTS],
    waits=[
        Wait("the Pod to stop", "kubectl get pods", until="Terminating", count=0).before_line(
            "get pods"
        )
    ],
)


@step.outcome
def _(world: Attempt) -> str | None:
    listing = world.output.partition("deleted")[2]
    if listing and not re.search(r"^picky", listing, re.MULTILINE):
        return "no"
    return None


WATCH = "command: [watch, wget, -qO-, 'localhost:8080/hostname']"
FAST_DISK = "  nodeSelector: {disk: fast}\n"
MONITOR = f"    - name: monitor\n      image: busybox:1.38\n      {WATCH}\n"
OUTLET = (
    f"apiVersion: v1\nkind: Pod\nmetadata: {{name: outlet}}\nspec:\n{FAST_DISK}"
    f"  containers:\n{MONITOR}    - name: shop\n      image: shop:1"
)
LOOP = "args: [sh, -c, 'while sleep 1; do wget -qO- http://outlet:8080/hostname; done']"

step = chapter.step(
    "Task 15.2",
    hint="Begin with the four fields that every manifest has. `shop-pod.yaml` has two containers, "
    "and `picky-pod.yaml` chooses its node.",
    mistakes={
        r"kind: *pod": "A kind begins with a capital letter: `Pod`.",
        r"command: *watch": "`command` is a list, with one item for each word: `[watch, wget, …]`.",
    },
    right=[OUTLET, OUTLET.replace(WATCH, LOOP)],
    failing=[
        OUTLET.replace("kind: Pod", "kind: pod"),
        OUTLET.replace(WATCH, "command: watch wget -qO- localhost:8080/hostname"),
    ],
)


def outlet_containers(world: Attempt, image: str) -> list[str]:
    """Return the names of the containers with this image, including sidecars as in part 3."""
    spec = world.pod("outlet")["spec"]
    sidecars = [item for item in spec.get("initContainers", []) if "restartPolicy" in item]
    return [item["name"] for item in spec["containers"] + sidecars if image in item["image"]]


@step.check(
    title="the Pod outlet has the shop and a monitor",
    wrong=[OUTLET.replace(MONITOR, ""), OUTLET.replace("shop:1", "shop")],
)
def has_both_containers(world: Attempt) -> Iterator[Verdict]:
    yield expect_object(world, "pods", "outlet", hint="The Pod's name goes under `metadata`.")
    hints = {
        "shop:1": "The shop's image is `shop:1`, with its tag.",
        "busybox": "The monitor is a second item of `containers`, with a name and an image.",
    }
    for image, hint in hints.items():
        yield expect(
            outlet_containers(world, image),
            expected=f"a container with the image {image}",
            found="none",
            hint=hint,
        )


@step.check(
    title="it can run only on a node with a fast disk",
    wrong=[OUTLET.replace(FAST_DISK, ""), OUTLET.replace("disk: fast", "disk: ssd")],
)
def needs_fast_disk(world: Attempt) -> Verdict:
    selector = world.pod("outlet")["spec"].get("nodeSelector", {})
    hint = "Without a `nodeSelector`, the scheduler may choose any node. See `picky-pod.yaml`."
    if selector:
        hint = "Use the label that you gave the node: `%kubectl get nodes --show-labels`."
    found = ", ".join(f"{key}={value}" for key, value in selector.items())
    return expect(
        selector.get("disk") == "fast",
        expected="a node with disk=fast",
        found=found or "any node",
        hint=hint,
    )


@step.check(
    title="the monitor keeps requesting /hostname from the shop",
    wait_s=30,
    wrong=[
        OUTLET.replace("localhost", "shop"),
        OUTLET.replace(":8080", ""),
        OUTLET.replace("watch, ", ""),
        OUTLET.replace("watch, wget, -qO-, '", "'watch wget -qO- "),
    ],
)
def is_monitored(world: Attempt) -> Iterator[Verdict]:
    pod, monitor = world.pod("outlet"), outlet_containers(world, "busybox")[0]
    statuses = dig(pod, "status", "containerStatuses", default=[])
    status: dict[str, Any] = next((status for status in statuses if status["name"] == monitor), {})
    ended = dig(status, "state", "terminated") or dig(status, "lastState", "terminated") or {}
    hint = "Its command must never end. `watch` repeats the command that follows it."
    if ended.get("exitCode", 0) >= 126:
        hint = "Its program was not found. `command` has one item for each word."
    yield expect(
        not ended,
        expected="a monitor that keeps running",
        found=f"it has exited with the code {ended.get('exitCode')}",
        hint=hint,
        final=True,
    )
    yield expect_pod_running(world, "outlet")
    with recording():  # `watch` fills its log with a terminal's control codes
        errors = world.run(f"kubectl logs outlet -c {monitor}").output
        log = world.run(f"kubectl logs outlet -c {outlet_containers(world, 'shop:1')[0]}").stdout
    hint = "The URL needs the shop's port, 8080, and the path `/hostname`."
    if "bad address" in errors:
        hint = "A container's name is not a host name. Containers of one Pod share `localhost`."
    requests = log.count("GET /hostname")
    yield expect(
        requests >= 2,
        expected="several requests for /hostname in the shop's log",
        found=requests,
        hint=hint,
        final="bad address" in errors,
    )


# -- Part 15.3 ------------------------------------------------------------------------------------


# The Pod `stubborn` runs `false`, with the default policy. Which phase does it have after its …
step = chapter.step(
    "phases",
    waits=[
        Wait(
            "the programs to exit",
            "kubectl get pods",
            until="lucky .*(Completed|Error)|stubborn .*(Error|CrashLoopBackOff) +[1-9]",
            count=3,
        ).before_line("get pods")
    ],
)


@step.outcome
def _(world: Attempt) -> str | None:
    return world.search(r"stubborn +(Pending|Running|Failed)")[1]


KIOSK_TO_SETTLE = Wait(
    "the cluster to act", "kubectl -n station logs kiosk -c statistics", until="^sending"
)

chapter.step(
    "pending kiosk",
    waits=[
        Wait(
            "the namespace", "kubectl -n station get serviceaccounts", until="^default"
        ).before_line("kubectl apply"),
        KIOSK_TO_SETTLE.before_line("get pod"),
    ],
)

INITIALIZING = re.compile(r"Init:0/1|PodInitializing")

# Make a guess. What does the Pod wait for?
step = chapter.step(
    "examine kiosk",
    hint="The form is `VERB pod NAME`. Which verb showed the times of `fetch` and `web`?",
    mistakes={"^logs kiosk$": "`web` has not started, so it has no log. Ask about the Pod."},
    right=["get pods -o wide", "get pod kiosk -o yaml"],
    failing=["logs kiosk"],
)


@step.check(title="the output shows what the Pod waits for", wrong=["get nodes"])
def shows_container_states(world: Attempt) -> Verdict:
    return expect(
        INITIALIZING.search(world.output),
        expected="the present state of the Pod's containers",
        found="other output",
        hint="`describe` shows a Pod's node, each container's state, and the events.",
    )


@step.outcome
def _(world: Attempt) -> str | None:
    return "an init container" if INITIALIZING.search(world.output) else None


def edited_kiosk(script: str) -> str:
    edit = f"!sed '{script}' delivery/kiosk-pod.yaml > kiosk-pod.yaml"
    return f"{edit}\n%kubectl apply --force -f kiosk-pod.yaml"


step = chapter.step(
    "Task 15.3",
    hint="One more field makes an init container a sidecar container. Save the file, and then run "
    "`%kubectl apply --force -f kiosk-pod.yaml`.",
    right=[
        edited_kiosk(r"/name: statistics/a\      restartPolicy: Always"),
        edited_kiosk(r"/busybox/a\      restartPolicy: Always").replace("apply", "replace"),
    ],
)


@step.check(
    title="statistics starts before web, and both run",
    wrong=[
        edited_kiosk(""),
        edited_kiosk("/initContainers/,+3d"),
        edited_kiosk("/initContainers/d"),
        edited_kiosk(r"/^spec/a\  restartPolicy: Always"),
    ],
    wait_s=30,
)
def runs_sidecar(world: Attempt) -> Iterator[Verdict]:
    spec = world.pod("kiosk", "station")["spec"]
    policies = {item["name"]: item.get("restartPolicy") for item in spec.get("initContainers", [])}
    hint = "The team needs its statistics, so keep that container."
    if len(spec["containers"]) > 1:
        hint = "The items of `containers` do not wait for each other. Use a sidecar container."
    yield expect(
        "statistics" in policies,
        expected="statistics under `initContainers`",
        found="it is not there",
        final=True,
        hint=hint,
    )
    yield expect(
        policies["statistics"] == "Always",
        expected="a sidecar container",
        found="an init container that must exit",
        final=True,
        hint="Write `restartPolicy` in the container, beside its `image`. The Pod's field of that "
        "name does not make a sidecar.",
    )
    yield expect_output(world.run("kubectl -n station get pod kiosk"), "2/2")


# -- Part 15.4 ------------------------------------------------------------------------------------


# The process runs, but its pages answer with an error. What does Kubernetes report for the Pod?
step = chapter.step(
    "loading server",
    waits=[
        Wait("the container to start", "kubectl get pod hasty", until="Running").before_line(
            "get pod"
        )
    ],
)


@step.outcome
def _(world: Attempt) -> str | None:
    return {"1/1": "ready", "0/1": "not ready"}.get(world.search(r"hasty +(\S+) +Running")[1])


# Gap: ____:
step = chapter.step(
    "readiness probe",
    hint="`%kubectl explain pod.spec.containers` lists the probes. Field names are case-sensitive.",
    mistakes={
        "(?i)liveness": (
            "A liveness probe would restart the container while it is loading. It does not "
            "keep traffic away."
        ),
        "(?i)startup": (
            "A startup probe stops after its first success, and restarts the container if it "
            "keeps failing."
        ),
    },
    failing=["readinessprobe"],
)


@step.check(
    title="a probe controls whether careful receives traffic",
    wrong=["livenessProbe", "startupProbe"],
)
def has_readiness_probe(world: Attempt) -> Verdict:
    probes = [field for field in first_container(world, "careful") if field.endswith("Probe")]
    return expect(
        "readinessProbe" in probes,
        expected="a probe that keeps traffic away",
        found=", ".join(probes),
        hint="Choose the probe that decides whether the Pod is ready.",
    )


# %kubectl get pod careful
chapter.step(
    "loading pod",
    waits=[
        Wait("the container to start", "kubectl get pod careful", until="Running"),
        Wait("the web server to start", "kubectl logs careful", until="listens"),
    ],
)


# The readiness probe now fails. What does the kubelet do with the container?
step = chapter.step("failed readiness")


@step.outcome
def _(world: Attempt) -> str | None:
    if re.search(r"careful +0/1 +Running +0 ", world.output):
        return "it leaves the container running"
    return None


# %kubectl get pod sturdy -o wide
chapter.step(
    "sturdy pod",
    waits=[Wait("the web server to start", "kubectl get pod sturdy", until="1/1")],
)


# This web server hangs, too. What replaces it?
step = chapter.step(
    "failed liveness",
    waits=[
        Wait(
            "the liveness probe to fail twice", "kubectl get pod sturdy", until="Running +[1-9]"
        ).before_line("%kubectl get pod sturdy -o wide")
    ],
)


@step.outcome
def _(world: Attempt) -> str | None:
    if re.search(r"sturdy .*Running +[1-9]", world.output):
        return "a new container in the same Pod"
    return None


# The home page is correct, but takes two seconds. What happens to the Pod?
step = chapter.step(
    "slow home page",
    waits=[
        Wait("the web server to start", "kubectl logs forum", until="listens"),
        Wait(
            "the probe to request the page",
            "kubectl events --for pod/forum",
            until="probe failed.*(deadline|[Tt]imeout|timed out)",
        ),
    ],
)


@step.outcome
def _(world: Attempt) -> str | None:
    is_unready = re.search(r"forum +0/1 +Running +0 ", world.output)
    return "it gets no clients" if is_unready and "shop, version 1" in world.output else None


def page_of(probe: Any) -> str | None:
    """Return the path that a probe requests, or None if it requests no page."""
    if request := dig(probe, "httpGet"):
        return "/" + str(request["path"]).partition("?")[0].lstrip("/")
    command = " ".join(dig(probe, "exec", "command", default=[]))
    address = re.search(r":8080/?(\w*)", command)
    return f"/{address[1]}" if address else None


def catalog_probe(world: Attempt, kind: str) -> Any:
    return first_container(world, "catalog").get(f"{kind}Probe")


def probe(kind: str, path: str, timing: str = "periodSeconds: 2") -> str:
    return f"{kind}Probe: {{httpGet: {{path: {path}, port: http}}, {timing}}}"


def probes(*entries: str) -> str:
    return "\n      ".join(entries)


STARTUP = probe("startup", "/ready", "periodSeconds: 1, failureThreshold: 40")
READINESS = probe("readiness", "/ready")
LIVENESS = probe("liveness", "/health")

step = chapter.step(
    "Task 15.4",
    hint="Take one situation at a time. Which probe's failure has the effect that you want, and "
    "which page fails only in that situation?",
    right=[
        probes(
            "readinessProbe: {exec: {command: [wget, -qO-, 'localhost:8080/ready']}}",
            probe("liveness", "/health", "periodSeconds: 3, initialDelaySeconds: 30"),
        ),
        probes(STARTUP, READINESS, LIVENESS),
    ],
)


@step.check(
    title="slow pages fail no probe",
    hint="Compare `get` in shop/shop.py: two pages answer before the delay.",
    wrong=[probes(STARTUP, probe("readiness", "/", "timeoutSeconds: 5"), LIVENESS)],
)
def ignores_slow_pages(world: Attempt) -> Iterator[Verdict]:
    for kind in ("startup", "readiness", "liveness"):
        page = page_of(catalog_probe(world, kind))
        yield expect(
            page in (None, "/health", "/ready"),
            expected="a page that is made for probes",
            found=f"the {kind} probe requests {page}",
            hint="Whatever timeout you choose, a page for customers can become slower than that.",
        )


@step.check(
    title="while it reloads, it gets no clients but keeps running",
    hint="With the fault `unready`, only `/health` succeeds. One probe must fail then, and the "
    "other must not.",
    wrong=[
        probes(STARTUP, probe("readiness", "/health"), LIVENESS),
        probes(STARTUP, READINESS, probe("liveness", "/ready")),
    ],
)
def survives_reload(world: Attempt) -> Iterator[Verdict]:
    yield expect(
        page_of(catalog_probe(world, "readiness")) == "/ready",
        expected="no clients",
        found="it stays ready",
        hint="Which probe keeps clients away, and which page fails during a reload?",
    )
    yield expect(
        page_of(catalog_probe(world, "liveness")) != "/ready",
        expected="it keeps running",
        found="the liveness probe fails",
        hint="A restart would make it load everything again.",
    )


@step.check(
    title="a hang leads to a restart within 10 seconds",
    hint="The kubelet acts after `failureThreshold` tests, which are `periodSeconds` apart.",
    wrong=[
        probes(STARTUP, READINESS, "livenessProbe: {tcpSocket: {port: http}, periodSeconds: 1}"),
        probes(STARTUP, READINESS, probe("liveness", "/health", "periodSeconds: 10")),
    ],
)
def restarts_after_hang(world: Attempt) -> Iterator[Verdict]:
    liveness = catalog_probe(world, "liveness")
    yield expect(
        page_of(liveness),
        expected="a probe that requests a page, and restarts the container",
        found="none",
        hint="A server that hangs still runs, and its port still accepts connections.",
    )
    test_s = max(liveness["periodSeconds"], liveness["timeoutSeconds"])
    notice_s = test_s * liveness["failureThreshold"]
    yield expect(
        notice_s <= 10,
        expected="at most 10 s",
        found=f"{liveness['failureThreshold']} failures, {test_s} s apart",
        hint="A field that you leave out has its default.",
    )


@step.check(
    title="a start of 30 seconds is not taken for a hang",
    hint="See how `sturdy` delays its liveness probe.",
    wrong=[probes(READINESS, LIVENESS)],
)
def survives_slow_start(world: Attempt) -> Verdict:
    first = catalog_probe(world, "startup") or catalog_probe(world, "liveness")
    tests_s = first["periodSeconds"] * first["failureThreshold"]
    allowed_s = first.get("initialDelaySeconds", 0) + tests_s
    return expect(
        allowed_s >= 30,
        expected="at least 30 s to start",
        found=f"a restart after about {allowed_s} s",
        hint="To a probe, a server that is still starting looks like one that hangs.",
    )


@step.check(
    title="the probes reach the shop, and it becomes ready",
    wait_s=60,
    wrong=[probes(STARTUP, READINESS, LIVENESS.replace("port: http", "port: 80"))],
)
def becomes_ready(world: Attempt) -> Iterator[Verdict]:
    for kind in ("startup", "readiness", "liveness"):
        port = dig(catalog_probe(world, kind), "httpGet", "port", default="http")
        yield expect(port in ("http", 8080), expected="http or 8080", found=port, final=True)
    yield expect_pod_running(world, "catalog")
    is_ready = dig(world.object("pods", "catalog"), "status", "containerStatuses", 0, "ready")
    yield expect(
        is_ready, expected="ready", found="not ready", look="%kubectl describe pod catalog"
    )
