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


def granted_verbs(world: Attempt) -> list[str]:
    role = world.object("roles.rbac.authorization.k8s.io", "secret-names", "payments")
    return sorted({verb for rule in role["rules"] for verb in rule["verbs"]})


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


# Gap: %kubectl -n payments create role secret-names --resource secrets --verb ____
step = chapter.step(
    "list role",
    hint="The verbs are those of the API, not kubectl's subcommands. One reads a single object, "
    "and another reads a collection.",
    mistakes={
        "^get$": (
            "The verb get reads one object by name. Without a name, kubectl get needs another verb."
        ),
        r"\*|,": "That grants more than one verb.",
        "read": "There is no verb named read. The verbs that read are get, list and watch.",
    },
)


@step.check(title="the Role allows listing Secrets", wrong=["get", "read"])
def allows_listing(world: Attempt) -> Verdict:
    verbs = granted_verbs(world)
    return expect(
        {"list", "*"} & set(verbs),
        expected="the verb for a collection",
        found=", ".join(verbs),
        hint="One verb reads a single object, and another reads a collection.",
    )


@step.check(title="it allows nothing else", wrong=["get,list", "'*'", "list --resource pods"])
def allows_nothing_else(world: Attempt) -> Iterator[Verdict]:
    yield expect_equal(granted_verbs(world), ["list"], hint="Grant only one verb.")
    role = world.object("roles.rbac.authorization.k8s.io", "secret-names", "payments")
    yield expect_equal({name for rule in role["rules"] for name in rule["resources"]}, {"secrets"})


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


CREATE = "%kubectl -n payments create"
BIND_VIEW = f"{CREATE} rolebinding dana-views --user dana --clusterrole view"


def grant(name: str, rule: str) -> str:
    return f"{CREATE} role {name} {rule}\n{CREATE} rolebinding {name} --role {name} --user dana"


GRANT_BANK = grant("bank", "--verb get --resource secrets --resource-name bank")

step = chapter.step(
    "Task 21.2",
    hint="Permissions add up, so she can have several bindings. Which of her needs does a "
    "built-in role cover, and which does it leave?",
    right=[
        grant("on-call", "--verb get,list --resource pods,pods/log,deployments") + f"\n{GRANT_BANK}"
    ],
)


@step.check(
    title="dana can see the Deployments, Pods and logs of payments",
    wait_s=2,
    hint="A RoleBinding can grant a ClusterRole, such as `view`, in its own namespace.",
    wrong=[
        BIND_VIEW.replace("--clusterrole", "--role"),
        grant("on-call", "--verb get,list --resource pods,deployments"),
    ],
)
def sees_workloads(world: Attempt) -> Iterator[Verdict]:
    hint = "Check the binding's namespace, its subject, and whether it names a Role or ClusterRole."
    for request in ("list deployments.apps", "list pods", "get pods"):
        yield expect_access(world, f"{request} -n payments", allowed=True, hint=hint)
    hint = "Logs are a resource of their own."
    yield expect_access(world, "get pods --subresource log -n payments", allowed=True, hint=hint)


@step.check(
    title="she can read the Secret bank",
    wait_s=2,
    hint="She needs a Role of your own too. See `%kubectl create role --help`.",
    wrong=[BIND_VIEW],
)
def reads_bank(world: Attempt) -> Verdict:
    hint = "`view` leaves out all Secrets."
    return expect_access(world, "get secrets/bank -n payments", allowed=True, hint=hint)


@step.check(
    title="she can read no other Secret",
    hint="A rule can be limited to objects with certain names.",
    wrong=[
        BIND_VIEW.replace("clusterrole view", "clusterrole edit"),
        f"{BIND_VIEW}\n{GRANT_BANK}\n" + grant("names", "--verb list --resource secrets"),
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
    wrong=[BIND_VIEW + "\n" + GRANT_BANK.replace("--verb get", "--verb '*'")],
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
            )


@step.check(
    title="she sees no other namespace",
    wrong=[BIND_VIEW.replace("rolebinding", "clusterrolebinding") + f"\n{GRANT_BANK}"],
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
