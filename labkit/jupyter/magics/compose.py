"""`%compose` and `%%compose`: docker compose, with the cell as its file."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from labkit.jupyter.magics.docker import docker_advice, show_remark, start_job
from labkit.jupyter.magics.line import NotebookKernel
from labkit.jupyter.magics.results import Lines, Rows
from labkit.jupyter.magics.surface import NotebookSurface
from labkit.views.common.output import show
from labkit.views.common.style import note_html

_UNDERSTOOD = "understood: %compose up -d starts it"


def run_compose(notebook: NotebookKernel, text: str, cell: str | None, *, keep: bool) -> Any:
    """Run `%compose`. A `cell` is the Compose file, which later `%compose` lines also use."""
    stdin = None if cell is None else cell.encode()
    job: list[Any] = []

    def work(surface: NotebookSurface) -> int:
        line = notebook.parse(text)
        client = notebook.docker()  # report a daemon startup failure here
        words = list(line.words) if cell is None else with_cell(line.words)
        if line.background or line.tail:
            if cell is not None:
                surface.remember_compose_file(cell)
            script = replace(line, words=tuple(words)).script(("docker", "compose"))
            if not line.background:
                return notebook.run_shell(script, surface, stdin=stdin)
            job.append(start_job(notebook, f"docker compose {text}", script, stdin))
            return 0
        from labkit.commands.compose import main

        code = main(words, client=client, surface=surface, cwd=Path.cwd())
        if cell is not None and not line.words and not code:
            show(_UNDERSTOOD, note_html("understood: <code>%compose up -d</code> starts it"))
        show_remark(["compose", *words], code, surface, client)
        return code

    def advisor(error: str) -> str | None:
        return docker_advice(notebook, text, ["compose", *notebook.words], error)

    result: Rows | Lines | None = notebook.guard(work, keep=keep, stdin=stdin, advisor=advisor)
    if job:
        return job[0] if keep else None
    return result


def with_cell(words: Sequence[str]) -> list[str]:
    """Return the arguments with the cell as the last Compose file; the default command validates
    it.
    """
    from labkit.commands.compose import COMMANDS
    from labkit.commands.grammar.flags import FlagError, FlagHelp, parse_flags

    try:
        options, rest = parse_flags(COMMANDS.option_table, words, interspersed=False)
    except (FlagError, FlagHelp):
        return list(words)
    if "-" in options["file"]:
        return list(words)
    before = len(words) - len(rest)
    return [*words[:before], "-f", "-", *(rest or ("config", "--quiet"))]
