"""`minikube` and `docker-machine`: the lab's equivalents of the lines in course notes."""

from __future__ import annotations

import re
import sys
from collections.abc import Callable, Sequence

from labkit.base.errors import CommandError, LabkitError
from labkit.client.selection import Selection
from labkit.commands.grammar.flags import FlagError, FlagHelp, parse_flags, read_table

_SAME_IN_KUBE = ("dashboard", "delete", "docker-env", "ip", "service", "status", "stop")
_INSTEAD = {
    "minikube addons": "the ingress controller, metrics and storage need no add-on; "
    "labkit kube dashboard starts the dashboard, and labkit kube gateway enables the Gateway API",
    "minikube node": "labkit kube start --nodes COUNT",
    "minikube ssh": "minikube ssh [--node NAME] [COMMAND]",
    "minikube tunnel": "no tunnel is needed: labkit kube service NAME prints a Service's URL",
    "minikube": "labkit kube --help",
    "docker-machine ssh": "docker-machine ssh NAME [COMMAND]",
    "docker-machine": "labkit nodes --help (%lab nodes in a notebook)",
}
_START_FLAGS = read_table("""\
-n, --nodes string |
    --ha |
-d, --driver string |
    --vm-driver string |
    --cpus string |
    --memory string |
    --disk-size string |
    --container-runtime string |
    --kubernetes-version string |
    --cni string |
    --addons strings |
    --force |
    --mount |
    --mount-string string |
""")
_SSH_FLAGS = read_table("-n, --node string |\n")
_CREATE_FLAGS = read_table("-d, --driver string |\n")
_PRINTS_VALUE = frozenset({"ip", "service", "docker-env", "env"})


def translate(program: str, args: Sequence[str]) -> tuple[list[str], list[str]]:
    """Return the `labkit` arguments for a line, and the flags that mean nothing in a lab.

    Raises CommandError, naming what to use instead, if there is no equivalent.
    """
    if program == "minikube" and list(args[:2]) in (["-p", "minikube"], ["--profile", "minikube"]):
        args = args[2:]  # the default profile, which minikube's own instructions name
    command = args[0] if args else ""
    rest = list(args[1:])
    try:
        match program, command:
            case "minikube", "start":
                flags, _ = parse_flags(_START_FLAGS, rest)
                options = ["--nodes", flags["nodes"]] if flags["nodes"] else []
                options += ["--control-planes", "3"] if flags["ha"] else []
                options += ["--mount", flags["mount-string"]] if flags["mount-string"] else []
                ignored = flags.changed - {"nodes", "ha", "mount", "mount-string"}
                return ["kube", "start", *options], sorted(ignored)
            case _, "env" | "docker-env" if {"-u", "--unset"} & set(rest):
                return ["env", "--unset"], []
            case "minikube", "mount":
                return ["nodes", "mount", *rest], []
            case "minikube", "ssh":
                flags, script = parse_flags(_SSH_FLAGS, rest, interspersed=False)
                return _ssh(_cluster_node(flags["node"]), script), []
            case "docker-machine", "ssh" if rest:
                script = rest[1 + (rest[1:2] == ["--"]) :]
                return _ssh(rest[0], script), []
            case "minikube", "image" | "cache" if rest[:1] in (["load"], ["add"]):
                return ["kube", "load", *rest[1:]], []
            case "minikube", "kubectl":
                return ["kubectl", *rest[rest[:1] == ["--"] :]], []
            case "minikube", _ if command in _SAME_IN_KUBE:
                return ["kube", command, *rest], []
            case "docker-machine", "create":
                flags, names = parse_flags(_CREATE_FLAGS, rest)
                return ["nodes", "add", *names], sorted(flags.changed)
            case "docker-machine", "ls" | "start" | "stop" | "kill" | "rm":
                return ["nodes", command, *(arg for arg in rest if arg not in ("-f", "-y"))], []
            case "docker-machine", "env":
                return ["env", *(["--node", *rest] if rest not in ([], ["default"]) else [])], []
        reason = "needs the name of a node" if command == "ssh" else "has no equivalent"
        problem = f"{program} {command}".strip() + f" {reason} in the lab"
    except (FlagError, FlagHelp) as error:
        problem = f"{program} {command}: {error}"
    raise CommandError(problem, hint=_INSTEAD.get(f"{program} {command}", _INSTEAD[program]))


def _ssh(node: str, script: Sequence[str]) -> list[str]:
    """Return the arguments that run a command on a node. As with ssh, a shell parses it."""
    if not script:
        return ["host", f"--node={node}"]
    # The command runs as root already, and the machine's sudo finds no sudoers file on a node.
    return ["host", f"--node={node}", "sh", "-c", 'sudo() { "$@"; }; ' + " ".join(script)]


def _cluster_node(name: str) -> str:
    """Return the lab's name for a node of minikube: `minikube`, `minikube-m02` or `m02`."""
    if match := re.fullmatch(r"(?:minikube-)?m0*(\d+)", name):
        return f"kube-{match[1]}"
    return "kube-1" if name in ("", "minikube") else name


def main(program: str, args: Sequence[str], run: Callable[[Sequence[str]], int]) -> int:
    """Run the equivalent of a line with `run`, the `labkit` command; return its exit status."""
    from labkit.commands.terminal import print_error

    try:
        if program == "docker-machine" and list(args[:1]) == ["ip"]:
            print(_machine_address(args[1] if len(args) > 1 else "", Selection.from_environment()))  # noqa: TID251 - an entrance
            return 0
        argv, ignored = translate(program, args)
    except LabkitError as error:
        return print_error(error, program)
    without = f", where --{' and --'.join(ignored)} would have no effect" if ignored else ""
    # `ip = !minikube ip` captures stderr too, so a command that prints a value gets no notice.
    if ignored or sys.stdout.isatty() or _PRINTS_VALUE.isdisjoint(argv[:2]):
        notice = f"{program} is `labkit {' '.join(argv[:2])}` here{without}"
        print(notice, file=sys.stderr, flush=True)
    return run(argv)


def _machine_address(name: str, selection: Selection) -> str:
    """Return a node's address; the default machine's ports are published on this machine."""
    from labkit.client import LabClient, ensure_daemon

    if name in ("", "default"):
        return "127.0.0.1"
    ensure_daemon(selection.paths)
    for node in LabClient(selection).json("GET", "/v1/nodes"):
        if node["name"] == name:
            return str(node["address"])
    raise CommandError(f"there is no node '{name}'", hint=f"labkit nodes add {name}")
