"""The pip and npm indexes: what the machine would install, or else cached and local packages.

    GET /pypi/simple/                      the cached projects (PEP 503, PEP 691)
    GET /pypi/simple/PROJECT/              a project's files
    GET /simple/PROJECT/                   the same under PyPI's own name
    GET /packages/HA/SH/OF-FILE/FILE       one of them, as lock files name it
    GET /pypi/files/PROJECT/FILE           one of them
    GET /pypi/pypi/PROJECT/VERSION/json    a version's files, in PyPI's JSON API (for poetry)
    GET /npm/PACKAGE                       a package's versions, in the npm registry's format
    GET /npm/PACKAGE/VERSION               one of them, for corepack
    GET /npm/PACKAGE/-/FILE                a tarball

PACKAGE may have a scope: `@scope/name`, its slash escaped or not.
"""

from __future__ import annotations

from collections.abc import Iterator
from html import escape
from typing import TYPE_CHECKING
from urllib.parse import quote

from aiohttp import web

from labkit.base.lab.package_index import NPM_SERVERS
from labkit.daemon.api.packages.files import lookup, send_file
from labkit.daemon.api.packages.thread_pool import in_thread
from labkit.daemon.http.call import Call
from labkit.daemon.http.routing import Route, get
from labkit.host.offline.package_index import pypi_redirect

if TYPE_CHECKING:
    from labkit.host.offline.package_index.node import NodeIndex
    from labkit.host.offline.package_index.python import DistributionFile, PythonIndex


_JSON = "application/vnd.pypi.simple.v1+json"
_NPM_NAMES = ("@{scope}/{name}", "{name}")


class _Indexes:
    """The pip and npm handlers. Each index is created on its first request."""

    def __init__(self) -> None:
        self._python: PythonIndex | None = None
        self._node: NodeIndex | None = None

    @property
    def python(self) -> PythonIndex:
        if self._python is None:
            from labkit.host.offline.package_index.python import PythonIndex

            self._python = PythonIndex()
        return self._python

    @property
    def node(self) -> NodeIndex:
        if self._node is None:
            from labkit.host.offline.package_index.node import NodeIndex

            self._node = NodeIndex()
        return self._node

    async def projects(self, call: Call[None]) -> web.Response:
        names = await in_thread(lambda: self.python.projects())
        if _JSON in call.request.headers.get("Accept", ""):
            return _simple({"projects": [{"name": name} for name in names]})
        return _page("Cached projects", ((f"{name}/", name, "") for name in names))

    async def project(self, call: Call[None]) -> web.Response:
        name = call.params["name"]
        files = await lookup(lambda: self.python.files(name))
        if call.request.host in pypi_redirect.NAMES:
            # URLs written to a lock file must also work outside the lab.
            hashes = await in_thread(lambda: self.python.published(name))
            urls = {file: f"https://{pypi_redirect.FILES}/packages/{path}"
                      for file, path in hashes.items()}  # fmt: skip
        else:
            urls = {}
        if _JSON in call.request.headers.get("Accept", ""):
            entries = [_file_json(file, urls.get(file.name) or _file_url(name, file))
                    for file in files.values()]  # fmt: skip
            return _simple({"name": name, "files": entries})
        links = (_link(file, urls.get(file.name) or _file_url(name, file))
                 for file in files.values())  # fmt: skip
        return _page(f"Files of {name}", links)

    async def release(self, call: Call[None]) -> web.Response:
        name, version = call.params["name"], call.params["version"]
        files = await lookup(lambda: self.python.release(name, version))
        # When no dependencies are listed here, poetry reads them from the files.
        info = {"name": name, "version": version, "summary": "", "requires_dist": None}
        return web.json_response(
            {
                "info": {**info, "requires_python": files[0].requires_python or None},
                "urls": [
                    {
                        "filename": file.name,
                        "url": f"http://{call.request.host}{_file_url(name, file)}",
                        "digests": {"sha256": file.sha256},
                        "packagetype": "bdist_wheel" if file.name.endswith(".whl") else "sdist",
                        "yanked": file.yanked is not None,
                    }
                    for file in files
                ],
            }
        )

    async def python_file(self, call: Call[None]) -> web.StreamResponse:
        name, file = call.params["name"], call.params["file"]
        return await send_file(
            call.request, lambda: self.python.find(name, file) or self.python.fetch(name, file)
        )

    async def published_file(self, call: Call[None]) -> web.StreamResponse:
        file, digest = call.params["file"], "".join(call.params[part] for part in "abc")
        return await send_file(
            call.request,
            lambda: self.python.find_published(file, digest) or self.python.fetch_published(file),
        )

    async def packument(self, call: Call[None]) -> web.Response:
        base = _npm_base(call.request)
        name, accept = _npm_name(call), call.request.headers.get("Accept", "*/*")
        data = await lookup(lambda: self.node.packument(name, base, accept))
        return web.Response(body=data, content_type="application/json")

    async def manifest(self, call: Call[None]) -> web.Response:
        base = _npm_base(call.request)
        name, version = _npm_name(call), call.params["version"]
        data = await lookup(lambda: self.node.manifest(name, version, base))
        return web.Response(body=data, content_type="application/json")

    async def node_file(self, call: Call[None]) -> web.StreamResponse:
        name, file = _npm_name(call), call.params["file"]
        return await send_file(
            call.request, lambda: self.node.find(name, file) or self.node.fetch(name, file)
        )


