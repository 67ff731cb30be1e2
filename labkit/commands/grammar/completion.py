"""Tab completion of subcommands, flags and the names of existing objects."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any, NamedTuple

from labkit.base.errors import LabkitError
from labkit.commands.grammar.tree import Command, Tree

if TYPE_CHECKING:
    from labkit.client import Client


_WAIT_S = 0.1

# The values of flags that accept only a fixed set.
_FLAG_VALUES: dict[str, tuple[str, ...]] = {
    "mode": ("replicated", "global", "replicated-job", "global-job"),
    "availability": ("active", "pause", "drain"),
    "role": ("worker", "manager"),
    "pull": ("always", "missing", "never"),
    "restart": ("no", "always", "on-failure", "unless-stopped"),
    "attach": ("stdin", "stdout", "stderr"),
    "signal": ("SIGTERM", "SIGKILL", "SIGINT", "SIGHUP", "SIGUSR1", "SIGUSR2", "SIGSTOP"),
    "stop-signal": ("SIGTERM", "SIGKILL", "SIGINT", "SIGQUIT", "SIGHUP"),
    "log-driver": ("json-file", "local", "none", "syslog", "journald"),
    "type": ("container", "image", "network", "volume"),
    "format": ("json", "table"),
    "tail": ("all", "10", "100"),
    "cap-add": ("ALL", "NET_ADMIN", "NET_RAW", "SYS_ADMIN", "SYS_PTRACE", "SYS_TIME"),
    "cap-drop": ("ALL", "CHOWN", "KILL", "MKNOD", "NET_RAW", "SETUID"),
}
_FLAG_OBJECTS = {
    "volumes-from": "container",
    "network": "network",
    "volume": "volume",
    "secret": "secret",
    "config": "config",
}
# Commands that also accept stopped containers.
_ACCEPTS_STOPPED = frozenset(
    {"rm", "start", "inspect", "logs", "rename", "commit", "cp"}
    | {"diff", "export", "wait", "create", "update", "port"}
)


class Completion(NamedTuple):
    """A completion candidate: `text` replaces the word being typed, `kind` and `detail` describe
    it.
    """

    text: str
    kind: str
    detail: str = ""


def propose(
    tree: Tree,
    words: Sequence[str],
    current: str,
    client: Client,
    values: Mapping[str, Sequence[str]] = _FLAG_VALUES,
) -> list[Completion]:
    """Return the completions of `current` after `words`; `values` lists each flag's choices."""
    path, command, rest = tree.find(words)
    if not isinstance(command, Command):
        if rest or current.startswith("-"):
            return []
        return [
            Completion(word, "command", short)
            for word, short in tree.children(path)
            if word.startswith(current)
        ]
    value_of = _flag_expecting_value(command, rest)
    if value_of is not None:
        return _flag_values(value_of, current, client, values)
    if not command.interspersed and _operands(command, rest):
        return []  # what follows the image belongs to the container
    if current.startswith("-"):
        return _flag_names(command, current, values)
    count = len(_operands(command, rest))
    kind = command.completes
    high = command.operands[1]
    if not kind or (high is not None and count >= high):
        return []
    if command.path.startswith("network ") and "connect" in command.path and count == 1:
        kind = "container"
    verb = command.path.rpartition(" ")[2]
    return _objects(kind, current, client, include_stopped=verb in _ACCEPTS_STOPPED)


def _flag_expecting_value(command: Command, rest: Sequence[str]) -> str | None:
    """Return the flag whose value is being typed, or None."""
    if not rest or not rest[-1].startswith("-") or "=" in rest[-1]:
        return None
    word = rest[-1]
    for flag in command.table:
        if flag.is_switch:
            continue
        if word == f"--{flag.long}" or (
            not word.startswith("--") and flag.short and word.endswith(flag.short)
        ):
            return flag.long
    return None


def _operands(command: Command, rest: Sequence[str]) -> list[str]:
    """Return the operands among the completed arguments, skipping flags and their values."""
    takes_value = {f"--{flag.long}" for flag in command.table if not flag.is_switch}
    takes_value |= {f"-{flag.short}" for flag in command.table if flag.short and not flag.is_switch}
    operands: list[str] = []
    skip = False
    for word in rest:
        if skip:
            skip = False
        elif word.startswith("-") and len(word) > 1:
            skip = word in takes_value
        else:
            operands.append(word)
    return operands


def _flag_names(
    command: Command, current: str, values: Mapping[str, Sequence[str]]
) -> list[Completion]:
    name, equals, _ = current.partition("=")
    if equals:
        flag_name = name.removeprefix("--")
        return [Completion(f"{name}={value}", "value") for value in values.get(flag_name, ())]
    completions = [
        Completion(f"--{flag.long}", "flag", flag.help.partition("\n")[0])
        for flag in command.table
        if not flag.hidden and f"--{flag.long}".startswith(current)
    ]
    if "--help".startswith(current) and all(
        completion.text != "--help" for completion in completions
    ):
        completions.append(Completion("--help", "flag", "Show help for the command"))
    return completions


def _flag_values(
    flag: str, current: str, client: Client, values: Mapping[str, Sequence[str]]
) -> list[Completion]:
    if flag in _FLAG_OBJECTS:
        return _objects(_FLAG_OBJECTS[flag], current, client, include_stopped=True)
    choices = values.get(flag, ())
    return [Completion(value, "value") for value in choices if value.startswith(current)]


def _objects(kind: str, current: str, client: Client, *, include_stopped: bool) -> list[Completion]:
    try:
        if kind == "object":
            names = [
                *_names("container", client, include_stopped=True),
                *_names("image", client, include_stopped=True),
            ]
        else:
            names = _names(kind, client, include_stopped=include_stopped)
    except (LabkitError, OSError, KeyError, TypeError, ValueError):
        return []  # completion is best effort: without an engine there are no names
    return [
        Completion(name, "image" if kind == "catalog" else kind, detail)
        for name, detail in names
        if name.startswith(current)
    ]


def _get(client: Client, path: str, **query: Any) -> Any:
    return client.request("GET", path, query=query, timeout_s=_WAIT_S).json()


def _names(kind: str, client: Client, *, include_stopped: bool) -> list[tuple[str, str]]:
    if kind == "container":
        rows = _get(client, "/containers/json", all=include_stopped)
        return [
            (name.removeprefix("/"), f"{row['Image']}, {row['Status']}")
            for row in rows
            for name in row["Names"][:1]
        ]
    if kind in ("image", "catalog"):
        rows = _get(client, "/images/json")
        tags = {tag for row in rows for tag in row.get("RepoTags") or () if tag != "<none>:<none>"}
        tags |= {tag.removesuffix(":latest") for tag in tags}
        return [(tag, "image") for tag in sorted(tags)]
    if kind == "network":
        return [(row["Name"], row.get("Driver", "")) for row in _get(client, "/networks")]
    if kind == "node":
        rows = _get(client, "/nodes")
        return [(row["Description"]["Hostname"], row["Spec"]["Role"]) for row in rows]
    if kind in ("service", "secret", "config"):
        return [(row["Spec"]["Name"], kind) for row in _get(client, f"/{kind}s")]
    if kind == "volume":
        rows = _get(client, "/volumes").get("Volumes") or []
        return [(row["Name"], row.get("Driver", "")) for row in rows]
    return []
