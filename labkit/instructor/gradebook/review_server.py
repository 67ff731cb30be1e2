"""`labkit gradebook review`: the review page with forms, served to this machine's user alone.

It listens on the loopback address, and every path begins with a random token. The page has no
scripts. Its referrer policy keeps the token from other sites, and a request for any host name but
the local one is refused, which stops DNS rebinding.
"""

from __future__ import annotations

import json
import secrets
import threading
from collections.abc import Mapping
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import parse_qs, unquote, urlsplit

from labkit.base.errors import Conflict, InvalidParameter, LabkitError
from labkit.grading.reports.result import Result
from labkit.instructor.gradebook.grade_directory import GradeDirectory
from labkit.instructor.gradebook.marks import (
    decide,
    parse_mark,
    parse_points,
    read_marks,
    write_marks,
)
from labkit.instructor.gradebook.pages.marking_page import (
    AnswerGroup,
    answer_groups,
    render_marking,
)
from labkit.instructor.gradebook.pages.page import render_message
from labkit.instructor.gradebook.pages.review_page import case_key, render_review
from labkit.instructor.gradebook.written_marks import WrittenMarks

_MAX_FORM_BYTES = 1 << 20
_HTML = "text/html; charset=utf-8"
_FILES = {"reports": (".html", _HTML), "notebooks": (".ipynb", "application/x-ipynb+json")}
_HEADERS = {
    "Content-Security-Policy": "default-src 'none'; style-src 'unsafe-inline'; img-src data:; "
    "form-action 'self'; frame-ancestors 'none'",
    "Referrer-Policy": "same-origin",
    "X-Content-Type-Options": "nosniff",
    "Cache-Control": "no-store",
}


class ReviewServer(ThreadingHTTPServer):
    """The server of one directory of grades. Raises OSError if the port is taken."""

    def __init__(self, directory: GradeDirectory, port: int = 0) -> None:
        super().__init__(("127.0.0.1", port), _Handler)
        self.directory = directory
        self.token = secrets.token_urlsafe(24)
        self.url = f"http://127.0.0.1:{self.server_port}/{self.token}/"
        self._writing = threading.Lock()

    def render(self) -> str:
        """Return the page for the grades as they are now."""
        directory = self.directory
        results = sorted(directory.store.load_all(), key=lambda result: result.student)
        grades, pairs = directory.grades(results), directory.pairs(results)
        return render_review(
            directory.settings.title, directory.path, grades, pairs, is_served=True
        )

    def decide(self, form: Mapping[str, list[str]]) -> None:
        """Store a form's decision for all of its cases, or for none. Raises LabkitError."""
        keys = dict.fromkeys(" ".join(form.get("case", ())).split())
        choice, points, comment = (
            form.get(name, [""])[0] for name in ("choice", "points", "comment")
        )
        if not keys:
            raise InvalidParameter("no student is selected")
        with self._writing, self.directory.locked() as files:
            cases = {case_key(row): row for row in self.directory.grades()}
            if keys.keys() - cases.keys():
                raise Conflict("a case was decided or regraded since the page was loaded")
            marks = read_marks(self.directory.path)
            for row in map(cases.__getitem__, keys):
                decide(marks, row.student, [row], _points(row, choice, points), comment or None)
            write_marks(self.directory.path, marks)
            self.directory.publish(files)

    def render_answer(self, digest: str) -> str:
        """Return the page for marking one written answer. Raises LabkitError."""
        groups, index = self._find_answer(digest)
        settings, marks = self.directory.settings, WrittenMarks(self.directory.path)
        solution = settings.solutions.get(groups[index].answer.id, "")
        return render_marking(settings.title, groups, index, marks, solution)

    def mark_answer(self, digest: str, form: Mapping[str, list[str]]) -> str:
        """Store a written answer's mark, and return the next address. Raises LabkitError."""
        with self._writing, self.directory.locked() as files:
            groups, index = self._find_answer(digest)
            answer, marks = groups[index].answer, WrittenMarks(self.directory.path)
            typed, comment = _typed_mark(form)
            if not typed and answer.score is not None:
                points = answer.score
            else:
                points = parse_points(typed, answer.points, "or the letter of a comment")
            if "everywhere" in form:
                marks.revise(answer, points, comment)
            marks.set(groups[index].rows, answer, points, comment)
            marks.save()
            self.directory.publish(files)
        for group in groups[index + 1 :] + groups[:index]:
            if group.answer.score is None:
                return group.key
        return "../"

    def _find_answer(self, digest: str) -> tuple[list[AnswerGroup], int]:
        for groups in answer_groups(self.directory.grades()).values():
            for index, group in enumerate(groups):
                if group.key == digest:
                    return groups, index
        raise Conflict("this answer or its question has changed since the page was loaded")


