"""labkit.toml, the description of an application: how to reach it, write to it and read from it.

    image = "orders"
    service = "api"
    port = 3000
    health = "/ready"
    store = "db"
    write = 'POST /orders {"item": "{{id}}"}'
    read = "/orders/{{response.id}}"

notebooks/project.md lists every key. A project without the file is the course's poll.
"""

from __future__ import annotations

import json
import re
import tomllib
from collections.abc import Mapping
from dataclasses import dataclass, field
from difflib import get_close_matches
from pathlib import Path, PurePosixPath
from typing import Any

from labkit.base.errors import InvalidParameter
from labkit.base.files.text_files import SETTINGS_BYTES_MAX, read_text
from labkit.load.options import LoadBody
from labkit.load.request import ID, Request, parse_read, parse_request

FILE = "labkit.toml"
_NAME = re.compile(r"[a-z0-9]([a-z0-9_.-]{0,61}[a-z0-9])?")
EXAMPLES = {
    "image": '"orders"',
    "service": '"api"',
    "port": "3000",
    "health": '"/healthz"',
    "entry": '"proxy"',
    "store": '"db", ["db", "queue"] or "/data"',
    "write": """'POST /orders {"item": "{{id}}"}'""",
    "read": '"/orders/{{response.id}}"',
    "headers": '["Accept: application/json", "@.env.headers"]',
    "builds": '{orders = "api", proxy = {context = ".", dockerfile = "proxy/Dockerfile"}}',
    "manifests": '"deploy/overlays/dev"',
    "chart": '"charts/orders"',
    "values": '["charts/orders/values-dev.yaml"]',
    "namespace": '"orders"',
    "secrets": '{db = ".env"}',
}


@dataclass(frozen=True, slots=True)
class Build:
    """How an image is built. Its paths are relative to the project."""

    context: str = "."
    dockerfile: str = "Dockerfile"
    target: str = ""


@dataclass(frozen=True)
class Application:
    """What labkit needs to know of an application. It finds out the rest by running it."""

    image: str
    service: str
    """The Compose service or the workload that runs `image`, and listens on `port`."""
    port: int
    health: str
    entry: str
    """The service that visitors reach: `service`, or a proxy in front of it."""
    builds: Mapping[str, Build]
    stores: tuple[str, ...] = ()
    """The services that keep its data."""
    data_directory: str = ""
    """Where `service` keeps data itself."""
    write: Request | None = None
    read: Request | None = None
    manifests: tuple[str, ...] = ("k8s",)
    chart: str = "chart"
    values: tuple[str, ...] = ()
    namespace: str = ""
    secrets: Mapping[str, str] = field(default_factory=dict)
    """For each Secret that is not in the manifests, the file of its variables."""

    @property
    def is_poll(self) -> bool:
        """Whether it is the course's poll, of which the milestones know more than a file tells."""
        return self is POLL

    def load_options(self) -> LoadBody:
        """Return its requests as options for POST /v1/loads."""
        if not (self.write and self.read):
            return LoadBody(path=self.health)
        return LoadBody(
            method=self.write.method,
            path=self.write.path,
            data=self.write.body,
            headers=[f"{name}: {value}" for name, value in self.write.headers],
            read=self.read.path,
        )


POLL = Application(
    image="poll",
    service="web",
    port=5000,
    health="/healthz",
    entry="web",
    builds={"poll": Build()},
    stores=("redis",),
    data_directory="/data",
)


def described_directory(start: Path) -> Path | None:
    """Return the directory around `start` that has the file, without leaving a repository."""
    for directory in (start, *start.parents):
        if (directory / FILE).is_file():
            return directory
        if (directory / ".git").exists():
            break
    return None


def read_application(directory: Path) -> Application:
    """Return the application of a project. Raises InvalidParameter."""
    if not (directory / FILE).exists():
        return POLL
    try:
        table = tomllib.loads(_read(directory, FILE))
    except (tomllib.TOMLDecodeError, RecursionError) as error:
        raise InvalidParameter(
            f"cannot read {FILE}: {error}", hint="put each text in quotation marks"
        ) from None
    return _parse(table, directory)


def parse_write(line: str, header_lines: list[str]) -> Request:
    """Return the request for `METHOD PATH [BODY]`. A JSON body gets that content type."""
    method, path, body = [*line.split(maxsplit=2), "", "", ""][:3]
    if not path.startswith("/"):
        raise _invalid("write", "must be a method, a path, and perhaps a body")
    if _is_json(body) and not any(h.lower().startswith("content-type") for h in header_lines):
        header_lines = [*header_lines, "Content-Type: application/json"]
    try:
        request = parse_request(path, method, header_lines, body or None)
    except InvalidParameter as error:
        raise _invalid("write", f"is not valid: {_without_flag(error)}") from None
    if not request.has_id:
        raise _invalid("write", f"must contain {ID}, by which each write is found again")
    return request


def parse_read_path(path: str, write: Request) -> Request:
    """Return the request for the key `read`."""
    try:
        return parse_read(path.removeprefix("GET "), write)
    except InvalidParameter as error:
        raise _invalid("read", f"is not valid: {_without_flag(error)}") from None


def _without_flag(error: InvalidParameter) -> str:
    return re.sub(r"^--\w+", "the path", re.sub(r"^-\w: ", "", error.message))


