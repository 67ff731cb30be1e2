"""The `kubectl exec` command."""

from __future__ import annotations

from labkit.base.errors import CommandError
from labkit.commands.grammar.tree import Command
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.options import AT_LEAST_ONE
from labkit.commands.kubectl.pod_selection import resolve_pod, select_container
from labkit.commands.kubectl.streams import stream_session

COMMANDS = (
    Command(
        "exec",
        "POD [-c CONTAINER] -- COMMAND [ARG...]",
        "Run a command in a container",
        "cmd.exec:execute",
        operands=AT_LEAST_ONE,
        flags="""\
-c, --container string | The name of the container, if the pod has several
-i, --stdin            | Pass standard input to the container
-t, --tty              | Allocate a terminal (TTY) for the container
-q, --quiet            | Print only the container's output, without notices
""",
    ),
)


def execute(call: Call) -> int:
    """Run `kubectl exec`."""
    if call.after is None:
        if len(call.args) > 1:
            raise CommandError(
                "error: exec [POD] [COMMAND] is not supported anymore. Use exec [POD] -- [COMMAND] "
                "instead\nSee 'kubectl exec -h' for help and examples"
            )
        raise CommandError("error: you must specify at least one command for the container")
    pod = resolve_pod(call, call.args)
    return stream_session(call, pod, "exec", select_container(call, pod), command=call.after)
