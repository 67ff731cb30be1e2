"""`labkit kube …`: starting, stopping and inspecting the lab's Kubernetes cluster."""

from __future__ import annotations

import contextlib
import os
import shlex
from collections.abc import Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from labkit.base.errors import CommandError
from labkit.base.kubeapi.programs import DIRECTORY_VARIABLE, program_search_path
from labkit.base.output.cell_phase import phase
from labkit.client.selection import Selection
from labkit.commands.browser_links import link_urls
from labkit.commands.grammar.dispatch import dispatch, whole_number
from labkit.commands.grammar.flags import Validators
from labkit.commands.grammar.tree import Call, Command, Tree
from labkit.commands.swarm.nodes import mounts_option

if TYPE_CHECKING:
    from labkit.client import Client, LabClient
    from labkit.commands.surface import Surface


TABLE = Tree(
    program="kube",
    description="A Kubernetes cluster whose pods are real containers",
    commands=(
        Command(
            "start",
            "[OPTIONS]",
            "Create the cluster, or restart a stopped one",
            "kube:start",
            operands=(0, 0),
            flags="""
--binaries string    | Directory of the --upstream programs; otherwise $LABKIT_KUBE_BINARIES or PATH
--control-planes int | Nodes with an API server and a store replica; 3 survive the loss of one
--hollow int         | Number of additional hollow nodes, which run no processes (default 0)
--mount list         | Share a directory of this machine with the nodes: DIRECTORY[:TARGET]
--nodes int          | Minimum number of nodes; one by default
--upstream           | Run the real etcd, API server, controller manager and scheduler
""",
        ),
        Command(
            "stop",
            "",
            "Stop the cluster's pods and keep its objects for the next start",
            "kube:stop",
            operands=(0, 0),
        ),
        Command("status", "", "Show the cluster's nodes and ports", "kube:status", operands=(0, 0)),
        Command(
            "ip",
            "[NODE]",
            "Print the address of a node (by default, the first)",
            "kube:ip",
            operands=(0, 1),
        ),
        Command(
            "service",
            "[OPTIONS] [NAMESPACE/]SERVICE",
            "Print the URL of a Service on this machine",
            "kube:service",
            operands=(1, 1),
            flags="""
-n, --namespace string | Namespace of the Service (default "default")
--url                  | Ignored: the URL is always printed, never opened
""",
        ),
        Command(
            "docker-env",
            "[NODE]",
            "Print shell lines that point docker at a node\n\n"
            "NODE is a name from `kubectl get nodes`; without it, the first.",
            "kube:docker_env",
            operands=(0, 1),
        ),
        Command(
            "load",
            "IMAGE...",
            "Copy images from the lab host to every node",
            "kube:load",
            operands=(1, None),
        ),
        Command(
            "dashboard",
            "",
            "Start the web dashboard and show how to sign in",
            "kube:dashboard",
            operands=(0, 0),
        ),
        Command(
            "gateway",
            "",
            "Enable the Gateway API, with the GatewayClass nginx",
            "kube:gateway",
            operands=(0, 0),
        ),
        Command(
            "delete",
            "",
            "Delete the cluster and everything in it",
            "kube:delete",
            operands=(0, 0),
        ),
    ),
    groups=(),
)
_VALIDATORS: Validators = dict.fromkeys(("control-planes", "hollow", "nodes"), whole_number)


def run(words: Sequence[str], lab: LabClient, surface: Surface, prog: str = "labkit kube") -> int:
    """Run `kube …`. The daemon is contacted only if the command line is valid."""
    from labkit.client.targets.selection import other_cluster

    with contextlib.suppress(CommandError):  # these commands need no valid kubeconfig
        if (
            words
            and not {"-h", "--help"} & set(words)
            and (cluster := other_cluster(lab.selection))
        ):
            surface.err(
                f"note: {prog} acts on the lab's cluster, but kubectl uses {cluster.description}\n"
            )
    tree = replace(TABLE, program=prog)
    return dispatch(tree, words, lab, surface, _VALIDATORS, package=__package__, misuse=2)


