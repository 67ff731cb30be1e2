"""`%lab view`, and the button that runs an example if a view has nothing to show."""

from __future__ import annotations

from html import escape
from typing import TYPE_CHECKING, Any

from labkit import views
from labkit.base.dockerapi.ids import new_id
from labkit.base.errors import Conflict, InvalidParameter, LabkitError, NotFound
from labkit.client.targets.selection import DEFAULT_NODE, other_cluster, selected_engine
from labkit.lessons.cells.kernel_selection import selecting
from labkit.records.help_policy import Help
from labkit.views.choice import choose_view
from labkit.views.common.display import has_frontend
from labkit.views.common.output import show
from labkit.views.common.style import note_html, with_style
from labkit.views.examples import EXAMPLES, example_text, lacks_subject

if TYPE_CHECKING:
    from labkit.client import LabClient
    from labkit.client.selection import Selection
    from labkit.jupyter.magics.line import NotebookKernel
    from labkit.jupyter.magics.surface import NotebookSurface


def view_arguments(notebook: NotebookKernel, words: list[str]) -> tuple[str, LabClient, list[str]]:
    """Return a view's name, data source and arguments, and show any note on that choice."""
    if not words or words[0] not in views.VIEWS:
        problem = f"'{words[0]}' is not a view" if words else "%lab view needs a name"
        raise InvalidParameter(problem, hint=f"one of: {', '.join(views.VIEWS)}")
    source = choose_view(words[0], words[1:], notebook.lab, notebook.selection)
    if source.note:
        show(source.note, note_html(escape(source.note)))
    return source.name, source.client, source.words


def run_view(notebook: NotebookKernel, words: list[str], surface: NotebookSurface) -> int:
    """Show a view, its help, or the list of views."""
    if not words or {"-h", "--help"} & set(words):
        surface.out(views.view_help(words, "%lab"))
        return 0
    name = words[0]
    if name == "raft" and words[1:] and words[1].endswith(".py"):
        from labkit.jupyter.magics.own_raft import view_own_raft

        notebook.lab()  # starts the lab, which runs the file
        view_own_raft(words[1], words[2:], notebook.selection)
        return 0
    may_offer = (
        name in EXAMPLES
        and set(words[1:]) <= {"--still", "--dock"}
        and _is_exploring(notebook.selection)
    )
    try:
        arguments = view_arguments(notebook, words)
        if may_offer and lacks_subject(name, arguments[1]):
            is_raft = name == "raft"
            reason = (
                "No swarm is up, so the run below is simulated."
                if is_raft
                else "No container runs yet."
            )
            _offer_example(notebook, name, reason, adds_view=is_raft)
        views.show_view(*arguments)
    except (NotFound, Conflict) as error:
        if not may_offer:
            raise
        _offer_example(notebook, name, f"Nothing to show: {error.message}.", adds_view=True)
    return 0


def _is_exploring(selection: Selection) -> bool:
    """Return whether an example would run in the lab, and outside any lesson or exam."""
    if selection.actor or not selection.help.allows(Help.GENERAL):
        return False
    try:
        return selected_engine(selection).node == DEFAULT_NODE and not other_cluster(selection)
    except LabkitError:
        return False


def _offer_example(notebook: NotebookKernel, name: str, reason: str, *, adds_view: bool) -> None:
    """Show an example's commands and a button. Without `adds_view`, the view is shown already."""
    commands, display_id = example_text(name, "%lab"), f"labkit-example-{new_id()}"

    def show_commands(heading: str, *, update: bool) -> None:
        html = f"<div>{escape(heading)}</div><pre class='lk-paste'>{escape(commands)}</pre>"
        show(f"{heading}\n\n{commands}", with_style(html), name=display_id, update=update)

    show_commands(f"{reason} An example:", update=False)
    if not has_frontend():
        return
    import ipywidgets
    from IPython.display import display

    button = ipywidgets.Button(description="Run this example", button_style="primary")
    output = ipywidgets.Output()
    box = ipywidgets.VBox([button, output])

    def add_view(_: NotebookSurface) -> int:
        box.children = [views.make_view(*view_arguments(notebook, [name]))]
        return 0

    def run(_: Any) -> None:
        if button.disabled:  # a double click
            return
        button.disabled, button.description = True, "Running…"
        with output, selecting(notebook.selection):  # the kernel may have switched labs since
            if _run_lines(notebook, EXAMPLES[name]) and adds_view:
                notebook.guard(add_view, keep=False)
        if notebook.exit_code:
            button.disabled, button.description = False, "Try again"
            return
        show_commands("The example ran these commands:", update=True)
        if not adds_view:
            box.children = []

    button.on_click(run)
    # Once the kernel has gone, labkit's extension shows the HTML in the place of a widget.
    data = box._repr_mimebundle_() | {"text/plain": "", "text/html": "<span></span>"}
    display(data, raw=True)


def _run_lines(notebook: NotebookKernel, lines: tuple[str, ...]) -> bool:
    """Run magics until one fails, and return whether none did."""
    for line in lines:
        notebook.shell.run_line_magic(*line[1:].split(" ", 1))
        notebook.exit_code = notebook.shell.user_ns["_exit_code"]
        if notebook.exit_code:
            return False
    return True
