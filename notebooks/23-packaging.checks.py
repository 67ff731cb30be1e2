"""The requirements, waits and outcomes of chapter 23, and the answers that test them."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import yaml

from labkit.checks import (
    Attempt,
    Chapter,
    Missing,
    Verdict,
    Wait,
    dig,
    expect,
    expect_equal,
    expect_in,
    expect_object,
    expect_output,
)

chapter = Chapter()
chapter.retire("4170347e")
chapter.retire("4dc2715d 5d31e6b1 7605b986 9adfb01f f85c06c2")
chapter.retire("61366c97")
chapter.retire("e71e7014")


def rome(world: Attempt) -> dict[str, Any]:
    """Return the manifests that the overlay produces, by kind."""
    manifests = yaml.safe_load_all(world.read("kubectl kustomize rome"))
    return {manifest["kind"]: manifest for manifest in manifests if manifest}


def berlin_value(*path: str) -> Any:
    try:
        return dig(yaml.safe_load(Path("berlin.yaml").read_bytes()), *path)
    except (OSError, yaml.YAMLError) as error:
        raise Missing("a YAML file berlin.yaml", found=str(error)) from None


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

step = chapter.step(
    "Task 23.1",
    hint="What decides where the program listens, and what decides where the probe connects? "
    "`%kubectl kustomize rome` shows your result.",
    right=[json_patch(MOVE_PORT, operation("add", "env", '[{"name": "PORT", "value": "9000"}]'))],
)


@step.check(
    title="the overlay produces valid manifests",
    wrong=[
        SET_VARIABLE.replace("behavior: merge, ", ""),
        json_patch(operation("add", "env", '[{"name": "PORT", "value": 9000}]')),
    ],
)
def is_valid(world: Attempt) -> Iterator[Verdict]:
    yield expect_output(world.run("kubectl apply -k rome --dry-run=server"))
    yield expect_in("Deployment", list(rome(world)), hint="List `../base` under `resources`.")


@step.check(
    title="the shop listens on port 9000",
    hint="The shop reads the variable `PORT`. How did Paris change a variable?",
    wrong=[json_patch(MOVE_PORT)],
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
    wrong=[SET_VARIABLE],
)
def probes_9000(world: Attempt) -> Verdict:
    container = first_container(world)
    numbers = {port.get("name"): port["containerPort"] for port in container.get("ports", [])}
    probe = container.get("readinessProbe", {})
    port = dig(probe.get("httpGet") or probe.get("tcpSocket"), "port", default="no port")
    return expect_equal(numbers.get(port, port), 9000, hint="The Pod would never become ready.")


# -- Part 23.2 ------------------------------------------------------------------------------------


step = chapter.step(
    "Task 23.2",
    hint="A values file has the same structure as the chart's values.yaml.",
    mistakes={
        r"shop\.greeting": (
            "Dots work only with `--set`. In a file, nest `greeting` under `shop`."
        ),
        "=": "A values file is YAML: write `key: value`.",
    },
    right=['{shop: {greeting: "Hallo"}, replicas: 2}'],
)


@step.check(title="replicas is 2", wrong=["replicas=2"])
def sets_replicas(world: Attempt) -> Verdict:
    return expect_equal(
        str(berlin_value("replicas") or "not set"),
        "2",
        hint="A values file is YAML, with the same structure as the chart's `values.yaml`.",
    )


@step.check(
    title="shop.greeting is Hallo",
    wrong=["replicas: 2\ngreeting: Hallo", "replicas: 2\nshop.greeting: Hallo"],
)
def sets_greeting(world: Attempt) -> Verdict:
    greeting = berlin_value("shop", "greeting")
    hint = ""
    if greeting is None:
        hint = (
            "The template reads `.Values.shop.greeting`, so nest `greeting` under "
            "`shop`. Helm ignores values that no template reads."
        )
    return expect_equal(greeting, "Hallo", hint=hint)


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
