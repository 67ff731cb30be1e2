"""Pod Security admission. test_differential.py compares each check with kube-apiserver."""

from tests.unit.cluster.kube.control_plane import CONTAINERS, template

LABEL = "metadata: {labels: {pod-security.kubernetes.io/%s: %s}}"
HOST_PID = 'PodSecurity "baseline:latest": host namespaces (hostPID=true)'


async def test_enforce_refuses_pods_and_warns_about_their_workloads(plane):
    await plane.patch("namespaces/default", LABEL % ("enforce", "baseline"))
    assert await plane.create("pods/default/a", f"spec: {{hostPID: true, {CONTAINERS}}}") == [
        f'pods "a" is forbidden: violates {HOST_PID}'
    ]
    spec = f"spec: {{selector: {{matchLabels: {{app: a}}}}, {template('hostPID: true')}}}"
    assert await plane.create("replicasets.apps/default/a", spec) == [f"would violate {HOST_PID}"]
    assert not plane.pods()
    (failure,) = plane.view.value("replicasets.apps/default/a")["status"]["conditions"]
    assert failure["message"].endswith(HOST_PID)


async def test_a_stricter_level_names_existing_pods_and_lets_them_be_relabelled(plane):
    for name in "ab":
        await plane.create(f"pods/default/{name}", f"spec: {{hostPID: true, {CONTAINERS}}}")
    assert await plane.patch("namespaces/default", LABEL % ("enforce", "baseline")) == [
        (
            'existing pods in namespace "default" violate the new PodSecurity enforce level '
            '"baseline:latest"'
        ),
        "a (and 1 other pod): host namespaces",
    ]
    assert await plane.patch("pods/default/a", "metadata: {labels: {a: b}}") == []
    debugger = "spec: {ephemeralContainers: [{name: d, image: busybox}]}"
    assert "violates" in (await plane.patch("pods/default/a", debugger, "ephemeralcontainers"))[0]


async def test_warn_admits_the_pod_and_a_misspelt_level_is_refused(plane):
    (refusal,) = await plane.patch("namespaces/default", LABEL % ("warn", "strict"))
    assert refusal.endswith('"strict": must be one of privileged, baseline, restricted')
    await plane.patch("namespaces/default", LABEL % ("warn", "baseline"))
    answer = await plane.create("pods/default/a", f"spec: {{hostPID: true, {CONTAINERS}}}")
    assert (answer, plane.pods()) == ([f"would violate {HOST_PID}"], ["pods/default/a"])
