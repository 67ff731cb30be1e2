"""A draft of labkit.toml for a repository, from its Dockerfile, Compose file and manifests."""

from __future__ import annotations

import json
import os
import re
from collections import defaultdict
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any

from labkit.base.errors import InvalidParameter, LabkitError
from labkit.base.files.text_files import read_text
from labkit.base.types import JsonDict
from labkit.host.image.builder.dockerfile import instructions
from labkit.host.image.builder.dockerfile.parser import parse
from labkit.load.application import EXAMPLES, Application, repository_of
from labkit.load.scenario_table import parse_scenario
from labkit.practice.project.compose import compose_file
from labkit.practice.project.kubernetes import KubeTrial
from labkit.practice.project.manifests import (
    KUSTOMIZATIONS,
    SUFFIXES,
    WORKLOADS,
    called,
    containers_in,
    name_of,
    of_kind,
    selects,
    values_of,
)
from labkit.practice.project.runner import Runner, Unmet

_Service = dict[str, Any]
_HEADING = "# What labkit's project checks and `labkit load` need to know of this application.\n"
_COMMENTS = {
    "image": "the name of its image, in manifests and stack files",
    "service": "the service or workload that runs the image",
    "port": "the port on which that listens",
    "health": "a path that it answers with status 200",
    "entry": "the service that visitors reach",
    "store": "the services, or the directory, that keep its data",
    "write": "a request that writes: method, path and body. {{id}} is new each time",
    "read": "the path that shows that write; it can have {{id}} or {{response.FIELD}}",
}
_QUESTIONS = {
    "port": "On which port does {service} listen?",
    "health": "Which path of {service} answers with status 200 when it works, such as /healthz?",
    "write": "Which request writes? Put {{{{id}}}} into a value that is stored, as in\n"
    '  POST /orders {{"item": "{{{{id}}}}"}}\n',
    "read": "Which path reads it back? For example /orders, /orders?item={{{{id}}}}, or "
    "/orders/{{{{response.id}}}}\n",
}
_URL = re.compile(r"(?:localhost|127\.0\.0\.1|0\.0\.0\.0|\[::1\]):?(\d*)(/[\w./-]*)?")
_STORE_IMAGES = re.compile(
    r"(postgres|postgis|mysql|mariadb|redis|valkey|mongo|rabbitmq|minio|couchdb|cassandra)\b"
)
_PROXY_IMAGES = re.compile(r"(nginx|httpd|caddy|haproxy|traefik|envoy)\b")
_DEPLOY_DIRECTORIES = ("k8s", "kubernetes", "manifests", "deploy", "deployment", "kustomize")


def is_repository(directory: Path) -> bool:
    """Return whether a directory has files from which a description can be drafted."""
    return (directory / "Dockerfile").is_file() or bool(compose_file(directory))


def observe(directory: Path, notify: Callable[[str], None]) -> dict[str, Any]:
    """Return the keys that the repository's files show."""
    services: dict[str, _Service] = {}
    if name := compose_file(directory):
        try:
            model = json.loads(Runner(directory).render("docker compose config --format json"))
            services = model.get("services") or {}
        except Unmet as error:
            notify(f"Cannot read {name}, so the draft is from the Dockerfile alone: {error.found}")
    project = re.sub(r"[^a-z0-9]+", "-", directory.name.lower()).strip("-")[:40] or "app"
    built = {name: service for name, service in services.items() if "build" in service}
    fields: dict[str, Any] = {"image": project, "service": project}
    dockerfile = directory / "Dockerfile"
    if built:
        fields["service"] = main = max(built, key=lambda name: _rank(directory, name, services))
        builds = _builds(directory, project, {main: built[main], **built})
        fields["image"] = next(iter(builds))
        fields |= {} if list(builds.values()) == ["."] else {"builds": builds}
        dockerfile = _dockerfile(directory, built[main])
    fields |= _from_dockerfile(dockerfile)
    if built:
        fields |= _from_compose(fields["service"], services)
    fields |= _deployment_files(directory)
    with suppress(LabkitError, OSError):  # most repositories have no manifests yet
        _add_from_objects(directory, fields, knows_service=bool(built))
    return fields


