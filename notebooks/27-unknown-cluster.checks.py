"""The requirements, waits and outcomes of chapter 27, and the answers that test them."""

import re
from collections.abc import Iterator
from functools import partial
from typing import Any

import yaml

from labkit.checks import (
    Attempt,
    Chapter,
    Missing,
    Verdict,
    Wait,
    dig,
    eventually,
    expect,
    expect_available,
    expect_equal,
    expect_output,
    other_destinations,
)

chapter = Chapter()
chapter.retire("1024a06c")


# -- Part 27.1 ------------------------------------------------------------------------------------


step = chapter.step("first look")


@step.outcome
def _(world: Attempt) -> str | None:
    return "nothing" if "No resources found" in world.output else None


step = chapter.step("default namespace", hint="Each namespace above has a label `team`.")


@step.check(title="the context has the namespace of the team `web`", wrong=["web"])
def has_namespace(world: Attempt) -> Verdict:
    config = yaml.safe_load(world.read("kubectl config view --minify"))
    namespace = dig(config, "contexts", 0, "context", "namespace", default="default")
    return expect(
        namespace == "storefront",
        expected="the namespace with the label team=web",
        found=namespace,
        hint="kubectl does not check that the namespace exists. Take it from the list above.",
    )


EXEC = "%kubectl -n warehouse exec deployment/dispatch --"
step = chapter.step(
    "Task 27.1",
    hint="Find the team's namespace by its label. `kubectl describe pods` there shows the "
    "variables and the mounts.",
    right=[f"{EXEC} cat /srv/dispatch/orders.txt > orders.txt"],
)


@step.check(
    title="orders.txt has the application's orders",
    wrong=[f"{EXEC} ls /srv/dispatch > orders.txt", f"{EXEC} ls /data > orders.txt"],
)
def has_orders(world: Attempt) -> Verdict:
    result = world.run("cat orders.txt")
    return expect(
        "tea, imported by dispatch-" in result.stdout,
        expected="the content of the Pod's orders.txt",
        found=result.output.strip() or "an empty file",
        hint="`kubectl describe` shows where the Pod keeps its data.",
    )


# -- Part 27.2 ------------------------------------------------------------------------------------


step = chapter.step("misspelled value")


@step.outcome
def _(world: Attempt) -> str | None:
    if "kind: PersistentVolumeClaim" in world.output:
        return "it renders a PersistentVolumeClaim"
    return "it renders no claim, and reports nothing" if "kind: Service" in world.output else None


RENDER = "helm template stock ./keystore --values stock.yaml"
AUTH = "auth: {existingSecret: stock-login, existingSecretKey: token}\n"
step = chapter.step("values", hint=f"Keep the nesting of the chart's values, and try `%{RENDER}`.")


def rendered(world: Attempt, kind: str) -> Any:
    manifests = yaml.safe_load_all(world.read(f"{RENDER} 2>/dev/null"))
    return next((manifest for manifest in manifests if dig(manifest, "kind") == kind), None)


def container_of(deployment: Any) -> Any:
    return dig(deployment, "spec", "template", "spec", "containers", 0)


def expect_password(deployment: Any, hint: str) -> Verdict:
    reference = dig(container_of(deployment), "env", 0, "valueFrom", "secretKeyRef")
    found = f"{reference['name']}, key {reference['key']}" if reference else "no password"
    return expect_equal(found, "stock-login, key token", hint=hint)


@step.check(
    title="the password comes from the Secret", wrong=["auth: {existingSecret: stock-login}"]
)
def uses_secret(world: Attempt) -> Iterator[Verdict]:
    yield expect_output(world.run(f"{RENDER} > /dev/null"))
    yield expect_password(rendered(world, "Deployment"), "Set both values under `auth`.")


@step.check(
    title="it has a claim of 1Gi and a memory limit of 128Mi",
    wrong=[AUTH + "persistence: {size: 1Gi}", AUTH + "persistence: {enabled: true, size: 1Gi}"],
)
def has_claim_and_limit(world: Attempt) -> Iterator[Verdict]:
    claim = rendered(world, "PersistentVolumeClaim")
    size = dig(claim, "spec", "resources", "requests", "storage", default="no claim")
    yield expect_equal(size, "1Gi", hint="Set both values under `persistence`.")
    limit = dig(container_of(rendered(world, "Deployment")), "resources", "limits", "memory")
    yield expect_equal(limit or "no limit", "128Mi", hint="Nest `limits` under `resources`.")


INSTALL = "%helm install stock ./keystore"
step = chapter.step(
    "Task 27.2",
    hint="Use `helm upgrade --install RELEASE CHART`, with `-n` and `--values`.",
    right=[f"{INSTALL} --namespace warehouse -f stock.yaml"],
    undo=[
        f"helm uninstall stock -n {name} --wait --timeout 60s" for name in ("default", "warehouse")
    ],
)


