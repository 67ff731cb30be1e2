"""The requirements, waits and outcomes of chapter 21, and the answers that test them."""

import re
from collections.abc import Iterator
from typing import Any

from labkit.checks import (
    Attempt,
    Chapter,
    Verdict,
    Wait,
    expect,
    expect_equal,
    expect_object,
)

chapter = Chapter()
chapter.retire("8c9a5708")
chapter.retire("1b714960")
chapter.retire("5fca57f6 a6f37a43")
chapter.retire("d19a7e53 d1e4c93b ea7812e2")
chapter.retire("3b9583fd")
chapter.retire("eb1432c6")
chapter.retire("5982cad7 ad83483f")


def security_level(world: Attempt, mode: str) -> Any:
    labels = world.object("namespaces", "payments", "")["metadata"]["labels"]
    return labels.get(f"pod-security.kubernetes.io/{mode}")


# -- Part 21.1 ------------------------------------------------------------------------------------


# %kubectl create namespace payments
chapter.step(
    "bank secret",
    waits=[
        Wait(
            "the namespace", "kubectl -n payments get serviceaccounts", until="^default"
        ).after_cell()
    ],
)


# The Pod uses its token to list the Pods of its own namespace. What does the API server answer?
step = chapter.step(
    "default token",
    waits=[
        Wait(
            "the Pod to reach the API server",
            "kubectl -n payments exec web -- sh /scripts/get namespaces/payments/pods",
            until="kind",
        )
    ],
)


@step.outcome
def _(world: Attempt) -> str | None:
    return "403 Forbidden" if '"Forbidden"' in world.output else None


# %kubectl -n payments exec web -- sh /scripts/get "secrets?fieldSelector=metadata.name=bank" | …
chapter.step(
    "stolen password",
    waits=[
        Wait(
            "the binding to take effect",
            "kubectl -n payments exec web -- sh /scripts/get namespaces/payments/secrets",
            until="aHVudGVyMg",
        )
    ],
)


step = chapter.step(
    "Task 21.1",
    hint="`%kubectl create --help` lists the kinds of object that it can create.",
    mistakes={
        "create +user": "Kubernetes has no User objects. Programs use a ServiceAccount.",
        "service.account": "Write `serviceaccount` as one word.",
    },
    right=[
        "%kubectl create sa auditor --namespace=payments",
        """
        %%kubectl apply -f -
        apiVersion: v1
        kind: ServiceAccount
        metadata: {name: auditor, namespace: payments}
        """,
    ],
    failing=[
        "%kubectl -n payments create user auditor",
        "%kubectl -n payments create service-account auditor",
    ],
)


@step.check(
    title="the ServiceAccount auditor exists in payments",
    wrong=["%kubectl create serviceaccount auditor"],
)
def auditor_exists(world: Attempt) -> Verdict:
    return expect_object(world, "serviceaccounts", "auditor", "payments")


# -- Part 21.2 ------------------------------------------------------------------------------------


# This Role does not allow `get` on Secrets. Can the status page read the password?
step = chapter.step("list reveals secrets")


@step.outcome
def _(world: Attempt) -> str | None:
    return "yes" if "aHVudGVyMg" in world.output else None


def shows_empty_group(output: str) -> bool:
    """Return whether a table, YAML or JSON has a rule for Deployments without their API group."""
    in_table = re.search(r"(?m)^ *deployments +\[\]", output)
    return bool(in_table or re.search(r"apiGroups\W+resources\W+deployments", output))


# A Role and its binding exist, but the account may not list Deployments. What is your guess?
step = chapter.step(
    "read the grant",
    hint="Two guesses are about the Role. `describe` works for Roles too.",
    right=["get role overview -o yaml", "auth can-i --list --as {status}"],
)


@step.check(
    title="you see the rule for Deployments", wrong=["get roles", "describe rolebinding overview"]
)
def shows_rule(world: Attempt) -> Verdict:
    return expect(
        shows_empty_group(world.output),
        expected="the rule's resources and verbs",
        found="output without that rule",
        hint="A binding only says who gets a Role. The rules are in the details of the Role.",
    )


@step.outcome
def _(world: Attempt) -> str | None:
    return "the rule names another API group" if shows_empty_group(world.output) else None


