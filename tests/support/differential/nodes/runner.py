"""Run the cases of cases.yaml on a cluster with the real kubectl, and note what a user sees."""

from __future__ import annotations

import json
import re
import shlex
import subprocess
import threading
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import yaml

from tests.support.differential.recording import Answers

IMAGE = "busybox:1.38"
_TIMEOUT_S = 100
_STARTS = threading.Semaphore(3)
"""A real kubelet that starts many Pods at once misses states that last a few seconds."""
_EVENT_FORMAT = (
    "go-template={{.metadata.namespace}} {{.involvedObject.name}} {{.type}} {{.reason}} "
    '{{printf "%q" .message}}{{"\\n"}}'
)

Case = dict[str, Any]
History = dict[str, list[str]]
"""The lines about the Pod `p` so far, by namespace."""


def read_cases() -> dict[str, Case]:
    return yaml.safe_load(Path(__file__).with_name("cases.yaml").read_text(encoding="utf-8"))


def _container(fields: Case) -> Case:
    container = {"name": "c", "image": IMAGE, **fields}
    script = container.pop("run", "idle")
    prelude = "trap 'exit 0' TERM; idle() { sleep ${1:-1d} & wait; }; "
    prelude += "serve() { echo hello >/tmp/index.html; httpd -h /tmp -p ${1:-8080}; idle; }; "
    return {"command": ["sh", "-c", prelude + script], **container}


def _object(kind: str, name: str, **fields: Any) -> Case:
    metadata = {"name": name, "labels": {"app": name}}
    return {"apiVersion": "v1", "kind": kind, "metadata": metadata, **fields}


def _objects(case: Case) -> Iterator[Case]:
    yield _object("ConfigMap", "settings", data={"color": "red", "script": "#!/bin/sh\necho hi\n"})
    yield _object("Secret", "safe", stringData={"token": "abc"})
    if "claim" in case:
        spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}
        yield _object("PersistentVolumeClaim", "data", spec=spec | case["claim"])
    if "service" in case:
        spec = {"selector": {"app": "p"}, "ports": [{"port": 80, "targetPort": 8080}]}
        yield _object("Service", "web", spec=spec | case["service"])
        yield _object("Pod", "client", spec={"containers": [_container({})]})
    yield _pod(case)


def _pod(case: Case) -> Case:
    spec, main = dict(case.get("pod", {})), dict(case.get("container", {}))
    if "volume" in case:
        spec["volumes"] = [{"name": "v", **case["volume"]}]
        main.setdefault("volumeMounts", [{"name": "v", "mountPath": "/v"}])
    spec["containers"] = [_container(fields) for fields in (main, *spec.get("containers", ()))]
    if "init" in case:
        spec["initContainers"] = [_container({"name": "init", **case["init"]})]
    return _object("Pod", "p", spec=spec)


def _wait(
    condition: Callable[[], Any], interval_s: float = 0.1, limit_s: float = _TIMEOUT_S
) -> bool:
    deadline = time.monotonic() + limit_s
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(interval_s)
    return True


@contextmanager
def _watch(command: list[str], fields: int | None = None) -> Iterator[History]:
    history: History = defaultdict(list)

    def collect() -> None:
        for line in process.stdout:
            namespace, name, *cells = line.split()
            if name == "p":
                history[namespace].append(" ".join(cells[:fields]))

    with subprocess.Popen([*command, "-A", "-w"], stdout=subprocess.PIPE, text=True) as process:
        reader = threading.Thread(target=collect)
        reader.start()
        try:
            yield history
        finally:
            process.terminate()
            reader.join()


class _Run:
    """One case in a namespace of its own. `rows` and `events` grow while it runs."""

    def __init__(self, kubectl: list[str], namespace: str, rows: list[str], events: list[str]):
        self._command, self._namespace = [*kubectl, "-n", namespace], namespace
        self._rows, self._events = rows, events
        self._rows_seen = 0
        self._output = ""

    def _kubectl(self, line: str, stdin: str = "") -> str:
        result = subprocess.run(
            [*self._command, *shlex.split(line)],
            input=stdin,
            capture_output=True,
            text=True,
            timeout=2 * _TIMEOUT_S,
        )
        self._output = (result.stdout + result.stderr).replace(self._namespace, "NS").strip()
        return self._output

    def _create(self, *objects: Case) -> str:
        manifest = {"apiVersion": "v1", "kind": "List", "items": objects}
        return self._kubectl("create --validate=false -f -", json.dumps(manifest))

    def _reaches_row(self, pattern: str) -> bool:
        for index in range(self._rows_seen, len(self._rows)):
            if re.search(pattern, self._rows[index]):
                self._rows_seen = index + 1
                return True
        return False

    def _step(self, case: Case, step: str) -> str | bool:
        verb, _, argument = step.partition(" ")
        if verb == "until":
            return _wait(lambda: self._reaches_row(argument))
        if verb == "event":
            return _wait(lambda: re.search(argument, "\n".join(self._events)))
        if verb == "sleep":
            time.sleep(float(argument))
            self._rows_seen = len(self._rows)
            return True
        if verb == "recreate":
            self._kubectl("delete pod p")
            return self._create(_pod(case | case["second"]))
        line, _, pattern = step.replace("NS", self._namespace).partition(" => ")
        _wait(lambda: re.search(pattern, self._kubectl(line)), interval_s=3)
        return self._output

    def _start(self, case: Case) -> str:
        with _STARTS:
            assert "created" in self._kubectl(f"create namespace {self._namespace}"), self._output
            _wait(lambda: "/default" in self._kubectl("get serviceaccounts -o name"), interval_s=1)
            output = self._create(*_objects(case))
            _wait(lambda: re.search("Started|Warning", "".join(self._events)), limit_s=15)
        return output.splitlines()[-1]

    def play(self, case: Case) -> dict[str, Any]:
        answer: dict[str, Any] = {"create": self._start(case)}
        try:
            if "service" in case:
                self._kubectl(f"wait --for=condition=Ready pod/client --timeout={_TIMEOUT_S}s")
            for number, step in enumerate(case["steps"], 1):
                answer[f"{number} {step}"] = self._step(case, step)
            time.sleep(1)  # events travel apart from the status
            events = {event.replace(self._namespace, "NS") for event in self._events}
            return answer | {"rows": self._rows[: self._rows_seen], "events": sorted(events)}
        finally:
            self._kubectl(f"delete namespace {self._namespace} --wait=false")


def play_all(kubeconfig: Path, cases: dict[str, Case], jobs: int = 16) -> Answers:
    """Run the cases side by side, and return what each one showed."""
    kubectl = ["kubectl", "--kubeconfig", str(kubeconfig)]
    suffix = int(time.time())

    def play(name: str) -> dict[str, Any]:
        namespace = f"{name}-{suffix}"
        return _Run(kubectl, namespace, rows[namespace], events[namespace]).play(cases[name])

    with (
        _watch([*kubectl, "get", "pods", "--no-headers"], fields=3) as rows,
        _watch([*kubectl, "get", "events", "-o", _EVENT_FORMAT]) as events,
        ThreadPoolExecutor(jobs) as pool,
    ):
        return dict(zip(cases, pool.map(play, cases), strict=True))
