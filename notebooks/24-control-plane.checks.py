"""The requirements, waits and outcomes of chapter 24, and the answers that test them."""

import json
import re
from collections.abc import Iterator
from typing import Any

from labkit.checks import (
    Attempt,
    Chapter,
    Verdict,
    Wait,
    dig,
    expect,
    expect_equal,
    expect_in,
    expect_output,
)

chapter = Chapter()
chapter.retire("22ad76c5")
chapter.retire("05f5aa2f 7dd4abe2 a896bfaf c498d6c4 c84684e2 ca19ca95 e2004fb8 ed81ece3")

ON_NODE = "host --node kube-1"
CONFIG = "/etc/kubernetes"
DATA = "/etc/kubernetes/etcd"
REVERSE = "Reverse the command that stopped it. It begins with `%host --node kube-1`."


def webhook(world: Attempt) -> Any:
    text = world.read("kubectl get validatingwebhookconfiguration owner --ignore-not-found -o json")
    return dig(json.loads(text or "{}"), "webhooks", 0, default={})


# -- Part 24.1 ------------------------------------------------------------------------------------


# %kubectl get pods -o wide -n kube-system
chapter.step(
    "system pods",
    waits=[
        Wait(
            "the control plane to appear",
            "kubectl get pods -n kube-system",
            until="-kube-1 ",
            count=4,
        )
    ],
)


# You delete the scheduler's Pod with kubectl. What happens to the scheduler's container?
step = chapter.step("delete mirror pod")


@step.outcome
def _(world: Attempt) -> str | None:
    containers = re.findall(r"^([0-9a-f]{12}) +Up", world.output, re.MULTILINE)
    if len(containers) == 2 and containers[0] == containers[1]:
        return "it keeps running"
    return None


# You create a Deployment with two replicas. How far does it get?
step = chapter.step(
    "without scheduler",
    waits=[
        Wait("the scheduler to stop", "docker --context kube-1 ps", until="kube-scheduler", count=0)
    ],
)


@step.outcome
def _(world: Attempt) -> str | None:
    if world.output.count("Pending") == 2 and "kube-" not in world.output:
        return "the Pods exist, but stay Pending"
    return None


step = chapter.step(
    "Task 24.1",
    hint=REVERSE,
    mistakes={
        "kubectl (apply|create)": (
            "kubectl creates ordinary Pods, which themselves need a scheduler. Put the file "
            "where the kubelet reads it."
        )
    },
    undo=[f"{ON_NODE} mv {CONFIG}/manifests/kube-scheduler.yaml {CONFIG}"],
    right=[f"%{ON_NODE} cp {CONFIG}/kube-scheduler.yaml {CONFIG}/manifests/"],
    failing=["%kubectl apply -f kube-scheduler.yaml"],
)


@step.check(
    title="the kubelet finds the scheduler's manifest, and the Pods of shop run",
    wait_s=90,
    wrong=[f"%{ON_NODE} cat {CONFIG}/kube-scheduler.yaml"],
)
def scheduler_runs(world: Attempt) -> Iterator[Verdict]:
    has_manifest = world.run(f"{ON_NODE} grep -rl kube-scheduler {CONFIG}/manifests").exit_code == 0
    yield expect(
        has_manifest,
        expected="the manifest in `manifests`",
        found="it is not there",
        final=True,
        hint=REVERSE,
    )
    ready = world.read("kubectl get deployment shop -o jsonpath={.status.readyReplicas}")
    yield expect_equal(f"{ready or 0} ready", "2 ready", look="%kubectl -n kube-system get pods")


# -- Part 24.2 ------------------------------------------------------------------------------------


# Steps 1 and 2 of the restore
chapter.step(
    "restore snapshot",
    waits=[
        Wait(
            "the control plane to stop",
            "docker --context kube-1 ps -a --filter name=_kube-system_",
            until="k8s_",
            count=0,
            timeout_s=120,
        ).after_cell()
    ],
)


# Which of the two ConfigMaps exist after the restore?
step = chapter.step("restored objects")


@step.outcome
def _(world: Attempt) -> str | None:
    listed = set(re.findall(r"^(prices|offers) ", world.output, re.MULTILINE))
    return "only prices" if listed == {"prices"} else None


step = chapter.step(
    "Task 24.2",
    hint="Begin with `%kubectl -n kube-system exec etcd-kube-1 -- {etcdctl}`, as for `monday.db`.",
    mistakes={"restore": "`restore` unpacks an existing snapshot. You need to create one."},
    waits=[
        Wait(
            "etcd's Pod",
            "kubectl -n kube-system exec etcd-kube-1 -- etcdctl version",
            until="version",
        )
    ],
    undo=[f"{ON_NODE} rm -f {DATA}/tuesday.db"],
    right=[
        (
            "%kubectl exec -n kube-system pod/etcd-kube-1 -- etcdctl --cacert={pki}/ca.crt "
            "--cert={pki}/server.crt --key={pki}/server.key snapshot save /var/lib/etcd/tuesday.db"
        )
    ],
    failing=[
        (
            "%kubectl -n kube-system exec etcd-kube-1 -- {etcdctl} snapshot restore "
            "/var/lib/etcd/tuesday.db"
        )
    ],
)


