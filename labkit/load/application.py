"""labkit.toml, the description of an application: how to reach it, write to it and read from it.

    image = "orders"
    service = "api"
    port = 3000
    health = "/ready"
    store = "db"
    write = 'POST /orders {"item": "{{id}}"}'
    read = "/orders/{{response.id}}"

docs/application-reference.md lists every key.
"""

from __future__ import annotations

import re
import tomllib
from collections.abc import Mapping
from dataclasses import dataclass, field
from difflib import get_close_matches
from pathlib import Path, PurePosixPath
from typing import Any, cast

from labkit.base.errors import InvalidParameter
from labkit.base.files.text_files import SETTINGS_BYTES_MAX, read_text
from labkit.load import scenario_table
from labkit.load.options import LoadBody
from labkit.load.request import header_lines
from labkit.load.scenario import Scenario
from labkit.load.scenario_table import ScenarioTable, parse_rate, parse_scenario

FILE = "labkit.toml"
_NAME = re.compile(r"[a-z0-9]([a-z0-9_.-]{0,61}[a-z0-9])?")
_SERVICE_NAME = re.compile(_NAME.pattern, re.IGNORECASE | re.ASCII)
POLL_REQUIREMENTS = "poll"
EXAMPLES = {
    "image": '"orders"',
    "service": '"api"',
    "port": "3000",
    "health": '"/healthz"',
    "entry": '"proxy"',
    "store": '"db", ["db", "queue"] or "/data"',
    "standalone": "true",
    **scenario_table.EXAMPLES,
    "builds": '{orders = "api", proxy = {context = ".", dockerfile = "proxy/Dockerfile"}}',
    "compose": '"deploy/compose.yaml"',
    "manifests": '"deploy/overlays/dev"',
    "chart": '"charts/orders"',
    "values": '["charts/orders/values-dev.yaml"]',
    "namespace": '"orders"',
    "secrets": '{db = ".env"}',
    "requirements": f'"{POLL_REQUIREMENTS}"',
}


@dataclass(frozen=True, slots=True)
class Build:
    """How an image is built. Its paths are relative to the project."""

    context: str = "."
    dockerfile: str = "Dockerfile"
    target: str = ""
    args: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True)
class Application:
    """What labkit needs to know of an application. It finds out the rest by running it."""

    image: str
    service: str
    """The Compose service or the workload that runs `image`, and listens on `port`."""
    port: int
    health: str
    """A path that answers with status 200, or "" if all need a login or a key."""
    entry: str
    """The service that visitors reach: `service`, or a proxy in front of it."""
    builds: Mapping[str, Build]
    stores: tuple[str, ...] = ()
    """The services that keep its data."""
    data_directory: str = ""
    """Where `service` keeps data itself."""
    standalone: bool = False
    """Whether the image also works without its stores."""
    requests: ScenarioTable = field(default_factory=ScenarioTable, repr=False)
    """The keys that describe its requests, with the lines of the files that `headers` names."""
    compose: tuple[str, ...] = ()
    """The Compose files, unless Compose itself finds them in the project's directory."""
    manifests: tuple[str, ...] = ("k8s",)
    chart: str = "chart"
    values: tuple[str, ...] = ()
    namespace: str = ""
    secrets: Mapping[str, str] = field(default_factory=dict)
    """For each Secret that is not in the manifests, the file of its variables."""
    requirements: str = ""
    """The name of a set of further requirements, such as those on the course's poll."""

    @property
    def scenario(self) -> Scenario | None:
        """How to write to it and read from it, if the file tells."""
        return parse_scenario(self.requests) if "write" in self.requests else None

    def load_options(self) -> LoadBody:
        """Return its requests as options for POST /v1/loads."""
        if "write" in self.requests:
            return LoadBody(scenario=self.requests)
        if "rate" in self.requests:
            return LoadBody(path=self.health, rate=self.requests["rate"])
        return LoadBody(path=self.health)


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
        raise InvalidParameter(
            f"there is no {FILE} in {directory}", hint="`labkit project start` writes it"
        )
    return parse_application(_read_table(directory / FILE), directory)


def read_requests(path: Path) -> ScenarioTable:
    """Return the scenario of a file that may lack the other keys. Raises InvalidParameter."""
    table = _read_table(path)
    return _requests(table if "write" in table else {**table, "write": []}, path)


def _read_table(path: Path) -> dict[str, Any]:
    text = _read(path.parent, path.name)
    try:
        table = tomllib.loads(text)
    except (tomllib.TOMLDecodeError, RecursionError, ValueError) as error:
        hint = _toml_hint(text, str(error))
        raise InvalidParameter(f"cannot read {path.name}: {error}", hint=hint) from None
    for key in table.keys() - EXAMPLES.keys():
        similar = get_close_matches(key.lower(), EXAMPLES, n=1)
        hint = f"did you mean {similar[0]}?" if similar else f"the keys are {', '.join(EXAMPLES)}"
        raise InvalidParameter(f"{path.name}: there is no key {key!r}", hint=hint)
    return table


