"""The HTTP handlers for the editor, for a lesson's cells and for the review. None needs a lab."""

from __future__ import annotations

import asyncio
import json
import os
from collections.abc import Callable
from dataclasses import asdict
from pathlib import Path
from typing import Any

from jupyter_server.auth.decorator import authorized
from jupyter_server.base.handlers import APIHandler
from jupyter_server.utils import url_path_join
from tornado import web

from labkit.base.errors import InvalidParameter, LabkitError, NotFound
from labkit.base.lab.paths import LabPaths
from labkit.base.output.sanitize import replace_surrogates
from labkit.jupyter.server.request import ROUTE
from labkit.records.course.course_copy import copy_around, last_copy, learner_lab
from labkit.records.exam_journal import running_exam


class _Handler(APIHandler):
    """A handler that works in a thread, and imports there, so that the server stays responsive."""

    auth_resource = "contents"

    def initialize(self, action: Callable[[_Handler], object], method: str) -> None:
        self._action, self._method = action, method

    @web.authenticated
    @authorized
    async def get(self) -> None:
        """Respond with the action's result."""
        if self.request.method != self._method:
            raise web.HTTPError(405)
        try:
            result = await asyncio.to_thread(self._action, self)
        except LabkitError as error:
            self.set_status(404 if isinstance(error, NotFound) else 400)
            result = {"message": error.message, "hint": error.hint}
        self.finish(json.dumps(result))

    post = get

    def texts(self, *names: str) -> list[str]:
        """Return fields of the request's body. Raises InvalidParameter."""
        body = replace_surrogates(self.get_json_body())
        if not isinstance(body, dict) or not all(isinstance(body.get(name), str) for name in names):
            raise InvalidParameter(f"the request needs the strings {', '.join(names)}")
        return [body[name] for name in names]

    @property
    def root(self) -> Path:
        """The directory that the server shows."""
        return Path(self.settings["server_root_dir"]).expanduser().absolute()

    def file(self) -> Path:
        """Return the file that `?path=` names. Raises NotFound."""
        path = Path(os.path.normpath(self.root / self.get_query_argument("path", "")))
        if not path.is_relative_to(self.root):
            raise NotFound("the path is outside the server's directory")
        return path

    def course_copy(self) -> Path:
        """Return the copy around that file, or else the one used last. Raises NotFound."""
        copy = copy_around(self.file()) or last_copy()
        if copy is None:
            raise NotFound("you have no copy of a course yet", hint="labkit lab")
        return copy


def _completions(request: _Handler) -> object:
    from labkit.jupyter.editing.assistant import complete
    from labkit.jupyter.editing.results import Completions

    return asdict(complete(*request.texts("name", "before", "after")) or Completions())


def _problems(request: _Handler) -> object:
    from labkit.jupyter.editing.assistant import find_problems

    if running_exam(learner_lab()):
        return []
    return [asdict(problem) for problem in find_problems(*request.texts("name", "text"))]


def _lesson_cells(request: _Handler) -> object:
    from labkit.jupyter.server.open_notebook import describe_notebook

    return describe_notebook(request.file())


def _predict(request: _Handler) -> None:
    from labkit.jupyter.server.open_notebook import answer_question

    answer_question(request.file(), *request.texts("id", "choice"))


def _keep_deleted(request: _Handler) -> None:
    from labkit.jupyter.server.open_notebook import DeletedCell, keep_deleted

    keep_deleted(request.file(), DeletedCell(*request.texts(*DeletedCell._fields)))


def _review_deck(request: _Handler) -> object:
    from labkit.practice.drills.deck import next_card

    copy = request.course_copy()
    deck = next_card(copy, LabPaths.from_environment())  # noqa: TID251 - an entrance
    return {**deck, "folder": os.path.relpath(copy, request.root)}


def _review_answer(request: _Handler) -> object:
    from labkit.practice.drills.deck import answer_card

    key, choice = request.texts("key", "choice")
    return answer_card(request.course_copy(), key, choice, LabPaths.from_environment())  # noqa: TID251 - an entrance


_ROUTES = (
    ("POST", "editor/completions", _completions),
    ("POST", "editor/problems", _problems),
    ("GET", "cells", _lesson_cells),
    ("POST", "cells/prediction", _predict),
    ("POST", "cells/deleted", _keep_deleted),
    ("GET", "review", _review_deck),
    ("POST", "review/answer", _review_answer),
)


def add_editing_handlers(serverapp: Any) -> None:
    """Register these routes with a server."""
    base = url_path_join(serverapp.web_app.settings["base_url"], ROUTE, "api")
    routes = [
        (url_path_join(base, route), _Handler, {"action": action, "method": method})
        for method, route, action in _ROUTES
    ]
    serverapp.web_app.add_handlers(".*$", routes)
