"""`%lab judge` and `%lab control`: test and run a controller of the notebook's, or be one."""

from __future__ import annotations

import traceback
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from labkit.base.errors import InvalidParameter
from labkit.jupyter.magics.line import NotebookKernel
from labkit.jupyter.magics.surface import NotebookSurface

if TYPE_CHECKING:
    from labkit.controller import Verdict


_HASTY = "--hasty"
_SHOWN = 20
_EXAMPLE = "def reconcile(view, key, now): return []"


def judge(notebook: NotebookKernel, words: list[str], surface: NotebookSurface) -> Verdict | None:
    """Test a controller in all short histories and show the first one in which it fails."""
    from labkit.controller import judge as tried

    waits = _HASTY not in words
    if any(word.endswith(".py") for word in words):
        from labkit.jupyter.magics.controller_file import judge_file

        judge_file(notebook, [word for word in words if word != _HASTY], surface, waits=waits)
        return None
    name, function = _function(notebook, [word for word in words if word != _HASTY], "judge")
    verdict = tried(function, waits=waits)
    if verdict.fault is None:
        surface.out(
            f"{name} was right in all {verdict.tried} histories of up to {verdict.turns} turns: "
            "it heard late, crashed half-way, lost a node and a pod, and was asked for fewer.\n"
        )
        return verdict
    from labkit.views.common.frames import show_frames
    from labkit.views.judge.picture import judge_state

    show_frames(judge_state(verdict, name))
    if verdict.fault.error is not None:
        surface.out(_where(verdict.fault.error, function))
    return verdict


def _function(
    notebook: NotebookKernel, words: list[str], command: str
) -> tuple[str, Callable[..., Any]]:
    """Return the name and the notebook function that the arguments specify."""
    function = notebook.namespace.get(words[0]) if len(words) == 1 else None
    if not callable(function):
        problem = f"there is no function '{words[0]}'" if len(words) == 1 else "which function?"
        raise InvalidParameter(
            f"%lab {command}: {problem}", hint=f"{_EXAMPLE}, then %lab {command} reconcile"
        )
    return words[0], function


def _where(error: Exception, function: Callable[..., Any]) -> str:
    """Return the line of the learner's code that failed."""
    file = getattr(getattr(function, "__code__", None), "co_filename", "")
    lines = [frame for frame in traceback.extract_tb(error.__traceback__) if frame.filename == file]
    if not lines:
        return ""
    return f"{type(error).__name__} in line {lines[-1].lineno} of the cell: {lines[-1].line}\n"


def _is_manual_command(notebook: NotebookKernel, words: list[str]) -> bool:
    """Return whether the words are a command of manual control. A function's name comes first."""
    from labkit.practice.manual_control import TABLE

    if not words or (len(words) == 1 and callable(notebook.namespace.get(words[0]))):
        return False
    return words[0] in TABLE.index or not {"-h", "--help"}.isdisjoint(words)


def control(notebook: NotebookKernel, words: list[str], surface: NotebookSurface) -> int:
    """Run a function as the cluster's PodSet controller, stop it, or show its log."""
    session = notebook.session
    if _is_manual_command(notebook, words):
        from labkit.jupyter.magics.manual_control import control_by_hand

        return control_by_hand(notebook, words, surface)
    if words == ["stop"]:
        running, session.controller = session.controller, None
        if running is not None:
            running.close()
        surface.out("No controller of this notebook runs.\n")
        return 0
    if not words:
        log_lines = (
            list(session.controller.told)[-_SHOWN:] if session.controller is not None else []
        )
        nothing = "nothing yet" if session.controller is not None else "no controller runs"
        surface.out("\n".join(log_lines or [nothing]) + "\n")
        return 0
    if len(words) == 1 and words[0].endswith(".py"):
        from labkit.jupyter.magics.controller_file import control_file

        control_file(notebook, words[0], surface)
        return 0
    name, _ = _function(notebook, words, "control")
    from labkit.client.kube import KubeClient
    from labkit.client.kubeconfig import read_context
    from labkit.client.targets.selection import other_cluster
    from labkit.controller import Running
    from labkit.jupyter.magics.kubectl import ensure_cluster

    ensure_cluster(notebook)
    context = read_context(notebook.selection)
    if cluster := other_cluster(notebook.selection):
        surface.out(f"Using {cluster.description}.\n")

    def newest(*arguments: Any) -> Any:
        """Call the function's latest definition, so that a cell can redefine it."""
        function: Any = notebook.namespace[name]
        return function(*arguments)

    if session.controller is not None:
        session.controller.close()
    selection = notebook.selection.acting_for(None)  # it outlasts the step that starts it
    session.controller = Running(lambda: KubeClient(context, selection=selection), newest)
    surface.out(
        f"{name} now controls the cluster's PodSets (kubectl get podsets). Show its log with %lab "
        "control; stop it with %lab control stop\n"
    )
    return 0
