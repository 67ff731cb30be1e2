"""`%kubectl` and `%%kubectl`: a Kubernetes cluster; the first line starts the lab's own."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import Any

from labkit.base.output.cell_phase import phase
from labkit.commands.surface import BufferSurface, Surface
from labkit.jupyter.magics.docker import start_job
from labkit.jupyter.magics.line import NotebookKernel
from labkit.jupyter.magics.results import Lines, Rows
from labkit.jupyter.magics.surface import NotebookSurface

_END_OF_INPUT = b"\x04"
"""kubectl has no keys to detach: a shell is left by ending its input."""
_PROGRAM = ("labkit", "kubectl")


def run_kubectl(notebook: NotebookKernel, text: str, cell: str | None, *, keep: bool) -> Any:
    """Run one line. `cell` is its stdin, for `-f -`. With a final `&` the value is the job."""
    stdin = None if cell is None else cell.encode()
    job: list[Any] = []

    def kubectl(argv: Sequence[str], surface: Surface) -> int:
        from labkit.commands.kubectl import main

        selection, clusters = notebook.selection, notebook.session.clusters
        return main(argv, surface=surface, cwd=Path.cwd(), selection=selection, known=clusters)

    def output_of(argv: Sequence[str]) -> str:
        kubectl(argv, buffer := BufferSurface())
        return buffer.stdout

    def advisor(error: str, *, has_failed: bool = True) -> str | None:
        from labkit.commands.kubectl.suggestions import advise_on_kubectl

        return advise_on_kubectl(
            text, notebook.words, error, output_of, notebook.selection, has_failed=has_failed
        )

    def work(surface: NotebookSurface) -> int:
        from labkit.commands.kubectl import needs_terminal

        line = notebook.parse(text)
        ensure_cluster(notebook, line.words)
        if stdin is None and needs_terminal(line.words):
            from labkit.jupyter.magics.one_shot import fit_to_cell

            line = fit_to_cell("kubectl", line, surface)
        if line.background:
            job.append(start_job(notebook, f"kubectl {text}", line.script(_PROGRAM), stdin))
            return 0
        if line.tail:
            return notebook.run_shell(line.script(_PROGRAM), surface, stdin=stdin)
        if stdin is None and not keep and needs_terminal(line.words):
            from labkit.jupyter.magics.terminal import open_terminal

            return open_terminal(line.words, _END_OF_INPUT, surface, notebook.selection, "kubectl")
        code = kubectl(line.words, surface)
        if code == 0 and not keep and not surface.hinted:
            remark = advisor(surface.said, has_failed=False)
            if remark:
                surface.hint(remark)
        return code

    result: Rows | Lines | None = notebook.guard(work, keep=keep, stdin=stdin, advisor=advisor)
    if job:
        return job[0] if keep else None
    return result


def ensure_cluster(notebook: NotebookKernel, words: tuple[str, ...] = ("get",)) -> None:
    """Start the lab's cluster, unless the line or the environment names another."""
    named = any(word.startswith(("--kubeconfig", "--context")) for word in words)
    if notebook.selection.kubeconfig or named or not words or "--help" in words:
        return
    if not notebook.selection.paths.kubeconfig.exists():
        lab = notebook.lab()
        with phase("Starting the Kubernetes cluster"):
            lab.json("POST", "/v1/kube", {"nodes": 0, "hollow": 0})
        if obstacle := lab.json("GET", "/v1/status").get("obstacle"):
            NotebookSurface(notebook.selection).note(
                f"the cluster starts, but its pods cannot run. {obstacle}"
            )
