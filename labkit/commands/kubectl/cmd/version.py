"""The `kubectl version` command."""

from __future__ import annotations

from labkit.commands.grammar.tree import Command
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.options import OUTPUT
from labkit.commands.kubectl.printers.formats import format_object, is_object_format

COMMANDS = (
    Command(
        "version",
        "[flags]",
        "Show the client and server versions",
        "cmd.version:version",
        flags=OUTPUT
        + "    --client | Show only the client version, without contacting the server\n",
    ),
)


def version(call: Call) -> int:
    """Run `kubectl version`."""
    from labkit import __version__

    if is_object_format(call.flags["output"]):
        versions = {"clientVersion": {"gitVersion": f"labkit {__version__}"}}
        if not call.flags["client"]:
            versions["serverVersion"] = call.client.get("/version")
        call.surface.out(format_object(call.flags["output"], versions, []))
        return 0
    call.out(f"Client Version: labkit {__version__}")
    if not call.flags["client"]:
        call.out(f"Server Version: {call.client.get('/version')['gitVersion']}")
    return 0
