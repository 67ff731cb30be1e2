"""`labkit completion`: shell Tab completion, driven by the same tables as `--help`."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from importlib import import_module

from labkit.base.errors import LabkitError
from labkit.base.lab.paths import LabPaths
from labkit.cli import COMMANDS
from labkit.cli.subcommands import HIDDEN
from labkit.client import Client
from labkit.client.selection import Selection
from labkit.commands.grammar.completion import Completion, propose
from labkit.commands.grammar.dispatch import CommandLineError, parse_command_line
from labkit.commands.grammar.tree import Command, Tree
from labkit.commands.terminal import TerminalSurface

TABLE = Command(
    "",
    "bash|zsh|fish",
    """Print a shell script that sets up Tab completion for labkit

Add the line for your shell to its startup file:

  bash  ~/.bashrc                   eval "$(labkit completion bash)"
  zsh   ~/.zshrc, after compinit  eval "$(labkit completion zsh)"
  fish  ~/.config/fish/config.fish  labkit completion fish | source""",
    "",
    operands=(1, 2),
)
_SHELLS = {
    # Bash splits words at `:` and `=`, so the text before them is removed from each completion.
    "bash": r"""_labkit() {
    local line="${COMP_LINE:0:COMP_POINT}" IFS=$'\n'
    local word="${line##*[[:blank:]]}"
    COMPREPLY=($(labkit completion next "$line" 2>/dev/null))
    COMPREPLY=("${COMPREPLY[@]%%$'\t'*}")
    COMPREPLY=("${COMPREPLY[@]#"${word%"${word##*[:=]}"}"}")
}
complete -o default -F _labkit labkit
""",
    "zsh": r"""_labkit() {
    local line
    local -a found
    for line in "${(@f)$(labkit completion next "${(j: :)words[1,CURRENT]}" 2>/dev/null)}"; do
        [[ -n $line ]] && found+=("${${line%%$'\t'*}//:/\\:}:${line#*$'\t'}")
    done
    if (( $#found )); then _describe labkit found; else _files; fi
}
compdef _labkit labkit
""",
    "fish": r"""function __labkit_next
    set -l found (labkit completion next (commandline -cp | string collect) 2>/dev/null)
    if set -q found[1]
        printf '%s\n' $found
    else
        __fish_complete_path (commandline -ct)
    end
end
complete -c labkit -f -a '(__labkit_next)'
""",
}
_TABLES = {
    "nodes": "commands.swarm.nodes",
    "chaos": "commands.swarm.chaos",
    "raft": "commands.swarm.raft",
    "clock": "commands.swarm.raft",
}
"""The module with a subcommand's table, where that is not the module of its handler."""
_VALUES = {
    "clock": ("docker", "fast"),
    "kernel": ("own", "machine"),
    "mode": ("rootful", "rootless", "hollow"),
    "shell": ("sh", "fish"),
}


def main(argv: Sequence[str], selection: Selection) -> int:
    """Run `labkit completion SHELL`, or `labkit completion next LINE`, which the script calls."""
    surface = TerminalSurface()
    if argv[:1] == ["next"]:
        for completion in next_words(" ".join(argv[1:]), selection):
            surface.out(f"{completion.text}\t{completion.detail or completion.kind}\n")
        return 0
    line = parse_command_line("labkit completion", TABLE, argv, surface)
    if line is None:
        return 0
    shell = line[1][0]
    if shell not in _SHELLS or len(line[1]) > 1:
        supported = ", ".join(_SHELLS)
        raise CommandLineError(
            f"no completion for shell '{' '.join(line[1])}'; supported shells: {supported}",
            hint="labkit completion --help",
        )
    surface.out(_SHELLS[shell])
    return 0


def next_words(line: str, selection: Selection) -> list[Completion]:
    """Return the completions for a line of `labkit`, `docker` or `kubectl`, or none on an error."""
    program, *words = line.split() or [""]
    if program in ("docker", "kubectl"):
        words.insert(0, program)
    current = "" if line[-1:].isspace() or not words else words.pop()
    if words in ([], ["help"]):
        names = ((name, text) for name, (text, _) in COMMANDS.items() if name not in HIDDEN)
        return [
            Completion(name, "command", text) for name, text in names if name.startswith(current)
        ]
    try:
        return _complete_subcommand(words[0], words[1:], current, selection)
    except (LabkitError, OSError, ValueError):
        return []


def _complete_subcommand(
    name: str, words: Sequence[str], current: str, selection: Selection
) -> list[Completion]:
    if name in ("docker", "compose"):
        from labkit.commands.docker_cli import complete as complete_docker

        words = words if name == "docker" else ["compose", *words]
        return complete_docker(words, current, client=Client.selected(selection))
    if name == "kubectl":
        from labkit.commands.kubectl.completion import complete as complete_kubectl

        return complete_kubectl(words, current, selection=selection)
    if name == "swarm":
        from labkit.commands.swarm.forwarding import complete as complete_swarm

        return complete_swarm(words, current, selection)
    if not words and (operands := _first_operands(name, current, selection.paths)) is not None:
        return [operand for operand in operands if operand.text.startswith(current)]
    table = _table_of(name)
    if table is None:
        return []
    words = [name, *words] if name in table.index else words
    return propose(table, words, current, Client.selected(selection), _VALUES)


def _first_operands(name: str, current: str, paths: LabPaths) -> list[Completion] | None:
    """Return the choices for a subcommand's first word, or None if its table has them."""
    is_flag = current.startswith("-")
    if name == "view":
        from labkit.views import VIEWS

        return [Completion(view, "view", entry.summary) for view, entry in VIEWS.items()]
    if name == "source" and not is_flag:
        from labkit.views.source.steps import STEPS

        return [Completion(step.name, "step", step.summary) for step in STEPS.values()]
    if name == "env" and not is_flag:
        from labkit.client.lab_selection import existing_labs

        return [Completion(lab, "lab") for lab in existing_labs(paths)]
    if name == "completion":
        return [Completion(shell, "shell") for shell in _SHELLS]
    return None


def _table_of(name: str) -> Tree | None:
    if name not in COMMANDS:
        return None
    module = _TABLES.get(name) or COMMANDS[name][1].partition(":")[0]
    table: Tree | Command | None = getattr(import_module(f"labkit.{module}"), "TABLE", None)
    if isinstance(table, Command):
        return Tree("labkit", "", (replace(table, path=name),), ())
    return table
