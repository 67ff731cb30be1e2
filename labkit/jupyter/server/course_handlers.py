"""The course panel's routes. `?path=` names a document or a directory below the server's root.

They read state, record the learner's place and route, stop a closed chapter's kernel, and write an
author's preview. The panel's other buttons run commands in a kernel or a terminal. The course's
code is imported only once a course is found.
"""

from __future__ import annotations

import asyncio
import json
import os
import subprocess
import sys
import threading
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

from jupyter_server.auth.decorator import authorized
from jupyter_server.base.handlers import APIHandler
from jupyter_server.utils import url_path_join
from tornado import web
from tornado.ioloop import IOLoop

from labkit.base.errors import CommandError, InvalidParameter, LabkitError
from labkit.base.lab.paths import LabPaths
from labkit.base.packages.uml_modules import build_percent
from labkit.base.types import JsonDict
from labkit.jupyter.server.hub import COURSE_COPY, is_course_hub
from labkit.records.course.course_copy import copy_around, last_copy
from labkit.records.course.course_directory import is_course

_MAX_FIELD = 200


def find_course(root: Path, path: Path) -> Path | None:
    """Return the course copy or the author's directory around `path`, or else a hub's copy."""
    candidates = [path, *path.parents]
    if is_course_hub():
        candidates += [last_copy() or root, root / COURSE_COPY]
    for directory in candidates:
        is_served = directory.is_relative_to(root)
        if is_served and (copy_around(directory) == directory or is_course(directory)):
            return directory
    return None


class CourseHandler(APIHandler):
    """A handler that works on the course around `?path=`."""

    auth_resource = "contents"
    _track_activity = False  # an open panel must not keep a hub from stopping an idle server

    @property
    def root(self) -> Path:
        """The directory that the server shows."""
        return Path(self.settings["server_root_dir"]).expanduser().resolve()

    async def respond(self, work: Callable[[Path, Path], JsonDict]) -> None:
        """Send what `work(course, path)` returns in a thread, or null outside a course."""

        def run() -> JsonDict | None:
            path = Path(os.path.normpath(self.root / self.get_query_argument("path", "")))
            folder = find_course(self.root, path) if path.is_relative_to(self.root) else None
            if folder is None:
                return None
            from labkit.records.course.answers_directory import answers_of_copy

            with answers_of_copy(folder):
                return work(folder, path)

        try:
            body = await asyncio.to_thread(run)
        except (LabkitError, OSError) as error:
            self.set_status(400 if isinstance(error, InvalidParameter) else 503)
            body = {"message": str(error)}
        self.finish(json.dumps(body))

    def field(self, name: str) -> str:
        """Return a short text from the request's body. Raises InvalidParameter."""
        body = self.get_json_body()
        value = body.get(name) if isinstance(body, dict) else None
        if not isinstance(value, str) or len(value) > _MAX_FIELD:
            raise InvalidParameter(f"'{name}' must be text of at most {_MAX_FIELD} characters")
        return value


class _OutlineHandler(CourseHandler):
    @web.authenticated
    @authorized
    async def get(self) -> None:
        def work(folder: Path, _path: Path) -> JsonDict:
            from labkit.jupyter.server.course_outline import outline, revision

            prefix = "".join(f"{name}/" for name in folder.relative_to(self.root).parts)
            return {"root": prefix, "revision": revision(folder), **outline(folder)}

        await self.respond(work)


class _LabHandler(CourseHandler):
    @web.authenticated
    @authorized
    async def get(self) -> None:
        def work(folder: Path, path: Path) -> JsonDict:
            from labkit.jupyter.server.course_outline import revision
            from labkit.jupyter.server.lesson_files import describe_workspace
            from labkit.jupyter.server.workloads import lesson_workloads

            paths, course, lesson = LabPaths.from_environment(), folder.resolve(), path.resolve()  # noqa: TID251 - an entrance
            try:
                lab = lesson_workloads(paths, course, lesson) if path.is_file() else None
                if lab and lesson.is_relative_to(course):
                    lab |= describe_workspace(paths, course, lesson, lab["name"])
            except LabkitError as error:
                lab = {"state": "unknown", "groups": [], "message": error.message}
            return {"revision": revision(folder), "lab": lab, "modules_percent": build_percent()}

        await self.respond(work)


class _PlaceHandler(CourseHandler):
    @web.authenticated
    @authorized
    async def put(self) -> None:
        def work(folder: Path, path: Path) -> JsonDict:
            from labkit.lessons.progress.store import record_visit

            if not (path.is_relative_to(folder) and path.is_file()):
                raise InvalidParameter("'path' must be a notebook of the course")
            record_visit(path.relative_to(folder).as_posix(), self.field("cell"))
            return {}

        await self.respond(work)


class _ClosedHandler(CourseHandler):
    auth_resource = "sessions"

    @web.authenticated
    @authorized
    async def put(self) -> None:
        loop, sessions = IOLoop.current(), self.session_manager

        def work(folder: Path, path: Path) -> JsonDict:
            from labkit.jupyter.server.closed_chapters import can_resume, stop_when_unused

            may_stop = partial(
                can_resume,
                LabPaths.from_environment(),  # noqa: TID251 - an entrance
                folder.resolve(),
                path.resolve(),
            )
            name = path.relative_to(self.root).as_posix()
            loop.add_callback(stop_when_unused, sessions, name, may_stop)
            return {}

        await self.respond(work)


class _RouteHandler(CourseHandler):
    @web.authenticated
    @authorized
    async def put(self) -> None:
        def work(folder: Path, _path: Path) -> JsonDict:
            from labkit.lessons.copy.learner_copy import choose_route

            if is_course(folder):
                raise InvalidParameter("only a learner's copy of the course can follow a route")
            choose_route(self.field("name"), folder)
            return {}

        await self.respond(work)


class _PreviewHandler(CourseHandler):
    auth_resource = "kernels"  # it runs the course's code
    _lock = threading.Lock()

    @web.authenticated
    @authorized
    async def put(self) -> None:
        def work(folder: Path, path: Path) -> JsonDict:
            if not (is_course(folder) and path.is_relative_to(folder)):
                raise InvalidParameter("only an author's course has a preview")
            with self._lock:
                if not (folder / "preview" / path.relative_to(folder)).is_file():
                    _write_preview(folder)
            return {}

        await self.respond(work)


def _write_preview(folder: Path) -> None:
    """Run `labkit course preview`. It loads the course's checks, so it needs its own process."""
    process = subprocess.run(
        [sys.executable, "-P", "-m", "labkit.cli", "course", "preview"],
        cwd=folder,
        input="",
        capture_output=True,
        errors="replace",
        check=False,
    )
    if process.returncode:
        reason = "; ".join(process.stderr.removeprefix("labkit: ").splitlines())
        raise CommandError(f"`labkit course preview` failed: {reason}")


def course_routes(base: str) -> list[tuple[str, Any]]:
    """Return the routes below the extension's URL."""
    course = url_path_join(base, "api", "course")
    return [
        (course, _OutlineHandler),
        (f"{course}/closed", _ClosedHandler),
        (f"{course}/lab", _LabHandler),
        (f"{course}/place", _PlaceHandler),
        (f"{course}/preview", _PreviewHandler),
        (f"{course}/route", _RouteHandler),
    ]
