"""`docker service logs`: the output of tasks on all nodes, prefixed with the task's name."""

from __future__ import annotations

from typing import TYPE_CHECKING

from labkit.base.errors import CommandError, LabkitError
from labkit.commands.docker.container.logs import timestamp, write_lines
from labkit.commands.docker.swarm.tasks import NameResolver

if TYPE_CHECKING:
    from labkit.commands.grammar.tree import Call


_TASK, _NODE = "com.docker.swarm.task.id", "com.docker.swarm.node.id"
_INTERNAL = (_TASK, _NODE, "com.docker.swarm.service.id")


def logs(call: Call) -> None:
    """Show the output of a service or of one task."""
    flags, name = call.flags, call.args[0]
    kind, service = "services", None
    try:
        service = call.client.request("GET", f"/services/{name}").json()
        template = service["Spec"]["TaskTemplate"]
    except LabkitError as error:
        if getattr(error, "status", 0) != 404:
            raise
        try:
            template = call.client.request("GET", f"/tasks/{name}").json()["Spec"]
        except LabkitError:
            raise CommandError(f"no such task or service: {name}") from None
        kind = "tasks"
    is_raw = flags["raw"] or template["ContainerSpec"].get("TTY")
    query = {
        "stdout": True,
        "stderr": True,
        "follow": flags["follow"],
        "timestamps": flags["timestamps"],
        "details": not is_raw,
        "since": timestamp(flags["since"], flag="since"),
        "tail": flags["tail"],
    }
    lines = _LogLineFormatter(call)
    with call.client.open("GET", f"/{kind}/{name}/logs", query=query) as response:
        tty = bool(template["ContainerSpec"].get("TTY"))
        write_lines(
            response,
            call.surface,
            tty=tty,
            shown=lambda data: data if is_raw else lines.named(data),
        )


class _LogLineFormatter:
    """A formatter that replaces a log line's attributes with the task's name."""

    def __init__(self, call: Call) -> None:
        self._call = call
        self._names = NameResolver(call, resolve=not call.flags["no-resolve"])
        self._prefixes: dict[str, str] = {}
        self._width = 0

    def named(self, line: bytes) -> bytes:
        flags = self._call.flags
        time = b""
        if flags["timestamps"]:
            time, _, line = line.partition(b" ")
            time += b" "
        attributes, _, text = line.partition(b" ")
        details = dict(pair.partition("=")[::2] for pair in attributes.decode().split(","))
        name = self._name(details)
        self._width = max(self._width, len(name))
        extra = ",".join(f"{k}={v}" for k, v in details.items() if k not in _INTERNAL)
        prefix = f"{name:<{self._width}}    | "
        if flags["details"] and extra:
            prefix += f"{extra} "
        return time + prefix.encode() + text

    def _name(self, details: dict[str, str]) -> str:
        task_id = details.get(_TASK, "")
        if task_id not in self._prefixes:
            flags = self._call.flags
            try:
                task = self._call.client.request("GET", f"/tasks/{task_id}").json()
                name = self._names.task(task)
            except LabkitError:  # the task has been deleted since
                name = task_id
            if not flags["no-task-ids"]:
                name += f".{task_id if flags['no-trunc'] else task_id[:12]}"
            self._prefixes[task_id] = f"{name}@{self._names.node(details.get(_NODE, ''))}"
        return self._prefixes[task_id]
