"""The lab, the directory and the startup files of a new terminal in a course's JupyterLab.

A terminal starts where the learner last ran a cell. A request to Jupyter's `POST /api/terminals`
may name another lab, as in `{"lab": "chapter-05"}`. So does a terminal's name, which is all that
JupyterLab remembers when it restores yesterday's layout.
"""

from __future__ import annotations

import os
import re
from pathlib import Path
from shlex import join, quote
from typing import Any

from tornado import web

from labkit.base.errors import LabkitError
from labkit.base.files.stored_file import replace_file
from labkit.base.lab.paths import LabPaths
from labkit.client import lesson_variables
from labkit.client.lab_selection import OWN, existing_labs, find_lab, last_cell
from labkit.client.ownership.files import workdir_name
from labkit.commands.lab.shell_lab import LAB_VARIABLE
from labkit.records.course.course_panel import TOUR_LAB
from labkit.records.labs.labs import PRACTICE, LessonLab, all_labs

# The lab is selected after the user's own files, which may set the prompt, PATH or KUBECONFIG.
# The guides of minikube, MicroK8s and Podman recommend aliases that lead to those programs.
_ENTER = """\
PATH={scripts}:$PATH
eval "$(command labkit env --builtin "$LABKIT_LAB")"
[ -z "${LABKIT_DEFAULTS_TO_LAB-}" ] || for _labkit_name in docker kubectl helm; do
    unalias $_labkit_name 2>/dev/null && echo "Set aside for this lesson: the alias $_labkit_name."
done
[ -z "${LABKIT_CONFINED-}" ] || export DOCKER_HOST= DOCKER_CONTEXT=default KUBECONFIG=
[ -z "${LABKIT_IN_PROJECT-}" ] || eval "$(command labkit project shell)"
"""
# A cell may set a variable after the prompt was drawn, so this runs just before each command.
_FOLLOW = f"""\
_labkit_follow() {{
    local now=
    {{ read -r now < "${{LABKIT_HOME-}}/{lesson_variables.FILE}"; }} 2>/dev/null
    if [ "$now" != "${{_labkit_variables-$now}}" ] && [ "${{LABKIT_LAB-}}" = "$_labkit_lab" ]; then
        eval "$(command labkit env --builtin "$LABKIT_LAB")"
    fi
    _labkit_variables=$now _labkit_lab=${{LABKIT_LAB-}}
}}
_labkit_follow
"""
_PREFIX = "lesson_"
PROJECT_TERMINAL = f"{_PREFIX}project"
_TOUR_TERMINAL = f"{_PREFIX}{TOUR_LAB}"
# A prompt with the machine's name, as distributions set it, takes half a line beside a lesson.
_STARTUP_FILES = {
    "other": f'{_ENTER}exec "$@"\n',
    "bashrc": f"""\
[ -r ~/.bashrc ] && . ~/.bashrc
PROMPT_DIRTRIM=${{PROMPT_DIRTRIM-1}}
case $PS1 in *'\\h'*|*'\\H'*) PS1='\\$ ';; esac
{_FOLLOW}{_ENTER}eval "$(command labkit completion bash)"
complete -o default -F _labkit docker kubectl
if [ -z "$(trap -p DEBUG)" ]; then
    trap '_labkit_follow "$_"' DEBUG
else
    PROMPT_COMMAND="${{PROMPT_COMMAND-}}"$'\\n_labkit_follow'
fi
""",
    "shrc": f"""\
ENV=$LABKIT_USER_RC; unset LABKIT_USER_RC
[ -r "$ENV" ] && . "$ENV"
{_ENTER}""",
    ".zshenv": f"""\
ZDOTDIR=$LABKIT_USER_RC; unset LABKIT_USER_RC
[[ -r $ZDOTDIR/.zshenv ]] && . "$ZDOTDIR/.zshenv"
_labkit_start() {{
precmd_functions=(${{precmd_functions:#_labkit_start}})
[[ $PS1 != *%[mM]* ]] || PS1='%# '
{_FOLLOW}preexec_functions+=(_labkit_follow)
{_ENTER}(( $+functions[compdef] )) || {{ autoload -Uz compinit; compinit -i -D; }}
eval "$(command labkit completion zsh)"
compdef _labkit docker kubectl
}}
precmd_functions+=(_labkit_start)
""",
    "config.fish": f"""\
set -gx PATH {{scripts}} $PATH
if functions fish_prompt | string match -qr 'prompt_(login|hostname)'
    function fish_prompt; printf '> '; end
end
function _labkit_follow --on-event fish_preexec
    set -l now (cat $LABKIT_HOME/{lesson_variables.FILE} 2>/dev/null)
    if test "$now" != "$_labkit_variables"; and test "$LABKIT_LAB" = "$_labkit_lab"
        command labkit env --shell fish --builtin $LABKIT_LAB | source
    end
    set -g _labkit_variables $now
    set -g _labkit_lab $LABKIT_LAB
end
_labkit_follow
command labkit env --shell fish --builtin $LABKIT_LAB | source
for _labkit_name in docker kubectl helm
    if set -q LABKIT_DEFAULTS_TO_LAB; and functions -q $_labkit_name
        functions -e $_labkit_name
        echo "Set aside for this lesson: the alias $_labkit_name."
    end
end
set -q LABKIT_CONFINED; and export DOCKER_HOST= DOCKER_CONTEXT=default KUBECONFIG=
set -q LABKIT_IN_PROJECT
and command labkit project shell --shell fish | source
command labkit completion fish | source
complete -c docker -c kubectl -f -a '(__labkit_next)'
""",
}