@step.check(
    title="tuesday.db is in /var/lib/etcd",
    wrong=[
        (
            "%kubectl -n kube-system exec etcd-kube-1 -- {etcdctl} snapshot save "
            "/var/lib/etcd/tuesday"
        )
    ],
)
def snapshot_exists(world: Attempt) -> Verdict:
    return expect_in(
        "tuesday.db",
        world.read(f"{ON_NODE} ls {DATA}").split(),
        hint="The last argument of `snapshot save` is the path of the file.",
    )


@step.check(
    title="it is a new snapshot",
    wrong=[
        f"%{ON_NODE} cp {DATA}/monday.db {DATA}/tuesday.db",
        f"%{ON_NODE} cp {DATA}/member/snap/db {DATA}/tuesday.db",
    ],
)
def is_new_snapshot(world: Attempt) -> Iterator[Verdict]:
    hint = "A copy of a file is old, or may be inconsistent. Let etcd write the snapshot."
    size = int(world.read(f"{ON_NODE} stat -c %s {DATA}/tuesday.db"))
    # etcd appends a SHA-256 to a snapshot.
    yield expect(
        size % 512 == 32, expected="a snapshot", found="a file without etcd's checksum", hint=hint
    )
    differs = world.run(f"{ON_NODE} cmp -s {DATA}/monday.db {DATA}/tuesday.db").exit_code != 0
    yield expect(differs, expected="a new snapshot", found="a copy of monday.db", hint=hint)


# -- Part 24.3 ------------------------------------------------------------------------------------


# %kubectl patch validatingwebhookconfiguration owner \
chapter.step(
    "webhook certificate",
    waits=[
        Wait(
            "the API server to call the webhook",
            "kubectl -n guarded run web --image shop:1 --dry-run=server",
            until="denied",
        ).before_line("%kubectl -n guarded run stray --image shop:1 --")
    ],
)


# The webhook now has no Pod. What happens to a new Pod in `guarded` that has the label `owner`?
step = chapter.step(
    "webhook down",
    waits=[
        Wait(
            "the webhook to stop", "kubectl get pods -l app=hook", until="^hook-", count=0
        ).before_line("%kubectl -n guarded run web --image shop:1 --dr")
    ],
)


@step.outcome
def _(world: Attempt) -> str | None:
    return "it is refused" if "failed calling webhook" in world.output else None


step = chapter.step(
    "Task 24.3",
    hint="`failurePolicy` belongs to the entry of `webhooks`, beside `rules`.",
    mistakes={
        "scale.*replicas[ =][1-9]": (
            "That repairs this outage, but the next one would block all Pods again."
        ),
        "Allow|Open|Skip": "The field has two values, Fail and Ignore.",
    },
    undo=[
        "kubectl scale deployment hook --replicas 0",
        (
            'kubectl patch validatingwebhookconfiguration owner -p "webhooks: [{name: '
            "owner.example.com, failurePolicy: Fail, rules: [{apiGroups: [''], apiVersions: "
            '[v1], operations: [CREATE], resources: [pods]}]}]"'
        ),
    ],
    right=[
        (
            '%kubectl patch validatingwebhookconfigurations/owner --type json -p \'[{"op": '
            '"replace", "path": "/webhooks/0/failurePolicy", "value": "Ignore"}]\''
        )
    ],
    failing=[
        (
            '%kubectl patch validatingwebhookconfiguration owner -p "webhooks: [{name: '
            'owner.example.com, failurePolicy: Allow}]"'
        )
    ],
)


@step.check(
    title="owner still has its rule",
    wrong=[
        (
            '%kubectl patch validatingwebhookconfiguration owner -p "webhooks: [{name: '
            'owner.example.com, rules: []}]"'
        )
    ],
)
def keeps_rule(world: Attempt) -> Iterator[Verdict]:
    entry = webhook(world)
    yield expect(
        entry,
        expected="the webhook of `owner`",
        found="none",
        hint="Run the cell that applies the configuration again.",
    )
    yield expect_equal(dig(entry, "rules", 0, "resources"), ["pods"], hint="Keep the rule.")


@step.check(
    title="a failed call is ignored, so a Pod is admitted",
    wait_s=20,
    wrong=["%kubectl scale deployment hook --replicas 1"],
)
def ignores_failure(world: Attempt) -> Iterator[Verdict]:
    yield expect_equal(
        webhook(world)["failurePolicy"],
        "Ignore",
        final=True,
        hint="Set `failurePolicy` beside `rules`, save the file, and apply it.",
    )
    yield expect_output(
        world.run("kubectl -n guarded run web --image shop:1 --dry-run=server --labels owner=shop")
    )
