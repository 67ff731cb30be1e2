"""What the advice on connections exported while it read a client's wording."""

from __future__ import annotations

import re

from labkit.commands.advice.evidence import EngineEvidence
from labkit.diagnosis.collect import Facts

LOOPBACK = re.compile(r"localhost|127\.0\.0\.1")
REFUSED = re.compile(r"(?im)^.*(?:connection refused|ECONNREFUSED|Failed to connect to).*")
POD_LOCALHOST = (
    "localhost is this Pod itself, and nothing listens on that port there; other Pods are reached "
    "by their Service’s name"
)
_UNRESOLVED = re.compile(
    r"(?:bad address '|ould not resolve host: |can't find |translate host name \"|in upstream \""
    r"|ENOTFOUND |EAI_AGAIN |Failed to resolve '|resolve host address .)([\w.-]+)"
    r"|([\w.-]+)(?::\d+)?[.:] (?:Name or service not|Temporary failure in name|Name does not res)"
)


def unresolved_name(output: str) -> str:
    """Return the host name that a program could not resolve, or ""."""
    match = _UNRESOLVED.search(output)
    return "".join(match.groups("")) if match else ""


def listeners(self: EngineEvidence, container: str) -> dict[int, bool] | None:
    """Return a container's open TCP ports and whether others reach each, or None if unknown."""
    if not self.client.lab_node:
        return None
    with Facts(self.client) as facts:
        sockets = facts.observe(self.client.lab_node, self.inspect(container)["Id"])
    if sockets is None:
        return None
    ports: dict[int, bool] = {}
    for protocol, address, port, _ in sockets.listeners:
        if protocol == "tcp":
            is_loopback = address.startswith("127.") or address == "::1"
            ports[port] = ports.get(port, False) or not is_loopback
    return ports
