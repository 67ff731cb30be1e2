"""The incident of exercise 21: a confined shop may do too little, or too much."""

from __future__ import annotations

from collections.abc import Iterator

from labkit.lessons.checks.checks import Verdict, expect
from labkit.lessons.checks.state.permissions import Permission, permissions_of
from labkit.practice.drills.catalog.incidents.kube_app import (
    KUBECTL,
    ONE_TIER,
    WEB_READY,
    edited,
    in_pod,
    in_server,
    patch_pod,
    patch_server,
    safeguard,
    shop_scene,
    variant,
    with_volume,
    wrong_value,
)
from labkit.practice.drills.catalog.incidents.small_apps import pod_spec_of
from labkit.practice.drills.catalog.shop import READ_ONLY
from labkit.practice.drills.model import App, Evidence, Goal, Incident, fill

_ENFORCE = "pod-security.kubernetes.io/enforce"
_ACCOUNT = """---
apiVersion: v1
kind: ServiceAccount
metadata: {name: <name>, annotations: {for: <user>}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: <grant>}
rules: [{apiGroups: [""], <rule>}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: <grant>}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: <grant>}
subjects: [{kind: ServiceAccount, name: <name>, namespace: <app>}]
"""
_SHOP_ACCOUNT = {
    "name": "<account>",
    "user": "the shop",
    "grant": "<role>",
    "rule": "resources: [configmaps], resourceNames: [<catalog>], verbs: [get]",
}
_BACKUP_ACCOUNT = {
    "name": "<wrong_account>",
    "user": "the nightly backup",
    "grant": "<wrong_role>",
    "rule": "resources: [configmaps, secrets], verbs: [get, list]",
}
_CONFINEMENT = (
    *in_pod("serviceAccountName: <account>"),
    *in_pod(
        "securityContext: {runAsNonRoot: true, runAsUser: <uid>, "
        "seccompProfile: {type: RuntimeDefault}}"
    ),
    *in_server(
        "securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}, "
        "readOnlyRootFilesystem: true}"
    ),
    *with_volume("tmp", "emptyDir: {}", "/tmp"),  # noqa: S108 - in the container
    *with_volume("cache", "emptyDir: {}", "<cache_directory>"),
)
_MANIFEST = fill(_ACCOUNT, _SHOP_ACCOUNT) + fill(_ACCOUNT, _BACKUP_ACCOUNT)
_MANIFEST += edited(ONE_TIER, _CONFINEMENT)
_IDENTITY = f"{KUBECTL} describe deployment <web> | grep Account"
_BINDINGS = f"{KUBECTL} get rolebindings -o wide"
_LOG = f"{KUBECTL} logs deployment/<web>"


def _judge_permissions(app: App) -> Iterator[Verdict]:
    account = pod_spec_of(app, "web").get("serviceAccountName") or "default"
    granted = permissions_of(app.world, account, app["app"])
    needed = Permission(app["app"], "", "configmaps", "get", app["catalog"])
    is_allowed = any(permission.covers(needed) for permission in granted)
    yield expect(is_allowed, expected=f"they may {needed}", found="they may not")
    others = sorted(map(str, granted - {needed}))
    yield expect(not others, expected="nothing else", found=f"they may {', '.join(others[:4])}")


def _judge_protection(app: App) -> Iterator[Verdict]:
    labels = app.world.object("namespaces", app["app"], "")["metadata"].get("labels", {})
    level = labels.get(_ENFORCE, "nothing")
    yield expect(level == "restricted", expected="<app> enforces restricted", found=level)
    yield READ_ONLY.verdict(app)
    backup = permissions_of(app.world, app["wrong_account"], app["app"])
    needed = Permission(app["app"], "", "secrets", "list")
    yield expect(
        any(permission.covers(needed) for permission in backup),
        expected="the nightly backup keeps its permissions",
        found=f"it may no longer {needed}",
    )


def _judge_others(app: App) -> Verdict:
    # Every other account, also a future one, belongs to the same groups as this one.
    granted = sorted(map(str, permissions_of(app.world, "default", app["app"])))
    return expect(not granted, expected="", found=f"any new Pod may {', '.join(granted[:4])}")


