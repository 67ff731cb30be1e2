"""One output of a cell."""

from __future__ import annotations

from functools import lru_cache

NEEDS_TERMINAL = "This command needs a terminal. Paste this line into one:"
"""The start of an output that a course's site replaces, because its reader has no lab."""
VS_CODE_FILE = "__vsc_ipynb_file__"
"""The variable in which VS Code gives a new kernel the path of its notebook."""


def in_vs_code() -> bool:
    """Return whether VS Code started this kernel."""
    from IPython import get_ipython

    return VS_CODE_FILE in getattr(get_ipython(), "user_ns", ())


@lru_cache(maxsize=32)
def _printed_lines(_name: str) -> list[str]:
    """Return the lines that an output had last, in a list that the caller updates."""
    return []


def show(
    text: str, html: str | None = None, *, name: str | None = None, update: bool = False
) -> None:
    """Display an output with its plain-text fallback; with `name` it can be replaced later."""
    from IPython import get_ipython
    from IPython.display import display

    if name and hasattr(get_ipython(), "simple_prompt"):  # a terminal cannot replace an output
        printed, lines = _printed_lines(name), text.splitlines()
        print("".join(f"{line}\n" for line in lines if line not in printed), end="", flush=True)
        printed[:] = lines
        return
    data = {"text/plain": text}
    if html is not None:
        data["text/html"] = html
    if name is None:
        display(data, raw=True)
    else:
        display(data, raw=True, display_id=name, update=update)
        if not update and in_vs_code():
            # VS Code forgets a cell's newest display ID when it has cleared the previous run's
            # output, which can be after this one arrives. This empty output takes that loss.
            display({}, raw=True, display_id=f"{name}-spare")
