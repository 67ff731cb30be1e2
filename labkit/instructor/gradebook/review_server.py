"""`labkit gradebook review`: the review page with forms, served to this machine's user alone.

It listens on the loopback address, admits only its user, and every path begins with a random token.
The page has no scripts. Its referrer policy keeps the token from other sites, and a request for any
host name but the local one is refused, which stops DNS rebinding.
"""

from __future__ import annotations

import json
import re
import secrets
import threading
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import parse_qs, unquote, urlsplit

from labkit.base.errors import Conflict, InvalidParameter, LabkitError
from labkit.base.network.local_peer import is_own_connection
from labkit.grading.reports.result import slug
from labkit.instructor.gradebook.grade_directory import GradeDirectory
from labkit.instructor.gradebook.marks.decisions import chosen, parse_points
from labkit.instructor.gradebook.marks.grade import Grade, report_view
from labkit.instructor.gradebook.marks.written import revised
from labkit.instructor.gradebook.pages.html_report import render
from labkit.instructor.gradebook.pages.marking_page import (
    AnswerGroup,
    answer_groups,
    render_marking,
)
from labkit.instructor.gradebook.pages.page import render_message
from labkit.instructor.gradebook.pages.review_page import (
    STUDENT_PAGE,
    case_key,
    render_review,
    render_student,
)
from labkit.instructor.gradebook.publication import Publisher
from labkit.instructor.gradebook.record.facts import Action, Fact, Reversal, WrittenMark
from labkit.instructor.gradebook.record.record import Record

_MAX_FORM_BYTES = 1 << 20
_HTML = "text/html; charset=utf-8"
_PAUSE_S = 3.0
_HEADERS = {
    "Content-Security-Policy": "default-src 'none'; style-src 'unsafe-inline'; img-src data:; "
    "form-action 'self'; frame-ancestors 'none'",
    "Referrer-Policy": "same-origin",
    "X-Content-Type-Options": "nosniff",
    "Cache-Control": "no-store",
}


class ReviewServer(ThreadingHTTPServer):
    """The server of one directory of grades. Raises OSError if the port is taken.

    A decision is in the record before its page returns. The directory's files follow when the
    instructor pauses, and when the server is closed, so that no click waits for a whole class.
    """

    def __init__(self, directory: GradeDirectory, port: int = 0) -> None:
        self.directory = directory
        self._publisher = Publisher(directory)
        self._pause: threading.Timer | None = None
        self._writing = threading.Lock()
        super().__init__(("127.0.0.1", port), _Handler)
        self.token = secrets.token_urlsafe(24)
        self.url = f"http://127.0.0.1:{self.server_port}/{self.token}/"
        self._publish_after_pause()

    def verify_request(self, request: Any, _: Any) -> bool:
        return is_own_connection(request)

    def server_close(self) -> None:
        super().server_close()
        if self._pause is not None:
            self._pause.cancel()
            self._pause.join()
            self._publisher.catch_up()

    def _publish_after_pause(self) -> None:
        def publish() -> None:
            with suppress(LabkitError, OSError):  # closing tries again, and reports it
                self._publisher.catch_up()

        with self._writing:
            if self._pause is not None:
                self._pause.cancel()
            self._pause = threading.Timer(_PAUSE_S, publish)
            self._pause.start()

    def _amend(self, make: Callable[[], Sequence[Fact]]) -> None:
        self.directory.amend(make)
        self._publish_after_pause()

    def render(self) -> str:
        """Return the page for the grades as they are now."""
        directory = self.directory
        with directory.reading() as state:
            grades, pairs = directory.grades(), state.comparison.pairs
            return render_review(
                directory.title, directory.path, grades, pairs, directory.record, is_served=True
            )

    def find(self, stem: str) -> Grade | None:
        """Return the student whose files have this name."""
        return next((row for row in self.directory.grades() if slug(row.student) == stem), None)

    def decide(self, form: Mapping[str, list[str]]) -> None:
        """Record a form's decision for all of its cases, or for none. Raises LabkitError."""
        keys = dict.fromkeys(" ".join(form.get("case", ())).split())
        choice, points, comment, undo = (
            form.get(name, [""])[0] for name in ("choice", "points", "comment", "undo")
        )
        if not keys:
            raise InvalidParameter("no student is selected")

        def decisions() -> Sequence[Fact]:
            cases = {case_key(row): row for row in self.directory.grades()}
            if keys.keys() - cases.keys():
                raise Conflict("a case was decided or regraded since the page was loaded")
            rows = [cases[key] for key in keys]
            if undo:
                return [_reversal(rows[0], undo, self.directory.record)]
            is_bulk = "several" in form or len(rows) > 1
            # One student's field shows their comment, so an empty one there removes it.
            unchanged = "" if is_bulk or "comment" not in form else rows[0].comment
            text = None if comment == unchanged else comment
            made = (chosen(row, choice, points, text, is_bulk=is_bulk) for row in rows)
            return [d for d in made if d.action is not Action.COMMENT or text is not None]

        self._amend(decisions)

    def render_answer(self, digest: str) -> str:
        """Return the page for marking one written answer. Raises LabkitError."""
        with self.directory.reading():
            groups, index = self._find_answer(digest)
            return render_marking(self.directory.title, groups, index, self.directory.record)

    def mark_answer(self, digest: str, form: Mapping[str, list[str]]) -> str:
        """Record a written answer's mark, and return the next address. Raises LabkitError."""
        groups, index = self._find_answer(digest)
        answer, (typed, comment) = groups[index].answer, _typed_mark(form)
        if not typed and answer.score is not None:
            points = answer.score
        else:
            points = parse_points(typed, answer.points, "or the letter of a comment")

        def marks() -> Sequence[Fact]:
            record, is_everywhere = self.directory.record, "everywhere" in form
            return [
                *(revised(record, answer, points, comment) if is_everywhere else ()),
                *(
                    WrittenMark(
                        student=row.student,
                        question=answer.id,
                        digest=answer.digest,
                        points=points,
                        comment=comment,
                    )
                    for row in groups[index].rows
                ),
            ]

        self._amend(marks)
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


