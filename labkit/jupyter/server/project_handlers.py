"""The project's routes: its files as a drive of JupyterLab, its pages, and its last results.

A project may lie outside the server's root, so its files have a route of their own, which also
serves the practice exam's given files. That gives a request no reach that it lacked:

- It needs the permission to run code, with which it could read these files anyway.
- It names no folder, only the key of one that `labkit project` or the exam has recorded.
- It stays within that folder, also through a symbolic link, and out of `.git`.
- A file leaves only as text inside JSON, so a browser never runs one as a page of this server.
"""

from __future__ import annotations

import asyncio
import json
import os
from collections.abc import Callable
from contextlib import suppress
from inspect import isawaitable
from pathlib import Path
from typing import Any, TypeVar

from jupyter_client.jsonutil import json_default
from jupyter_server.auth.decorator import authorized
from jupyter_server.services.contents.filemanager import FileContentsManager
from jupyter_server.utils import url_path_join
from tornado import web

from labkit.base.errors import InvalidParameter, LabkitError, NotFound
from labkit.base.files.stored_file import replace_file
from labkit.base.lab.paths import LabPaths
from labkit.base.types import JsonDict
from labkit.jupyter.server.course_handlers import CourseHandler, find_course
from labkit.jupyter.server.request import ROUTE
from labkit.records.course.answers_directory import answers_of_copy

_Method = TypeVar("_Method")
_may_run_code: Callable[[_Method], _Method] = authorized("execute", "kernels")


class _FileHandler(CourseHandler):
    """The part of Jupyter's contents API that an editor needs, at COURSE/KEY/FILE."""

    _track_activity = True

    @web.authenticated
    @_may_run_code
    async def get(self, path: str) -> None:
        has_content = self.get_query_argument("content", "") == "1"
        await self._respond_with_file(path, has_content=has_content)

    @web.authenticated
    @_may_run_code
    async def put(self, path: str) -> None:
        match self.get_json_body():
            case {"type": "file", "format": "text", "content": str(text)}:
                await self._respond_with_file(path, new_text=text)
            case _:
                raise web.HTTPError(400, "only text can be saved in the project")

    async def _respond_with_file(
        self, path: str, *, has_content: bool = False, new_text: str | None = None
    ) -> None:
        server = LabPaths.from_environment()  # noqa: TID251 - an entrance

        def run() -> JsonDict:
            directory, name = project_file(self.root, path, server)
            if new_text is not None:
                # Jupyter's own way makes a backup beside the file, which may be a link elsewhere.
                (directory / name).parent.mkdir(parents=True, exist_ok=True)
                replace_file(directory / name, new_text, mode=0o644)
            files: Any = FileContentsManager(root_dir=str(directory), allow_hidden=True)
            return {**files.get(name, has_content, "file", "text", require_hash=True), "path": path}

        try:
            body = await asyncio.to_thread(run)
        except web.HTTPError as error:  # Jupyter would log a file that is not there yet
            self.set_status(error.status_code)
            body = {"message": str(error)}
        except (LabkitError, OSError) as error:
            self.set_status(404 if isinstance(error, NotFound) else 400)
            body = {"message": str(error)}
        self.finish(json.dumps(body, default=json_default))


def project_file(root: Path, path: str, server: LabPaths) -> tuple[Path, str]:
    """Return the project and its file that a path of the drive names. Raises LabkitError."""
    from labkit.jupyter.server.exam_files import task_directories
    from labkit.lessons.progress.projects import known_projects, poll_directory
    from labkit.practice.project.results import project_key

    if "\0" in path or path.startswith("/") or ".." in path.split("/"):
        raise InvalidParameter("the path leads out of the project")
    course = find_course(root, root / path)
    if course is None or course not in (root / path).parents:
        raise NotFound("the path names no project of a course")
    key, *parts = (root / path).relative_to(course).parts
    with answers_of_copy(course):
        by_key = {project_key(folder): folder for folder in (poll_directory(), *known_projects())}
        if key not in by_key:  # a damaged exam must not keep anyone from saving a project's file
            tasks = [task.resolve() for task in task_directories(server).values()]
            by_key = {project_key(folder): folder for folder in tasks}
    if key not in by_key:
        raise NotFound("the path names no project or exam task of this course")
    directory, name = by_key[key], "/".join(parts)
    if not directory.is_dir():
        raise NotFound(f"your project is no longer in {directory}")
    target = Path(os.path.realpath(directory / name))
    if not target.is_relative_to(directory):
        raise InvalidParameter(f"{name} is a link out of the project")
    if ".git" in map(str.lower, target.relative_to(directory).parts):
        raise InvalidParameter(f"{name} belongs to Git; use the terminal for it")
    if target.exists() and not target.is_file():
        raise InvalidParameter(f"{name} is not a file")
    return directory, name


class _ResultHandler(CourseHandler):
    """The last verdict on the milestone whose page `?path=` names; for the overview, the report."""

    @web.authenticated
    @_may_run_code
    async def get(self) -> None:
        def work(folder: Path, path: Path) -> JsonDict:
            from labkit.jupyter.server.project_state import result_of_page

            with suppress(FileNotFoundError):
                return {"html": result_of_page(folder, path).read_text("utf-8", "replace")}
            return {"html": ""}

        await self.respond(work)


class _BeginHandler(CourseHandler):
    """Creates the poll in the course copy for a learner who has no project yet."""

    @web.authenticated
    @authorized
    async def put(self) -> None:
        def work(_folder: Path, _path: Path) -> JsonDict:
            from labkit.practice.project.files import begin_poll

            begin_poll()
            return {}

        await self.respond(work)


def add_project_handlers(serverapp: Any) -> None:
    """Register these routes with a server, and give it the milestones' pages."""
    base = url_path_join(serverapp.web_app.settings["base_url"], ROUTE, "api")
    routes = [
        (f"{base}/project/files/(.+)", _FileHandler),
        (f"{base}/course/project", _BeginHandler),
        (f"{base}/course/result", _ResultHandler),
    ]
    serverapp.web_app.add_handlers(".*$", routes)
    _send_pages_in_own_names(serverapp.contents_manager, Path(serverapp.root_dir).resolve())


def _send_pages_in_own_names(contents: Any, root: Path) -> None:
    """Make a contents manager send a milestone's page for the current project, and read-only.

    The file itself stays the course's, so an update or `git pull` never finds it changed.
    """
    get = contents.get

    def in_own_names(model: JsonDict, path: str) -> JsonDict:
        from labkit.jupyter.server.project_state import milestone_of_page, page_in_own_names

        page = root / path.strip("/")
        course = find_course(root, page)
        if course and (number := milestone_of_page(course, page)):
            with answers_of_copy(course):
                if (text := page_in_own_names(number)) is not None:
                    return {**model, "content": text, "format": "text", "writable": False}
        return model

    async def in_own_names_soon(pending: Any, path: str) -> JsonDict:
        return await asyncio.to_thread(in_own_names, await pending, path)

    def get_page(path: str, content: bool = True, *args: Any, **kwargs: Any) -> Any:
        result = get(path, content, *args, **kwargs)
        if not (content and "milestone-" in path):
            return result
        # Jupyter has contents managers of both kinds.
        return (in_own_names_soon if isawaitable(result) else in_own_names)(result, path)

    contents.get = get_page