@step.check(
    title="the release `stock` runs in `warehouse`, and asks for the password",
    wrong=[f"{INSTALL} -f stock.yaml", f"{INSTALL} -n warehouse"],
)
def is_installed(world: Attempt) -> Iterator[Verdict]:
    releases = world.run("helm list -n warehouse")
    yield expect_output(releases, "stock", hint="Helm takes `-n`, as kubectl does.")
    deployment = world.object("deployments.apps", "stock", "warehouse")
    yield expect_password(deployment, "Pass your file with `--values`.")
    ping = "kubectl -n warehouse exec deployment/stock -- redis-cli ping 2>&1 | grep NOAUTH"
    hint = "`kubectl -n warehouse describe pods` shows why a Pod is not ready."
    yield eventually(lambda: expect_output(world.run(ping), hint=hint), 60)


# -- Part 27.3 ------------------------------------------------------------------------------------


LAST_LINE = "kubectl -n storefront logs deployment/checkout --tail 1"
chapter.step("outage", waits=[Wait("the symptom", LAST_LINE, until="failed").before_line("logs")])
chapter.step("recovery", waits=[Wait("the next payment", LAST_LINE, until="accepted")])

step = chapter.step(
    "another caller",
    hint="`kubectl -n NAMESPACE exec deployment/NAME -- wget -qO- URL` sends a request from a Pod. "
    "Part 1 listed the Deployments.",
    right=["-n payments exec deployment/ledger -- wget -O- http://billing.payments/"],
)


def has_reply(output: str) -> bool:
    # Old lines of checkout's log have these words too, after the URL. Without -q, wget's
    # progress bar may begin the reply's line.
    return bool(re.search(r"(?m)^(- +\d+% \|.*)?payment accepted", output))


@step.check(
    title="another Pod calls `billing` by its name",
    wrong=[
        "-n payments get services",
        "-n payments exec deployment/billing -- wget -qO- 127.0.0.1:8080",
    ],
)
def calls_by_name(world: Attempt) -> Verdict:
    request = world.typed.rpartition(" -- ")[2]
    return expect(
        has_reply(world.output) and "billing" in request,
        expected="the reply to a request for billing.payments",
        found="other output, or another request",
        hint="`wget -qO-` with the name, in a Pod, tests DNS and the Service at once.",
    )


@step.outcome
def _(world: Attempt) -> str | None:
    return "the fault is on the caller's side" if has_reply(world.output) else None


DNS_RULE = "\n  - ports: [{protocol: UDP, port: 53}, {protocol: TCP, port: 53}]"
POLICY = """apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: to-billing, namespace: storefront}
spec:
  podSelector: {matchLabels: {app: checkout}}
  policyTypes: [Egress]
  egress:
  - to:
    - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: payments}}
      podSelector: {matchLabels: {app: billing}}"""

step = chapter.step(
    "Task 27.3",
    hint="The policy belongs in `storefront`, and has two rules. `kubectl -n payments describe "
    "service billing` shows the Pods' label and port.",
    mistakes={r"port: *80\b": "80 is the Service's port. A policy sees the port of the Pod."},
    right=[POLICY + DNS_RULE],
    undo=["kubectl apply -f company/overnight.yaml"],
)


def checkout(world: Attempt) -> Any:
    pods = world.ready_pods("checkout", "storefront")
    if not pods:
        raise Missing("a ready Pod of checkout", look="kubectl -n storefront get pods")
    return pods[0]


@step.check(title="`audit` is unchanged", wrong=[POLICY.replace("to-billing", "audit")])
def keeps_audit(world: Attempt) -> Verdict:
    spec = world.object("networkpolicies.networking.k8s.io", "audit", "storefront")["spec"]
    return expect(
        "Egress" in spec["policyTypes"] and not spec.get("egress") and not spec.get("podSelector"),
        expected="it selects all Pods, and allows no egress",
        found=str(spec),
        hint="Give your policy another name.",
    )


@step.check(
    title="`checkout` may reach nothing but DNS and `billing`",
    wrong=[POLICY.replace("      podSelector", "    - podSelector") + DNS_RULE],
)
def allows_no_more(world: Attempt) -> Verdict:
    others = other_destinations(world, checkout(world), world.ready_pods("billing", "payments"))
    return expect(
        not others,
        expected="no other destination",
        found="; ".join(others),
        hint="Select the namespace by its name and the Pods by their label, in one entry of `to`.",
    )


@step.check(title="payments work again", wrong=[POLICY])
def payments_work(world: Attempt) -> Iterator[Verdict]:
    shell = partial(world.pod_exec, checkout(world)["metadata"]["name"], namespace="storefront")
    request = ["timeout", "3", "wget", "-qO-", "billing.payments"]
    hint = "The policy must be in `storefront`, select `checkout`, and allow DNS and `billing`."
    yield eventually(lambda: expect_output(shell(request), "accepted", hint=hint), 8)
    yield expect_available(shell, "billing.payments", "accepted", hint=hint)
