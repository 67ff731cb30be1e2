"""`!docker`, `!kubectl` and `%%bash`: pointing a notebook's shell commands at the lab.

The environment changes only while such a command runs, wherever it is written. A program that
already reaches an engine or a cluster of the user's own keeps doing so, and the first command that
names it says which is which.
In a lesson it does not: see `client/inherited.py`.
"""

from __future__ import annotations

import os
import re
import shlex
import shutil
import sys
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from functools import wraps
from typing import TYPE_CHECKING, Any

from labkit.base.errors import LabkitError
from labkit.client import inherited
from labkit.client.selection import IMPLICIT_HOST_VARIABLE, Selection
from labkit.jupyter.magics.engine_switch import env_command, switch_engine
from labkit.lessons.cells.kernel_selection import with_variables
from labkit.lessons.cells.lesson_targets import follow_choice
from labkit.lessons.cells.pipeline import CellRun, Slot, Stage

if TYPE_CHECKING:
    from IPython.core.interactiveshell import InteractiveShell


_SCRIPT_MAGICS = ("bash", "script", "sh")
_CLIENT = re.compile(r"(?<![\w.-])(docker|docker-compose|kubectl)\s")
_TEMPLATE_OPTION = re.compile(
    r"""(?:--format|--template|(?<!\S)-f|go-template)[= ]*("[^"]*"|'[^']*'|\S*\{\{.*?\}\})"""
)
_ACTION = re.compile(r"(?<!\{)\{\{(?!\{)[^{}]*\}\}")
_MASK = str.maketrans("{}$", "\ue000\ue001\ue002")  # private use characters
_UNMASK = str.maketrans("\ue000\ue001\ue002", "{}$")
_SCRIPT = re.compile(r"\s*(sh|bash|git|\S+\.sh)(\s|$)")
"""The start of a line that runs a script. Git does so in its hooks."""