chapter.step(
    "repaired role",
    waits=[
        Wait(
            "the Role to take effect",
            "kubectl auth can-i list deployments -n payments --as {status}",
            until="^yes",
        ).before_line("can-i")
    ],
)


def expect_access(world: Attempt, request: str, *, allowed: bool, hint: str) -> Verdict:
    command = f"kubectl auth can-i {request} --as dana"
    answer = world.run(command).stdout.partition(" ")[0].strip()
    expected = "yes" if allowed else "no"
    return expect_equal(f"{request}: {answer}", f"{request}: {expected}", hint=hint)


def binding(name: str, role_kind: str = "Role", kind: str = "RoleBinding") -> str:
    return (
        f"---\napiVersion: rbac.authorization.k8s.io/v1\nkind: {kind}\n"
        f"metadata: {{name: dana-{name}}}\nsubjects: [{{kind: User, name: dana}}]\n"
        f"roleRef: {{apiGroup: rbac.authorization.k8s.io, kind: {role_kind}, name: {name}}}\n"
    )


def grant(name: str, rule: str) -> str:
    return (
        f"---\napiVersion: rbac.authorization.k8s.io/v1\nkind: Role\n"
        f"metadata: {{name: {name}}}\nrules: [{{apiGroups: [''], {rule}}}]\n{binding(name)}"
    )


BIND_VIEW = binding("view", "ClusterRole")
GRANT_BANK = grant("bank", "resources: [secrets], resourceNames: [bank], verbs: [get]")
GRANT_PODS = grant("pods", "resources: [pods, pods/log], verbs: [get, list, watch]")

step = chapter.step(
    "Task 21.2",
    hint="You need rules, and a binding that gives them to her: `status.yaml` has both. Test the "
    "result with `%kubectl auth can-i` and `--as dana`.",
    right=[BIND_VIEW + GRANT_BANK, GRANT_PODS + GRANT_BANK],
)


@step.check(
    title="dana can see the Pods and logs of payments",
    wait_s=2,
    hint="A RoleBinding can grant a ClusterRole, such as `view`, in its own namespace.",
    wrong=[
        binding("view"),
        GRANT_PODS.replace("kind: User", "kind: ServiceAccount"),
        GRANT_PODS.replace("get, list, watch", "list"),
        GRANT_PODS.replace(", pods/log", ""),
    ],
)
def sees_workloads(world: Attempt) -> Iterator[Verdict]:
    hint = "Check that the binding names the `User` dana, and the right kind and name of role."
    yield expect_access(world, "list pods -n payments", allowed=True, hint=hint)
    hint = "`kubectl logs` first reads the one Pod by its name, which needs another verb."
    yield expect_access(world, "get pods -n payments", allowed=True, hint=hint)
    hint = "Logs are a resource of their own, `pods/log`."
    yield expect_access(world, "get pods --subresource log -n payments", allowed=True, hint=hint)


@step.check(
    title="she can read the Secret bank",
    wait_s=2,
    hint="She needs a rule for `secrets`. See `%kubectl explain role.rules`.",
    wrong=[BIND_VIEW],
)
def reads_bank(world: Attempt) -> Verdict:
    hint = "No rule allows it. The ClusterRole `view` leaves out all Secrets too."
    return expect_access(world, "get secrets/bank -n payments", allowed=True, hint=hint)


@step.check(
    title="she can read no other Secret",
    hint="A rule can be limited to objects with certain names.",
    wrong=[
        BIND_VIEW + GRANT_BANK.replace("resourceNames: [bank], ", ""),
        BIND_VIEW + GRANT_BANK + grant("names", "resources: [secrets], verbs: [list]"),
    ],
)
def reads_no_other_secret(world: Attempt) -> Iterator[Verdict]:
    hint = "She could read every Secret that is added later."
    yield expect_access(world, "get secrets/another -n payments", allowed=False, hint=hint)
    hint = "A list contains whole objects."
    for verb in ("list", "watch"):
        yield expect_access(world, f"{verb} secrets -n payments", allowed=False, hint=hint)


