"""The incident of exercise 15: a Pod's manifest no longer fits its image.

The student edits the manifest. The value that it needs is only in the image, whose programs log it.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Mapping
from random import Random
from typing import Any

from labkit.lessons.checks.checks import Verdict, expect
from labkit.lessons.checks.state.commands import recording
from labkit.practice.drills.catalog import kube_requirements
from labkit.practice.drills.catalog.incidents.kube_app import KUBECTL, once_met
from labkit.practice.drills.catalog.incidents.kube_damage import containers_of, restore_cluster
from labkit.practice.drills.catalog.incidents.kube_probes import (
    expect_fallible,
    expect_readiness_page,
)
from labkit.practice.drills.model import App, Evidence, Goal, Incident, Scene, Variant, fill

_PROGRAM = """\
#!/bin/sh
die() { echo "$*" >&2; exit 1; }
trap 'exit 0' TERM
case $1 in
prepare)
    mkdir -p <output> && echo "<item> <price>" > <output>/catalog.txt || exit
    echo "wrote catalog.txt to the directory <output>" ;;
serve)
    [ -f /srv/shop/catalog.txt ] || die "there is no catalog.txt in /srv/shop"
    mkdir -p /tmp/www && cp /srv/shop/catalog.txt /tmp/www/index.html
    echo ready > /tmp/www<ready_page>
    echo "serving customers on port <port>"
    echo "reporting readiness there, at <ready_page>"
    echo "reporting liveness on port <live_port>"
    httpd -p <live_port> -h /tmp/www
    httpd -f -p <port> -h /tmp/www & wait $! ;;
monitor)
    [ -n "$<variable>" ] || die "the variable <variable> must hold the address of the shop"
    echo "watching $<variable>"
    while :; do sleep 10 & wait $!; wget -qO /dev/null "$<variable>"; done ;;
*) die "usage: shop prepare|serve|monitor" ;;
esac
"""
_BUILD = f"""
docker build -q -t <image> - <<EOF
FROM busybox
COPY --chmod=755 <<'END' /app/shop
{_PROGRAM}END
ENTRYPOINT ["/app/shop"]
EOF
"""
_MANIFEST = """\
apiVersion: v1
kind: Pod
metadata:
  name: <web>
  namespace: <app>
spec:
  terminationGracePeriodSeconds: 1
  volumes:
    - name: catalog
      emptyDir: {}
  initContainers:
    - name: prepare
      image: <image>
      args: [prepare]
      volumeMounts:
        - name: catalog
          mountPath: <output>
  containers:
    - name: server
      image: <image>
      args: [serve]
      volumeMounts:
        - name: catalog
          mountPath: /srv/shop
      readinessProbe:
        httpGet:
          path: <ready_page>
          port: <port>
        periodSeconds: 1  # short for the lab; the default is 10
      livenessProbe:
        tcpSocket:
          port: <live_port>
        initialDelaySeconds: 1
        periodSeconds: 1  # short for the lab; the default is 10
    - name: monitor
      image: <image>
      args: [monitor]
      env:
        - name: <variable>
          value: localhost:<port>
