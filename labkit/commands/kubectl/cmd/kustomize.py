"""The `kubectl kustomize` command."""

from __future__ import annotations

from labkit.client.kustomize import build
from labkit.commands.grammar.tree import Command
from labkit.commands.kubectl.call import Call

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
    restrictor = f"--load-restrictor={call.flags['load-restrictor']}"
    directory = call.args[0] if call.args else "."
    built = build(
        directory, restrictor, cwd=call.cwd, paths=call.selection.paths, warn=call.surface.err
    )
    call.surface.out_bytes(built)
    return 0
