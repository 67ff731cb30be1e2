"""The `kubectl attach` command, and the session loop that `exec`, `run` and `debug` share."""

from __future__ import annotations

from labkit.commands.grammar.tree import Command
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.options import AT_LEAST_ONE
from labkit.commands.kubectl.pod_selection import resolve_pod, select_container
from labkit.commands.kubectl.streams import stream_session

COMMANDS = (
    Command(
        "attach",
        "POD [-c CONTAINER]",
        "Attach to the main process of a running container",
        "cmd.attach:attach",
        operands=AT_LEAST_ONE,
        flags="""\
-c, --container string | The name of the container, if the pod has several
-i, --stdin            | Pass standard input to the container
-t, --tty              | Treat the session as a terminal (TTY)
-q, --quiet            | Print only the container's output, without notices
""",
    ),
)


def attach(call: Call) -> int:
    """Run `kubectl attach`."""
    pod = resolve_pod(call, call.args)
    container = select_container(call, pod)
    if not call.flags["quiet"]:
        call.warn("If you don't see a command prompt, try pressing enter.")
    return stream_session(call, pod, "attach", container)