def _reversal(row: Grade, number: str, record: Record) -> Reversal:
    for name in row.names:
        for fact in (*record.decisions(name), *record.written_marks(name)):
            if str(fact.number) == number:
                return Reversal(name, fact.number)
    raise Conflict("this decision was taken back since the page was loaded")


class _Handler(BaseHTTPRequestHandler):
    server: ReviewServer
    timeout = 30

    def do_GET(self) -> None:
        if (path := self._authorized_path()) is None:
            return
        folder, _, name = path.partition("/")
        server, directory = self.server, self.server.directory
        notebook = directory.path / "notebooks" / name
        try:
            if not path:
                self._respond(200, server.render())
            elif folder == "answers":
                self._respond(200, server.render_answer(name))
            elif path.startswith(STUDENT_PAGE) and (row := server.find(path[len(STUDENT_PAGE) :])):
                self._respond(200, render_student(row, directory.path, directory.record))
            elif folder == "reports" and (row := server.find(name.removesuffix(".html"))):
                self._respond(200, render(report_view(row, directory.title)))
            elif re.fullmatch(r"notebooks/[^/]+\.ipynb", path) and notebook.is_file():
                self._respond(200, notebook.read_bytes(), "application/x-ipynb+json")
            else:
                self._respond(404, render_message("Not found"))
        except (LabkitError, OSError) as error:
            self._respond(500, render_message("The grades cannot be read", error))

    def do_POST(self) -> None:
        if (path := self._authorized_path()) is None:
            return
        length = self.headers.get("Content-Length", "")
        is_student = re.fullmatch(rf"{STUDENT_PAGE}[\w.-]+", path, re.ASCII) is not None
        is_form = path == "decide" or is_student or path.startswith("answers/")
        if not is_form or not length.isdecimal() or int(length) > _MAX_FORM_BYTES:
            self._respond(400, render_message("Bad request"))
            return
        try:
            body = self.rfile.read(int(length)).decode(errors="replace")
            form = parse_qs(body, keep_blank_values=True)
            if path == "decide" or is_student:
                self.server.decide(form)
                location = path if is_student else "./"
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