def start_in_lessons(manager: Any, root: Path, scripts: Path, *, only_named: bool = False) -> None:
    """Make a terminal manager start its shells in the current lesson. Raises OSError.

    In a Jupyter for other work, `only_named` limits this to the course panel's terminals.
    """
    startup = scripts / "startup"
    startup.mkdir(exist_ok=True)
    for name, text in _STARTUP_FILES.items():
        replace_file(startup / name, text.replace("{scripts}", quote(str(scripts))))
    command, variables = _with_startup_file(manager.shell_command, startup)
    create = manager.create

    def create_in_lesson(**options: Any) -> Any:
        if "shell_command" in options:  # such as the client of `%docker run -it`
            return create(**options)
        if only_named and not str(options.get("name")).startswith(_PREFIX):
            return create(**options)
        paths = LabPaths.from_environment()  # noqa: TID251 - an entrance
        try:
            requested = options.pop("lab", None) or _lab_of_terminal(paths, options.get("name"))
            name, directory = _location(paths, root, requested, options.get("cwd"))
            lab = find_lab(name, paths)
        except LabkitError as error:
            raise web.HTTPError(404, error.message) from error
        environment = {**variables, **(lab.environment() if lab else {}), LAB_VARIABLE: name}
        terminal = str(options.get("name"))
        if terminal.startswith(PROJECT_TERMINAL):
            environment["LABKIT_IN_PROJECT"] = "1"
            directory = Path(options.get("cwd") or root)  # the last cell may be in another project
        elif terminal.startswith(_TOUR_TERMINAL):
            separate = paths.separate
            environment.update(LABKIT_HOME=str(separate.home), LABKIT_RUN=str(separate.run))
            environment["LABKIT_CONFINED"] = "1"
        elif terminal.startswith(f"{terminal_name(OWN)}__"):  # Shell, of a row in the panel
            environment["LABKIT_CONFINED"] = "1"
        environment.update(options.get("extra_env") or {})
        options.update(cwd=str(directory), shell_command=command, extra_env=environment)
        return create(**options)

    manager.create = create_in_lesson


def terminal_name(lab: str) -> str:
    """Return the name of the terminal in a lesson's workspace. Jupyter allows only a word."""
    return _PREFIX + re.sub(r"\W", "_", lab, flags=re.ASCII)


def _lab_of_terminal(paths: LabPaths, name: object) -> str | None:
    """Return the lab of a terminal's name, to which a further terminal adds `__` and a number."""
    labs = {terminal_name(lab): lab for lab in existing_labs(paths)}
    labs[_TOUR_TERMINAL] = OWN
    if str(name).startswith(PROJECT_TERMINAL):
        return OWN
    return labs.get(re.sub(r"__\d+$", "", str(name)))


def _with_startup_file(command: list[str], startup: Path) -> tuple[list[str], dict[str, str]]:
    """Return a shell's command and variables with which it also reads labkit's startup file."""
    shell, *options = command
    match Path(shell).name if set(options) <= {"-l", "--login", "-i"} else "":
        case "bash":
            argv = [shell, "--rcfile", str(startup / "bashrc")]
            is_login = {"-l", "--login"} & set(options)  # a login shell ignores --rcfile
            return [shell, "-l", "-c", f"exec {join(argv)}"] if is_login else argv, {}
        case "zsh":
            user_directory = os.getenv("ZDOTDIR") or str(Path.home())
            return command, {"ZDOTDIR": str(startup), "LABKIT_USER_RC": user_directory}
        case "fish":
            return [*command, "-C", join(["source", str(startup / "config.fish")])], {}
        case "sh" | "dash" | "ash":
            user_file = os.getenv("ENV", "")
            return command, {"ENV": str(startup / "shrc"), "LABKIT_USER_RC": user_file}
    return ["/bin/sh", str(startup / "other"), *command], {}


def _location(paths: LabPaths, root: Path, name: object, cwd: str | None) -> tuple[str, Path]:
    """Return the name of a new terminal's lab, and its directory. Raises LabkitError."""
    # Jupyter resolves the file browser's top directory, "", to where the server was started.
    start = root if cwd in (None, os.path.realpath("")) else Path(str(cwd))
    last_name, last_directory = last_cell(paths) or (OWN, root)
    is_usable = last_name in existing_labs(paths) and last_directory.is_dir()
    if is_usable and name in (None, last_name) and last_directory.is_relative_to(start):
        return last_name, last_directory
    if name is not None:
        lab = find_lab(str(name), paths)
        directories = []
        if lab and lab.owner != PRACTICE:
            directories = [lab.directory / workdir_name(lab.owner), lab.directory]
        return str(name), next(filter(Path.is_dir, directories), start)
    # A deleted course copy leaves labs with the same directories.
    for lab in sorted(all_labs(paths), key=LessonLab.used_at, reverse=True):
        is_chapter = lab.owner.startswith("chapter:")
        directory = lab.directory / workdir_name(lab.owner) if is_chapter else lab.directory
        if start.is_relative_to(directory) and lab.owner != PRACTICE and not lab.is_temporary:
            return lab.name, start
    return OWN, start
