"""The checks of exercise 21."""

from collections.abc import Iterable, Iterator
from pathlib import PurePosixPath
from typing import Any

from labkit.checks import (
    Missing,
    Permission,
    Verdict,
    World,
    check,
    dry_run,
    expect,
    expect_output,
    permissions_of,
)
from labkit import incidents as incident

ENFORCE = "pod-security.kubernetes.io/enforce"
WGET = ("timeout", "10", "wget", "-qO-")


def describe(permissions: Iterable[Permission]) -> list[str]:
    return sorted(map(str, permissions))


@check(
    title="Level 1: reporter has only the permissions that it needs",
    level=1,
    points=3,
    out_of=3,
    cell="level-1-roles",
    hint=[
        "A Role and its binding belong in the namespace where the permission applies.",
        "Deployments are not in the core API group. A rule can name single objects.",
    ],
)
def rbac(world: World) -> Iterator[Verdict]:
    settings = f"settings-{1 + world.seed % 99}"
    needed = {
        Permission("default", "apps", "deployments", "list"),
        Permission("reports", "", "configmaps", "get", settings),
    }
    look = "%kubectl -n reports auth can-i --list --as system:serviceaccount:reports:"
    pods = world.ready_pods("reporter", "reports")
    accounts = {pod["spec"].get("serviceAccountName") for pod in pods}
    granted = permissions_of(world, "reporter", "reports")
    missing = [need for need in needed if not any(have.covers(need) for have in granted)]
    yield expect(
        accounts == {"reporter"} and not missing,
        expected=f"the Pod runs as reporter, which may list Deployments and get {settings}",
        found=f"it may not {describe(missing)[0]}" if missing else "no ready Pod uses reporter",
        look=f"{look}reporter",
    )
    yield expect(
        granted and granted <= needed,
        expected="reporter may do nothing else",
        found=describe(granted - needed)[:3] or "it has no permissions yet",
        look=f"{look}reporter",
    )
    remaining = permissions_of(world, "default", "reports")
    yield expect(
        pods and not remaining,
        expected="the application runs, and no binding names the ServiceAccount default",
        found=describe(remaining)[:3] or "no ready Pod",
        look=f"{look}default",
    )


def serves_fetched_file(pod: Any) -> bool:
    """Return whether the server's answer is a file in a volume that an init container mounts."""
    spec, fetched = pod["spec"], set()
    for container in spec.get("initContainers", ()):
        fetched |= {mount["name"] for mount in container.get("volumeMounts", ())}
    server = spec["containers"][0]
    variables = {variable["name"]: variable.get("value", "") for variable in server.get("env", ())}
    file = PurePosixPath("/app", variables.get("MESSAGE_FILE", ""))
    mounts = [mount for mount in server.get("volumeMounts", ()) if mount["name"] in fetched]
    return any(file.is_relative_to(mount["mountPath"]) for mount in mounts)


@check(
    title="Level 2: teller runs in the restricted namespace",
    level=2,
    points=3,
    cell="level-3-teller",
    hint=[
        "The events in `%kubectl -n bank describe replicasets` list every violation.",
        "The standard applies to every container of the Pod. Which user does each image have?",
    ],
)
def admission(world: World) -> Verdict:
    world.require_user_ids()
    labels = world.object("namespaces", "bank", "")["metadata"].get("labels", {})
    enforced = {key: value for key, value in labels.items() if key.startswith(ENFORCE)}
    if enforced != {ENFORCE: "restricted"}:
        raise Missing("bank enforces restricted, as before", found=str(enforced or "nothing"))
    pods = world.ready_pods("teller", "bank")
    if not pods:
        look = "%kubectl -n bank describe replicasets"
        raise Missing("a ready Pod of teller", found="none", look=look)
    # Admission judges only new Pods, so this one may be from a time without the label.
    copy = {"apiVersion": "v1", "kind": "Pod", "spec": pods[0]["spec"]}
    if refusal := dry_run(world, "/api/v1/namespaces/bank/pods", copy)[1]:
        raise Missing("a Pod that meets the standard", found=refusal)
    if not serves_fetched_file(pods[0]):
        raise Missing("the server answers with the file that fetch writes", found="it does not")
    page = world.pod_exec(pods[0]["metadata"]["name"], [*WGET, "localhost:8080"], "bank")
    return expect_output(page, "2 percent")


@check(
    title="Level 3: the shop is repaired",
    level=3,
    points=2.5,
    cell="incident-repair",
    hint=incident.hints("access"),
    wait_s=3,
)
def incident_repair(world: World) -> Verdict:
    return incident.judge_repair(world, "access")


@check(
    title="Level 3: you found the evidence",
    level=3,
    points=1.5,
    cell="incident-evidence",
    hint=incident.hints("access", for_evidence=True),
)
def incident_evidence(world: World) -> Verdict:
    return incident.judge_evidence(world, "access")