def run_in_terminal(argv: Sequence[str], selection: Selection) -> int:
    """Run `labkit kube …`."""
    from labkit.commands.terminal import run_for_lab

    return run_for_lab("kube", lambda lab, surface: run(argv, lab, surface), selection)


def start(call: Call) -> None:
    """Run `kube start`: create or restart the cluster."""
    counts = ("control-planes", "hollow", "nodes")
    body = {name.replace("-", "_"): call.flags[name] for name in counts}
    body |= mounts_option(call.flags["mount"])
    if call.flags["upstream"]:
        body["upstream"] = _binaries_request(call.flags["binaries"])
    elif call.flags["binaries"]:
        raise CommandError("--binaries needs --upstream", hint="labkit kube start --help")
    with phase("Starting the Kubernetes cluster"):
        cluster = call.client.json("POST", "/v1/kube", body)
    _show(cluster, call.surface)
    if not call.surface.is_cell:
        call.surface.out('To use it from this shell:  eval "$(labkit env)"\n')


def _binaries_request(directory: str) -> dict[str, str]:
    """Return where the daemon, whose PATH and working directory differ, looks for the programs."""
    if directory := directory or os.getenv(DIRECTORY_VARIABLE, ""):
        return {"directory": os.path.abspath(os.path.expanduser(directory))}
    return {"search_path": program_search_path()}


def status(call: Call) -> int:
    """Run `kube status`. Return 1 unless the cluster runs and its control plane works."""
    cluster = call.client.json("GET", "/v1/kube", query={"health": "1"})
    _show(cluster, call.surface)
    return 0 if cluster["state"] == "running" and not cluster.get("problems") else 1


def ip(call: Call) -> None:
    """Run `kube ip`: print a node's address, and make this machine reach it if possible."""
    node = _node(call)
    call.surface.out(f"{node['address']}\n")
    route = call.client.json("POST", "/v1/kube/route", {"node": node["name"]})
    if not route.get("is_routed"):
        # Not a hint, which a script would not see: its requests would go to another host.
        problem = route.get("problem") or "the lab has added no route"
        call.surface.err(
            f"warning: {node['address']} reaches {node['name']} only from pods and containers: "
            f"{problem}.\nFrom here, use localhost; `labkit kube service NAME` prints the URL.\n"
        )


def service(call: Call) -> None:
    """Run `kube service`: print a Service's URLs on this machine."""
    namespace, _, name = call.args[0].rpartition("/")
    for url in service_urls(call.client, namespace or call.flags["namespace"], name):
        call.surface.out(f"{url}\n")
        link_urls(call.surface, [url], call.selection.paths)


def docker_env(call: Call) -> None:
    """Run `kube docker-env`: print shell commands that point docker at a node."""
    node = _node(call)
    command = " ".join(["labkit kube docker-env", *call.args])
    call.surface.out(
        f"export DOCKER_HOST={shlex.quote('unix://' + node['docker_socket'])}\n"
        f'# Run this to point your shell at {node["name"]}:\n# eval "$({command})"\n'
    )


def load(call: Call) -> None:
    """Run `kube load`: copy images to every node."""
    for image in call.args:
        nodes = call.client.json("POST", "/v1/kube/load", {"image": image})["nodes"]
        call.surface.out(f"{image} is on {', '.join(nodes)}\n")


def dashboard(call: Call) -> None:
    """Run `kube dashboard`: deploy the dashboard and print its URL."""
    from labkit.commands.lab.dashboard import IMAGE, NAME, start
    from labkit.commands.lab.locked_images import prefer_locked

    _running(call.client)
    prefer_locked(IMAGE, call.selection)
    url = start(call.client)
    call.surface.out(f"{url}\n")
    link_urls(call.surface, [url], call.selection.paths)
    call.surface.out(f"Sign in with a token:  kubectl -n {NAME} create token admin-user\n")


def gateway(call: Call) -> None:
    """Run `kube gateway`: install the Gateway API's definitions and a GatewayClass."""
    from labkit.commands.lab.gateway import GATEWAY_CLASS, enable

    cluster = _running(call.client)
    if foreign := enable(
        cluster["kubeconfig"], is_upstream="upstream" in cluster, selection=call.selection
    ):
        call.surface.out(f"Kept the definitions that were installed: {', '.join(foreign)}\n")
    call.surface.out(f"The Gateway API is enabled. Use gatewayClassName: {GATEWAY_CLASS}\n")


