"""The `kubectl create ingress` command."""

from __future__ import annotations

import re

from labkit.base.errors import CommandError
from labkit.base.types import JsonDict
from labkit.commands.grammar.tree import Command
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.generators import create_object
from labkit.commands.kubectl.options import AT_LEAST_ONE, CREATE_FLAGS

COMMANDS = (
    Command(
        "create ingress",
        "NAME --rule=HOST/PATH=SERVICE:PORT[,tls[=SECRET]]",
        "Create an Ingress, which routes HTTP to Services",
        "cmd.create_ingress:create_ingress",
        spellings=("create ing",),
        operands=AT_LEAST_ONE,
        flags=CREATE_FLAGS
        + """\
    --rule list              | A routing rule, as HOST/PATH=SERVICE:PORT[,tls[=SECRET]]
    --class string           | The name of the IngressClass to use
    --default-backend string | The SERVICE:PORT for requests that match no rule
    --annotation list        | Add an annotation to the Ingress, as KEY=VALUE
""",
    ),
)

_RULE = re.compile(
    r"(?P<host>[^/=]*)(?P<path>/[^=]*)=(?P<service>[^:,]+):(?P<port>[^,]+)(?P<tls>,.*)?\Z"
)


def _backend(reference: str) -> JsonDict:
    name, colon, port = reference.partition(":")
    if not colon or not name or not port:
        raise CommandError(f"error: service and port must be given as name:port, not {reference}")
    number = {"number": int(port)} if port.isdigit() else {"name": port}
    return {"service": {"name": name, "port": number}}


def create_ingress(call: Call) -> int:
    """Run `kubectl create ingress`."""
    flags = call.flags
    spec: JsonDict = {"ingressClassName": flags["class"]} if flags["class"] else {}
    if flags["default-backend"]:
        spec["defaultBackend"] = _backend(flags["default-backend"])
    rules: dict[str, list[JsonDict]] = {}
    tls_hosts: dict[str, list[str]] = {}
    for rule in flags["rule"]:
        match = _RULE.match(rule)
        if match is None:
            raise CommandError(
                f"error: rule {rule} is invalid and should be in format "
                "host/path=svcname:svcport[,tls[=secret]]"
            )
        path = match["path"]
        kind = "Prefix" if path.endswith("*") else "Exact"
        backend = _backend(f"{match['service']}:{match['port']}")
        route = {"backend": backend, "path": path.removesuffix("*") or "/", "pathType": kind}
        rules.setdefault(match["host"], []).append(route)
        if match["tls"]:
            tls_hosts.setdefault(match["tls"].partition("=")[2], []).append(match["host"])
    if not rules and "defaultBackend" not in spec:
        raise CommandError("error: not enough information provided: every ingress has to either "
                           "specify a default-backend (which catches all traffic) or a list of "
                           "rules (which catch specific paths)")  # fmt: skip
    if rules:
        spec["rules"] = [
            {**({"host": host} if host else {}), "http": {"paths": paths}}
            for host, paths in rules.items()
        ]
    if tls_hosts:
        spec["tls"] = [
            {**({"hosts": hosts} if any(hosts) else {}),
             **({"secretName": secret} if secret else {})}
            for secret, hosts in tls_hosts.items()
        ]  # fmt: skip
    metadata: JsonDict = {"name": call.args[0]}
    if flags["annotation"]:
        metadata["annotations"] = dict(
            pair.split("=", 1) for pair in flags["annotation"] if "=" in pair
        )
    value = {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "Ingress",
        "metadata": metadata,
        "spec": spec,
        "status": {"loadBalancer": {}},
    }
    create_object(call, value, "error: failed to create ingress")
    return 0