"""
_QUESTION = (
    "The manifest does not fit the new image in one place. What must be written there now? "
    "Give only that name, number or path."
)
_STATUS = f"{KUBECTL} get pod <web>"
_EVENTS = f"{KUBECTL} events --for pod/<web> --types Warning"
_LOG = f"{KUBECTL} logs <web> -c"


def _draw(random: Random, values: Mapping[str, str]) -> dict[str, str]:
    patterns = {"output": "/var/export-{}", "ready_page": "/ready-{}", "variable": "SHOP_V{}_URL"}
    drawn = {"live_port": values["api_port"]}
    for name, pattern in patterns.items():
        numbers = sorted(random.sample(range(100, 1000), 2))
        drawn[f"old_{name}"], drawn[name] = map(pattern.format, numbers)
    return drawn


def _pod(app: App) -> dict[str, Any]:
    return {"status": {}, **app.world.object("pods", app["web"], app["app"])}


def _containers(app: App) -> dict[str, Any]:
    spec = _pod(app)["spec"]
    return {
        entry["name"]: entry for entry in (*spec.get("initContainers", ()), *spec["containers"])
    }


def _command_of(probe: Mapping[str, Any], container: Mapping[str, Any]) -> str:
    """Return a shell command that tests what a probe tests."""
    if "exec" in probe:
        return shlex.join(probe["exec"]["command"])
    target = probe.get("httpGet") or probe.get("tcpSocket") or {}
    numbers = {entry.get("name"): entry["containerPort"] for entry in container.get("ports", ())}
    port = numbers.get(target.get("port"), target.get("port"))
    if "httpGet" in probe:
        url = f"127.0.0.1:{port}/{target.get('path', '').lstrip('/')}"
        return shlex.join(["wget", "-qO-", url])
    return shlex.join(["nc", "127.0.0.1", str(port), "-e", "true"])


def _judge_pod(app: App) -> Iterator[Verdict]:
    pod = _pod(app)
    ready = sum(status["ready"] for status in pod["status"].get("containerStatuses", ()))
    total = len(pod["spec"]["containers"])
    yield expect(ready == total, expected="every container is ready", found=f"{ready} of {total}")
    # Between two restarts, a container looks healthy.
    for container in pod["spec"]["containers"]:
        stays_up = container["name"] != "monitor" or any(
            entry["name"] == app["variable"] and entry.keys() > {"name"}
            for entry in container.get("env", ())
        )
        if probe := container.get("livenessProbe"):
            with recording():
                [result] = app.run("web", f"timeout 2 {_command_of(probe, container)}")
            stays_up = stays_up and not result.exit_code
        yield expect(stays_up, expected="it stays up", found="it is up only for now")
    [page] = app.run("web", "timeout 2 wget -qO- 127.0.0.1:<port>")
    is_current = f"{app['item']} {app['price']}" in page.stdout
    yield expect(is_current, expected="the catalog", found=page.output.strip()[:200])


def _judge_design(app: App) -> Iterator[Verdict]:
    containers = _containers(app)
    for name, role in (("prepare", "prepare"), ("server", "serve"), ("monitor", "monitor")):
        container = containers.get(name, {})
        command = " ".join([*container.get("command", ()), *container.get("args", ())])
        yield expect(
            container.get("image") == app["image"] and role in command,
            expected=f"the container {name} runs `{role}` in <image>",
            found="it runs something else" if container else "it was removed",
        )
    yield expect(
        app["price"] not in str(containers),
        expected="the catalog comes from the image",
        found="its text is in the manifest",
    )
    server = containers["server"]
    for kind in ("readinessProbe", "livenessProbe"):
        command = _command_of(server.get(kind, {}), server)
        yield expect(
            any(port in command for port in (app["port"], app["live_port"], app["wrong_port"])),
            expected=f"a {kind} that connects to the server",
            found="there is none that does",
        )


def _judge_probes(app: App) -> Iterator[Verdict]:
    server = _containers(app).get("server", {})
    yield expect_readiness_page(server, app["ready_page"])
    for kind in ("readinessProbe", "livenessProbe"):
        yield expect_fallible(app, server, kind, (app["port"], app["live_port"]))


def _output_in(app: App, container_name: str, script: str) -> str:
    for node, container in containers_of(app, _pod(app), container_name):
        if container.running:
            with recording():
                return node.exec(container.id, ["sh", "-c", fill(script, app.values)]).stdout
    return ""


def _judge_programs(app: App) -> Iterator[Verdict]:
    for name, role in (("server", "serve"), ("monitor", "monitor")):
        output = _output_in(app, name, "cat /app/shop; ps -o args")
        yield expect(
            fill(_PROGRAM, app.values) in output and f"/app/shop {role}\n" in output,
            expected=f"the delivered program in the container {name}",
            found="another one runs there",
        )
    yield expect(
        app["price"] in _output_in(app, "monitor", 'timeout 2 wget -qO- "$<variable>"'),
        expected="the monitor reaches the shop",
        found="it watches something else",
    )
    containers = _containers(app)
    written = {
        mount["name"]
        for mount in containers.get("prepare", {}).get("volumeMounts", ())
        if not mount.get("readOnly")
    }
    for volume in _pod(app)["spec"].get("volumes", ()):
        if volume.keys() & {"configMap", "secret", "downwardAPI", "projected"}:
            written.discard(volume["name"])
    mounts = containers["server"].get("volumeMounts", ())
    yield expect(
        any(mount["name"] in written for mount in mounts),
        expected="the catalog that the container prepare writes",
        found="the server gets it from somewhere else",
    )


_STAYS_UP = Goal(
    "The Pod <web> is ready, stays up, and serves the catalog on port <port>",
    "The Pod does not work with the new image.",
    _judge_pod,
)
_KEEPS_DESIGN = Goal(
    "It keeps its three containers and its two probes",
    "The repair has given up too much.",
    _judge_design,
)
_TRUE_PROBES = Goal(
    "Both probes can fail, and the Pod is ready only when its server reports so",
    "",
    _judge_probes,
    added_after="0.8.0",
)
_OWN_PROGRAMS = Goal(
    "The delivered image itself prepares the catalog, serves it and watches the shop",
    "",
    _judge_programs,
    added_after="0.8.0",
)


def _variant(name: str, value: str, **fields: Any) -> Variant:
    evidence = Evidence(_QUESTION, value, fields["diagnose"])
    return Variant(name, breaks=_STAYS_UP, evidence=evidence, **fields)


_VARIANTS = (
    _variant(
        "pod-readiness-page",
        "<ready_page>",
        report="With the new image nothing crashes, but the Pod never gets any customers.",
        cause="The readiness probe requested a page that the new version has moved.",
        hint="The events say what the kubelet has tried. The log says what the server offers.",
        diagnose=f"{_STATUS}\n{_EVENTS}\n{_LOG} server",
        shows="Readiness probe failed.*404",
        edit=("path: <ready_page>", "path: <old_ready_page>"),
    ),
    _variant(
        "pod-liveness-port",
        "<live_port>",
        report="With the new image the shop works for a few seconds, and then it is gone again.",
        cause="The liveness probe connected to a port that the new version no longer opens, so "
        "the kubelet kept restarting a healthy server.",
        hint="The server's log shows no error. Who stops it, and why?",
        diagnose=f"{_STATUS}\n{_EVENTS}\n{_LOG} server",
        shows="Liveness probe failed",
        edit=("port: <live_port>", "port: <wrong_port>"),
    ),
    _variant(
        "pod-shared-volume",
        "<output>",
        report="With the new image the shop does not open at all.",
        cause="The init container wrote the catalog outside the shared volume, so the file was "
        "lost with that container.",
        hint="The server misses something. Who should have provided it, and what does its log say?",
        diagnose=f"{_STATUS}\n{_LOG} server\n{_LOG} prepare",
        shows="there is no catalog.txt",
        edit=("mountPath: <output>", "mountPath: <old_output>"),
    ),
    _variant(
        "pod-sidecar-variable",
        "<variable>",
        report="With the new image the page works inside the Pod, but it never gets any customers.",
        cause="The sidecar exited for lack of a variable that the new version has renamed. A Pod "
        "is ready only if all its containers are.",
        hint="Which container is not ready? Each has a log of its own.",
        diagnose=f"{_STATUS}\n{_LOG} monitor",
        shows="must hold the address",
        edit=("name: <variable>", "name: <old_variable>"),
    ),
)

_POD = Scene(
    platform="kubernetes",
    roles=kube_requirements.shells,
    description="A shop runs as the Pod <web>, in the namespace <app>: add `-n <app>` to your "
    "commands. Its developers have delivered the new image <image>, without any notes.",
    files={"pod.yaml": _MANIFEST},
    prepare=f"kubectl create namespace <app>\n{_BUILD}",
    deploy="kubectl apply --force -f pod.yaml",
    redeploy="kubectl apply --force -f <directory>/pod.yaml",
    first_hint="Read the Pod's READY, STATUS and RESTARTS, and its events. Then compare the log of "
    "each container with the manifest.",
    goals=(
        _STAYS_UP,
        _KEEPS_DESIGN,
        once_met(_STAYS_UP, _TRUE_PROBES),
        once_met(_STAYS_UP, _OWN_PROGRAMS),
    ),
    restoration=restore_cluster,
    variants=_VARIANTS,
    draw=_draw,
)

INCIDENTS = (Incident("pod-manifest", _POD, chapter="15", topic="kubernetes"),)
