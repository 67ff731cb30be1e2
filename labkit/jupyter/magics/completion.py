"""Tab completion for magics: subcommands, flags, containers, images, views, and a cell's file."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from IPython.core.interactiveshell import InteractiveShell

    from labkit.jupyter.magics.line import NotebookKernel


_MAGIC = re.compile(r"(?:^|=\s*)\s*%{1,2}(docker|compose|kubectl|swarm|lab|explain)\b([^\n]*)\Z")
_LAST_WORD = re.compile(r"(\S*)\Z")


def candidates(
    notebook: NotebookKernel, before_cursor: str
) -> tuple[str, list[tuple[str, str]]] | None:
    """Return the completions at the cursor as (prefix, [(word, type)]).

    Return None if the line is not a labkit magic. Errors yield no completions, because Tab must
    never print one.
    """
    match = _MAGIC.search(before_cursor.rpartition("\n")[2])
    if match is None or not match[2][:1].isspace():
        return None
    magic, rest = match[1], match[2]
    last = _LAST_WORD.search(rest)
    assert last is not None
    current = last[1]
    words = rest[: last.start()].split()
    if magic == "lab" and words in (["open"], ["verdict"]):
        return current, _docker(notebook, ["top"], current)  # the name of a running container
    if magic == "lab":
        return current, _lab(notebook, words, current)
    if magic == "kubectl":
        return current, _kubectl(notebook, words, current)
    if magic == "swarm":
        return current, _swarm(notebook, words, current)
    if magic == "explain":
        if not words:
            return current, [("docker", "command")] if "docker".startswith(current) else []
        words = words[1:]
    if magic == "compose":
        words = ["compose", *words]
    return current, _docker(notebook, words, current)


def _kubectl(notebook: NotebookKernel, words: list[str], current: str) -> list[tuple[str, str]]:
    from labkit.commands.kubectl.completion import complete

    selection, clusters = notebook.selection, notebook.session.clusters
    return [
        (completion.text, completion.kind)
        for completion in complete(words, current, selection=selection, known=clusters)
    ]


def _swarm(notebook: NotebookKernel, words: list[str], current: str) -> list[tuple[str, str]]:
    from labkit.base.errors import LabkitError
    from labkit.commands.swarm.forwarding import complete

    try:
        completions = complete(words, current, notebook.selection)
    except (LabkitError, OSError, ValueError):
        return []
    return [(completion.text, completion.kind) for completion in completions]


def _lab(notebook: NotebookKernel, words: list[str], current: str) -> list[tuple[str, str]]:
    from labkit.jupyter.magics.lab import SUBCOMMANDS
    from labkit.views import VIEWS

    if words in ([], ["help"]):
        completions = [(name, "command") for name in SUBCOMMANDS]
    elif words == ["view"]:
        completions = [(name, "view") for name in VIEWS]
    elif words == ["view", "overlay"]:
        completions = _swarm(notebook, ["service", "ps"], current)
    elif words == ["view", "namespaces"]:
        completions = _docker(notebook, ["top"], current)
    elif words[:2] == ["view", "layers"]:
        completions = _docker(notebook, ["logs"], current) + _docker(notebook, ["history"], current)
    elif words == ["source"]:
        from labkit.views.source.steps import STEPS

        completions = [(name, "step") for name in STEPS]
    elif words == ["jobs"]:
        completions = [("stop", "command")]
    elif words == ["capture"]:
        completions = [("host", "lab"), *_docker(notebook, ["top"], current)]
        completions += _docker(notebook, ["network", "inspect"], current)
    else:
        completions = []
    return [(name, text) for name, text in completions if name.startswith(current)]


def _docker(notebook: NotebookKernel, words: list[str], current: str) -> list[tuple[str, str]]:
    from labkit.base.errors import LabkitError
    from labkit.commands.docker_cli import complete

    try:
        if words[:1] == ["compose"]:
            return _compose(notebook, words[1:], current)
        completions = complete(words, current, client=notebook.docker())
    except (LabkitError, OSError, ValueError):
        return []
    return [(completion.text, completion.kind) for completion in completions]


def _compose(notebook: NotebookKernel, words: list[str], current: str) -> list[tuple[str, str]]:
    from pathlib import Path

    from labkit.commands.compose import complete

    completions = complete(words, current, client=notebook.docker(), cwd=Path.cwd())
    return [(completion.text, completion.kind) for completion in completions]


def _matcher(get_notebook: Callable[[], NotebookKernel]) -> Callable[..., Any]:
    from IPython.core.completer import SimpleCompletion, context_matcher

    @context_matcher()  # type: ignore[untyped-decorator]
    def labkit_matcher(context: Any) -> dict[str, Any]:
        before = context.full_text[: _offset(context)]
        if "%" not in before:
            return {"completions": []}
        completions = candidates(get_notebook(), before)
        if completions is None:
            return _match_file(context)
        current, words = completions
        if not words:
            if not current or current[0] in "./~" or "/" in current:
                return {"completions": []}  # perhaps a file, which IPython knows about
            words = [(current, "")]  # no matches; Python's would not apply
        return {
            "completions": [SimpleCompletion(word, type=text or "docker") for word, text in words],
            "matched_fragment": current,
            # Suppress Python's completions. The type must be one word to fit the pop-up's column.
            "suppress": True,
        }

    matcher: Callable[..., Any] = labkit_matcher
    return matcher


def _match_file(context: Any) -> dict[str, Any]:
    """Complete the manifest, Compose file or Dockerfile below a cell magic."""
    if "%%" not in context.full_text:
        return {"completions": []}
    from IPython.core.completer import SimpleCompletion

    from labkit.jupyter.editing.assistant import complete

    offset = _offset(context)
    result = complete("", context.full_text[:offset], context.full_text[offset:])
    if result is None:
        return {"completions": []}
    matches = [SimpleCompletion(item.text, type=item.kind) for item in result.suggestions]
    return {
        # IPython suppresses Python's names only if there is a match.
        "completions": matches or [SimpleCompletion(result.prefix, type="text")],
        "matched_fragment": result.prefix,
        "suppress": True,
        "ordered": True,
    }


def install_for_files(shell: InteractiveShell) -> None:
    """Complete files in cells, in a lesson's kernel that has not loaded the magics yet."""
    from IPython.core.completer import context_matcher

    shell.Completer.custom_matchers.append(context_matcher()(_match_file))


def _offset(context: Any) -> int:
    """Return the cursor's offset in the cell."""
    lines = context.full_text.split("\n")
    return sum(len(line) + 1 for line in lines[: context.cursor_line]) + int(
        context.cursor_position
    )


def install(
    shell: InteractiveShell, get_notebook: Callable[[], NotebookKernel]
) -> Callable[..., Any]:
    """Add labkit's matcher to the shell's completer and return it for `uninstall`."""
    matcher = _matcher(get_notebook)
    shell.Completer.custom_matchers.append(matcher)
    return matcher


def uninstall(shell: InteractiveShell, matcher: Callable[..., Any]) -> None:
    """Remove the matcher from the shell's completer."""
    matchers = shell.Completer.custom_matchers
    if matcher in matchers:
        matchers.remove(matcher)
