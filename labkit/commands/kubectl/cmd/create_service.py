"""The `kubectl create service` commands."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from labkit.base.errors import CommandError
from labkit.base.types import JsonDict
from labkit.commands.grammar.tree import Command
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.generators import create_object, required_flag, service_body
from labkit.commands.kubectl.options import AT_LEAST_ONE, CREATE_FLAGS

_PORTS = "    --tcp strings | A TCP port of the Service, as PORT or PORT:TARGETPORT\n"

COMMANDS = (
    Command(
        "create service clusterip",
        "NAME --tcp=PORT:TARGETPORT",
        "Create a Service reachable inside the cluster",
        "cmd.create_service:create_cluster_ip",
        spellings=("create svc clusterip",),
        operands=AT_LEAST_ONE,
        flags=CREATE_FLAGS
        + _PORTS
        + """\
    --clusterip string | The Service's IP address, or None for a headless Service
""",
    ),
    Command(
        "create service nodeport",
        "NAME --tcp=PORT:TARGETPORT",
        "Create a Service on a port of every node",
        "cmd.create_service:create_node_port",
        spellings=("create svc nodeport",),
        operands=AT_LEAST_ONE,
        flags=CREATE_FLAGS + _PORTS + "    --node-port int | The port to open on every node\n",
    ),
    Command(
        "create service loadbalancer",
        "NAME --tcp=PORT:TARGETPORT",
        "Create a Service with an external IP address",
        "cmd.create_service:create_load_balancer",
        spellings=("create svc loadbalancer",),
        operands=AT_LEAST_ONE,
        flags=CREATE_FLAGS + _PORTS,
    ),
    Command(
        "create service externalname",
        "NAME --external-name=HOST",
        "Create a Service that is a DNS alias",
        "cmd.create_service:create_external_name",
        spellings=("create svc externalname",),
        operands=AT_LEAST_ONE,
        flags=CREATE_FLAGS
        + _PORTS
        + "    --external-name string | The DNS name that the Service resolves to\n",
    ),
)


def _ports(call: Call) -> list[JsonDict]:
    ports: list[JsonDict] = []
    for mapping in call.flags["tcp"]:
        port, _, target = mapping.partition(":")
        if not port.isdigit():
            raise CommandError(f"error: invalid port: {mapping}")
        target = target or port
        port_target: Any = int(target) if target.isdigit() else target
        name = mapping.replace(":", "-")
        ports.append(
            {"name": name, "port": int(port), "protocol": "TCP", "targetPort": port_target}
        )
    return ports


def _create_service_handler(kind: str) -> Callable[[Call], int]:
    def make(call: Call) -> int:
        name, ports = call.args[0], _ports(call)
        fields: JsonDict = {"type": kind}
        if address := call.flags.get("clusterip"):
            fields["clusterIP"] = address
        if not ports and kind != "ExternalName" and fields.get("clusterIP") != "None":
            raise CommandError("error: at least one tcp port specifier must be provided")
        if kind == "ExternalName":
            fields["externalName"] = required_flag(call, "external-name")
        if number := call.flags.get("node-port"):
            ports[0]["nodePort"] = number
        labels = {"app": name}
        value = service_body(name, labels, ports, **fields)
        value["metadata"]["labels"] = labels
        create_object(call, value, f"error: failed to create {kind} service")
        return 0

    return make


create_cluster_ip = _create_service_handler("ClusterIP")
create_node_port = _create_service_handler("NodePort")
create_load_balancer = _create_service_handler("LoadBalancer")
create_external_name = _create_service_handler("ExternalName")
