"""The shell lines of `labkit env LAB`, which move a shell into a lab and name it in the prompt."""

from __future__ import annotations

import os
from collections.abc import Mapping
from shlex import quote

from labkit.base.errors import SystemFailure
from labkit.base.kubeapi.programs import TERMINAL_SCRIPTS
from labkit.base.lab.paths import LabPaths
from labkit.base.variables import ENVIRONMENT
from labkit.client.lab_selection import current_name
from labkit.client.lesson_variables import values_on_entering, values_on_leaving
from labkit.client.selection import Selection
from labkit.commands.lab.client_scripts import write_scripts

LAB_VARIABLE = "LABKIT_LAB"
"""The name of a shell's lab, for its prompt. It selects nothing."""

# A function can move its shell to the practice lab, and scripts do not inherit it. In a pipeline
# it would move only a subshell, so there the drill stays with the shell.
_SH = """\
case $- in *i*)
PS1="($LABKIT_LAB) ${PS1#"${_labkit_prompt-}"}"; _labkit_prompt="($LABKIT_LAB) ";
alias labkit >/dev/null 2>&1 || eval 'labkit() {
    case "${1-} ${2-}" in
        *" "check|*" "hint|*" "show|*" "again|*" "solution|*" "stop) ;;
        *" "list|*" "assign|*" "incident|*" "-h|*" "--help) ;;
        "drill "*|"exam start") [ -t 1 ] && eval "$(command labkit env --builtin practice)" ;;
    esac;
    command labkit "$@";
}';
esac;"""
_FISH = """\
if status is-interactive; and not functions -q __labkit_prompt
    functions -c fish_prompt __labkit_prompt
    function fish_prompt
        set -l prompt (__labkit_prompt | string collect)
        set -q LABKIT_LAB; and printf '(%s) ' $LABKIT_LAB
        printf %s $prompt
    end
    function labkit
        switch "$argv[1] $argv[2]"
            case '* '{check,hint,show,again,solution,stop,list,assign,incident,-h,--help}
            case 'drill *' 'exam start'
                set -q LABKIT_LAB; and command labkit env --shell fish --builtin practice | source
        end
        command labkit $argv
    end
end"""
_SH_UNDO = """\
case $- in *i*) PS1="${PS1#"${_labkit_prompt-}"}"; unset _labkit_prompt; unset -f labkit; esac"""


def assignments(values: dict[str, str | None], *, is_fish: bool) -> list[str]:
    """Return the lines that export variables, and that unset those whose value is None."""
    export, unset = ("set -gx {} {};", "set -e {};") if is_fish else ("export {}={}", "unset {}")
    return [
        unset.format(name) if value is None else export.format(name, quote(value))
        for name, value in values.items()
    ]


def changes(selection: Selection, shell: Mapping[str, str] = ENVIRONMENT) -> dict[str, str | None]:
    """Return the `assignments` that give a shell with these variables a selection."""
    desired = selection.environment(shell)
    values = {name: desired.get(name) for name in sorted({*shell, *desired})}
    return {name: value for name, value in values.items() if value != shell.get(name)}


def entering_lines(selection: Selection, *, is_fish: bool) -> list[str]:
    """Return the lines that take the calling shell to a selection."""
    paths = selection.paths
    values = values_on_leaving() | changes(selection) | values_on_entering(paths)
    values |= {"LABKIT_HOME": str(paths.home), "LABKIT_RUN": str(paths.run)}
    values[LAB_VARIABLE] = current_name(paths)
    if TERMINAL_SCRIPTS not in os.get_exec_path()[0]:
        paths.own.prepare()
        try:
            scripts = write_scripts(paths.own.home, hides_installed=True, paths=paths)
        except OSError as error:
            raise SystemFailure(
                f"cannot write the shell's commands to {paths.own.home}: {error.strerror}",
                hint="make room on that disk",
            ) from error
        values["PATH"] = os.pathsep.join((str(scripts), *_path_without_scripts(paths)))
    # With semicolons, `eval $(…)` works without quotes too.
    lines = [f"{line.removesuffix(';')};" for line in assignments(values, is_fish=is_fish)]
    return [*lines, _FISH if is_fish else _SH]


def leaving_lines(own: LabPaths, *, is_fish: bool) -> list[str]:
    """Return the lines that undo `entering_lines`, if this shell has run them."""
    if LAB_VARIABLE not in ENVIRONMENT:
        return []
    values = {
        **values_on_leaving(),
        "LABKIT_HOME": str(own.home),
        "LABKIT_RUN": str(own.run),
        "PATH": os.pathsep.join(_path_without_scripts(own)),
        LAB_VARIABLE: None,
    }
    lines = [f"{line.removesuffix(';')};" for line in assignments(values, is_fish=is_fish)]
    return lines if is_fish else [*lines, f"{_SH_UNDO};"]


def _path_without_scripts(paths: LabPaths) -> list[str]:
    prefix = str(paths.own.home / TERMINAL_SCRIPTS)
    return [directory for directory in os.get_exec_path() if not directory.startswith(prefix)]