def _toml_hint(text: str, error: str) -> str:
    """Return what is most likely wrong with the line that an error names."""
    position = re.search(r"at line (\d+)", error)
    line = text.split("\n")[int(position[1]) - 1] if position else ""
    if re.search("[“”‘’]", line):
        return "use straight quotation marks instead of typographic ones"
    if re.search(r"""(^|[=\[])\s*"[^"]*[{\[]\s*"[^\s,\]}]""", line):
        return f"put single quotes around a text that contains double ones: {EXAMPLES['write']}"
    if "Unescaped" in error or "hex value" in error:
        return "put single quotes around a text that contains a backslash"
    if line.count("{") > line.count("}"):
        return "write a table in braces on one line"
    return "put each text in quotation marks"


def missing_keys(table: Mapping[str, object]) -> list[str]:
    """Return the required keys that a file lacks. A write also shows that the server works."""
    required = ("image", "service", "port", *(() if "write" in table else ("health",)))
    return [key for key in required if key not in table]


def parse_application(table: dict[str, Any], directory: Path) -> Application:
    """Return the application that the keys of a file describe. Raises InvalidParameter."""
    if missing := missing_keys(table):
        raise _invalid(missing[0], "is missing")
    if type(table["port"]) is not int or not 0 < table["port"] < 65536:
        raise _invalid("port", "must be a number from 1 to 65535")
    if not re.fullmatch(r"/[!-~]*", _text(table.get("health", "/"), "health")):
        raise _invalid("health", "must be a path that begins with /")
    image = _image(table["image"], "image")
    places = _texts(table.get("store", []), "store")
    directories = [place for place in places if place.startswith("/")]
    if len(directories) > 1:
        raise _invalid("store", "can have only one directory")
    requests = _requests(table, directory / FILE)
    if not isinstance(table.get("standalone", False), bool):
        raise _invalid("standalone", "must be true or false")
    if table.get("requirements", POLL_REQUIREMENTS) != POLL_REQUIREMENTS:
        raise _invalid("requirements", "can only name those of the course's poll")
    builds = {_image(name, "builds"): _build(value) for name, value in _table(table, "builds")}
    return Application(
        image=image,
        service=_service_name(table["service"], "service"),
        port=table["port"],
        health=table.get("health", ""),
        entry=_service_name(table.get("entry", table["service"]), "entry"),
        builds=builds if image in builds else {image: Build(), **builds},
        stores=tuple(_service_name(place, "store") for place in places if place not in directories),
        data_directory="".join(directories),
        standalone=table.get("standalone", False),
        requests=requests,
        compose=_paths(table.get("compose", []), "compose"),
        manifests=_paths(table.get("manifests", "k8s"), "manifests") or Application.manifests,
        chart=_path(table.get("chart", Application.chart), "chart"),
        values=_paths(table.get("values", []), "values"),
        namespace=_name(table["namespace"], "namespace") if "namespace" in table else "",
        secrets={
            _name(name, "secrets"): _path(path, "secrets")
            for name, path in _table(table, "secrets")
        },
        requirements=table.get("requirements", ""),
    )


def _requests(table: dict[str, Any], path: Path) -> ScenarioTable:
    requests = {key: table[key] for key in scenario_table.EXAMPLES if key in table}
    if "headers" in requests:
        requests["headers"] = []
        for line in _texts(table["headers"], "headers"):
            # As with curl, a token can stay in a file that is not in Git.
            is_file = line.startswith("@")
            text = _read(path.parent, _path(line[1:], "headers")) if is_file else line
            requests["headers"] += header_lines(text)
    try:
        parse_rate(requests)
        if requests.keys() - {"rate"} and not parse_scenario(requests).read:
            raise InvalidParameter("`read` is missing", hint=f"as in: read = {EXAMPLES['read']}")
    except InvalidParameter as error:
        raise InvalidParameter(f"{path.name}: {error.message}", hint=error.hint) from None
    return cast(ScenarioTable, requests)


def _build(value: object) -> Build:
    fields = value if isinstance(value, dict) else {"context": value}
    if fields.keys() - {"context", "dockerfile", "target", "args"}:
        raise _invalid("builds", "takes only context, dockerfile, target and args for an image")
    context = _path(fields.get("context", "."), "builds")
    dockerfile = _path(fields.get("dockerfile", f"{context}/Dockerfile"), "builds")
    args = fields.get("args", {})
    if not isinstance(args, dict) or not all(isinstance(item, str) for item in args.values()):
        raise _invalid("builds", 'takes a table of texts for args, such as {SITE = "shop"}')
    return Build(context, dockerfile, _text(fields.get("target", ""), "builds"), args)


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


def _service_name(value: object, key: str) -> str:
    if not _SERVICE_NAME.fullmatch(_text(value, key)):
        raise _invalid(key, f"must be a name of letters, digits and -, not {value!r}")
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
