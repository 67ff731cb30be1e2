"""The `kubectl cluster-info` command."""

from __future__ import annotations

from collections.abc import Iterator

from labkit.base.errors import CommandError
from labkit.client.kube_api import KubeError
from labkit.commands.grammar.tree import Command
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.printers.formats import format_object

COMMANDS = (
    Command(
        "cluster-info",
        "",
        "Show the addresses of the control plane and its services",
        "cmd.cluster_info:cluster_info",
        operands=(0, 0),
    ),
    Command(
        "cluster-info dump",
        "[--output-directory=DIRECTORY]",
        "Print the nodes, workloads, events and logs of the cluster",
        "cmd.cluster_info:dump",
        flags="""\
-A, --all-namespaces          | Dump all namespaces
    --namespaces strings      | The namespaces to dump; kube-system and the current one if not set
    --output-directory string | Write files into this directory instead of printing
-o, --output string           | Output format: json or yaml (default "json")
""",
    ),
)

_DUMPED = {
    "events": "events",
    "replication-controllers": "replicationcontrollers",
    "services": "services",
    "daemonsets": "daemonsets",
    "deployments": "deployments",
    "replicasets": "replicasets",
    "pods": "pods",
}
"""The resource in each file of a namespace's dump."""


def cluster_info(call: Call) -> int:
    """Run `kubectl cluster-info`."""
    server = call.client.context.server
    call.out(f"Kubernetes control plane is running at {server}")
    path = "/api/v1/namespaces/kube-system/services"
    services = call.client.get(path, labelSelector="kubernetes.io/cluster-service=true")
    for service in services["items"]:
        metadata, port = service["metadata"], (service["spec"].get("ports") or [{}])[0]
        name = metadata["name"] + (f":{port['name']}" if port.get("name") else "")
        if port.get("name") == "https" or port.get("port") == 443:
            name = f"https:{name}" if ":" in name else f"https:{name}:"
        title = metadata["labels"].get("kubernetes.io/name") or metadata["name"]
        call.out(f"{title} is running at {server}{path}/{name}/proxy")
    call.out("\nTo further debug and diagnose cluster problems, use 'kubectl cluster-info dump'.")
    return 0


def dump(call: Call) -> int:
    """Run `kubectl cluster-info dump`."""
    if call.flags["output"] not in ("json", "yaml"):
        raise CommandError("error: --output must be json or yaml")
    directory = call.flags["output-directory"]
    for name, text in _dump_files(call):
        if directory in ("", "-"):
            call.out(text.removesuffix("\n"))
            continue
        path = call.cwd / directory / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text, encoding="utf-8")
    if directory not in ("", "-"):
        call.out(f"Cluster info dumped to {directory}")
    return 0


def _dump_files(call: Call) -> Iterator[tuple[str, str]]:
    """Yield the relative path and the text of each file of a dump."""
    output, get = call.flags["output"], call.client.get
    namespaces = call.flags["namespaces"] or ["kube-system", call.namespace]
    if call.flags["all-namespaces"]:
        namespaces = [item["metadata"]["name"] for item in get("/api/v1/namespaces")["items"]]
    yield f"nodes.{output}", format_object(output, get("/api/v1/nodes"), [])
    for namespace in dict.fromkeys(namespaces):
        for file, resource in _DUMPED.items():
            # `Kind.path` refuses a name that would also leave the output directory.
            listed = get(call.kinds.find(resource).path(namespace))
            yield f"{namespace or '.'}/{file}.{output}", format_object(output, listed, [])
        kind = call.kinds.find("pods")
        for pod in get(kind.path(namespace))["items"]:
            name, text = pod["metadata"]["name"], ""
            path = kind.path(namespace, name, "log")
            for container in pod["spec"]["containers"]:
                subject = f"logs for container {container['name']} of pod {namespace}/{name}"
                text += f"==== START {subject} ====\n"
                try:
                    with call.client.stream(path, {"container": container["name"]}) as response:
                        text += b"".join(response.chunks()).decode(errors="replace")
                except KubeError as error:
                    text += f"Request log error: {error.said}\n"
                text += f"==== END {subject} ====\n"
            yield f"{namespace or '.'}/{name or '.'}/logs.txt", text
