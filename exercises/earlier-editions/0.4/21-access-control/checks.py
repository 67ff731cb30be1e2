"""The checks of exercise 21."""

from labkit.checks import Permission, check, expect, permissions_of

NEEDED = {
    Permission("reports", "", "pods", "list"),
    Permission("reports", "", "configmaps", "get", "settings"),
}


def describe(permissions):
    return sorted(map(str, permissions))


@check(
    title="Level 1: reporter has only the permissions that it needs",
    points=3,
    out_of=3,
    cell="level-1",
    hint=[
        (
            "You need a ServiceAccount, a Role and a RoleBinding, and the Deployment must name the "
            "ServiceAccount. A rule with resourceNames applies to those objects only."
        ),
        (
            "Example: %kubectl create role one --verb get --resource secrets --resource-name key, "
            "%kubectl create rolebinding one --role one --serviceaccount default:app, and "
            "%kubectl set serviceaccount deployment shop app"
        ),
    ],
)
def rbac(world):
    look = "%kubectl -n reports auth can-i --list --as system:serviceaccount:reports:"
    pods = world.ready_pods("reporter", "reports")
    accounts = {pod["spec"].get("serviceAccountName") for pod in pods}
    granted = permissions_of(world, "reporter", "reports")
    missing = [need for need in NEEDED if not any(have.covers(need) for have in granted)]
    yield expect(
        accounts == {"reporter"} and not missing,
        expected="the Pod runs as reporter, which may list Pods and get the ConfigMap settings",
        found=f"it may not {describe(missing)[0]}" if missing else "no ready Pod uses reporter",
        look=f"{look}reporter",
    )
    yield expect(
        granted and granted <= NEEDED,
        expected="reporter may do nothing else",
        found=describe(granted - NEEDED)[:3] or "it has no permissions yet",
        look=f"{look}reporter",
    )
    remaining = permissions_of(world, "default", "reports")
    yield expect(
        pods and not remaining,
        expected="the application runs, and no binding names the ServiceAccount default",
        found=describe(remaining)[:3] or "no ready Pod",
        look=f"{look}default",
    )


@check(
    title="Level 2: kiosk is confined and serves its page",
    points=4,
    out_of=4,
    cell="level-2",
    hint=[
        (
            "The Pod hardened in part 3 has all these settings. If the new Pod crashes, read its "
            "log: the program needs one writable directory."
        ),
        (
            "Example, in a container: securityContext: {runAsUser: 1000, readOnlyRootFilesystem: "
            "true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}. Mount an "
            "emptyDir at /tmp, and set automountServiceAccountToken: false in the Pod's spec."
        ),
    ],
)
def confinement(world):
    world.require_user_ids()
    names = [pod["metadata"]["name"] for pod in world.ready_pods("kiosk", "default")]
    tests = {
        "it serves its page as a non-root user": (
            "! grep -q '^Uid:.0' /proc/1/status && wget -qO- 127.0.0.1:8080 | grep -q open"
        ),
        "it has no capabilities and cannot gain privileges": (
            "grep -q '^CapBnd:.0*$' /proc/1/status && grep -q '^NoNewPrivs:.1' /proc/1/status"
        ),
        "its root filesystem is read-only": "grep -q '^[^ ]* / [^ ]* ro' /proc/mounts",
        "it has no token": "test ! -e /var/run/secrets/kubernetes.io/serviceaccount/token",
    }
    for expected, script in tests.items():
        failed = [name for name in names if world.pod_exec(name, ["sh", "-c", script]).exit_code]
        yield expect(
            names and not failed,
            expected=expected,
            found=f"not so in {failed[0]}" if failed else "kiosk has no ready Pod",
            look="%kubectl describe pods -l app=kiosk",
        )


def is_restricted(pod):
    """Return whether a Pod has the settings that the restricted standard found missing."""
    spec = pod["spec"]
    contexts = [
        (spec.get("securityContext") or {}) | (container.get("securityContext") or {})
        for container in spec["containers"]
    ]
    return not spec.get("hostPID") and all(
        context.get("runAsNonRoot")
        and context.get("allowPrivilegeEscalation") is False
        and "ALL" in context.get("capabilities", {}).get("drop", ())
        and context.get("seccompProfile", {}).get("type") in ("RuntimeDefault", "Localhost")
        for context in contexts
    )


@check(
    title="Level 3: teller runs in the restricted namespace",
    points=3,
    cell="level-3",
    hint=[
        "The events in kubectl -n bank describe replicasets list every violation.",
        (
            "Remove hostPID. Set runAsNonRoot, runAsUser and seccompProfile: {type: "
            "RuntimeDefault} for the Pod, and allowPrivilegeEscalation and capabilities for the "
            "container."
        ),
    ],
)
def admission(world):
    world.require_user_ids()
    labels = world.object("namespaces", "bank", "")["metadata"].get("labels", {})
    level = labels.get("pod-security.kubernetes.io/enforce", "nothing")
    pods = [pod for pod in world.ready_pods("teller", "bank") if is_restricted(pod)]
    return expect(
        level == "restricted" and pods,
        expected="bank enforces restricted, and a ready Pod of teller meets that standard",
        found=f"bank enforces {level}, and has {len(pods)} such Pods",
        look="%kubectl -n bank describe replicasets",
    )
