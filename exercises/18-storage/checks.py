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
    leaks_in_namespace,
    parse_quantity,
)

TOKEN_FILE = "/etc/supplier/token"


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


def expect_source(pod: Any, path: str, kind: str, name: str) -> Verdict:
    """Judge whether a file comes from a ConfigMap or Secret, directly or in a projected volume."""
    mount = mount_of(pod, path)
    sources = dig(mount, "projected", "sources", default=[mount])
    names = [dig(source, kind, "name") or dig(source, kind, "secretName") for source in sources]
    return expect(
        name in names,
        expected=f"{path or 'a file'} from the {kind} {name}",
        found=mount or "no such mount",
    )


def claim_of_orders(world: World, pod: Any) -> Any:
    directory = run(world, pod, "printenv", "DATA_DIR").stdout.strip() or "/data"
    return dig(mount_of(pod, directory), "persistentVolumeClaim", "claimName")


@check(
    title="Level 1: desk gets its page and its notice from the ConfigMap",
    points=2,
    out_of=2,
    cell="level-1-desk",
    hint=[
        "A volume hides the whole directory at its mountPath, unless the mount picks one file.",
        "Variables and single-file mounts are never updated. A volume can be mounted twice.",
    ],
)
def settings(world: World) -> Iterator[Verdict]:
    pod = pod_of(world, "desk")
    yield expect_source(pod, "/app/index.html", "configMap", "desk") and expect_page(
        world, pod, "Welcome to the library", "--header", "Accept: text/html", "localhost:8080"
    )
    notice = dig(world.object("configmaps", "desk"), "data", "notice", default="").strip()
    if not notice:
        raise Missing("the key notice in the ConfigMap desk", found="it is missing or empty")
    path = run(world, pod, "printenv", "MESSAGE_FILE").stdout.strip()
    if mount_of(pod, path).get("subPath"):
        raise Missing("a notice that follows the ConfigMap", found="a mount that is never updated")
    is_mounted = expect_source(pod, path, "configMap", "desk")
    yield is_mounted and expect_page(world, pod, notice, "localhost:8080")


@check(
    title="Level 1: desk gets one key of the Secret, and only as a file",
    points=2,
    out_of=2,
    stop=True,
    cell="level-1-desk",
    hint=[
        "By default, a Secret's volume has one file for each key, with the key's name.",
        "Read `%kubectl explain pod.spec.volumes.secret.items`.",
    ],
)
def secret(world: World) -> Iterator[Verdict]:
    pod, token = pod_of(world, "desk"), f"supplier-token-{1000 + world.seed % 9000}"
    keys = set(dig(world.object("secrets", "accounts"), "data", default={}))
    yield (
        expect_equal(keys, {"bank", "supplier"}, hint="Do not change the Secret.")
        and expect_source(pod, TOKEN_FILE, "secret", "accounts")
        and expect_output(run(world, pod, "cat", TOKEN_FILE), token)
    )
    leaks = leaks_in_namespace(world, token)
    variables = run(world, pod, "printenv").stdout
    if token in variables or "for-the-treasurer" in variables:
        leaks.append("a variable has a value of the Secret")
    paths = [mount["mountPath"] for mount in pod["spec"]["containers"][0]["volumeMounts"]]
    if run(world, pod, "grep", "-rls", "for-the-treasurer", *paths).stdout:
        leaks.append("a file has the key bank")
    yield expect(not leaks, expected="nothing else from the Secret", found="; ".join(leaks))


@check(
    title="Level 2: the loans have moved to a claim",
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
    size = world.object("persistentvolumeclaims", name)["spec"]["resources"]["requests"]["storage"]
    yield expect_page(world, pod, f"book-{100 + world.seed % 900}", "localhost:8080/orders")
    spec = world.object("deployments.apps", "loans")["spec"]
    yield (
        expect(parse_quantity(size) >= parse_quantity("20Mi"), expected="20Mi or more", found=size)
        and expect(
            spec["replicas"] == 1 and spec["strategy"]["type"] == "Recreate",
            expected="one Pod, which has stopped before the next one starts",
            found=f"{spec['replicas']}, with the strategy {spec['strategy']['type']}",
        )
        and expect(
            dig(pod, "spec", "securityContext", "fsGroup") is not None,
            expected="a group of the Pod may write to a new disk",
            found="the Pod names no group for its volumes",
        )
    )


@check(
    title="Level 3: each branch has its own claim and DNS name",
    points=3,
    out_of=3,
    cell="level-3-branches",
    hint=[
        "A StatefulSet uses an existing claim if that has the name which it would choose itself.",
        "The DNS names come from the headless Service in serviceName. MESSAGE is the answer to /.",
    ],
)
def branches(world: World) -> Iterator[Verdict]:
    policy = world.object("statefulsets.apps", "branch")["spec"]["podManagementPolicy"]
    first, second = world.pod("branch-0"), world.pod("branch-1")
    yield expect_equal(
        [claim_of_orders(world, first), claim_of_orders(world, second)],
        ["shelves-branch-0", "shelves-branch-1"],
        look="%kubectl get pvc",
    )
    reaches_first = expect_page(world, second, "branch-0", "http://branch-0.branches:8080")
    yield reaches_first and expect_page(world, first, "branch-1", "http://branch-1.branches:8080")
    yield expect(
        policy == "Parallel",
        expected="the replicas start independently",
        found="each waits for the one before it",
        look="%kubectl explain statefulset.spec",
    )
