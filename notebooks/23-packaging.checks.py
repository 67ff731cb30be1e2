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
    expect_all,
    expect_equal,
    expect_in,
    expect_object,
    expect_output,
)

chapter = Chapter()
chapter.retire("4170347e")
chapter.retire("4dc2715d 5d31e6b1 7605b986 9adfb01f f85c06c2")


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


# You change only the greeting in the overlay, and apply it again. Does the variable `MESSAGE` …
step = chapter.step("changed overlay")


@step.outcome
def _(world: Attempt) -> str | None:
    if "Salut" in world.output.splitlines():
        return "yes, the Pods are replaced"
    return None


step = chapter.step(
    "Task 23.1",
    hint="Start from the overlay for Paris. `%kubectl kustomize rome` shows the result, or the "
    "error.",
    mistakes={
        r"(?m)^replicas: *\d": (
            "`replicas` is a list here. Each entry has the `name` of a Deployment and a `count`."
        )
    },
    right=[
        """
        apiVersion: kustomize.config.k8s.io/v1beta1
        kind: Kustomization
        resources:
        - ../base
        namePrefix: rome-
        labels: [{pairs: {site: rome}, includeSelectors: true}]
        patches:
        - target: {kind: Deployment, name: shop}
          patch: '[{"op": "replace", "path": "/spec/replicas", "value": 3}]'
        """
    ],
)


@step.check(
    title="the overlay builds on the base",
    wrong=["resources: [../base]\nnamePrefix: rome-\nreplicas: 3"],
)
def builds_on_base(world: Attempt) -> Iterator[Verdict]:
    yield expect_output(world.run("kubectl kustomize rome"))
    yield expect_in("Deployment", list(rome(world)), hint="List `../base` under `resources`.")


@step.check(
    title="all names begin with rome-",
    wrong=["resources: [../base]\nnamePrefix: rome\nreplicas: [{name: shop, count: 3}]"],
)
def has_prefix(world: Attempt) -> Iterator[Verdict]:
    names = {kind: manifest["metadata"]["name"] for kind, manifest in rome(world).items()}
    yield expect_all(
        names.values(),
        lambda name: name.startswith("rome-"),
        expected="rome-…",
        hint="Set `namePrefix`. Kustomize adds no hyphen, so make it part of the prefix.",
    )
    yield expect_equal(names["Deployment"], "rome-shop")


@step.check(title="the shop has three replicas", wrong=["resources: [../base]\nnamePrefix: rome-"])
def has_three_replicas(world: Attempt) -> Verdict:
    return expect_equal(
        dig(rome(world), "Deployment", "spec", "replicas"),
        3,
        hint="Each entry of `replicas` has the `name` of a Deployment in the base, and a `count`.",
    )


@step.check(
    title="its selector does not match the Pods of Paris",
    wrong=["resources: [../base]\nnamePrefix: rome-\nreplicas: [{name: shop, count: 3}]"],
)
def has_own_selector(world: Attempt) -> Verdict:
    selector = dig(rome(world), "Deployment", "spec", "selector", "matchLabels", default={})
    paris = {"app": "shop", "city": "paris"}
    return expect(
        not selector.items() <= paris.items(),
        expected="a label that the Pods of Paris do not have",
        found=", ".join(f"{key}={value}" for key, value in selector.items()),
        hint="Add one under `labels`, with `includeSelectors: true`.",
    )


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
