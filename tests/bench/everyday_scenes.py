"""The inputs and the commands of `bench_everyday`.

A scene prepares one kind of input, of a given size and from a seed, and yields the commands to
time on it. Its code after a `yield` runs once that command has been timed.
"""

from __future__ import annotations

import json
import os
import random
import shutil
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

import yaml

_WORDS = ("api", "auth", "cart", "core", "dist", "http", "index", "lib", "node", "queue", "util")


@dataclass(frozen=True)
class Case:
    """A command to time. `before` and `after` are shell lines around each run, and are not timed.

    A line that begins with neither docker nor kubectl is a command of labkit's own.
    """

    name: str
    line: str
    before: str = ""
    after: str = ""


@dataclass(frozen=True)
class Stage:
    """What a scene works with. `everywhere` runs a shell line on the lab and on the real tool."""

    directory: Path
    size: int
    random: random.Random
    everywhere: Callable[[str], None]
    in_lab: Callable[[str], None]

    def names(self, count: int) -> list[str]:
        return [f"{self.random.choice(_WORDS)}-{number}" for number in range(count)]


def _write_packages(stage: Stage, root: Path) -> None:
    """Write a tree like node_modules: nested, mostly small files, some large, and a few links."""
    rng, directories = stage.random, [root]
    root.mkdir()
    for name in stage.names(stage.size):
        if rng.random() < 0.12:
            directories.append(rng.choice(directories) / name)
            directories[-1].mkdir()
        path = directories[-1] / f"{name}.js"
        if rng.random() < 0.01:
            path.symlink_to("../index.js")
        else:
            length = int(rng.lognormvariate(6.5, 1.2))
            path.write_text(rng.randbytes(length // 2).hex())
    (root / "index.js").touch()


def files(stage: Stage) -> Iterator[Case]:
    """An application beside a tree of packages."""
    app = stage.directory / "app"
    app.mkdir()
    _write_packages(stage, app / "modules")
    (app / "main.js").touch()
    (app / ".dockerignore").write_text(".git\n**/*.log\ncoverage\n.env*\n!.env.example\n")
    steps = "FROM busybox\nWORKDIR /app\nCOPY modules modules\nCOPY main.js .\n"
    (app / "Dockerfile").write_text(steps)
    build = "docker build -t app app"
    stage.everywhere(f"{build} && docker run -d --name box busybox sleep 1d")
    time.sleep(3)  # labkit's client trusts the stamps of older files only
    stage.in_lab(f"labkit {build}")
    yield Case("build-unchanged", build)
    yield Case("build-edit-beside", build, "date +%N > app/main.js")
    yield Case("build-edit-among", build, "date +%N > app/modules/index.js")
    yield Case("cp-in", "docker cp app/modules box:/in", after="docker exec box rm -r /in")
    stage.everywhere("docker cp app/modules box:/modules")
    yield Case("cp-out", "docker cp box:/modules out", after="rm -r out")
    yield Case("diff", "docker diff box")
    touch = "docker exec box sh -c 'cat /proc/uptime > /now'"
    yield Case("commit", "docker commit box copy", touch, "docker rmi copy")
    yield Case("export", "docker export -o box.tar box", after="rm box.tar")
    yield Case("save", "docker save -o app.tar app", after="rm app.tar")
    yield Case("run-large-image", "docker run --rm app true")
    yield Case("ps-size", "docker ps --size")
    yield Case("system-df", "docker system df")
    yield Case("view-layers", "view layers app")
    stage.everywhere("docker rm -f box && docker rmi app && docker builder prune -af")


def log(stage: Stage) -> Iterator[Case]:
    """A container that has printed many lines."""
    path = "/".join(stage.names(stage.random.randint(1, 5)))
    script = f'seq {stage.size} | sed "s,^,GET /{path} 200 request ,"'
    stage.everywhere(f"docker run -d --name web busybox sh -c '{script}' && docker wait web")
    time.sleep(1)
    yield Case("logs", "docker logs web")
    yield Case("logs-tail", "docker logs --tail 10 web")
    yield Case("logs-since-none", "docker logs --since 1s web")
    yield Case("logs-since-all", "docker logs --since 1h web")
    yield Case("logs-until", "docker logs --until 1s web")
    yield Case("logs-timestamps", "docker logs -t web")
    yield Case("logs-details", "docker logs --details web")
    yield Case("explain-container", "explain web")
    stage.everywhere("docker rm web")


def containers(stage: Stage) -> Iterator[Case]:
    """Running containers, each with a volume and an image's name of its own."""
    names = stage.names(stage.size)
    for name in names:
        run = f"docker run -d --name {name} -v {name}:/data {name} sleep 1d"
        stage.everywhere(f"docker tag busybox {name} && {run}")
    steps = "FROM busybox\nCOPY now /\nRUN echo one > /one\nWORKDIR /app\nCOPY . .\nENV A=b\n"
    steps += 'RUN cat /one > two\nEXPOSE 80\nLABEL bench=1\nCMD ["cat", "/one"]\n'
    (stage.directory / "Dockerfile").write_text(steps)
    every = " ".join(names)
    yield Case("run", "docker run --rm busybox true")
    yield Case("exec", f"docker exec {names[0]} true")
    yield Case("restart", f"docker restart -t 0 {names[0]}")
    yield Case("build-ten-steps", "docker build -t ten .", "date +%N > now")
    yield Case("build-ten-cached", "docker build -t ten .", "touch now; docker build -t ten .")
    yield Case("ps", "docker ps")
    yield Case("inspect", f"docker inspect {every}")
    yield Case("images", "docker images")
    yield Case("volume-ls", "docker volume ls")
    yield Case("network-inspect", "docker network inspect bridge")
    yield Case("stats", "docker stats --no-stream")
    yield Case("explain-lab", "explain")
    yield Case("view-namespaces", "view namespaces")
    stage.everywhere(f"docker rm -f {every} && docker volume rm {every} && docker rmi {every}")


def _write_compose_file(stage: Stage) -> None:
    names, services = stage.names(stage.size), {}
    for number, name in enumerate(names):
        services[name] = {
            "image": "busybox",
            "command": ["sh", "-c", "seq 100; exec sleep 1d"],
            "stop_signal": "SIGKILL",
            "environment": {key.upper().replace("-", "_"): key for key in stage.names(5)},
            "depends_on": stage.random.sample(names[:number], min(number, 1)),
        }
    (stage.directory / "compose.yaml").write_text(yaml.safe_dump({"services": services}))


def compose(stage: Stage) -> Iterator[Case]:
    """A Compose project whose services depend on each other."""
    _write_compose_file(stage)
    up, down = "docker compose up -d", "docker compose down"
    yield Case("compose-config", "docker compose config")
    yield Case("compose-up", up, after=down)
    yield Case("compose-down", down, before=up)
    stage.everywhere(up)
    yield Case("compose-up-unchanged", up)
    yield Case("compose-ps", "docker compose ps")
    yield Case("compose-logs", "docker compose logs")
    yield Case("view-compose", "view compose")
    stage.everywhere(down)


def swarm(stage: Stage) -> Iterator[Case]:
    """A stack on a swarm of one node."""
    _write_compose_file(stage)
    deploy = "docker stack deploy --detach --resolve-image never -c compose.yaml shop"
    stage.everywhere(f"docker swarm init --advertise-addr 127.0.0.1 && {deploy}")
    stage.everywhere(f"until [ $(docker ps -q | wc -l) -ge {stage.size} ]; do sleep 1; done")
    yield Case("stack-deploy-unchanged", deploy)
    yield Case("service-ls", "docker service ls")
    yield Case("stack-ps", "docker stack ps shop")
    yield Case("node-ps", "docker node ps")
    yield Case("explain-stack", "explain shop")
    stage.everywhere("docker stack rm shop && docker swarm leave --force")


def _application(stage: Stage, name: str) -> Iterator[dict[str, object]]:
    """Yield the objects of one application. No node matches its Pod, so no container runs."""
    labels = {"app": name, "tier": stage.random.choice(_WORDS)}
    metadata = {"name": name, "labels": labels}
    settings = {key: stage.random.randbytes(20).hex() for key in stage.names(4)}
    container = {"name": "main", "image": "busybox", "envFrom": [{"configMapRef": {"name": name}}]}
    pod = {"containers": [container], "nodeSelector": {"pool": "none"}}
    template = {"metadata": {"labels": labels}, "spec": pod}
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}
    for version, kind, content in (
        ("v1", "ConfigMap", {"data": settings}),
        ("v1", "Service", {"spec": {"selector": labels, "ports": [{"port": 80}]}}),
        ("v1", "PersistentVolumeClaim", {"spec": claim}),
        (
            "apps/v1",
            "Deployment",
            {"spec": {"selector": {"matchLabels": labels}, "template": template}},
        ),
    ):
        yield {"apiVersion": version, "kind": kind, "metadata": metadata, **content}


def kube(stage: Stage) -> Iterator[Case]:
    """Applications of a Deployment, a Service, a ConfigMap and a claim each, in one namespace."""
    names = stage.names(stage.size)
    objects = [obj for name in names for obj in _application(stage, name)]
    # The round trip removes shared values, which would become aliases.
    (stage.directory / "apps.yaml").write_text(yaml.safe_dump_all(json.loads(json.dumps(objects))))
    namespace = f"apps-{os.urandom(3).hex()}"
    kubectl = f"kubectl -n {namespace}"
    # kubectl limits its own rate of requests, and would take a minute.
    stage.everywhere(f"kubectl create namespace {namespace} && labkit {kubectl} apply -f apps.yaml")
    pod_count = f"$({kubectl} get pods -o name | wc -l)"
    stage.everywhere(f"until [ {pod_count} -ge {stage.size} ]; do sleep 1; done")
    yield Case("apply-unchanged", f"{kubectl} apply -f apps.yaml")
    yield Case("kubectl-diff", f"{kubectl} diff -f apps.yaml")
    yield Case("get-pods", f"{kubectl} get pods")
    yield Case("get-all", f"{kubectl} get all")
    yield Case("get-yaml", f"{kubectl} get deployments -o yaml")
    yield Case("get-json", f"{kubectl} get deployments -o json")
    yield Case("get-jsonpath", f"{kubectl} get pods -o jsonpath=..image")
    yield Case("get-events", f"{kubectl} get events --sort-by .lastTimestamp")
    for resource in ("deployments", "replicasets", "pods", "services", "pvc", "nodes"):
        yield Case(f"describe-{resource}", f"{kubectl} describe {resource}")
    yield Case("describe-one", f"{kubectl} describe deployment {names[0]}")
    yield Case("rollout-history", f"{kubectl} rollout history deployment")
    yield Case("explain-deployment", f"explain -n {namespace} deploy/{names[0]}")
    yield Case("view-objects", f"view objects -n {namespace}")
    yield Case("view-rollout", f"view rollout {names[0]} -n {namespace}")
    stage.everywhere(f"kubectl delete namespace {namespace} --wait=false")


def course(stage: Stage) -> Iterator[Case]:
    """A copy of labkit's course, of which some weeks are released."""
    stage.in_lab("labkit course new . --start 2020-01-06")
    until = f"2020-{1 + stage.size // 4:02}-{7 * (stage.size % 4) + 1:02}"
    out = stage.directory.with_name(f"{stage.directory.name}-students")
    publish = f"course publish {out} --until {until}"
    yield Case("publish", publish, after=f"rm -r {out}")
    stage.in_lab(f"labkit {publish}")
    yield Case("publish-unchanged", publish)
    shutil.rmtree(out)


SCENES: dict[Callable[[Stage], Iterator[Case]], tuple[int, str]] = {
    files: (2_000, "files"),
    log: (50_000, "lines"),
    containers: (5, "containers"),
    compose: (3, "services"),
    swarm: (3, "services"),
    kube: (30, "applications"),
    course: (1, "weeks"),
}
"""The usual size of each scene, and what it counts."""
