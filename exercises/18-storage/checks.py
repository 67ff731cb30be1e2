"""The checks of exercise 18."""

from collections.abc import Iterator
from pathlib import PurePosixPath
from typing import Any

from labkit.checks import (
    ExecResult,
    Missing,
    Verdict,
    World,
    check,
    dig,
    eventually,
    expect,
    expect_equal,
    expect_output,
    expect_pods_of,
    parse_quantity,
    recording,
    runs_as_root,
)
from labkit import incidents as incident


def pod_of(world: World, app: str) -> Any:
    world.object("deployments.apps", app)
    pods = world.ready_pods(app)
    if not pods:
        look = f"%kubectl describe pods -l app={app}"
        raise Missing(f"a ready Pod with the label app={app}", found="none", look=look)
    return pods[0]


def run(world: World, pod: Any, *argv: str) -> ExecResult:
    return world.pod_exec(pod["metadata"]["name"], ["timeout", "10", *argv])


def expect_page(world: World, pod: Any, text: str, *arguments: str) -> Verdict:
    return eventually(lambda: expect_output(run(world, pod, "wget", "-qO-", *arguments), text), 8)


def mount_of(pod: Any, path: str) -> dict[str, Any]:
    """Return the innermost mount that holds a path, with the fields of its volume."""
    volumes = {volume["name"]: volume for volume in pod["spec"].get("volumes", ())}
    mounts = pod["spec"]["containers"][0].get("volumeMounts", ())
    for mount in sorted(mounts, key=lambda mount: len(mount["mountPath"]), reverse=True):
        if PurePosixPath(path).is_relative_to(mount["mountPath"]):
            return {**mount, **volumes[mount["name"]]}
    return {}


def directory_of_orders(world: World, pod: Any) -> str:
    return run(world, pod, "printenv", "DATA_DIR").stdout.strip() or "/data"


def claim_of_orders(world: World, pod: Any) -> Any:
    mount = mount_of(pod, directory_of_orders(world, pod))
    return dig(mount, "persistentVolumeClaim", "claimName")


def has_one_pod_at_a_time(spec: Any, claim: Any) -> bool:
    """Return whether an update starts a Pod only when the old one has gone.

    Even without a surge, a rolling update starts one while the old Pod is still terminating,
    unless the claim keeps it waiting.
    """
    has_no_surge = dig(spec, "strategy", "rollingUpdate", "maxSurge") in (0, "0%")
    is_exclusive = claim["spec"]["accessModes"] == ["ReadWriteOncePod"]
    return spec["strategy"]["type"] == "Recreate" or (has_no_surge and is_exclusive)


def can_write_to_new_disk(world: World, template: Any, pod: Any) -> bool:
    """Return whether a Pod of `template` can store orders on a volume that belongs to root.

    The lab's volumes are open to everyone. So a copy of the Pod gets an emptyDir instead of the
    claim, and a first init container makes that like a new disk.
    """
    if dig(template, "securityContext", "fsGroup") is not None:
        return True  # the kubelet gives the volume to that group
    if not template.get("initContainers"):
        return False
    directory = directory_of_orders(world, pod)
    volume = mount_of(pod, directory)["name"]
    new_disk = {
        "name": "new-disk",
        "image": "shop:1",
        "command": ["sh", "-c", "chown 0:0 /disk && chmod 755 /disk"],
        "securityContext": {"runAsUser": 0, "runAsNonRoot": False},
        "volumeMounts": [{"name": volume, "mountPath": "/disk"}],
    }
    volumes = [other for other in template["volumes"] if other["name"] != volume]
    spec = template | {
        "initContainers": [new_disk, *template["initContainers"]],
        "volumes": [{"name": volume, "emptyDir": {}}, *volumes],
        "terminationGracePeriodSeconds": 0,
        "activeDeadlineSeconds": 120,
    }
    api, pods = world.kube_api(), "/api/v1/namespaces/default/pods"
    body = {"apiVersion": "v1", "kind": "Pod", "metadata": {"generateName": "check-"}, "spec": spec}
    trial = api.request("POST", pods, body=body)[0]

    def stores() -> Verdict:
        result = run(world, trial, "sh", "-c", 'echo book >> "$0/orders.txt"', directory)
        return expect(result.exit_code == 0, expected="an order", found=result.output, final=True)

    try:
        with recording():
            return eventually(stores, 30).passed
    except Missing:  # an init container has failed
        return False
    finally:
        api.request("DELETE", f"{pods}/{trial['metadata']['name']}")


