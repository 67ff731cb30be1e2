"""The `kubectl expose` command."""

from __future__ import annotations

from labkit.base.errors import CommandError
from labkit.base.types import JsonDict
from labkit.commands.grammar.tree import Command
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.discovery import Kind
from labkit.commands.kubectl.generators import create_object, parse_labels, parse_port, service_body
from labkit.commands.kubectl.manifests import target_objects
from labkit.commands.kubectl.options import CREATE_FLAGS, FILES

COMMANDS = (
    Command(
        "expose",
        "TYPE NAME [--port=PORT]",
        "Create a Service for a workload or pod",
        "cmd.expose:expose",
        flags=CREATE_FLAGS
        + FILES
        + """\
    --port string        | The port that the Service listens on
    --target-port string | The pod port that the Service forwards to
    --name string        | The Service's name; the object's name if not set
    --type string        | Service type: ClusterIP, NodePort, LoadBalancer or ExternalName
    --selector string    | The labels of the pods to serve; the object's own if not set
-l, --labels string      | The Service's labels; the object's own if not set
    --cluster-ip string  | The Service's IP address, or None for a headless Service
    --external-ip string | An external IP address that the Service also accepts
    --load-balancer-ip string | The IP address to ask of the load balancer
    --session-affinity string | ClientIP sends each client to the same pod; or None
    --protocol string    | The port's protocol: TCP, UDP or SCTP
""",
    ),
)


def expose(call: Call) -> int:
    """Run `kubectl expose`."""
    flags = call.flags
    objects = target_objects(call)
    if len(objects) != 1:
        raise CommandError("error: name exactly one object to expose")
    kind, source = objects[0]
    own_selector, declared_ports = _selector_and_ports(kind, source)
    selector = parse_labels(flags["selector"]) or own_selector
    if not selector:
        raise CommandError("error: the object has no labels to select its pods by")
    ports = _service_ports(call, declared_ports)
    settings = {
        "type": flags["type"],
        "clusterIP": flags["cluster-ip"],
        "externalIPs": flags["external-ip"] and [flags["external-ip"]],
        "loadBalancerIP": flags["load-balancer-ip"],
        "sessionAffinity": flags["session-affinity"],
    }
    fields = {field: setting for field, setting in settings.items() if setting}
    value = service_body(flags["name"] or source["metadata"]["name"], selector, ports, **fields)
    labels = parse_labels(flags["labels"]) or source["metadata"].get("labels")
    if labels:
        value["metadata"]["labels"] = labels
    create_object(call, value, manager="kubectl-expose", verb="exposed")
    return 0


def _selector_and_ports(kind: Kind, source: JsonDict) -> tuple[JsonDict, list[JsonDict]]:
    """Return the labels of an object's pods, and the container ports that it declares."""
    spec = source.get("spec", {})
    if kind.plural == "pods":
        selector, containers = source["metadata"].get("labels") or {}, spec["containers"]
    elif kind.plural == "services":
        selector, containers = spec.get("selector") or {}, []
    elif "template" in spec:
        label_selector = spec.get("selector") or {}
        selector = label_selector.get("matchLabels", label_selector)
        containers = spec["template"]["spec"]["containers"]
    else:
        raise CommandError(f"error: cannot expose a {kind.kind}")
    ports = [port for container in containers for port in container.get("ports") or ()]
    ports += [{"containerPort": port["port"], **port} for port in spec.get("ports") or ()]
    return selector, ports


def _service_ports(call: Call, declared_ports: list[JsonDict]) -> list[JsonDict]:
    flags = call.flags
    numbers = [parse_port(text) for text in flags["port"].split(",") if text]
    numbers = numbers or [declared["containerPort"] for declared in declared_ports]
    if not numbers and flags["cluster-ip"] != "None":
        raise CommandError(
            "error: couldn't find port via --port flag or introspection\n"
            "See 'kubectl expose -h' for help and examples"
        )
    ports = []
    for position, number in enumerate(numbers, 1):
        target = flags["target-port"] or str(number)
        port: JsonDict = {
            "port": number,
            "protocol": flags["protocol"] or "TCP",
            "targetPort": int(target) if target.isdigit() else target,
        }
        if len(numbers) > 1:
            port["name"] = f"port-{position}"
        ports.append(port)
    return ports