@step.check(
    title="she can change nothing",
    wrong=[BIND_VIEW + GRANT_BANK.replace("[get]", "['*']")],
)
def changes_nothing(world: Attempt) -> Iterator[Verdict]:
    for row in world.read("kubectl auth can-i --list -n payments --as dana").splitlines()[1:]:
        resource, verbs = row.partition(" ")[0], row.rpartition("[")[2].strip("] ").split()
        # Every user may ask about their own permissions, which is a `create`.
        if resource and not resource.startswith("selfsubject"):
            yield expect(
                set(verbs) <= {"get", "list", "watch"},
                expected="only verbs that read",
                found=f"{', '.join(verbs)} on {resource}",
                hint="Only `get`, `list` and `watch` change nothing.",
            )


@step.check(
    title="she sees no other namespace",
    wrong=[binding("view", "ClusterRole", "ClusterRoleBinding") + GRANT_BANK],
)
def sees_only_payments(world: Attempt) -> Iterator[Verdict]:
    hint = "The binding decides where a role applies. A ClusterRoleBinding applies everywhere."
    names = {namespace["metadata"]["name"] for namespace in world.objects("namespaces", "")}
    for name in sorted(names - {"payments"}):
        for request in ("list pods", "list deployments.apps", "get secrets/bank"):
            yield expect_access(world, f"{request} -n {name}", allowed=False, hint=hint)


# -- Part 21.3 ------------------------------------------------------------------------------------


chapter.step(
    "run as non-root",
    waits=[
        Wait(
            "the kubelet",
            "kubectl -n payments events --for pod/careful",
            until="runAsNonRoot|Started",
        )
    ],
)


# -- Part 21.4 ------------------------------------------------------------------------------------


# You enforce `restricted`, and then scale this Deployment to two replicas. How many of its …
step = chapter.step(
    "restricted namespace",
    waits=[
        Wait(
            "the ReplicaSet controller",
            "kubectl -n payments describe replicasets -l app=legacy",
            until="violates",
        ).before_line("%kubectl -n payments get deployment legacy")
    ],
)


@step.outcome
def _(world: Attempt) -> str | None:
    return {"0": "none", "1": "one", "2": "two"}.get(world.search(r"legacy +(\d)/2")[1])


step = chapter.step(
    "Task 21.4",
    hint="You need two labels of the form `pod-security.kubernetes.io/MODE=LEVEL`.",
    mistakes={
        "annotate": "Pod Security admission reads labels, not annotations.",
        r"^(?![\s\S]*--overwrite).*kubectl.* label [\s\S]*enforce=": (
            "The label for `enforce` already has a value. Add `--overwrite` to change it."
        ),
    },
    undo=[
        (
            "kubectl label namespace payments --overwrite "
            "pod-security.kubernetes.io/enforce=restricted pod-security.kubernetes.io/warn- "
            "pod-security.kubernetes.io/audit-"
        )
    ],
    right=[
        (
            '%kubectl patch ns payments -p "metadata: {labels: '
            "{pod-security.kubernetes.io/enforce: baseline, pod-security.kubernetes.io/warn: "
            'restricted}}"'
        )
    ],
    failing=[
        (
            "%kubectl label namespace payments pod-security.kubernetes.io/enforce=baseline "
            "pod-security.kubernetes.io/warn=restricted"
        )
    ],
)


@step.check(
    title="payments enforces baseline",
    wrong=[
        (
            "%kubectl annotate namespace payments pod-security.kubernetes.io/enforce=baseline "
            "pod-security.kubernetes.io/warn=restricted"
        )
    ],
)
def enforces_baseline(world: Attempt) -> Verdict:
    return expect_equal(
        security_level(world, "enforce"),
        "baseline",
        hint="Pod Security admission reads labels of the form "
        "`pod-security.kubernetes.io/MODE=LEVEL`.",
    )


@step.check(
    title="it warns about restricted",
    wrong=[
        (
            "%kubectl label namespace payments --overwrite "
            "pod-security.kubernetes.io/enforce=baseline"
        )
    ],
)
def warns_about_restricted(world: Attempt) -> Verdict:
    return expect_equal(
        security_level(world, "warn"), "restricted", hint="The mode of the second label is `warn`."
    )