def _is_json(body: str) -> bool:
    try:
        return isinstance(json.loads(body), dict | list)
    except (ValueError, RecursionError):
        return False


def _parse(table: dict[str, Any], directory: Path) -> Application:
    for key in table.keys() - EXAMPLES.keys():
        similar = get_close_matches(key.lower(), EXAMPLES, n=1)
        hint = f"did you mean {similar[0]}?" if similar else f"the keys are {', '.join(EXAMPLES)}"
        raise InvalidParameter(f"{FILE}: there is no key {key!r}", hint=hint)
    for key in ("image", "service", "port", "health"):
        if key not in table:
            raise _invalid(key, "is missing")
    if type(table["port"]) is not int or not 0 < table["port"] < 65536:
        raise _invalid("port", "must be a number from 1 to 65535")
    if not re.fullmatch(r"/[!-~]*", _text(table["health"], "health")):
        raise _invalid("health", "must be a path that begins with /")
    image = _image(table["image"], "image")
    places = _texts(table.get("store", []), "store")
    directories = [place for place in places if place.startswith("/")]
    if len(directories) > 1:
        raise _invalid("store", "can have only one directory")
    write, read = _requests(table, directory)
    if places and not write:
        raise _invalid("write", "is missing, and without it no check can tell if data survives")
    builds = {_image(name, "builds"): _build(value) for name, value in _table(table, "builds")}
    return Application(
        image=image,
        service=_name(table["service"], "service"),
        port=table["port"],
        health=table["health"],
        entry=_name(table.get("entry", table["service"]), "entry"),
        builds=builds if image in builds else {image: Build(), **builds},
        stores=tuple(_name(place, "store") for place in places if place not in directories),
        data_directory="".join(directories),
        write=write,
        read=read,
        manifests=_paths(table.get("manifests", "k8s"), "manifests") or Application.manifests,
        chart=_path(table.get("chart", Application.chart), "chart"),
        values=_paths(table.get("values", []), "values"),
        namespace=_name(table["namespace"], "namespace") if "namespace" in table else "",
        secrets={
            _name(name, "secrets"): _path(path, "secrets")
            for name, path in _table(table, "secrets")
        },
    )


def _requests(table: dict[str, Any], directory: Path) -> tuple[Request | None, Request | None]:
    if not table.keys() & {"write", "read", "headers"}:
        return None, None
    for key in ("write", "read"):
        if key not in table:
            raise _invalid(key, "is missing")
    lines: list[str] = []
    for line in _texts(table.get("headers", []), "headers"):
        # As with curl, a token can stay in a file that is not in Git.
        text = _read(directory, _path(line[1:], "headers")) if line.startswith("@") else line
        lines += filter(None, text.splitlines())
    write = parse_write(_text(table["write"], "write"), lines)
    return write, parse_read_path(_text(table["read"], "read"), write)


def _build(value: object) -> Build:
    fields = value if isinstance(value, dict) else {"context": value}
    if fields.keys() - {"context", "dockerfile", "target"}:
        raise _invalid("builds", "takes only context, dockerfile and target for an image")
    context = _path(fields.get("context", "."), "builds")
    dockerfile = _path(fields.get("dockerfile", f"{context}/Dockerfile"), "builds")
    return Build(context, dockerfile, _text(fields.get("target", ""), "builds"))


def _read(directory: Path, name: str) -> str:
    try:
        return read_text(directory / name, name, SETTINGS_BYTES_MAX)
    except OSError as error:
        raise InvalidParameter(
            f"cannot read {name}: {error.strerror}", hint=f"is it in {directory}?"
        ) from None


def _invalid(key: str, problem: str) -> InvalidParameter:
    return InvalidParameter(f"{FILE}: `{key}` {problem}", hint=f"as in: {key} = {EXAMPLES[key]}")


def _text(value: object, key: str) -> str:
    if not isinstance(value, str):
        raise _invalid(key, "must be a text in quotation marks")
    return value


def _texts(value: object, key: str) -> list[str]:
    return [_text(item, key) for item in (value if isinstance(value, list) else [value])]


def _table(table: dict[str, Any], key: str) -> list[tuple[str, object]]:
    if not isinstance(table.get(key, {}), dict):
        raise _invalid(key, "must be a table")
    return list(table.get(key, {}).items())


def _name(value: object, key: str) -> str:
    if not _NAME.fullmatch(_text(value, key)):
        raise _invalid(key, f"must be a name of lowercase letters, digits and -, not {value!r}")
    return str(value)


def repository_of(image: str) -> str:
    """Return `orders` for `registry.example/shop/orders:1`."""
    return re.split("[:@]", image.rpartition("/")[2])[0]


def _image(value: object, key: str) -> str:
    return _name(repository_of(_text(value, key)), key)


def _path(value: object, key: str) -> str:
    path = PurePosixPath(_text(value, key).replace("\\", "/"))
    if path.is_absolute() or ".." in path.parts or not re.fullmatch(r"[^-\0][^\0]*", str(path)):
        raise _invalid(key, f"must be a path inside the project, not {value!r}")
    return str(path)


def _paths(value: object, key: str) -> tuple[str, ...]:
    return tuple(_path(item, key) for item in _texts(value, key))
