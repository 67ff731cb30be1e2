"""The checks of exercise 23."""

import re
from collections.abc import Iterator
from functools import partial
from typing import Any

from labkit.checks import (
    Missing,
    Verdict,
    World,
    check,
    dig,
    dry_run,
    eventually,
    expect,
    expect_available,
    parse_quantity,
)
from labkit import incidents as incident


def generated_message(world: World, container: Any) -> str:
    """Return the MESSAGE that a container gets from the base's generated ConfigMap."""
    if any("value" in item for item in container.get("env", ()) if item["name"] == "MESSAGE"):
        return "a variable in the Deployment overrides it"
    message = "no generated ConfigMap"
    for source in container.get("envFrom", ()):
        name = dig(source, "configMapRef", "name", default="")
        if re.fullmatch(r"live-settings|.+-\w{10}", name):  # the suffix can be turned off
            message = dig(world.object("configmaps", name), "data", "MESSAGE", default="no MESSAGE")
    return str(message)


def try_banner(world: World, **fields: Any) -> Any:
    """Return a Banner as the API server would store it, or None if it is refused."""
    banner = {"apiVersion": "example.com/v1", "kind": "Banner", **fields}
    return dry_run(world, "/apis/example.com/v1/namespaces/default/banners", banner)[0]


@check(
    title="Level 1: the overlay adapts the base",
    level=1,
    points=3,
    out_of=4,
    cell="level-1-overlay",
    hint=[
        "`%kubectl kustomize live` shows the result. Does the ConfigMap still have every key?",
        (
            "A patch can change any field. The path of the container is "
            "/spec/template/spec/containers/0, and the operations include add and replace."
        ),
    ],
)
def overlay(world: World) -> Iterator[Verdict]:
    deployment = world.object("deployments.apps", "live-shop")
    template = deployment["spec"]["template"]
    container = template["spec"]["containers"][0]
    look = "%kubectl kustomize live"
    ready = dig(deployment, "status", "readyReplicas", default=0)
    yield expect(
        deployment["spec"]["replicas"] == 2 and ready >= 2 and container["image"] == "shop:2",
        expected="live-shop has two ready replicas of shop:2",
        found=f"{ready} ready, of {container['image']}",
        look="%kubectl get deployments,pods",
    )
    limit = dig(container, "resources", "limits", "memory")
    yield expect(
        limit and parse_quantity(limit) == parse_quantity("96Mi"),
        expected="its container has a memory limit of 96Mi",
        found=limit or "no limit",
        look=look,
    )
    message = generated_message(world, container)
    expected = "a generated ConfigMap with the message Welcome"
    yield expect(message == "Welcome", expected=expected, found=message, look=look)
    pods = world.ready_pods(template["metadata"]["labels"].get("app", "shop"))
    if not pods:
        raise Missing("the Service live-shop answers", found="no ready Pod")
    shell = partial(world.pod_exec, pods[0]["metadata"]["name"])
    yield eventually(partial(expect_available, shell, "live-shop", "Welcome"), 10)


@check(
    title="Level 2 (optional): the API server validates Banners",
    level=2,
    optional=True,
    points=1.5,
    out_of=2,
    cell="level-3-definition",
    hint=[
        "Start from the CustomResourceDefinition for Shops in part 3 of the chapter.",
        "`maximum` is only for numbers. A list of allowed values is called an enumeration.",
    ],
)
def definition(world: World) -> Iterator[Verdict]:
    crd = world.object("customresourcedefinitions.apiextensions.k8s.io", "banners.example.com", "")
    look = "%kubectl explain banner.spec"
    longest = try_banner(world, spec={"text": "x" * 40})
    if crd["spec"]["scope"] != "Namespaced" or not longest:
        found = "the API server refuses it"
        raise Missing("a Banner with 40 characters in a namespace", found=found, look=look)
    wrong_texts: dict[str, dict[str, Any]] = {
        "no spec": {},
        "no text": {"spec": {"style": "loud"}},
        "a number": {"spec": {"text": 5}},
        "41 characters": {"spec": {"text": "x" * 41}},
    }
    accepted = [name for name, fields in wrong_texts.items() if try_banner(world, **fields)]
    yield expect(
        not accepted,
        expected="spec.text is a required string of at most 40 characters",
        found=f"it accepts a Banner with {', '.join(accepted)}",
        look=look,
    )
    # No number of requests shows that every other value is refused, so the task asks for a list.
    versions = {version["name"]: version for version in crd["spec"]["versions"]}
    spec = dig(versions, "v1", "schema", "openAPIV3Schema", "properties", "spec", default={})
    style = dig(spec, "properties", "style", default={})
    yield expect(
        set(map(str, style.get("enum", ()))) == {"loud", "plain"}
        and dig(longest, "spec", "style") == "loud",
        expected="spec.style has the list of values loud and plain, and is loud by default",
        found=style or "no such field",
        look=look,
    )


@check(
    title="Level 2 (optional): the operator reconciles the Banner",
    level=2,
    optional=True,
    points=1.5,
    out_of=2,
    stop=True,
    cell="level-3-permissions",
    hint=[
        "Each refusal in the log names a verb and a resource. The next appears once you allow it.",
        "Creating a ConfigMap and changing it are different requests: read `reconcile`.",
    ],
)
def operator(world: World) -> Iterator[Verdict]:
    look = "%kubectl logs deployment/banner-operator --tail 3"
    owner = dig(world.object("configmaps", "sale"), "metadata", "ownerReferences", 0, "uid")
    yield expect(
        owner == world.object("banners.example.com", "sale")["metadata"]["uid"],
        expected="the operator has created the ConfigMap sale",
        found="the Banner does not own it",
        look=look,
    )

    def has_new_text() -> Verdict:
        text = dig(world.object("configmaps", "sale"), "data", "text")
        expected = f"{10 + world.seed % 40} PERCENT OFF"
        hint = "Run the cell that changes the Banner after yours."
        return expect(text == expected, expected=expected, found=text, look=look, hint=hint)

    yield eventually(has_new_text, 15)


@check(
    title="Level 3: the overlay is repaired",
    level=3,
    points=3,
    cell="incident-repair",
    hint=incident.hints("packaging"),
    wait_s=20,
)
def incident_repair(world: World) -> Verdict:
    return incident.judge_repair(world, "packaging")


@check(
    title="Level 3: you found the evidence",
    level=3,
    points=1,
    cell="incident-evidence",
    hint=incident.hints("packaging", for_evidence=True),
)
def incident_evidence(world: World) -> Verdict:
    return incident.judge_evidence(world, "packaging")
