"""The `logs` command."""

from __future__ import annotations

from typing import TYPE_CHECKING

from labkit.commands.compose.output.log_follower import LogFollower
from labkit.commands.compose.output.log_printer import LogPrinter, wants_colour
from labkit.commands.docker.container.logs import timestamp

if TYPE_CHECKING:
    from labkit.commands.compose.invocation import ComposeCall


def logs(call: ComposeCall) -> int:
    """Print the logs of services, and keep streaming them with --follow."""
    flags = call.flags
    _, name, containers = call.containers(call.args)
    if flags["index"]:
        containers = [container for container in containers if container.number == flags["index"]]
    colour = wants_colour(call.surface, call.ansi, no_colour=flags["no-color"])
    printer = LogPrinter(call.surface, prefix=not flags["no-log-prefix"], colour=colour)
    follower = LogFollower(call.client, name, printer, call.naming(name).short, call.args)
    follower.timestamps = flags["timestamps"]
    query = {
        "follow": flags["follow"],
        "timestamps": flags["timestamps"],
        "since": timestamp(flags["since"], flag="since"),
        "until": timestamp(flags["until"], flag="until"),
        "tail": flags["tail"],
    }
    try:
        if flags["follow"]:
            follower.watch()
        for container in containers:
            follower.printer.register(follower.shown(container.name))
        if flags["follow"]:
            for container in containers:
                follower.logs(container.id, container.name, query)
            for _ in follower.run():
                pass
            return 0
        for container in containers:  # without --follow, print the logs one after another
            follower.print_log(container.id, container.name, query)
    finally:
        follower.close()
    return 0
