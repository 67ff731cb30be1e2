"""The requirements, waits and outcomes of chapter 23, and the answers that test them."""

import json
from collections.abc import Iterator
from typing import Any

import yaml

from labkit.checks import (
    Attempt,
    Chapter,
    Verdict,
    Wait,
    dig,
    expect,
    expect_equal,
    expect_in,
    expect_object,
    expect_output,
    selector_matches,
)

chapter = Chapter()
chapter.retire("4170347e")
chapter.retire("4dc2715d 5d31e6b1 7605b986 9adfb01f f85c06c2")
chapter.retire("61366c97")
chapter.retire("e71e7014")
chapter.retire("143b40da 326fe05e 369c8931 d17b9d70")


def rome(world: Attempt) -> dict[str, Any]:
    """Return the manifests that the overlay produces, by kind."""
    manifests = yaml.safe_load_all(world.read("kubectl kustomize rome"))
    return {manifest["kind"]: manifest for manifest in manifests if manifest}


def shop_spec(world: Attempt, name: str) -> Any:
    return world.object("shops.example.com", name).get("spec", {})


# -- Part 23.1 ------------------------------------------------------------------------------------


def shows_container(output: str) -> bool:
    return "kind: Deployment" in output and "image: shop:1" in output


# A patch sets the variable to `Hola`, but the shop says `Hello`. What is your guess?
step = chapter.step(
    "render madrid",
    hint="You printed the manifests for Paris before you applied them.",
    right=["apply -k madrid --dry-run=client -o yaml", "get deployment madrid-shop -o yaml"],
)


@step.check(title="you see Madrid's Deployment", wrong=["kustomize base"])
def shows_madrid(world: Attempt) -> Verdict:
    return expect(
        shows_container(world.output) and "madrid" in world.typed,
        expected="lines from the manifest of madrid-shop",
        found="other lines",
        hint="The overlay is in the directory `madrid`.",
    )


@step.outcome
def _(world: Attempt) -> str | None:
    if shows_container(world.output) and "name: MESSAGE" not in world.output:
        return "Kustomize has left the patch out"
    return None


chapter.step(
    "repaired overlay",
    waits=[
        Wait(
            "the old Pod to go", "kubectl get pods -l city=madrid", until="^madrid", count=1
        ).before_line("exec")
    ],
)


def json_patch(*operations: str) -> str:
    return f"patches: [{{target: {{kind: Deployment}}, patch: '[{', '.join(operations)}]'}}]"


def operation(verb: str, field: str, value: str) -> str:
    path = f"/spec/template/spec/containers/0/{field}"
    return f'{{"op": "{verb}", "path": "{path}", "value": {value}}}'


def first_container(world: Attempt) -> Any:
    return dig(rome(world), "Deployment", "spec", "template", "spec", "containers", 0, default={})


def rome_port(world: Attempt) -> str:
    """Return the shop's variable PORT. An item of `env` wins over `envFrom`."""
    port = dig(rome(world), "ConfigMap", "data", "PORT", default="8080")
    for variable in first_container(world).get("env", []):
        if variable["name"] == "PORT":
            port = variable.get("value", port)
    return str(port)


SET_VARIABLE = "configMapGenerator: [{name: settings, behavior: merge, literals: [PORT=9000]}]"
MOVE_PORT = operation("replace", "ports/0/containerPort", "9000")

BASE = "resources: [../base]\n"
PREFIX = "namePrefix: rome-\n"
LABELS = "labels: [{pairs: {city: rome}, includeSelectors: true}]\n"
ROME = BASE + PREFIX + LABELS
ON_9000 = f"{SET_VARIABLE}\n{json_patch(MOVE_PORT)}"
MOVE_PROBE = operation("replace", "readinessProbe/httpGet/port", "9000")

step = chapter.step(
    "Task 23.1",
    hint="Take one need at a time: the name, the selector, and the port. Paris has the first two. "
    "`%kubectl kustomize rome` shows your result.",
    right=[
        ROME
        + json_patch(MOVE_PORT, operation("add", "env", '[{"name": "PORT", "value": "9000"}]')),
        BASE
        + PREFIX
        + LABELS.replace("city", "site")
        + f"{SET_VARIABLE}\n{json_patch(MOVE_PROBE)}",
    ],
)


@step.check(
    title="the overlay produces valid manifests",
    wrong=[
        PREFIX + LABELS + ON_9000,
        ROME + SET_VARIABLE.replace("behavior: merge, ", ""),
        ROME + json_patch(operation("add", "env", '[{"name": "PORT", "value": 9000}]')),
    ],
)
def is_valid(world: Attempt) -> Iterator[Verdict]:
    hint = "An overlay lists its base under `resources`, with a path from its own directory."
    yield expect_output(world.run("grep base rome/kustomization.yaml"), "../base", hint=hint)
    result, hint = world.run("kubectl apply -k rome --dry-run=server"), ""
    if "behavior must be" in result.output:
        hint = "The base already has this ConfigMap. To change it, add `behavior: merge`."
    elif "string" in result.output:
        hint = "A variable's value is text, so put the number in quotes."
    yield expect_output(result, hint=hint)
    yield expect_in("Deployment", list(rome(world)), hint="List `../base` under `resources`.")


