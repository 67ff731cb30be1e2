"""The pictures of a page share one style sheet: none may dress another's elements."""

from __future__ import annotations

import re
from collections import Counter
from pathlib import Path

from labkit import views

_FIRST_RULE = re.compile(r"\A\.([\w-]+) \{\s+--include: THEME")
_SHEETS = [path.read_text() for path in Path(views.__file__).parent.rglob("*.css")]


def test_every_widget_has_class_names_of_its_own() -> None:
    names = [match.group(1) for text in _SHEETS if (match := _FIRST_RULE.search(text))]
    assert "lkv" in names
    assert {name: count for name, count in Counter(names).items() if count > 1} == {}


def test_the_sheets_include_exactly_the_mixins_that_exist() -> None:
    base = (Path(views.__file__).parent / "common/base.js").read_text()
    mixins = re.search(r"const MIXINS = \{ (.*) \}", base)[1].split(", ")
    included = re.findall(r"--include: (.*);", "".join(_SHEETS))
    assert set(" ".join(included).split()) == set(mixins)


def test_shared_view_code_is_in_one_module() -> None:
    copied = re.compile(r"--jp-ui-font-color1|type: \"beat\"|new DOMParser|2000/svg\"")
    folder = Path(views.__file__).parent
    copies = {path.name for path in folder.rglob("*.js") if copied.search(path.read_text())}
    assert copies == {"base.js"}


def test_a_colour_of_jupyterlab_is_only_the_fallback_for_one_of_vs_code() -> None:
    """VS Code defines JupyterLab's light colours in its dark themes too."""
    modules = [path.read_text() for path in Path(views.__file__).parent.rglob("*.js")]
    for text in (*_SHEETS, *modules):
        preferred = re.sub(r"--vscode-[\w-]+,\s*var\(--jp-", "", text)
        assert re.findall(r"var\(--jp-[\w-]*color\d", preferred) == []
