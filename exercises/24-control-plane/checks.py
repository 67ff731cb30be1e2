"""The checks of exercise 24."""

from collections.abc import Iterator

from labkit.checks import Verdict, World, check, dig, expect
from labkit import incidents as incident


@check(
    title="Level 1: the original ledger is back",
    level=1,
    points=5,
    out_of=2,
    stop=True,
    cell="level-3-restore",
    hint=[
        "A restore takes every object back. Which ConfigMap is younger than the snapshot?",
        "`kubectl get -o yaml` prints an object in a form that `kubectl create -f` reads.",
        "Unpack the snapshot while etcd still runs: the program is in its Pod.",
    ],
)
def ledger(world: World) -> Iterator[Verdict]:
    uid = dig(world.object("namespaces", "default", ""), "metadata", "annotations", "ledger")
    restored = world.object("configmaps", "ledger")
    is_original = restored["metadata"]["uid"] == uid
    data = [restored.get("data"), world.object("configmaps", "audit").get("data")]
    yield expect(
        is_original and data == [{"balance": "1200"}, {"ledger": uid}],
        expected="ledger is the object from the snapshot, and audit is unchanged",
        found="the data of one of them has changed" if is_original else "ledger is a new object",
        look="%kubectl get configmap ledger audit -o yaml",
    )
    orders = dig(world.object("configmaps", "orders"), "data")
    yield expect(
        orders == {"count": str(40 + world.seed % 900)},
        expected="orders has the data that it had before the restore",
        found=orders,
        look="%kubectl get configmap orders -o yaml",
    )


@check(
    title="Level 2: new Pods start again",
    level=2,
    points=3,
    cell="incident-repair",
    hint=incident.hints("control-plane"),
    wait_s=30,
)
def incident_repair(world: World) -> Verdict:
    return incident.judge_repair(world, "control-plane")


@check(
    title="Level 2: you found the evidence",
    level=2,
    points=2,
    cell="incident-evidence",
    hint=incident.hints("control-plane", for_evidence=True),
)
def incident_evidence(world: World) -> Verdict:
    return incident.judge_evidence(world, "control-plane")
