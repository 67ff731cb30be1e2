"""The index of kubectl commands. Each module in `cmd` declares its own in `COMMANDS`.

Running a command imports only its module. Help and completion import those of a first word.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import cache
from importlib import import_module

from labkit.commands.grammar.flags import read_table
from labkit.commands.grammar.tree import Command, Group, Tree
from labkit.commands.kubectl.options import OPTIONS

GLOBAL = read_table(OPTIONS)

_BARE = {"--cascade": "background", "--dry-run": "client", "--validate": "strict"}
"""Flags whose value may be omitted, with the value that the bare flag stands for."""

_NAMED_AFTER_COMMAND = (
    "annotate", "api-resources", "apply", "attach", "auth", "autoscale", "certificate",
    "cluster-info", "completion",
    "config", "cp", "create", "debug", "delete", "describe", "diff", "drain",
    "edit", "events", "exec", "explain", "expose", "get", "kustomize", "label", "logs", "patch",
    "plugin", "port-forward", "proxy", "replace", "rollout", "run", "scale", "set", "taint", "top",
    "version", "wait",
)  # fmt: skip
_MODULES = {
    **{word: word.replace("-", "_") for word in _NAMED_AFTER_COMMAND},
    "api-versions": "api_resources",
    "apply edit-last-applied": "apply_last_applied",
    "apply set-last-applied": "apply_last_applied",
    "apply view-last-applied": "apply_last_applied",
    "auth reconcile": "auth_reconcile",
    "cordon": "drain",
    "create clusterrole": "create_rbac",
    "create clusterrolebinding": "create_rbac",
    "create cm": "create_config",
    "create configmap": "create_config",
    "create ing": "create_ingress",
    "create ingress": "create_ingress",
    "create pc": "create_policy",
    "create pdb": "create_policy",
    "create poddisruptionbudget": "create_policy",
    "create priorityclass": "create_policy",
    "create quota": "create_policy",
    "create resourcequota": "create_policy",
    "create role": "create_rbac",
    "create rolebinding": "create_rbac",
    "create secret": "create_config",
    "create service": "create_service",
    "create svc": "create_service",
    "set selector": "set_selector",
    "set subject": "set_subject",
    "uncordon": "drain",
}
"""The module in `cmd` that declares a command, by the command's first word or first two words."""

_SECRET = Group("create secret", "Create a Secret of one of these types")
_SERVICE = Group("create service", "Create a Service of one of these types")
_CREATE_GROUPS = {"create secret": _SECRET, "create service": _SERVICE, "create svc": _SERVICE}


def _declared_in(module: str) -> tuple[Command, ...]:
    commands: tuple[Command, ...] = import_module(f"{__package__}.cmd.{module}").COMMANDS
    return commands


@cache
def command_tree(start: str = "") -> Tree:
    """Return the tree of the commands that begin with `start`, and import their modules."""
    modules = sorted({module for words, module in _MODULES.items() if words.startswith(start)})
    return Tree(
        program="kubectl",
        description="Manage a Kubernetes cluster",
        options=OPTIONS,
        groups=(
            Group("auth", "Inspect authorization and reconcile RBAC objects"),
            Group("certificate", "Approve or deny certificate signing requests"),
            Group("config", "View and modify kubeconfig files"),
            _SECRET,
            _SERVICE,
            Group("plugin", "Inspect the plugins on PATH"),
            Group("rollout", "Manage the rollout of a workload"),
            Group("set", "Change specific fields of existing objects"),
            Group("top", "Show CPU and memory usage of nodes and pods"),
        ),
        commands=tuple(command for module in modules for command in _declared_in(module)),
    )


def find_command(args: Sequence[str]) -> tuple[str, Command | Group | None, list[str]]:
    """Return the path, the command and the remaining arguments of a command line.

    The longest match wins, so `create deployment` is preferred to `create`.
    """
    for size in range(min(len(args), 3), 0, -1):
        spelling = " ".join(args[:size])
        if group := _CREATE_GROUPS.get(spelling):
            return group.path, group, list(args[size:])
        words = spelling.split(" ")
        module = _MODULES.get(" ".join(words[:2])) or _MODULES.get(words[0])
        for command in _declared_in(module) if module else ():
            if spelling in (command.path, *command.spellings):
                return command.path, command, list(args[size:])
    return command_tree(args[0] if args else "").find(args)


def command_first(args: Sequence[str]) -> list[str]:
    """Move a command's words before the flags that precede or split them."""
    path: list[str] = []
    rest = list(args)
    while (index := _first_operand(path, rest)) is not None:
        if not _is_command([*path, rest[index]]):
            break
        path.append(rest.pop(index))
    return [*path, *rest]


def normalize_args(args: Sequence[str]) -> list[str]:
    """Return a command line with the command first, and with a value for each bare flag."""
    end = args.index("--") if "--" in args else len(args)
    own = [f"{arg}={_BARE[arg]}" if arg in _BARE else arg for arg in args[:end]]
    return [*command_first(own), *args[end:]]


def _is_command(path: Sequence[str]) -> bool:
    if len(path) == 1:  # looking up a group would import every command
        return path[0] in _MODULES
    _, _, rest = find_command(path)
    return not rest


def _first_operand(path: Sequence[str], args: Sequence[str]) -> int | None:
    """Return the index of the first argument that is neither a flag nor a flag's value.

    As in kubectl, a flag has a value unless the command so far, `path`, knows it as a switch.
    """
    index = 0
    while index < len(args) and args[index] != "--":
        arg = args[index]
        if not arg.startswith("-"):
            return index
        is_name_only = "=" not in arg and (arg.startswith("--") or len(arg) == 2)
        index += 2 if is_name_only and not _is_switch(path, arg) else 1
    return None


def _is_switch(path: Sequence[str], arg: str) -> bool:
    flags = list(GLOBAL)
    for command in _declared_in(_MODULES[path[0]]) if path else ():
        if command.path == " ".join(path):
            flags += command.table
    if arg in ("-h", "--help"):
        return True
    return any(flag.is_switch and arg in (f"--{flag.long}", f"-{flag.short}") for flag in flags)