def _add_from_objects(directory: Path, fields: dict[str, Any], *, knows_service: bool) -> None:
    """Add what only the Kubernetes objects show. Their name for the image counts."""
    places = {"manifests": (fields.get("manifests", "k8s"),), "chart": fields.get("chart", "chart")}
    provisional = Application(fields["image"], "", 0, "", "", {}, **places)
    objects = KubeTrial(directory, provisional).stated_objects()
    if secrets := _secret_files(directory, objects):
        fields["secrets"] = secrets
    servers = [
        (workload, container)
        for workload in of_kind(objects, *WORKLOADS)
        for container in containers_in(workload, ["containers"])
        if not (_STORE_IMAGES.match(name := _repository(container)) or _PROXY_IMAGES.match(name))
        if any(selects(service, workload) for service in of_kind(objects, "Service"))
    ]
    servers = [item for item in servers if called([item[0]], fields["service"])] or servers
    if len(servers) != 1:
        return
    [(workload, container)] = servers
    image, before = _repository(container), fields["image"]
    fields["image"] = image
    if "builds" in fields:
        fields["builds"] = {image if k == before else k: v for k, v in fields["builds"].items()}
    if not knows_service:
        fields["service"] = name_of(workload).removeprefix(f"{before}-")
    for port in values_of(container, "containerPort"):
        fields |= {} if "port" in fields else _port(port)
    for path in values_of(container.get("readinessProbe"), "path"):
        fields.setdefault("health", path)


def _secret_files(directory: Path, objects: list[JsonDict]) -> dict[str, str]:
    """Return, for each Secret that the objects use but lack, an env file that has its keys."""
    keys: defaultdict[str, set[str]] = defaultdict(set)
    for reference in values_of(objects, "secretRef", "secretKeyRef"):
        if isinstance(reference, dict):
            keys[str(reference.get("name"))].update(map(str, values_of(reference, "key")))
    files = {}
    for name in sorted(keys.keys() - set(map(name_of, of_kind(objects, "Secret")))):
        for path in filter(Path.is_file, sorted(directory.glob(".env*"))):
            if keys[name] <= set(re.findall(r"(?m)^([\w.-]+)=", read_text(path))):
                files[name] = path.name
                break
    return files


def _repository(holder: dict[str, Any]) -> str:
    """Return `orders` for the image `registry.example/shop/orders:1` of a container or service."""
    return repository_of(str(holder.get("image", "")))


def _dockerfile(directory: Path, service: _Service) -> Path:
    build = service["build"]
    return Path(directory, build.get("context", "."), build.get("dockerfile", "Dockerfile"))


def _rank(directory: Path, name: str, services: dict[str, _Service]) -> tuple[bool, ...]:
    """Prefer the server to a proxy, a worker and a migration, which may have the same image."""
    service, base = services[name], ""
    with suppress(LabkitError, OSError, IndexError):
        base = parse(_dockerfile(directory, service).read_bytes()).stages[-1].base.image
    needs = [(other.get("depends_on") or {}).get(name) for other in services.values()]
    conditions = {need["condition"] for need in needs if need}
    return (
        "service_completed_successfully" not in conditions,
        not _PROXY_IMAGES.match(repository_of(base)),
        not _STORE_IMAGES.match(repository_of(base)),
        any(service.get(key) for key in ("ports", "expose", "healthcheck")),
        bool(conditions),
        not service.get("command"),
    )


def _builds(directory: Path, project: str, built: dict[str, _Service]) -> dict[str, Any]:
    builds: dict[str, Any] = {}
    for name, service in built.items():
        context = os.path.relpath(directory / service["build"].get("context", "."), directory)
        dockerfile = os.path.relpath(_dockerfile(directory, service), directory)
        build: dict[str, Any] = {"context": context}
        build |= (
            {} if Path(dockerfile) == Path(context, "Dockerfile") else {"dockerfile": dockerfile}
        )
        build |= {"target": target} if (target := service["build"].get("target")) else {}
        build |= {"args": args} if (args := _build_arguments(directory, service)) else {}
        value = context if len(build) == 1 else build
        image = _repository(service)
        if image or value not in builds.values():
            builds.setdefault(image or (f"{project}-{name}" if builds else project), value)
    return builds


def _build_arguments(directory: Path, service: _Service) -> dict[str, str]:
    """Return the arguments whose values are in the Compose files. Others may be secrets."""
    text = "".join(map(read_text, filter(Path.is_file, directory.glob("*compose*.y*ml"))))
    arguments = (service["build"].get("args") or {}).items()
    return {name: str(value) for name, value in arguments if value and str(value) in text}


def _from_dockerfile(path: Path) -> dict[str, Any]:
    fields: dict[str, Any] = {}
    with suppress(LabkitError, OSError):
        for step in (step for stage in parse(path.read_bytes()).stages for step in stage.steps):
            if isinstance(step, instructions.Expose):
                fields |= _port(step.ports[0].removesuffix("/tcp"))
            elif isinstance(step, instructions.Env):
                fields |= _port(dict(step.pairs).get("PORT"))
            elif isinstance(step, instructions.Healthcheck):
                fields |= _from_health_check(" ".join(step.test))
            elif isinstance(step, instructions.Volume):
                fields["store"] = step.paths[0]
    return fields


