"""The pictures of a page share one style sheet: none may dress another's elements."""

from __future__ import annotations

import re
from collections import Counter
from pathlib import Path

from labkit import views
from labkit.views.common.style import CSS

_FIRST_RULE = re.compile(r"^const CSS = `\n\.(\w+)\{", re.MULTILINE)


def test_every_widget_has_class_names_of_its_own() -> None:
    modules = [path.read_text() for path in Path(views.__file__).parent.rglob("*.js")]
    names = [match.group(1) for text in modules if (match := _FIRST_RULE.search(text))]
    assert len(names) >= 8
    assert {name: count for name, count in Counter(names).items() if count > 1} == {}


def test_shared_view_code_is_in_one_module() -> None:
    copied = re.compile(r"--jp-ui-font-color1|type: \"beat\"|new DOMParser|2000/svg\"")
    folder = Path(views.__file__).parent
    copies = {path.name for path in folder.rglob("*.js") if copied.search(path.read_text())}
    assert copies == {"base.js"}


def test_a_colour_of_jupyterlab_is_only_the_fallback_for_one_of_vs_code() -> None:
    """VS Code defines JupyterLab's light colours in its dark themes too."""
    modules = [path.read_text() for path in Path(views.__file__).parent.rglob("*.js")]
    for text in (CSS, *modules):
        preferred = re.sub(r"--vscode-[\w-]+,\s*var\(--jp-", "", text)
        assert re.findall(r"var\(--jp-[\w-]*color\d", preferred) == []


def test_no_view_declares_a_name_of_the_shared_module_again() -> None:
    """A view is one module of several files: a second declaration would leave the page empty."""
    folder = Path(views.__file__).parent
    names = {path.name: _names(path.read_text()) for path in folder.rglob("*.js")}
    shared = names.pop("base.js")
    assert {"THEME", "h", "s", "whileVisible", "themed"} <= shared
    frame = names.pop("steps.js")
    assert {
        name: modules & (shared | frame)
        for name, modules in names.items()
        if modules & (shared | frame)
    } == {}


def _names(module: str) -> set[str]:
    """What the module declares at its top."""
    return set(re.findall(r"^(?:export )?(?:const|let|function|class) (\w+)", module, re.MULTILINE))
