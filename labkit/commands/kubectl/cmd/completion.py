"""The `kubectl completion` command."""

from __future__ import annotations

from labkit.base.errors import CommandError
from labkit.commands.grammar.tree import Command
from labkit.commands.kubectl.call import Call

COMMANDS = (
    Command(
        "completion",
        "bash|zsh|fish",
        "Print a shell script that sets up Tab completion for kubectl",
        "cmd.completion:completion",
        operands=(1, 1),
    ),
)

# Each script hands the line, with its first word replaced, to `labkit completion next`.
_SCRIPTS = {
    "bash": r"""__start_kubectl() {
    local line="${COMP_LINE:0:COMP_POINT}" IFS=$'\n'
    local word="${line##*[[:blank:]]}"
    COMPREPLY=($(labkit completion next "labkit kubectl ${line#* }" 2>/dev/null))
    COMPREPLY=("${COMPREPLY[@]%%$'\t'*}")
    COMPREPLY=("${COMPREPLY[@]#"${word%"${word##*[:=]}"}"}")
}
complete -o default -F __start_kubectl kubectl
""",
    "zsh": r"""_kubectl() {
    local line="labkit kubectl ${(j: :)words[2,CURRENT]}"
    compadd -- ${(f)"$(labkit completion next "$line" 2>/dev/null | cut -f1)"} || _files
}
compdef _kubectl kubectl
""",
    "fish": "complete -c kubectl -a '(labkit completion next \"labkit \"(commandline -cp))'\n",
}


def completion(call: Call) -> int:
    """Run `kubectl completion`."""
    if call.args[0] not in _SCRIPTS:
        raise CommandError(f'error: Unsupported shell type "{call.args[0]}".')
    call.surface.out(_SCRIPTS[call.args[0]])
    return 0