@step.check(
    title="rome-shop selects only its own Pods",
    wrong=[
        BASE + LABELS + ON_9000,
        BASE + PREFIX + ON_9000,
        ROME.replace(", includeSelectors: true", "") + ON_9000,
        ROME.replace("city: rome", "city: paris") + ON_9000,
    ],
)
def is_separate(world: Attempt) -> Iterator[Verdict]:
    deployment = rome(world)["Deployment"]
    hint = "The base's Deployment is named `shop`. `namePrefix` goes before that name."
    yield expect_equal(deployment["metadata"]["name"], "rome-shop", hint=hint)
    selector = deployment["spec"]["selector"]
    hint = "Every city's Pods have `app: shop`. Give Rome a label of its own, under `labels`."
    if dig(deployment, "metadata", "labels"):
        hint = "Rome's label needs its own value, and `includeSelectors` adds it to the selector."
    for city in ("paris", "madrid"):
        yield expect(
            not selector_matches(selector, {"app": "shop", "city": city}),
            expected="a selector for Rome's Pods only",
            found=f"it also matches those with city={city}",
            hint=hint,
        )


@step.check(
    title="the shop listens on port 9000",
    hint="The shop reads the variable `PORT`. How did Paris change a variable?",
    wrong=[ROME + json_patch(MOVE_PORT)],
)
def listens_on_9000(world: Attempt) -> Verdict:
    hint = "`containerPort` describes a port. It does not change where a program listens."
    return expect_equal(rome_port(world), "9000", hint=hint)


@step.check(
    title="the readiness probe connects to that port",
    hint=(
        "The probe uses the port named `http`, and only a patch can change its number.",
        "In the path of a JSON Patch, the first item of a list is `0`.",
    ),
    wrong=[ROME + SET_VARIABLE],
)
def probes_9000(world: Attempt) -> Verdict:
    container = first_container(world)
    numbers = {port.get("name"): port["containerPort"] for port in container.get("ports", [])}
    probe = container.get("readinessProbe", {})
    port = dig(probe.get("httpGet") or probe.get("tcpSocket"), "port", default="no port")
    return expect_equal(numbers.get(port, port), 9000, hint="The Pod would never become ready.")


# -- Part 23.2 ------------------------------------------------------------------------------------


chapter.step(
    "repository",
    waits=[
        Wait(
            "the repository to start",
            "docker exec charts python -c \"import socket; socket.create_connection(('127.0.0.1', "
            "8000)); print('open')\"",
            until="^open",
            container="charts",
        ).after_cell()
    ],
)

step = chapter.step(
    "Task 23.2",
    hint="The search shows which chart has Redis. `helm install` takes a name for the release, "
    "and then the chart.",
    mistakes={
        r"install +\S+ +keystore": "Put the repository's name before the chart's: `company/NAME`.",
        r"--version[ =]8": "`--version` takes the CHART VERSION, and not the APP VERSION.",
    },
    right=[
        "%helm upgrade --install redis company/keystore --wait --timeout 60s",
        "%helm install --repo http://127.0.0.1:{port} redis keystore",
    ],
    failing=["%helm install redis keystore", "%helm install redis company/keystore --version 8"],
)


def releases(world: Attempt, chart: str) -> list[str]:
    listed = json.loads(world.read("helm list -o json"))
    return [release["name"] for release in listed if release["chart"].startswith(f"{chart}-")]


@step.check(
    title="the repository's chart for Redis is installed",
    wrong=["%helm template redis company/keystore", "%helm install redis company/shop"],
)
def is_installed(world: Attempt) -> Verdict:
    hint = "`helm template` only prints the manifests. `helm install` sends them to the cluster."
    if set(releases(world, "shop")) - {"berlin"}:
        hint = "That chart is your shop. Read the column DESCRIPTION of the search."
    return expect(
        releases(world, "keystore"),
        expected="a release of a chart that runs Redis",
        found="none",
        look="%helm list",
        hint=hint,
    )


@step.check(
    title="Berlin's page /visits works", wait_s=60, wrong=["%helm install cache company/keystore"]
)
def counts_visits(world: Attempt) -> Iterator[Verdict]:
    names = releases(world, "keystore")
    yield expect(
        any(service["metadata"]["name"] == "redis" for service in world.objects("services")),
        expected="a Service with the name redis",
        found=f"the Service {', '.join(names)}",
        final=True,
        hint="This chart gives its Service the name of the release.",
    )
    request = "kubectl exec deployment/berlin -- wget -qO- localhost:8080/visits"
    hint = "`%kubectl get pods` shows whether Redis is ready. The shop sends no password."
    yield expect_output(world.run(request), "Visits:", hint=hint)


def with_version(version: str) -> str:
    return f"!sed -i '1c apiVersion: {version}' inventory.yaml\n%kubectl apply -f inventory.yaml"


step = chapter.step(
    "Task 23.2b",
    hint="Copy the column APIVERSION from the output above.",
    right=[with_version("batch/v1")],
)


