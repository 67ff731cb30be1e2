"""The index of kubectl commands. Each module in `cmd` declares its own in `COMMANDS`.

Running a command imports only its module. Help and completion import all of them.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import cache
from importlib import import_module

from labkit.commands.grammar.flags import read_table
from labkit.commands.grammar.tree import Command, Group, Tree
from labkit.commands.kubectl.options import OPTIONS

__all__ = ["GLOBAL", "command_tree", "find_command"]

GLOBAL = read_table(OPTIONS)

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
def command_tree() -> Tree:
    """Return the tree of all commands, which imports every command's module."""
    modules = sorted(set(_MODULES.values()))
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
    return command_tree().find(args)