def _port(value: object) -> dict[str, Any]:
    return {"port": int(str(value))} if re.fullmatch(r"[1-9]\d{0,4}", str(value)) else {}


def _from_health_check(command: str) -> dict[str, Any]:
    match = _URL.search(command)
    return {**_port(match[1]), **({"health": match[2]} if match[2] else {})} if match else {}


def _from_compose(main: str, services: dict[str, _Service]) -> dict[str, Any]:
    service, fields = services[main], dict[str, Any]()
    ports = [port["target"] for port in service.get("ports") or ()]
    for port in reversed([*ports, *(service.get("expose") or ())]):
        fields |= _port(port)
    fields |= _port((service.get("environment") or {}).get("PORT"))
    fields |= _from_health_check(" ".join((service.get("healthcheck") or {}).get("test") or ()))

    def data_paths(item: _Service) -> list[str]:
        mounts = item.get("volumes") or ()
        named = [mount for mount in mounts if mount["type"] == "volume" and mount.get("source")]
        return [mount["target"] for mount in named if "node_modules" not in mount["target"]]

    stores = [
        name
        for name, item in services.items()
        if _STORE_IMAGES.match(_repository(item))
        or (data_paths(item) and "build" not in item and not item.get("ports"))
    ]
    if places := stores or data_paths(service)[:1]:
        fields["store"] = places if len(places) > 1 else places[0]
    public = [name for name, item in services.items() if item.get("ports") and name not in stores]
    in_front = [name for name in public if main in (services[name].get("depends_on") or ())]
    if public and main not in public:
        fields["entry"] = (in_front or public)[0]
    return fields


def _deployment_files(directory: Path) -> dict[str, str]:
    fields = {}
    patterns = ("*/Chart.yaml", "*/*/Chart.yaml", "*/*/*/Chart.yaml")
    charts = [path.parent for pattern in patterns for path in sorted(directory.glob(pattern))]
    if charts := [path for path in charts if "node_modules" not in path.parts]:
        fields["chart"] = charts[0].relative_to(directory).as_posix()
    for top in (directory / name for name in _DEPLOY_DIRECTORIES):
        for place in (top, top / "overlays/local", top / "overlays/dev", top / "base"):
            names = [path.name for path in place.glob("*")]
            has_objects = any(n.endswith(SUFFIXES) or n in KUSTOMIZATIONS for n in names)
            if has_objects and place not in charts:
                fields.setdefault("manifests", place.relative_to(directory).as_posix())
    return {key: path for key, path in fields.items() if path not in ("chart", "k8s")}


def complete(
    fields: dict[str, Any], ask: Callable[[str], str], notify: Callable[[str], None]
) -> None:
    """Ask for the keys that are missing, until each answer is valid or empty."""
    for key, question in _QUESTIONS.items():
        while key not in fields and (key != "read" or "write" in fields):
            if not (answer := ask(question.format_map(fields) + " ").strip()):
                break
            try:
                fields[key] = _validated(key, answer, fields)
            except InvalidParameter as error:
                notify(error.message)


def _validated(key: str, answer: str, fields: dict[str, Any]) -> object:
    if key == "port":
        if not 0 < (port := _port(answer).get("port", 0)) < 65536:
            raise InvalidParameter("A port is a number from 1 to 65535.")
        return port
    if key == "health" and not re.fullmatch(r"/[!-~]*", answer):
        raise InvalidParameter("A path begins with /, and has no spaces.")
    if key == "write":
        parse_scenario({"write": answer, "read": "/"})
    if key == "read":
        parse_scenario({"write": fields["write"], "read": answer})
    return answer


def missing(fields: dict[str, Any]) -> list[str]:
    """Return the keys that the learner has yet to fill in."""
    needed = ("port", "health", *(("write", "read") if fields.keys() & {"store", "write"} else ()))
    return [key for key in needed if key not in fields]


def text_of(fields: dict[str, Any]) -> str:
    """Return the file. A key that is not known is a comment with an example."""
    lines = []
    for key in EXAMPLES:
        comment = f"# {_COMMENTS[key]}\n" if key in _COMMENTS else ""
        if key in fields:
            lines.append(f"{comment}{key} = {_toml(fields[key])}\n")
        elif comment and key != "entry":
            lines.append(f"{comment}# {key} = {EXAMPLES[key]}\n")
    return "\n".join([_HEADING, "".join(lines)])


def _toml(value: object) -> str:
    if isinstance(value, dict):
        pairs = (f"{json.dumps(k) if '.' in k else k} = {_toml(v)}" for k, v in value.items())
        return f"{{{', '.join(pairs)}}}"
    if isinstance(value, str) and '"' in value and "'" not in value and value.isprintable():
        return f"'{value}'"
    return json.dumps(value, ensure_ascii=False)