def stop(call: Call) -> None:
    """Run `kube stop`: stop the cluster and keep its objects."""
    call.client.json("POST", "/v1/kube/stop")
    call.surface.out("The cluster is stopped; labkit kube start resumes it.\n")


def delete(call: Call) -> None:
    """Run `kube delete`: delete the cluster."""
    call.client.json("DELETE", "/v1/kube")
    call.surface.out("The cluster was deleted.\n")


def _show(cluster: dict[str, Any], surface: Surface) -> None:
    if cluster["state"] == "absent":
        surface.out("There is no cluster. Create one with: labkit kube start\n")
        return
    if cluster["state"] == "stopped":
        surface.out("The cluster is stopped. Start it with: labkit kube start\n")
        return
    ready = sum(node["ready"] for node in cluster["nodes"])
    if problems := cluster.get("problems"):
        lines = [f"The control plane is not working: {'; '.join(problems)}."]
        lines += ["The nodes, as last recorded:"] if cluster["nodes"] else []
    else:
        nodes = f"{ready} of {len(cluster['nodes'])} nodes ready"
        lines = [f"The cluster runs: {nodes}, {cluster['pods']} pods."]
    for node in cluster["nodes"]:
        state = "ready" if node["ready"] else "not ready"
        lines.append(f"  {node['name']:<12} {node['address']:<15}  {state}, {node['pods']} pods")
    if upstream := cluster.get("upstream"):
        lines.append(f"Control plane: upstream {upstream['version']}, in {upstream['directory']}")
    if stopped := cluster.get("stopped_control_planes"):
        lines.append(f"Control-plane nodes that do not run: {', '.join(stopped)}")
    if problems:
        start = "labkit kube start --upstream" if upstream else "labkit kube start"
        lines.append(f"To start what is missing: {start}. For the cause: labkit logs")
    if cluster["hollow"]:
        lines.append(f"  and {cluster['hollow']} hollow nodes")
    if cluster["entrances"]:
        lines.append("Services reachable from this machine:")
    for published in cluster["entrances"]:
        local_address = f"{published['address']}:{published['local_port']}"
        cluster_address = f"{published['balancer'] or 'every node'}, port {published['port']}"
        lines.append(f"  {published['service']:<28} {local_address:<16}  ({cluster_address})")
    surface.out("\n".join(lines) + "\n")


def service_urls(lab: Client, namespace: str, name: str) -> list[str]:
    """Return the URLs of a Service's load balancer ports, or else of its node ports."""
    ports = [
        port for port in _running(lab)["entrances"] if port["service"] == f"{namespace}/{name}"
    ]
    if not ports:
        raise CommandError(
            f"service {namespace}/{name} has no port outside the cluster",
            hint=f"kubectl -n {namespace} get service {name}: it has to be a NodePort or "
            "LoadBalancer",
        )
    ports.sort(key=lambda port: port["service_port"])  # the numbers of node ports are random
    return [
        f"{_scheme(port)}://{port['address']}:{port['local_port']}"
        for port in ([port for port in ports if port["balancer"]] or ports)
    ]


def _scheme(entrance: dict[str, Any]) -> str:
    if entrance["protocol"] != "tcp":
        return str(entrance["protocol"])
    return "https" if entrance["service_port"] == 443 else "http"


def _running(lab: Client) -> dict[str, Any]:
    cluster: dict[str, Any] = lab.json("GET", "/v1/kube")
    if cluster["state"] != "running":
        raise CommandError("no Kubernetes cluster runs in this lab", hint="labkit kube start")
    return cluster


def _node(call: Call) -> dict[str, Any]:
    """Return the node named on the command line, or the first node."""
    name = "".join(call.args)
    nodes: list[dict[str, Any]] = _running(call.client)["nodes"]
    for node in nodes:
        if name in ("", node["name"]):
            return node
    names = ", ".join(node["name"] for node in nodes[:5])
    raise CommandError(f"there is no node '{name}' in the cluster", hint=f"nodes: {names}")