@step.check(
    title="the CronJob inventory exists", wrong=[with_version("v1"), with_version("batch/v1beta2")]
)
def inventory_exists(world: Attempt) -> Verdict:
    return expect_object(
        world,
        "cronjobs.batch",
        "inventory",
        hint="Write `GROUP/VERSION`, as in the column APIVERSION.",
    )


# -- Part 23.3 ------------------------------------------------------------------------------------


# %%writefile crd.yaml
chapter.step(
    "resource definition",
    waits=[
        Wait(
            "the new type", "kubectl api-resources --api-group example.com", until="^shops"
        ).after_cell()
    ],
)


# You create an object of the kind `Shop`, with `replicas: 2`. How many Pods start?
step = chapter.step("custom object")


@step.outcome
def _(world: Attempt) -> str | None:
    if "oslo" in world.output and "No resources found" in world.output:
        return "none"
    return None


step = chapter.step(
    "Task 23.3",
    hint="`%kubectl api-resources --api-group example.com` shows the apiVersion and the kind.",
    mistakes={
        "apiextensions|CustomResourceDefinition": (
            "The type already exists. You need an object of that type."
        ),
        "apiVersion: *v1": "The `apiVersion` includes the group of the CRD: GROUP/VERSION.",
        "kind: *shop": "A kind begins with a capital letter.",
    },
    right=[
        """
        apiVersion: example.com/v1
        kind: Shop
        metadata: {name: lisbon}
        spec: {greeting: Ola, replicas: 1}
        """
    ],
    failing=[
        """
        apiVersion: v1
        kind: Shop
        metadata: {name: lisbon}
        spec: {greeting: Ola, replicas: 1}
        """,
        """
        apiVersion: example.com/v1
        kind: shop
        metadata: {name: lisbon}
        spec: {greeting: Ola, replicas: 1}
        """,
        """
        apiVersion: apiextensions.k8s.io/v1
        kind: Shop
        metadata: {name: lisbon}
        spec: {greeting: Ola, replicas: 1}
        """,
    ],
)


@step.check(
    title="the Shop lisbon has the greeting Ola",
    wrong=[
        """
        apiVersion: example.com/v1
        kind: Shop
        metadata: {name: lisbon}
        spec: {greeting: Hei}
        """
    ],
)
def has_greeting(world: Attempt) -> Verdict:
    return expect_equal(
        shop_spec(world, "lisbon").get("greeting"),
        "Ola",
        hint="`%kubectl explain shop.spec` lists the fields.",
    )


@step.check(
    title="it has one replica",
    wrong=[
        """
        apiVersion: example.com/v1
        kind: Shop
        metadata: {name: lisbon}
        spec: {greeting: Ola, replicas: 2}
        """
    ],
)
def has_one_replica(world: Attempt) -> Verdict:
    return expect_equal(
        shop_spec(world, "lisbon").get("replicas"),
        1,
        hint="Set `replicas`, or leave it to the default of the schema.",
    )


# -- Part 23.4 ------------------------------------------------------------------------------------


# You scale the Deployment `oslo` to one replica by hand. How many replicas does it have a few …
step = chapter.step(
    "operator reverts scale",
    waits=[
        Wait("a few seconds to pass", "kubectl get deployment oslo", until="2/2").before_line(
            "%kubectl get shop/oslo deployment/oslo"
        )
    ],
)


@step.outcome
def _(world: Attempt) -> str | None:
    return {"1": "one", "2": "two"}.get(world.search(r"deployment.apps/oslo +\d/(\d)")[1])


step = chapter.step(
    "Task 23.4",
    hint="Change the object that the operator reads. Its manifest is `oslo.yaml`.",
    mistakes={
        "deploy": "The operator would undo that. Change the Shop.",
        "scale": (
            "`kubectl scale` needs a scale subresource, which this CRD does not declare. Use "
            "`patch`."
        ),
        "(?s)^(?!.*--type).*patch": (
            "Custom resources do not support the default, a strategic merge patch. Add `--type "
            "merge`."
        ),
    },
    undo=['kubectl patch shop oslo --type merge -p "spec: {replicas: 2}"'],
    right=[
        """
        %%kubectl apply -f -
        apiVersion: example.com/v1
        kind: Shop
        metadata: {name: oslo}
        spec: {greeting: Hei, replicas: 3}
        """
    ],
    failing=[
        "%kubectl scale shop oslo --replicas 3",
        '%kubectl patch shop oslo -p "spec: {replicas: 3}"',
    ],
)


@step.check(
    title="the Shop oslo asks for three replicas, and the operator scales the Deployment",
    wait_s=30,
    wrong=["%kubectl scale deployment oslo --replicas 3"],
)
def scales_oslo(world: Attempt) -> Iterator[Verdict]:
    yield expect_equal(
        shop_spec(world, "oslo").get("replicas"),
        3,
        final=True,
        hint="Change the object that the operator reads. Its manifest is `oslo.yaml`.",
    )
    replicas = world.object("deployments.apps", "oslo")["spec"]["replicas"]
    yield expect(
        replicas == 3,
        expected="a Deployment with 3 replicas",
        found=replicas,
        look="%kubectl logs deployment/shop-operator",
    )