def expect_own_name(world: World, client: Any, name: str, other: str) -> Verdict:
    def answers() -> Verdict:
        result = run(world, client, "wget", "-qO-", f"http://{name}.branches:8080")
        is_own = expect(other not in result.stdout, expected=f"only {name}", found=result.stdout)
        return expect_output(result, name) and is_own

    return eventually(answers, 8)


def expect_writable(world: World, pod: Any) -> Verdict:
    directory = directory_of_orders(world, pod)
    return expect(
        run(world, pod, "test", "-w", directory).exit_code == 0,
        expected=f"{pod['metadata']['name']} can store orders",
        found=f"it cannot write to {directory}",
    )


@check(
    title="Level 1: the loans have moved to a claim",
    level=1,
    points=3,
    out_of=2,
    cell="level-2-loans",
    hint=[
        "The emptyDir is deleted when you apply a new template. What must you do before that?",
        "Part 3 of the chapter has a strategy for the update, and a group for the volume.",
    ],
)
def loans(world: World) -> Iterator[Verdict]:
    pod = pod_of(world, "loans")
    name = claim_of_orders(world, pod)
    if not name:
        raise Missing("the orders are stored in a claim", found="they are not")
    claim = world.object("persistentvolumeclaims", name)
    size = claim["spec"]["resources"]["requests"]["storage"]
    yield expect_page(world, pod, f"book-{100 + world.seed % 900}", "localhost:8080/orders")
    spec = world.object("deployments.apps", "loans")["spec"]
    yield (
        expect(parse_quantity(size) >= parse_quantity("20Mi"), expected="20Mi or more", found=size)
        and expect(
            spec["replicas"] == 1 and has_one_pod_at_a_time(spec, claim),
            expected="one Pod, which has stopped before the next one starts",
            found=f"{spec['replicas']}, with the strategy {spec['strategy']['type']}",
        )
        and expect(not runs_as_root(world, pod), expected="another user than root", found="root")
        and expect(
            can_write_to_new_disk(world, spec["template"]["spec"], pod),
            expected="the program can write to a new disk that belongs to root",
            found="nothing gives its user or its group access",
        )
    )


@check(
    title="Level 2: each branch has its own claim and DNS name",
    level=2,
    points=3,
    out_of=3,
    cell="level-3-branches",
    hint=[
        "A StatefulSet uses an existing claim if that has the name which it would choose itself.",
        "The DNS names come from the headless Service in serviceName. MESSAGE is the answer to /.",
    ],
)
def branches(world: World) -> Iterator[Verdict]:
    branch = world.object("statefulsets.apps", "branch")
    policy = branch["spec"]["podManagementPolicy"]
    first, second = world.pod("branch-0"), world.pod("branch-1")
    yield (
        expect_pods_of(branch, 2, "shop:1")
        and expect_equal(
            [claim_of_orders(world, first), claim_of_orders(world, second)],
            ["shelves-branch-0", "shelves-branch-1"],
            look="%kubectl get pvc",
        )
        and expect_writable(world, first)
    )
    reaches_first = expect_own_name(world, second, "branch-0", "branch-1")
    yield reaches_first and expect_own_name(world, first, "branch-1", "branch-0")
    yield expect(
        policy == "Parallel",
        expected="the replicas start independently",
        found="each waits for the one before it",
        look="%kubectl explain statefulset.spec",
    )


@check(
    title="Level 3: the shop is repaired",
    level=3,
    points=2.5,
    cell="incident-repair",
    hint=incident.hints("storage"),
    wait_s=3,
)
def incident_repair(world: World) -> Verdict:
    return incident.judge_repair(world, "storage")


@check(
    title="Level 3: you found the evidence",
    level=3,
    points=1.5,
    cell="incident-evidence",
    hint=incident.hints("storage", for_evidence=True),
)
def incident_evidence(world: World) -> Verdict:
    return incident.judge_evidence(world, "storage")