class ShellEscapes(Stage):
    """The stage that sets the environment of shell commands."""

    slot = Slot.SHELL_ESCAPES
    sees_nested_cells = True

    def __init__(self, shell: InteractiveShell) -> None:
        self._shell = shell
        self._originals: dict[str, Callable[..., Any]] = {
            name: getattr(shell, name)
            for name in ("var_expand", "system", "system_piped", "getoutput")
        }
        self._script_magics: dict[str, Callable[..., object]] = {}
        self._explained: set[str] = set()

    def install(self) -> None:
        """Make Go templates and input work on the shell's `!` lines."""
        shell = self._shell
        _set_methods(shell, var_expand=self._var_expand, system=self._system)
        _set_methods(shell, system_piped=self._system_piped, getoutput=self._getoutput)
        for name in _SCRIPT_MAGICS:
            if magic := shell.find_cell_magic(name):
                self._script_magics[name] = magic
                shell.register_magic_function(self._with_lab_environment(magic), "cell", name)

    def uninstall(self) -> None:
        """Undo `install`."""
        _set_methods(self._shell, **self._originals)
        for name, magic in self._script_magics.items():
            self._shell.register_magic_function(magic, "cell", name)

    def start_cell(self, cell: CellRun) -> None:
        """Follow the engine and the cluster that the learner has chosen meanwhile."""
        follow_choice(self._shell, cell.selection)

    def _begin_line(self) -> Selection:
        """Return a shell line's selection, which an earlier line of the cell may have changed."""
        selection = Selection.from_environment()  # noqa: TID251 - an entrance
        follow_choice(self._shell, selection)
        return selection

    def _var_expand(self, cmd: str, depth: int = 0, **options: Any) -> str:
        """Expand a line's variables, and leave its Go templates as they are.

        IPython reads `{{` as an escaped `{`; a template whose braces were doubled for that reason
        still expands as before.
        """
        if re.search(r"\b(docker|kubectl)\b", cmd):
            from labkit.jupyter.magics.grammar import without_escapes

            cmd = _TEMPLATE_OPTION.sub(_mask_actions, without_escapes(cmd))
        return str(self._originals["var_expand"](cmd, depth + 1, **options)).translate(_UNMASK)

    def _system(self, cmd: str) -> Any:
        """Run a `!` line. It gets no keystrokes, so the magic runs a command that waits for one."""
        shell, selection = self._shell, self._begin_line()
        program, _, line = cmd.strip().partition(" ")
        if program in ("docker", "kubectl") and _waits_for_input(program, line):
            if not _own_programs(selection).get(program):
                return shell.run_line_magic(program, line)
            print(f"!{program} cannot read what you type: use a terminal.", file=sys.stderr)
            cmd = f"</dev/null {cmd}"
        # IPython would expand the variables of this frame instead of the cell's.
        expanded = shell.var_expand(cmd, depth=1)
        if command := env_command(expanded):
            shell.user_ns["_exit_code"] = switch_engine(command)
        else:
            self._run_expanded(expanded, selection)
        return None

    def _run_expanded(self, command: str, selection: Selection) -> None:
        run = self._originals["system"]
        if run == self._originals["system_piped"]:  # a terminal's and the grader's have their own
            run = self._system_piped
        try:
            with _without_expansion(self._shell), self._lab_environment(command, selection):
                run(_with_lab_clients(command, selection))
        except UnboundLocalError as error:
            # IPython's handler of an interrupt fails if the command has not started yet.
            if isinstance(error.__context__, KeyboardInterrupt):
                raise error.__context__ from None
            raise
        if self._shell.user_ns.get("_exit_code"):
            _advise(command, selection)

    def _system_piped(self, cmd: str) -> None:
        expanded = self._shell.var_expand(cmd, depth=1)
        with _without_expansion(self._shell):
            if _CLIENT.search(expanded) and not expanded.rstrip().endswith("&"):
                _run_client(self._shell, expanded)
            else:
                self._originals["system_piped"](expanded)

    def _getoutput(self, cmd: str, split: bool = True, depth: int = 0) -> object:
        with self._lab_environment(cmd, self._begin_line()):
            return self._originals["getoutput"](cmd, split, depth + 1)

    def _with_lab_environment(self, magic: Callable[..., object]) -> Callable[..., object]:
        @wraps(magic)
        def run_script(line: str, cell: str) -> object:
            with self._lab_environment(cell, self._begin_line()):
                return magic(line, cell)

        return run_script

    def _lab_environment(self, command: str, selection: Selection) -> AbstractContextManager[None]:
        """Put the lab's clients on PATH, and set the variables for other clients."""
        from labkit.commands.lab.shell import wrappers_without

        try:
            own = _own_programs(selection)
            variables = _variables(selection, own)
            wrappers = wrappers_without(own, selection.paths)
            path = f"{wrappers}{os.pathsep}{os.getenv('PATH', os.defpath)}"
            changes = {name: value for name, value in variables.items() if not os.getenv(name)}
            changes["PATH"] = path
        except (LabkitError, OSError):
            own, changes = {}, {}  # `%docker` explains a broken lab; this command may not need it
        for program, notice in own.items():
            is_named = re.search(rf"(?<![\w%/.-]){program}\s", command)
            if notice and is_named and notice not in self._explained:
                self._explained.add(notice)
                print(notice, file=sys.stderr)
        return with_variables(changes)


def _mask_actions(option: re.Match[str]) -> str:
    return _ACTION.sub(lambda action: action[0].translate(_MASK), option[0])


@contextmanager
def _without_expansion(shell: InteractiveShell) -> Iterator[None]:
    """Keep IPython from expanding the variables of a line that has been expanded already."""
    expand = shell.var_expand
    _set_methods(shell, var_expand=lambda text, *_, **__: text)
    try:
        yield
    finally:
        _set_methods(shell, var_expand=expand)


def _run_client(shell: InteractiveShell, command: str) -> None:
    from subprocess import CalledProcessError

    from labkit.jupyter.magics.shell_line import run_shell_line

    code = shell.user_ns["_exit_code"] = run_shell_line(command, Selection.from_environment())  # noqa: TID251 - an entrance
    if code and getattr(shell, "system_raise_on_error", False):
        raise CalledProcessError(code, command)


def _with_lab_clients(command: str, selection: Selection) -> str:
    """Put the lab's clients first on the PATH of a script that a chapter runs.

    Otherwise the script could reach the user's own engine without any notice.
    """
    from labkit.commands.lab.shell import environment

    actor = selection.actor
    if actor and actor.chapter and _SCRIPT.match(command):
        return f"export PATH={shlex.quote(environment(selection)['PATH'])}; {command}"
    return command


