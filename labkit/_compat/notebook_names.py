"""Released names of `labkit.notebook` that labkit itself no longer uses."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from labkit.client import Client
from labkit.client.ownership import current
from labkit.commands.grammar.tree import Call
from labkit.notebook.magics.docker import run_docker
from labkit.notebook.magics.lab import run_lab
from labkit.notebook.magics.line import NotebookKernel
from labkit.notebook.magics.session import CHAPTER_LABEL


class LabelledClient:
    """A client that labels the objects that it creates."""

    def __init__(self, client: Client, labels: Callable[[], Mapping[str, str]]) -> None:
        self._client = client
        self._labels = labels

    def __getattr__(self, name: str) -> Any:
        return getattr(self._client, name)

    def request(self, method: str, path: str, **arguments: Any) -> Any:
        return self._client.request(method, path, **self._with_labels(method, path, arguments))

    def open(self, method: str, path: str, **arguments: Any) -> Any:
        return self._client.open(method, path, **self._with_labels(method, path, arguments))

    def stream(self, method: str, path: str, **arguments: Any) -> Any:
        return self._client.stream(method, path, **self._with_labels(method, path, arguments))

    def _with_labels(self, method: str, path: str, arguments: dict[str, Any]) -> dict[str, Any]:
        labels = dict(self._labels())
        if not labels or method != "POST":
            return arguments
        from labkit.client.chapter_scope import Request, with_labels

        request = Request(path, arguments.get("query") or {}, arguments.get("json"))
        labelled = with_labels(self._client.request, request, labels)
        if labelled is request:
            return arguments
        return {**arguments, "query": labelled.query, "json": labelled.body}


def chapter_labels() -> dict[str, str]:
    """Return the current chapter's label, or an empty dict outside a chapter."""
    actor = current()
    return {CHAPTER_LABEL: actor.chapter} if actor and actor.chapter else {}


def course(call: Call) -> int:
    """Run `labkit course` from a parsed command line, as earlier releases did."""
    from labkit.authoring.course import cli

    return cli.main(call.args, call.surface)


def run_cluster(notebook: NotebookKernel, group: str, text: str, *, keep: bool) -> Any:
    """Run a cluster command that has its own magic, such as `%swarm …`."""
    if group == "swarm":
        return run_docker(notebook, text, None, keep=keep, is_swarm=True)
    return run_lab(notebook, f"{group} {text}", keep=keep)