_ONLY_THE_SHOP = Goal(
    "No other Pod gets permissions along with them", "", _judge_others, added_after="0.8.0"
)
_LEAST_PRIVILEGE = Goal(
    "Through the Kubernetes API, the Pods of <web> may get the ConfigMap <catalog>, and no more",
    "The shop has other permissions than it needs.",
    _judge_permissions,
)
_ACCESS = shop_scene(
    "Three things can refuse: admission, which the ReplicaSet reports, the kernel, which the log "
    "reports, and RBAC. For RBAC, follow the chain from the Pod to its Role.",
    variant(
        "access-binding-subject",
        _LEAST_PRIVILEGE,
        report="A plugin of the shop reads the catalog through the Kubernetes API. That worked "
        "where we tested it, and here it gets 403.",
        cause="The RoleBinding named a ServiceAccount of the right name in another namespace.",
        hint="The Role has the right rule. To whom exactly is it given?",
        diagnose=f"{_IDENTITY}\n{_BINDINGS}",
        shows="<stage>/<account>",
        evidence=wrong_value("<stage>", _BINDINGS),
        edit=("name: <account>, namespace: <app>", "name: <account>, namespace: <stage>"),
        repair=f"{KUBECTL} delete rolebinding <role>\n"
        f"{KUBECTL} create rolebinding <role> --role <role> --serviceaccount <app>:<account>",
    ),
    variant(
        "access-borrowed-account",
        _LEAST_PRIVILEGE,
        report="A penetration tester got a shell in the shop, and from there read all our Secrets.",
        cause="The shop ran with the ServiceAccount of the nightly backup, and not with its own.",
        hint="As whom do the Pods run, and for whom were the ServiceAccounts made?",
        diagnose=f"{_IDENTITY}\n{_BINDINGS}\n{KUBECTL} describe serviceaccounts",
        shows="Account: +<wrong_account>",
        evidence=wrong_value("<wrong_account>", _IDENTITY),
        edit=("serviceAccountName: <account>", "serviceAccountName: <wrong_account>"),
        repair=f"{KUBECTL} set serviceaccount deployment <web> <account>\n{WEB_READY}",
    ),
    variant(
        "access-read-only-root",
        report="We did what the security scan recommended, and the shop did not come back.",
        cause="The root filesystem was read-only, and the server's cache had no volume.",
        hint="The Pod was admitted, and its container keeps exiting. What does it try to do?",
        diagnose=f"{KUBECTL} get pods\n{_LOG}",
        shows="Read-only file system",
        evidence=Evidence("Which path does the error name?", "<cache_directory>", _LOG),
        edit=(
            *("- {name: cache, emptyDir: {}}", ""),
            *("- {name: cache, mountPath: <cache_directory>}", ""),
        ),
        after="",
        repair=patch_pod(
            "volumes: [{name: cache, emptyDir: {}}], containers: [{name: server, "
            "volumeMounts: [{name: cache, mountPath: <cache_directory>}]}]"
        ),
    ),
    variant(
        "access-admission",
        report="A developer added something for a quick test. The cluster accepted the manifest, "
        "but the shop has been gone since.",
        cause="The template asked for a port of the node itself, which the namespace's Pod "
        "Security Standard forbids. So no Pod was admitted.",
        hint="There is no Pod to describe. Who tries to create one, and what is it told?",
        diagnose=f"{KUBECTL} get replicasets,pods\n{KUBECTL} events --types Warning",
        shows="violates PodSecurity",
        evidence=wrong_value("<wrong_port>", f"{KUBECTL} describe deployment <web> | grep Port"),
        edit=("containerPort: <port>", "containerPort: <port>, hostPort: <wrong_port>"),
        after="",
        repair=patch_server("ports: [{containerPort: <port>, hostPort: null}]"),
    ),
    manifest=_MANIFEST,
    prepare=f"kubectl label namespace <app> {_ENFORCE}=restricted",
    goals=(_LEAST_PRIVILEGE, _ONLY_THE_SHOP, safeguard(_judge_protection)),
    names={"account": "robot-{}", "role": "grant-{}", "stage": "trial-{}"},
    needs=("user-ids",),
)

INCIDENTS = (Incident("access", _ACCESS, chapter="21", topic="kubernetes"),)
