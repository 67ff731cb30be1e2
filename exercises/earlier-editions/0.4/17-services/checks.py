"""The checks of exercise 17."""

from labkit.checks import check, expect


def fetch(world, client, url):
    """Return the page that a Pod gets from a URL, or the error."""
    result = world.pod_exec(client, ["timeout", "5", "wget", "-qO-", url])
    return (result.stdout or result.stderr).strip() or "no response"


def behind(world, service):
    """Return the names of a Service's ready endpoints."""
    slices = [
        endpoint_slice
        for endpoint_slice in world.objects("endpointslices.discovery.k8s.io")
        if endpoint_slice["metadata"].get("labels", {}).get("kubernetes.io/service-name") == service
    ]
    return sorted(
        end["targetRef"]["name"]
        for endpoint_slice in slices
        for end in endpoint_slice.get("endpoints") or ()
        if end.get("conditions", {}).get("ready") and end.get("targetRef")
    )


@check(
    title="Level 1: the Service party answers",
    points=4,
    out_of=2,
    cell="level-1",
    hint=[
        (
            "If describe service party has no endpoints, compare the selector (get service -o "
            "wide) with the labels (get pods --show-labels)."
        ),
        (
            "targetPort must be the port on which the container listens. kubectl describe pod "
            "kitchen shows its command."
        ),
        (
            "Example: %kubectl label --overwrite pod web app=shop, and %kubectl patch service "
            'shop -p "spec: {ports: [{port: 80, targetPort: 3000}]}"'
        ),
    ],
)
def party(world):
    backends = behind(world, "party")
    yield expect(
        backends == ["kitchen"],
        expected="kitchen is the endpoint of the Service party",
        found=", ".join(backends) or "no endpoints",
        look="%kubectl describe service party",
    )
    page = fetch(world, "guest", "http://party")
    yield expect(
        page == "Welcome",
        expected="guest gets the page of kitchen from http://party",
        found=page,
        look="%kubectl exec guest -- wget -qO- http://party",
    )


@check(
    title="Level 2: friend is an alias for grandmother",
    points=3,
    out_of=2,
    cell="level-2",
    hint=[
        (
            "A Service of type ExternalName is a DNS alias. The full name of a Service is "
            "SERVICE.NAMESPACE.svc.cluster.local."
        ),
        "Example:\nspec:\n  type: ExternalName\n  externalName: db.prod.svc.cluster.local",
    ],
)
def friend(world):
    service = world.object("services", "friend")
    kind = service["spec"].get("type")
    yield expect(
        kind == "ExternalName",
        expected="a Service of type ExternalName",
        found=f"type {kind}",
        look="%kubectl get service friend",
    )
    page = fetch(world, "postman", "http://friend")
    yield expect(
        page == "Cake",
        expected="postman gets the page of grandmother from http://friend",
        found=page,
        look="%kubectl exec postman -- nslookup -type=cname friend.default.svc.cluster.local",
    )


@check(
    title="Level 3: each Service reaches its own Pod",
    points=3,
    out_of=2,
    cell="level-3",
    hint=[
        (
            "Both Pods have the same label house, so select by the other label. A NodePort "
            "Service opens a port on every node."
        ),
        (
            "Example:\n"
            "spec:\n"
            "  type: NodePort\n"
            "  selector: {app: web}\n"
            "  ports: [{port: 80, targetPort: 8080, nodePort: 30080}]"
        ),
    ],
)
def bells(world):
    specs = {service["metadata"]["name"]: service["spec"] for service in world.objects("services")}
    for name, client, kind, field, number in (
        ("anna", "bert", "ClusterIP", "port", 80),
        ("bert", "anna", "NodePort", "nodePort", 30303),
    ):
        spec, endpoints = specs.get(name, {}), behind(world, name)
        ports = [port["port"] for port in spec.get("ports") or () if port.get(field) == number]
        if not spec:
            problem = "no such Service"
        elif spec.get("type") != kind:
            problem = f"type {spec.get('type')}"
        elif not ports:
            problem = f"no {field} {number}"
        elif endpoints != [name]:
            problem = f"endpoints: {', '.join(endpoints) or 'none'}"
        else:
            page = fetch(world, client, f"http://{name}:{ports[0]}")
            problem = "" if page == name else page
        yield expect(
            not problem,
            expected=f"a {kind} Service with {field} {number} that answers from {name} only",
            found=problem or "it answers",
            look=f"%kubectl describe service {name}",
        )