def _npm_base(request: web.Request) -> str:
    if request.url.host in NPM_SERVERS:
        return f"https://{request.url.host}"  # a lock file with these URLs holds elsewhere
    return f"http://{request.host}/npm"


def _npm_name(call: Call[None]) -> str:
    scope, name = call.params.get("scope"), call.params["name"]
    return f"@{scope}/{name}" if scope else name


def _file_json(file: DistributionFile, address: str) -> dict[str, object]:
    return {
        "filename": file.name,
        "url": address,
        "hashes": {"sha256": file.sha256} if file.sha256 else {},
        "requires-python": file.requires_python or None,
        # PEP 691 allows a boolean or a non-empty reason.
        "yanked": False if file.yanked is None else file.yanked or True,
    }


def _file_url(project: str, file: DistributionFile) -> str:
    return f"/pypi/files/{quote(project)}/{quote(file.name)}"


def _link(file: DistributionFile, address: str) -> tuple[str, str, str]:
    """Return the href, text and extra attributes of a file's link."""
    attributes = ""
    if file.requires_python:
        attributes += f' data-requires-python="{escape(file.requires_python)}"'
    if file.yanked is not None:
        attributes += f' data-yanked="{escape(file.yanked)}"'
    digest = f"#sha256={file.sha256}" if file.sha256 else ""
    return address + digest, file.name, attributes


def _simple(body: dict[str, object]) -> web.Response:
    return web.json_response({"meta": {"api-version": "1.0"}, **body}, content_type=_JSON)


def _page(title: str, links: Iterator[tuple[str, str, str]]) -> web.Response:
    anchors = "".join(
        f'<a href="{escape(address)}"{attributes}>{escape(text)}</a><br>\n'
        for address, text, attributes in links
    )
    head = '<!doctype html><meta name="pypi:repository-version" content="1.0">'
    return web.Response(
        text=f"{head}<title>{escape(title)}</title>\n{anchors}", content_type="text/html"
    )


def language_routes() -> list[Route[None]]:
    """Return the routes of the pip and npm indexes."""
    indexes = _Indexes()
    return [
        get("/pypi/simple/", indexes.projects),
        get("/pypi/simple/{name}/", indexes.project),
        get("/pypi/files/{name}/{file}", indexes.python_file),
        get("/pypi/pypi/{name}/{version}/json", indexes.release),
        get("/pypi/{name}/{version}/json", indexes.release),
        get("/simple/{name}/", indexes.project),
        get("/packages/{a}/{b}/{c}/{file}", indexes.published_file),
        # Scoped names come first, so that `@scope/name` is not read as a name and a version.
        *(get(f"/npm/{name}/-/{{file}}", indexes.node_file) for name in _NPM_NAMES),
        get(f"/npm/{_NPM_NAMES[0]}", indexes.packument),
        get(f"/npm/{_NPM_NAMES[0]}/{{version}}", indexes.manifest),
        get(f"/npm/{_NPM_NAMES[1]}", indexes.packument),
        get(f"/npm/{_NPM_NAMES[1]}/{{version}}", indexes.manifest),
    ]
