"""The `kubectl kustomize` command."""

from __future__ import annotations

from pathlib import Path

from labkit.base.errors import CommandError
from labkit.commands.grammar.tree import Command
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.kustomize.builder import build
from labkit.commands.kubectl.serialization import as_yaml

COMMANDS = (
    Command(
        "kustomize",
        "[DIR]",
        "Print the manifests built from a kustomization.yaml",
        "cmd.kustomize:kustomize",
        operands=(0, 1),
        flags="    --load-restrictor string | With LoadRestrictionsNone, a kustomization may read "
        'files outside its directory (default "LoadRestrictionsRootOnly")\n',
    ),
)


def kustomize(call: Call) -> int:
    """Run `kubectl kustomize`."""
    directory = call.cwd / Path(call.args[0] if call.args else ".").expanduser()
    restrictor = call.flags["load-restrictor"]
    if restrictor not in ("LoadRestrictionsRootOnly", "LoadRestrictionsNone"):
        raise CommandError(
            f"error: illegal flag value --load-restrictor {restrictor}; legal values: "
            "[LoadRestrictionsRootOnly LoadRestrictionsNone]"
        )
    objects = build(directory, is_restricted=restrictor == "LoadRestrictionsRootOnly")
    call.surface.out("---\n".join(map(as_yaml, objects)))
    return 0
