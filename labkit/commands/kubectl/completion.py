"""Tab completion for `kubectl`: commands, flags, resource types, names, containers, fields."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import pairwise
from typing import TYPE_CHECKING, Any

from labkit.base.errors import LabkitError
from labkit.client.kubeconfig import read_context
from labkit.client.selection import Selection
from labkit.commands.grammar.completion import Completion
from labkit.commands.grammar.flags import Flag, FlagError, FlagHelp, parse_flags
from labkit.commands.grammar.tree import Command
from labkit.commands.kubectl.commands import GLOBAL, command_first, command_tree
from labkit.commands.kubectl.discovery import Kind, RestMapper

if TYPE_CHECKING:
    pass


_TIMEOUT_S = 0.5
"""The request timeout, short so that Tab does not hang on an unreachable cluster."""
_POD_COMMANDS = frozenset({"attach", "cp", "exec", "logs", "port-forward"})
_NODE_COMMANDS = frozenset({"cordon", "drain", "taint", "uncordon"})
_RESOURCE_COMMANDS = frozenset(
    {
        *("annotate", "delete", "describe", "edit", "expose", "get", "label", "patch", "scale"),
        *("rollout history", "rollout pause", "rollout restart", "rollout resume"),
        *("rollout status", "rollout undo", "set env", "set image", "wait"),
    }
)
_VALUES = {
    "cascade": ("background", "foreground", "orphan"),
    "dry-run": ("client", "none", "server"),
    "output": ("wide", "yaml", "kyaml", "json", "name", "jsonpath=", "custom-columns="),
    "restart": ("Always", "Never", "OnFailure"),
    "type": ("json", "merge", "strategic"),
}


def complete(
    words: Sequence[str],
    current: str,
    *,
    selection: Selection,
    known: dict[Any, Any] | None = None,
) -> list[Completion]:
    """Return the completions of `current`, or none if the cluster is unreachable."""
    try:
        return [
            candidate
            for candidate in _candidates(words, current, selection, known)
            if _has_prefix(candidate, current)
        ]
    except (LabkitError, OSError):
        return []


def _has_prefix(candidate: Completion, current: str) -> bool:
    return candidate.text.startswith(current)


def _candidates(
    args: Sequence[str], current: str, selection: Selection, clients: dict[Any, Any] | None
) -> Iterator[Completion]:
    command, rest = _command(command_first(args))
    if command is None:
        prefix = " ".join(_operands(GLOBAL, args))
        yield from _children(prefix, current)
        return
    table = [*GLOBAL, *command.table]
    previous = rest[-1] if rest else ""
    pending_flag = next(
        (
            flag.long
            for flag in table
            if not flag.is_switch and previous in (f"--{flag.long}", f"-{flag.short}")
        ),
        "",
    )
    if pending_flag in _VALUES:
        yield from (Completion(value, "value") for value in _VALUES[pending_flag])
        return
    if current.startswith("-"):
        yield from (Completion(f"--{flag.long}", "flag", flag.help) for flag in table)
        return
    if not rest:
        yield from _children(command.path, current)
    cluster = _ClusterCompleter(rest, selection, clients)
    if pending_flag == "namespace":
        yield from cluster.names(cluster.kinds.find("namespaces"))
    elif pending_flag == "container":
        yield from cluster.containers(next(iter(_operands(table, rest[:-1])), ""))
    elif not pending_flag:
        yield from cluster.operands(command.path, _operands(table, rest), current)


def _operands(table: Sequence[Flag], args: Sequence[str]) -> list[str]:
    """Return the arguments that are no flags, and if the flags are valid, not their values."""
    try:
        return parse_flags(table, args)[1]
    except (FlagError, FlagHelp):
        return [arg for arg in args if not arg.startswith("-")]


def _children(path: str, current: str) -> Iterator[Completion]:
    for name, text in command_tree(path.partition(" ")[0] or current).children(path):
        yield Completion(name, "command", text)


def _command(args: Sequence[str]) -> tuple[Command | None, list[str]]:
    for size in range(min(len(args), 3), 0, -1):
        command = command_tree(args[0]).index.get(" ".join(args[:size]))
        if command is not None:
            return command, list(args[size:])
    return None, list(args)


class _ClusterCompleter:
    """A source of completions that come from the API server."""

    def __init__(
        self, words: Sequence[str], selection: Selection, known: dict[Any, Any] | None
    ) -> None:
        from labkit.client.kube import KubeClient  # commands and flags complete without HTTP

        context = read_context(selection)
        clients = known if known is not None else {}
        key = context, "completion"
        if key not in clients:
            clients[key] = KubeClient(context, patience_s=_TIMEOUT_S, selection=selection)
        self._client: KubeClient = clients[key]
        self.kinds = RestMapper(self._client)
        self._namespace = context.namespace
        for flag, value in pairwise(words):
            if flag in ("-n", "--namespace"):
                self._namespace = value

    def names(self, kind: Kind, prefix: str = "") -> Iterator[Completion]:
        """Yield the names of the objects of a kind."""
        path = kind.path(self._namespace if kind.namespaced else "")
        for obj in self._client.get(path, limit=200)["items"]:
            yield Completion(prefix + obj["metadata"]["name"], kind.singular)

    def containers(self, pod: str) -> Iterator[Completion]:
        """Yield the container names of a pod."""
        name = pod.removeprefix("pod/")
        spec = self._client.get(f"/api/v1/namespaces/{self._namespace}/pods/{name}")["spec"]
        for field in ("containers", "initContainers"):
            for container in spec.get(field) or ():
                yield Completion(container["name"], "container", container["image"])

    def operands(self, command: str, words: list[str], current: str) -> Iterator[Completion]:
        """Yield the resource types or object names that the command accepts next."""
        if command == "explain" and "." in current:
            yield from self._fields(current)
        elif command in _POD_COMMANDS and "/" not in current:
            if not words:
                yield from self.names(self.kinds.find("pods"))
        elif command in _NODE_COMMANDS:
            yield from self.names(self.kinds.find("nodes"))
        elif "/" in current:
            resource = current.partition("/")[0]
            yield from self.names(self.kinds.find(resource), f"{resource}/")
        elif words and "/" not in words[0]:
            yield from self.names(self.kinds.find(words[0]))
        elif command in _RESOURCE_COMMANDS or command == "explain":
            for kind in self.kinds:
                yield Completion(kind.plural, "kind", kind.api_version)

    def _fields(self, current: str) -> Iterator[Completion]:
        """Yield the field names that can complete a path such as `pod.spec.co`."""
        from labkit.commands.kubectl.openapi import fields_at

        path, _, _ = current.rpartition(".")
        for name, text in fields_at(self._client, self.kinds, path):
            yield Completion(f"{path}.{name}", "field", text.partition("\n")[0])