def _typed_mark(form: Mapping[str, list[str]]) -> tuple[str, str]:
    """Return the points and the comment that were typed, or those that a letter stands for."""
    typed = (form.get("letter") or form.get("points", [""]))[0].strip()
    comment = form.get("comment", [""])[0].strip()
    try:
        points, reused = json.loads(form["rubric"][0])[typed.lower()]
    except (KeyError, TypeError, ValueError):
        return typed, comment
    if comment in ("", form.get("shown", [""])[0]):
        return str(points), str(reused)
    return str(points), f"{reused} {comment}"


def _points(row: Result, choice: str, typed: str) -> float | None:
    """Return the points that a button stands for, or None to accept the row's own."""
    if choice == "points":
        return parse_mark(typed, row)
    if choice == "saved" and row.saved_score is not None:
        return row.saved_score
    if choice == "zero":
        return 0.0
    if choice in ("replayed", "saved") and row.score is not None:  # the replay lost nothing
        return None
    raise InvalidParameter(f"{row.student} has no {choice} mark", hint="leave this student out")


class _Handler(BaseHTTPRequestHandler):
    server: ReviewServer
    timeout = 30

    def do_GET(self) -> None:
        if (path := self._authorized_path()) is None:
            return
        folder, _, name = path.partition("/")
        suffix, kind = _FILES.get(folder, ("/", ""))
        file = self.server.directory.path / folder / name
        try:
            if not path:
                self._respond(200, self.server.render())
            elif folder == "answers":
                self._respond(200, self.server.render_answer(name))
            elif "/" not in name and name.endswith(suffix) and file.is_file():
                self._respond(200, file.read_bytes(), kind)
            else:
                self._respond(404, render_message("Not found"))
        except (LabkitError, OSError) as error:
            self._respond(500, render_message("The grades cannot be read", error))

    def do_POST(self) -> None:
        if (path := self._authorized_path()) is None:
            return
        length = self.headers.get("Content-Length", "")
        is_form = path == "decide" or path.startswith("answers/")
        if not is_form or not length.isdecimal() or int(length) > _MAX_FORM_BYTES:
            self._respond(400, render_message("Bad request"))
            return
        try:
            form = parse_qs(self.rfile.read(int(length)).decode(errors="replace"))
            if path == "decide":
                self.server.decide(form)
                location = "./"
            else:
                location = self.server.mark_answer(path.removeprefix("answers/"), form)
        except (LabkitError, OSError) as error:
            lines = (getattr(error, "message", error), getattr(error, "hint", None) or "")
            title, review_url = "The decision was not completed", f"/{self.server.token}/"
            self._respond(409, render_message(title, *lines, review_url=review_url))
        else:
            self._respond(303, "", Location=location)

    def _authorized_path(self) -> str | None:
        """Return the path after the token, or refuse the request and return None."""
        token, _, path = unquote(urlsplit(self.path).path).removeprefix("/").partition("/")
        host = self.headers.get("Host", "")
        # Any port will do, because `ssh -L` may change it.
        is_local = host.partition(":")[0] in ("127.0.0.1", "localhost")
        is_same_site = self.headers.get("Origin") in (None, f"http://{host}")
        has_token = secrets.compare_digest(
            token.encode(errors="replace"), self.server.token.encode()
        )
        if is_local and is_same_site and has_token:
            return path
        self._respond(403, render_message("Open the address that labkit gradebook review printed"))
        return None

    def _respond(self, status: int, body: str | bytes, kind: str = _HTML, **headers: str) -> None:
        data = body.encode(errors="replace") if isinstance(body, str) else body
        self.send_response(status)
        described = {"Content-Type": kind, "Content-Length": str(len(data))}
        for name, value in {**_HEADERS, **described, **headers}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(data)

    def log_message(self, *_: Any) -> None:
        """Log nothing: each path holds the token."""