def _advise(command: str, selection: Selection) -> None:
    from labkit.client import Client
    from labkit.client.diagnosis.engine_evidence import EngineEvidence
    from labkit.commands.advice.shell import advise_on_shell
    from labkit.commands.explain import RuleGuard
    from labkit.jupyter.magics.surface import NotebookSurface

    with RuleGuard():
        if advice := advise_on_shell(command, EngineEvidence(lambda: Client.selected(selection))):
            NotebookSurface(selection).hint(advice)


def _waits_for_input(program: str, line: str) -> bool:
    """Return whether a single command opens a terminal or asks a question."""
    from labkit.jupyter.magics.grammar import parse
    from labkit.jupyter.magics.quotes import GrammarError

    try:
        parsed = parse(line, run=lambda _: "")
    except GrammarError:
        return False
    if parsed.tail or parsed.background:
        return False
    if program == "kubectl":
        from labkit.commands.kubectl import needs_terminal
        from labkit.commands.kubectl.commands import command_first

        return needs_terminal(parsed.words) or command_first(parsed.words)[:1] == ["edit"]
    from labkit.commands.advice.typed_line import read_line
    from labkit.commands.docker import COMMANDS

    typed = read_line(COMMANDS, line, parsed.words)
    flags = typed.flags
    if typed.verb.endswith("prune"):
        return bool(flags.values) and not flags.get("force")
    if typed.verb == "login":
        return bool(flags.values) and not flags.get("password")
    return bool(flags.get("interactive") and flags.get("tty") and not flags.get("detach"))


def _own_programs(selection: Selection) -> dict[str, str]:
    """Return the installed programs that the lab must not hide, each with a notice or ""."""
    paths, endpoint = selection.paths, selection.endpoint()
    own = {
        "docker-machine": "",
        "minikube": "!minikube is your own; %minikube is the lab's cluster.",
    }
    if selection.engine.defaults_to_lab:
        own = {}
    if selection.engine.defaults_to_lab and not selection.engine.host:
        pass  # an installed client does not know the lesson's current context
    elif endpoint and endpoint.address.startswith(f"unix://{paths.run}/"):
        pass  # an installed client knows neither the lab's contexts and builder, nor a stop button
    elif endpoint:  # the magics reach the same engine
        own |= {"docker": "", "docker-compose": ""}
    elif os.path.exists(inherited.DEFAULT_SOCKET) and (
        os.path.realpath(inherited.DEFAULT_SOCKET) != os.path.realpath(paths.docker_socket)
    ):
        socket = inherited.DEFAULT_SOCKET
        notice = f"!docker reaches your own engine at {socket}; %docker reaches the lab."
        own |= {"docker": notice, "docker-compose": notice}
    if selection.kubeconfig:
        own["kubectl"] = ""
    elif not selection.is_in_lesson and os.path.exists(os.path.expanduser("~/.kube/config")):
        own["kubectl"] = (
            "!kubectl reaches the cluster of ~/.kube/config; %kubectl reaches the lab's."
        )
    return {program: notice for program, notice in own.items() if shutil.which(program)}


def _variables(selection: Selection, own: dict[str, str]) -> dict[str, str]:
    """Return the variables that lead other clients, such as helm or a Python script, to the lab."""
    from labkit.commands.terminal import IN_CELL_VARIABLE

    variables = {IN_CELL_VARIABLE: "1"}
    variables["BUILDKIT_PROGRESS"] = "plain"  # a cell cannot move the cursor up to redraw
    paths, endpoint = selection.paths, selection.endpoint()
    address = endpoint.address if endpoint else f"unix://{paths.docker_socket}"
    if (
        "docker" not in own
        and not selection.engine.host
        and address.startswith(f"unix://{paths.run}/")
    ):
        variables["DOCKER_HOST"] = variables[IMPLICIT_HOST_VARIABLE] = address
    if "kubectl" not in own and os.path.exists(paths.kubeconfig):
        variables["KUBECONFIG"] = str(paths.kubeconfig)
    return variables


def _set_methods(shell: InteractiveShell, **methods: Callable[..., object]) -> None:
    """Replace methods of this one shell. IPython has no hook for `!` lines."""
    for name, method in methods.items():
        setattr(shell, name, method)
