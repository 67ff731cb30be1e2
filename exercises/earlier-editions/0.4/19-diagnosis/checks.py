"""The checks of exercise 19."""

from labkit.checks import check, expect


def pod_spec(deployment):
    return deployment["spec"]["template"]["spec"]


def command_line(deployment):
    """Return the command and arguments of the first container."""
    container = pod_spec(deployment)["containers"][0]
    return " ".join((*container.get("command", ()), *container.get("args", ())))


def serves(world, name, is_given):
    """Judge whether a Deployment is rolled out, and `is_given` accepts its changes."""
    deployment = world.object("deployments.apps", name)
    expected, status = deployment["spec"]["replicas"], deployment.get("status", {})
    available = status.get("availableReplicas", 0)
    return expect(
        is_given(deployment)
        and available == status.get("updatedReplicas") == status.get("replicas") == expected > 0,
        expected=f"all Pods of {name} are up to date and available",
        found=f"{available} of {expected}"
        if is_given(deployment)
        else "a part that had to stay was changed or removed",
        look=f"%kubectl get pods -l app={name}",
    )


@check(
    title="The Pods of cinema start",
    points=2,
    cell="cinema",
    hint=[
        (
            "Read STATUS in kubectl get pods -l app=cinema, and the events in kubectl describe. "
            "Check the spelling of the image."
        ),
        "Example: %kubectl set image deployment/web server=nginx",
    ],
)
def cinema(world):
    return serves(world, "cinema", lambda deployment: "sleep 1d" in command_line(deployment))


@check(
    title="The container of station stays up",
    points=2,
    cell="station",
    hint=[
        (
            "kubectl logs deployment/station shows why it exits. Its environment comes from a "
            "ConfigMap."
        ),
        (
            'Example: %kubectl patch configmap web -p "data: {MODE: fast}", then %kubectl '
            "rollout restart deployment/web"
        ),
    ],
)
def station(world):
    return serves(
        world, "station", lambda deployment: "= winter || exit 1" in command_line(deployment)
    )


@check(
    title="The Pod of hospital is scheduled",
    points=2,
    cell="hospital",
    hint=[
        (
            "The events in kubectl describe pod -l app=hospital say why no node fits. Compare "
            "its nodeSelector with the node labels."
        ),
        "Example: %kubectl label node kube-1 disk=ssd",
    ],
)
def hospital(world):
    expected = {"power": "emergency"}
    return serves(
        world, "hospital", lambda deployment: pod_spec(deployment).get("nodeSelector") == expected
    )


@check(
    title="The Pods of school are ready",
    points=2,
    cell="school",
    hint=[
        (
            "kubectl describe pod -l app=school shows which port the probe tries, and on which "
            "port the server listens."
        ),
        (
            'Example: %kubectl patch deployment web -p "spec: {template: {spec: {containers: '
            '[{name: server, readinessProbe: {httpGet: {port: 3000}}}]}}}"'
        ),
    ],
)
def school(world):
    def is_given(deployment):
        probe = pod_spec(deployment)["containers"][0].get("readinessProbe", {})
        probes_server = probe.keys() & {"httpGet", "tcpSocket"} or "8000" in str(probe.get("exec"))
        return "httpd -f -p 8000" in command_line(deployment) and probes_server

    return serves(world, "school", is_given)


@check(
    title="The Service library answers",
    points=2,
    cell="library",
    hint=[
        (
            "If describe service library has no endpoints, compare the selector (get service -o "
            "wide) with the labels (get pods --show-labels)."
        ),
        'Example: %kubectl patch service web -p "spec: {selector: {tier: front}}"',
    ],
)
def library(world):
    behind = [
        end["targetRef"]["name"]
        for endpoint_slice in world.objects("endpointslices.discovery.k8s.io")
        if endpoint_slice["metadata"].get("labels", {}).get("kubernetes.io/service-name")
        == "library"
        for end in endpoint_slice.get("endpoints") or ()
        if end.get("conditions", {}).get("ready") and end.get("targetRef")
    ]
    problem = f"endpoints: {', '.join(behind) or 'none'}"
    if behind and all(name.startswith("library-") for name in behind):
        page = world.pod_exec(
            behind[0], ["timeout", "5", "wget", "-qO-", "http://library/hostname"]
        )
        problem = (page.stderr.strip() or "no response") if page.exit_code else ""
    return expect(
        not problem,
        expected="the Service library answers from the Pods of library",
        found=problem or "it answers",
        look="%kubectl describe service library",
    )
