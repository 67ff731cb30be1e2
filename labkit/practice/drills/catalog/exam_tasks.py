# ruff: noqa: E501  (a sentence or a line of YAML reads best unbroken)
"""Tasks in the exam's form, without the shop: create this, or find that and write it to a file.

Each is a scene of its own. `<files>` is its directory, quoted for a shell.
"""

from __future__ import annotations

import gzip
import json
import re
import shlex
from base64 import b64decode
from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

import yaml

from labkit.base.errors import CommandError, InvalidParameter
from labkit.base.files.text_files import read_text
from labkit.base.kubeapi.quantity import exact
from labkit.client.kustomize import build_confined
from labkit.lessons.checks.checks import Verdict, expect, expect_all
from labkit.lessons.checks.state.errors import Missing
from labkit.lessons.checks.state.permissions import Permission, permissions_of
from labkit.lessons.checks.state.reachability import other_sources
from labkit.practice.drills.catalog.kube_requirements import connects, require_proxy_image, shells
from labkit.practice.drills.catalog.kubernetes import COUPONS, GATEWAY
from labkit.practice.drills.catalog.shop import (
    expect_none,
)
from labkit.practice.drills.model import App, Goal, Scene, fill, task

_Json = dict[str, Any]
_K = "kubectl -n <app>"
_HOST = "--header 'Host: <app>.test'"
_BUSYBOX = "image: busybox, imagePullPolicy: IfNotPresent"
_SLEEPER = f"name: main, {_BUSYBOX}, command: [sleep, 1d]"
_DEPLOYMENTS = "deployments.apps"
_CLUSTER_SCOPED = ("customresourcedefinitions", "namespaces", "storageclasses")


def _task(
    name: str,
    *,
    chapter: str,
    domain: str,
    assignment: str,
    hint: str,
    goals: tuple[Goal, ...],
    setup: str = "",
    files: Mapping[str, str] | None = None,
    **fields: Any,
) -> Scene:
    first = replace(goals[0], symptom=assignment)
    variant = task(
        name, chapter=chapter, domain=domain, breaks=first, keeps=goals[1:], hint=hint, **fields
    )
    return Scene(
        platform="kubernetes",
        needs=("user-ids",),
        description="Work in the namespace <app>.",
        files=files or {},
        prepare=f"kubectl create namespace <app>\n{setup}",
        first_hint="",
        roles=shells,
        goals=(),
        variants=(variant,),
    )


def _question(
    name: str,
    *,
    chapter: str,
    domain: str,
    wanted: str,
    hint: str,
    answer: str | Callable[[App], str],
    setup: str,
    command: str,
) -> Scene:
    """Declare a task whose answer is written to a file. `command` prints the answer."""

    def judge(app: App) -> Verdict:
        text = _read(app, "answer.txt").strip().removeprefix("pod/").removeprefix("service/")
        expected = fill(answer, app.values) if isinstance(answer, str) else answer(app)
        return expect(
            text == expected,
            expected=wanted,
            found=f"it holds {text[:80]!r}" if text else "it is empty",
        )

    return _task(
        name,
        chapter=chapter,
        domain=domain,
        assignment=f"Find {wanted}. Write it, and nothing else, to this file:\n    <files>/answer.txt",
        hint=hint,
        goals=(Goal("answer.txt holds the answer", "", judge),),
        setup=setup,
        files={"answer.txt": ""},
        repair=f"{command} > <files>/answer.txt",
    )


def _directory(app: App) -> Path:
    return Path(*shlex.split(app["files"]))


def _read(app: App, name: str) -> str:
    try:
        return read_text(_directory(app) / name)
    except OSError as error:
        raise Missing(name, found=f"cannot read {error.filename}: {error.strerror}") from None
    except InvalidParameter as error:
        raise Missing(name, found=error.message) from None


def _values_at(value: Any, path: str) -> list[Any]:
    """Return the values at a dotted path, which passes through every item of a list.

    A key in square brackets may contain dots.
    """
    values = [value]
    for key in (part.strip("[]") for part in re.findall(r"\[.*?\]|[^.]+", path)):
        children = [parent[key] for parent in values if isinstance(parent, dict) and key in parent]
        values = [
            item for child in children for item in (child if isinstance(child, list) else [child])
        ]
    return values


def _has(title: str, resource: str, name: str, fields: Mapping[str, str]) -> Goal:
    """Return the requirement that an object has these values. `*` stands for any value.

    An expected value is shown only if the title has it, as finding it may be the task.
    """

    def judge(app: App) -> Iterator[Verdict]:
        namespace = "" if resource.partition(".")[0] in _CLUSTER_SCOPED else app["app"]
        value = app.world.object(fill(resource, app.values), fill(name, app.values), namespace)
        for path, expected in fields.items():
            actual = [str(item) for item in _values_at(value, fill(path, app.values))]
            # 1Gi and 1073741824 are the same amount, and the API server keeps the spelling.
            value_of = exact if re.search(r"\.(resources|hard)\.", path) else str
            has_value = expected == "*" or value_of(fill(expected, app.values)) in map(
                value_of, actual
            )
            yield expect(
                actual and has_value,
                expected=expected if expected in title else title,
                found=f"{path} is {', '.join(actual) or 'not set'}",
            )

    return Goal(title, "", judge)


def _expect_output(app: App, role: str, script: str, expected: str) -> Verdict:
    """Return whether a script prints the line `expected` in each pod of a role."""
    return expect_all(
        app.run(role, script),
        lambda result: fill(expected, app.values) in result.stdout.splitlines(),
        expected=expected,
        describe=lambda result: result.output.strip()[:200] or "no output",
    )


def _prints(title: str, script: str, expected: str, role: str = "web") -> Goal:
    return Goal(title, "", lambda app: _expect_output(app, role, script, expected))


def _apply(*manifests: str) -> str:
    return f"{_K} apply -f - <<EOF\n" + "---\n".join(manifests) + "EOF\n"


def _pod(name: str, *fields: str, labels: str = "") -> str:
    lines = "".join(f"  {field}\n" for field in ("terminationGracePeriodSeconds: 0", *fields))
    return f"apiVersion: v1\nkind: Pod\nmetadata: {{name: {name}, labels: {{{labels}}}}}\nspec:\n{lines}"


def _deployment(
    name: str, container: str = _SLEEPER, replicas: str = "1", labels: str = "app: <web>"
) -> str:
    return f"""\
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {name}
spec:
  replicas: {replicas}
  selector: {{matchLabels: {{{labels}}}}}
  template:
    metadata: {{labels: {{{labels}}}}}
    spec:
      terminationGracePeriodSeconds: 0
      containers: [{{{container}}}]
"""


def _service(name: str, selector: str) -> str:
    return f"apiVersion: v1\nkind: Service\nmetadata: {{name: {name}}}\nspec: {{selector: {{{selector}}}, ports: [{{port: 80, targetPort: <port>}}]}}\n"


def _server(name: str, page: str, prepare: str = "true") -> str:
    """Return a pod that serves `page` on `<port>`, with a Service of the same name."""
    script = f"cd /tmp; echo {page} > index.html; {prepare}; exec httpd -f -p <port>"
    pod = _pod(
        name,
        f"containers: [{{name: main, {_BUSYBOX}, command: [sh, -c, '{script}']}}]",
        labels=f"app: {name}",
    )
    return f"{pod}---\n{_service(name, f'app: {name}')}"


def _judge_path(app: App) -> Verdict:
    require_proxy_image(app)
    return app.expect_available(f"{_HOST} $NODE_IP/<item>/index.html", "<first_order>")


def _judge_other_paths(app: App) -> Iterator[Verdict]:
    paths = []
    for ingress in app.world.objects("ingresses.networking.k8s.io", app["app"]):
        if app["web"] in _values_at(ingress, "spec.defaultBackend.service.name"):
            paths.append("the default backend")
        rules = _values_at(ingress, "spec.rules.http.paths")
        paths += [
            r.get("path", "/") for r in rules if app["web"] in _values_at(r, "backend.service.name")
        ]
    yield expect_all(
        paths,
        lambda path: f"{path}/".startswith(f"/{app['item']}/"),
        expected="only /<item> and the paths below it",
        describe=lambda path: f"{path} leads there",
        empty="no Ingress leads to <web>",
    )
    page = app.run("client", f"timeout 2 wget -qO- {_HOST} $NODE_IP/")[0]
    yield expect(
        app["first_order"] not in page.stdout, expected="an error for /", found="the page of <web>"
    )


def _routes(title: str, page: str, *options: str) -> Goal:
    """Return the requirement that the Gateway answers with `page`, for each of wget's `options`."""

    def judge(app: App) -> Iterator[Verdict]:
        require_proxy_image(app)
        for option in options:
            yield app.expect_available(f"{_HOST} {option} {_EDGE}", page)

    return Goal(title, "", judge)


def _granted(app: App) -> list[Permission]:
    app.world.object("serviceaccounts", app["api"], app["app"])
    return sorted(permissions_of(app.world, app["api"], app["app"]))


def _judge_reading(app: App) -> Iterator[Verdict]:
    granted = _granted(app)
    for group, resource in (("", "pods"), ("apps", "deployments")):
        for verb in ("get", "list"):
            needed = Permission(app["app"], group, resource, verb)
            is_granted = any(permission.covers(needed) for permission in granted)
            yield expect(is_granted, expected=f"it may {needed}", found=f"it may not {needed}")


def _only_permissions(title: str, is_intended: Callable[[App, Permission], bool]) -> Goal:
    def judge(app: App) -> Verdict:
        return expect_all(
            _granted(app),
            lambda permission: is_intended(app, permission),
            expected=title,
            describe=lambda permission: f"it may {permission}",
            empty="it has no permission at all",
        )

    return Goal(title, "", judge)


def _judge_track(app: App) -> Verdict:
    endpoints = app.world.object("endpoints", app["web"], app["app"])
    return expect_all(
        _values_at(endpoints, "subsets.addresses.targetRef.name"),
        lambda pod: pod.startswith(f"{app['web']}-green-"),
        expected="only pods of <web>-green",
        empty="it leads to no pod",
    )


def _web_pods(app: App) -> list[_Json]:
    app.shells("web")  # at least one must run
    pods = app.world.objects("pods", app["app"])
    return [pod for pod in pods if pod["metadata"]["name"].startswith(f"{app['web']}-")]


def _judge_account(app: App) -> Verdict:
    accounts = [pod["spec"].get("serviceAccountName") for pod in _web_pods(app)]
    return expect_all(accounts, lambda account: account == app["api"], expected="<api>")


def _judge_no_token(app: App) -> Verdict:
    return expect_all(
        _web_pods(app),
        lambda pod: not _values_at(pod, "spec.volumes.projected.sources.serviceAccountToken"),
        expected="no volume with a ServiceAccount token",
        describe=lambda pod: f"{pod['metadata']['name']} has one",
    )


def _web_pod(app: App) -> _Json:
    return app.world.object("pods", app["web"], app["app"])


def _judge_toleration(app: App) -> Verdict:
    tolerations = _values_at(_web_pod(app), "spec.tolerations")
    entries = [entry for entry in tolerations if entry.get("key") == "dedicated"]
    is_tolerated = any(
        entry.get("effect", "NoSchedule") == "NoSchedule"
        and (entry.get("operator") == "Exists" or entry.get("value") == app["item"])
        for entry in entries
    )
    return expect(
        is_tolerated,
        expected="a toleration for that taint",
        found=entries or "none with the key dedicated",
    )


def _judge_reference(app: App) -> Verdict:
    names = _values_at(_web_pod(app), "spec.containers.envFrom.configMapRef.name")
    names += _values_at(_web_pod(app), "spec.containers.env.valueFrom.configMapKeyRef.name")
    return expect(
        "offer" in names,
        expected="a reference to the ConfigMap offer",
        found=", ".join(names) or "it does not refer to a ConfigMap",
    )


def _expect_connection(app: App, role: str, port: str, *, is_allowed: bool) -> Verdict:
    address = _web_pod(app)["status"].get("podIP")
    if not address:
        raise Missing(f"{app['web']} runs", found="it has no address")
    texts = {True: f"<{role}> can connect", False: f"<{role}> cannot connect"}
    is_open = connects(app, role, address, port)
    return expect(is_open == is_allowed, expected=texts[is_allowed], found=texts[is_open])


def _judge_buyers(app: App) -> Iterator[Verdict]:
    yield _expect_connection(app, "client", "<port>", is_allowed=True)
    yield _expect_connection(app, "api", "<port>", is_allowed=False)
    buyer = {"name": app["client"], "namespace": app["app"], "labels": {"role": "buyer"}}
    others = other_sources(app.world, _web_pod(app), int(app["port"]), [{"metadata": buyer}])
    yield expect_none(others, "connections only from pods with role=buyer in <app>")


def _judge_closed_port(app: App) -> Iterator[Verdict]:
    yield _expect_connection(app, "client", "<api_port>", is_allowed=False)
    others = other_sources(app.world, _web_pod(app), int(app["api_port"]), [])
    yield expect_none(others, "no connections to that port")


def _judge_internal(app: App) -> Iterator[Verdict]:
    selector = app.world.object("services", app["api"], app["app"])["spec"].get("selector") or {}
    yield expect(
        selector.get("app") == app["web"],
        expected="the labels of the Deployment's pods",
        found=f"the selector {selector}",
    )
    for service in app.world.objects("services", app["app"]):
        name, spec = service["metadata"]["name"], service["spec"]
        if (spec.get("selector") or {}).get("app") == app["web"]:
            expected = "no way in from outside the cluster"
            yield expect(
                spec["type"] == "ClusterIP",
                expected=expected,
                found=f"{name}: spec.type is {spec['type']}",
            )
            yield expect(
                not spec.get("externalIPs"), expected=expected, found=f"{name} has externalIPs"
            )


def _node_status(path: str) -> Callable[[App], str]:
    return lambda app: str(*_values_at(app.world.object("nodes", "kube-1", ""), f"status.{path}"))


def _image_config(app: App) -> _Json:
    return dict(app.world.image(f"{app['app']}-tool:2.0")["Config"])


def _judge_image(app: App) -> Verdict:
    layers = app.world.layers_holding(f"{app['app']}-tool:2.0", app["token"].encode())
    return expect(layers, expected="a layer with license.txt", found="no layer has its text")


def _judge_image_user(app: App) -> Verdict:
    user = _image_config(app).get("User") or "root"
    return expect(user.partition(":")[0] == app["uid"], expected="<uid>", found=user)


def _judge_edition(app: App) -> Verdict:
    variables = _image_config(app).get("Env") or []
    return expect(
        f"EDITION={app['port']}" in variables,
        expected="EDITION=<port>",
        found=" ".join(variables) or "no variables",
    )


def _judge_api_version(app: App) -> Verdict:
    versions = re.findall(r"(?m)^[^#\n]*apiVersion\W+([\w./]+)", _read(app, "report.yaml"))
    return expect(
        "batch/v1" in versions,
        expected="the current version of CronJob",
        found=", ".join(versions) or "no apiVersion",
    )


def _judge_release(app: App) -> Verdict:
    labels = {"owner": "helm", "name": app["web"], "status": "deployed"}
    for secret in app.world.objects("secrets", app["app"]):
        if labels.items() <= secret["metadata"].get("labels", {}).items():
            try:  # Helm encodes its record once more than the Secret does
                release = json.loads(
                    gzip.decompress(b64decode(b64decode(secret["data"]["release"])))
                )
            except (KeyError, ValueError, OSError, EOFError):
                continue
            objects = yaml.safe_load_all(release["manifest"])
            counts = [str(n) for value in objects for n in _values_at(value, "spec.replicas")]
            return expect(
                counts == [app["replicas"]],
                expected="<replicas> replicas",
                found=f"in its manifest, replicas is {', '.join(counts) or 'not set'}",
            )
    raise Missing(f"the release {app['web']}", found="Helm knows no such release")


def _unchanged(*names: str) -> Goal:
    def judge(app: App) -> Iterator[Verdict]:
        for name in names:
            original = fill(app.scene.files[name], app.values)
            is_same = _read(app, name).split() == original.split()
            yield expect(is_same, expected=f"the given {name}", found=f"{name} was changed")

    return Goal(f"{' and '.join(names)} {'are' if names[1:] else 'is'} unchanged", "", judge)


def _judge_kustomization(app: App) -> Verdict:
    expected = f"{app['web']} with replicas: {app['replicas']}"
    try:
        manifests = build_confined(_directory(app))
    except CommandError as error:
        return expect(False, expected=expected, found=error.message)
    built = []
    for value in yaml.safe_load_all(manifests):
        name = value["metadata"]["name"]
        built += [f"{name} with replicas: {count}" for count in _values_at(value, "spec.replicas")]
    return expect(expected in built, expected=expected, found=", ".join(built) or "no Deployment")


def _judge_job(app: App) -> Verdict:
    spec = app.world.object("jobs.batch", app["api"], app["app"])["spec"]["template"]["spec"]
    words = " ".join(_values_at(spec, "containers.command") + _values_at(spec, "containers.args"))
    unquoted = words.replace('"', "").replace("'", "")
    return expect(
        f"echo {app['item']}" in unquoted, expected="echo <item>", found=f"they run {words!r}"
    )


def _judge_init_container(app: App) -> Iterator[Verdict]:
    spec = _web_pod(app)["spec"]
    by_name = {container["name"]: container for container in spec.get("initContainers", ())}
    yield expect(
        "prepare" in by_name,
        expected="an init container named prepare",
        found=", ".join(by_name) or "none",
    )
    init = by_name["prepare"]
    mounts = _values_at(spec, "containers.volumeMounts")
    shared = {mount["name"] for mount in mounts if mount["mountPath"].startswith("/work")}
    mounted = _values_at(init, "volumeMounts.name")
    yield expect(
        shared.intersection(mounted),
        expected="it mounts the volume of /work",
        found=f"it mounts {', '.join(mounted) or 'nothing'}",
    )
    can_know = app["first_order"] in str(init) or init.get("env") or init.get("envFrom")
    yield expect(
        can_know and app["first_order"] not in str(spec["containers"]),
        expected="only the init container has the value",
        found="it is not what writes the value",
    )


def _mounts(title: str, source: str, expected: str, path: str) -> Goal:
    """Return the requirement that the pod <web> mounts, at `path`, a volume with this source.

    `source` is a path in the volume, or several with spaces between them.
    """

    def judge(app: App) -> Verdict:
        spec = app.world.object("pods", app["web"], app["app"])["spec"]
        names = [
            v["name"]
            for v in spec.get("volumes", ())
            if any(expected in ("*", s) for field in source.split() for s in _values_at(v, field))
        ]
        paths = [
            m["mountPath"].rstrip("/")
            for m in _values_at(spec, "containers.volumeMounts")
            if m["name"] in names
        ]
        return expect(
            fill(path, app.values) in paths,
            expected=f"such a volume at {path}",
            found=f"it is at {', '.join(paths)}" if paths else "no such volume is mounted",
        )

    return Goal(title, "", judge)


_POD_RUNS = _has("The pod <web> runs", "pods", "<web>", {"status.phase": "Running"})
_REPLICAS = _has(
    "The Deployment <web> has <replicas> ready pods",
    _DEPLOYMENTS,
    "<web>",
    {"spec.replicas": "<replicas>", "status.readyReplicas": "<replicas>"},
)
_ROLLOUT = f"{_K} rollout status deployment/<web> --timeout 60s\n"
_PODS_READY = f"{_K} wait pods --all --for condition=Ready --timeout 60s\n"
_CLIENT = _pod(
    "<client>",
    f"containers: [{{{_SLEEPER}, env: [{{name: NODE_IP, valueFrom: {{fieldRef: {{fieldPath: status.hostIP}}}}}}]}}]",
    labels="role: buyer",
)
_EDGE = "edge-nginx.<app>.svc.cluster.local"
_AFFINITY = "spec.affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms.matchExpressions"
_CRON_JOB = f"""\
apiVersion: batch/v1beta1
kind: CronJob
metadata: {{name: <api>, namespace: <app>}}
spec:
  schedule: "<replicas> 4 * * 0"
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: Never
          containers: [{{name: main, {_BUSYBOX}, command: [date]}}]
"""

# fmt: off
EXAM_TASKS = (
    # Application design and build
    _task("kube-build-image", chapter="05", domain="design",
          assignment="Change the Dockerfile in this directory so that containers run as the user <uid> and have the variable EDITION=<port>. Build it as <app>-tool:2.0.\n    <files>",
          hint="See the instructions USER and ENV, and docker build --tag.",
          goals=(Goal("The image <app>-tool:2.0 is built from the given files", "", _judge_image),
                 Goal("Its user is <uid>", "", _judge_image_user),
                 Goal("It sets EDITION=<port>", "", _judge_edition)),
          files={"Dockerfile": 'FROM busybox\nCOPY license.txt /\nCMD ["cat", "/license.txt"]\n', "license.txt": "<token>\n"},
          healthy=("CMD [", "ENV EDITION=<port>\nUSER <uid>\nCMD ["),
          repair="docker build -q -t <app>-tool:2.0 <files>"),
    _task("kube-init-volume", chapter="15", domain="design",
          assignment="Create a pod <web> that keeps running. Its init container, named prepare, writes <first_order> to a file in an emptyDir, which the main container reads as /work/id. Use busybox.",
          hint="Both containers mount the same volume. See kubectl explain pod.spec.initContainers.",
          goals=(_prints("The pod <web> reads <first_order> in /work/id", "cat /work/id", "<first_order>"),
                 Goal("The init container prepare writes it", "", _judge_init_container),
                 _mounts("/work is an emptyDir", "emptyDir", "*", "/work")),
          repair=_apply(_pod("<web>", "volumes: [{name: work, emptyDir: {}}]",
                             f"initContainers: [{{name: prepare, {_BUSYBOX}, command: [sh, -c, echo <first_order> > /work/id], volumeMounts: [{{name: work, mountPath: /work}}]}}]",
                             f"containers: [{{{_SLEEPER}, volumeMounts: [{{name: work, mountPath: /work}}]}}]"))),
    _task("kube-parallel-job", chapter="16", domain="design",
          assignment="Create a Job <api> that runs `echo <item>` to completion <replicas> times, two pods at a time. Use busybox.",
          hint="See kubectl explain job.spec, and kubectl create job --dry-run=client -o yaml.",
          goals=(_has("The Job <api> has succeeded <replicas> times", "jobs.batch", "<api>", {"spec.completions": "<replicas>", "status.succeeded": "<replicas>"}),
                 _has("It runs two pods at a time", "jobs.batch", "<api>", {"spec.parallelism": "2"}),
                 Goal("Its pods run `echo <item>`", "", _judge_job)),
          repair=_apply("apiVersion: batch/v1\nkind: Job\nmetadata: {name: <api>}\nspec:\n  completions: <replicas>\n  parallelism: 2\n"
                        f"  template:\n    spec:\n      restartPolicy: Never\n      containers: [{{name: main, {_BUSYBOX}, command: [echo, <item>]}}]\n")),
    _task("kube-claim-pod", chapter="18", domain="design",
          assignment="Create a PersistentVolumeClaim named records for <replicas>0Mi with the access mode ReadWriteOnce, and a pod <web> that keeps running and mounts it at <data>. Use busybox.",
          hint="The default StorageClass creates the volume once a pod uses the claim.",
          goals=(_has("The claim records asks for <replicas>0Mi and ReadWriteOnce", "persistentvolumeclaims", "records", {"spec.resources.requests.storage": "<replicas>0Mi", "spec.accessModes": "ReadWriteOnce"}),
                 _POD_RUNS,
                 _mounts("It mounts the claim at <data>", "persistentVolumeClaim.claimName", "records", "<data>")),
          repair=_apply("apiVersion: v1\nkind: PersistentVolumeClaim\nmetadata: {name: records}\nspec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: <replicas>0Mi}}}\n",
                        _pod("<web>", "volumes: [{name: records, persistentVolumeClaim: {claimName: records}}]",
                             f"containers: [{{{_SLEEPER}, volumeMounts: [{{name: records, mountPath: <data>}}]}}]"))),
    _task("kube-define-class", chapter="18", domain="design",
          assignment="Create a StorageClass <app>-archive with the provisioner of the class standard. Its volumes must outlive their claims, and must not be created before a pod needs them.",
          hint="See kubectl get storageclass standard -o yaml, and kubectl explain storageclass.",
          goals=(_has("The class <app>-archive has the provisioner of the class standard", "storageclasses.storage.k8s.io", "<app>-archive", {"provisioner": "labkit.io/folder"}),
                 _has("Its volumes outlive their claims", "storageclasses.storage.k8s.io", "<app>-archive", {"reclaimPolicy": "Retain"}),
                 _has("They are created only when a pod needs them", "storageclasses.storage.k8s.io", "<app>-archive", {"volumeBindingMode": "WaitForFirstConsumer"})),
          repair=_apply("apiVersion: storage.k8s.io/v1\nkind: StorageClass\nmetadata: {name: <app>-archive}\nprovisioner: labkit.io/folder\nreclaimPolicy: Retain\nvolumeBindingMode: WaitForFirstConsumer\n")),
    # Application deployment
    _task("kube-switch-track", chapter="16", domain="deployment",
          assignment="The Service <web> leads to the Deployment <web>-blue. Send all of its requests to <web>-green instead, and keep the blue pod running as a way back.",
          hint="Compare the Service's selector with the labels of both Deployments' pods.",
          goals=(Goal("The Service <web> leads only to green pods", "", _judge_track),
                 _has("The Deployment <web>-blue still has its ready pod", _DEPLOYMENTS, "<web>-blue", {"status.readyReplicas": "*"})),
          setup=_apply(_deployment("<web>-blue", labels="app: <web>, release: r<port>"), _deployment("<web>-green", labels="app: <web>, release: r<api_port>"),
                       _service("<web>", "app: <web>, release: r<port>")),
          repair=f"{_K} patch service <web> -p 'spec: {{selector: {{release: r<api_port>}}}}'"),
    _task("kube-scale-policy", chapter="22", domain="deployment",
          assignment="Create a HorizontalPodAutoscaler <web> that keeps the Deployment <web> between 1 and <replicas> pods, at an average CPU utilization of <replicas>5%. It must wait <replicas>0 seconds before it scales down.",
          hint="See kubectl autoscale --help, and kubectl explain hpa.spec.behavior.",
          goals=(*(_has(title, "horizontalpodautoscalers.autoscaling", "<web>", fields) for title, fields in (
                     ("The autoscaler <web> keeps the Deployment between 1 and <replicas> pods", {"spec.scaleTargetRef.kind": "Deployment", "spec.scaleTargetRef.name": "<web>", "spec.minReplicas": "1", "spec.maxReplicas": "<replicas>"}),
                     ("Its target is a CPU utilization of <replicas>5%", {"spec.metrics.resource.name": "cpu", "spec.metrics.resource.target.averageUtilization": "<replicas>5"}),
                     ("It waits <replicas>0 seconds before it scales down", {"spec.behavior.scaleDown.stabilizationWindowSeconds": "<replicas>0"}))),),
          setup=_apply(_deployment("<web>", f"{_SLEEPER}, resources: {{requests: {{cpu: 10m}}}}")),
          repair=f"{_K} autoscale deployment/<web> --min 1 --max <replicas> --cpu <replicas>5%\n"
                 f"{_K} patch hpa <web> -p 'spec: {{behavior: {{scaleDown: {{stabilizationWindowSeconds: <replicas>0}}}}}}'"),
    _task("kube-place-pod", chapter="22", domain="deployment",
          assignment="Create a pod <web> that keeps running. By node affinity, it must require a node with the label kubernetes.io/os=linux, and it must tolerate the taint dedicated=<item>:NoSchedule. Use busybox.",
          hint="See kubectl explain pod.spec.affinity.nodeAffinity, and pod.spec.tolerations.",
          goals=(_has("The pod <web> runs, with a required node affinity for kubernetes.io/os=linux", "pods", "<web>", {f"{_AFFINITY}.key": "kubernetes.io/os", f"{_AFFINITY}.values": "linux", "status.phase": "Running"}),
                 Goal("It tolerates dedicated=<item>:NoSchedule", "", _judge_toleration)),
          repair=_apply(_pod("<web>", f"containers: [{{{_SLEEPER}}}]", "tolerations: [{key: dedicated, value: <item>, effect: NoSchedule}]",
                             "affinity:", "  nodeAffinity:", "    requiredDuringSchedulingIgnoredDuringExecution:",
                             "      nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/os, operator: In, values: [linux]}]}]"))),
    _task("kube-helm-install", chapter="23", domain="deployment",
          assignment="Install the Helm chart in this directory as the release <web>, with <replicas> pods. Do not change the chart.\n    <files>\n`labkit tools install helm` installs Helm. To point it at the lab:\n    helm --kubeconfig <kubeconfig>",
          hint="helm show values lists what a chart lets you set.",
          goals=(Goal("The release <web> is deployed, with <replicas> replicas", "", _judge_release),
                 _REPLICAS, _unchanged("values.yaml", "templates/deployment.yaml")),
          files={"Chart.yaml": "apiVersion: v2\nname: worker\nversion: 1.0.0\n", "values.yaml": "workers:\n  count: 1\n",
                 "templates/deployment.yaml": _deployment("{{ .Release.Name }}", replicas="{{ .Values.workers.count }}")},
          repair="helm --kubeconfig <kubeconfig> install <web> <files> -n <app> --set workers.count=<replicas>"),
    _task("kube-kustomize", chapter="23", domain="deployment",
          assignment="Make the kustomization in this directory put the prefix <app>- before each name and give the Deployment <replicas> replicas, and apply it. Do not change deployment.yaml.\n    <files>\n`labkit tools install kubectl` installs Kustomize.",
          hint="See the fields namePrefix and replicas. kubectl kustomize shows the result.",
          goals=(Goal("The kustomization builds the Deployment <web> with <replicas> replicas", "", _judge_kustomization),
                 _REPLICAS, _unchanged("deployment.yaml")),
          files={"kustomization.yaml": "namespace: <app>\nresources: [deployment.yaml]\n", "deployment.yaml": _deployment("<web_service>")},
          healthy=("resources: [", "namePrefix: <app>-\nreplicas: [{name: <web_service>, count: <replicas>}]\nresources: ["),
          repair="kubectl apply -k <files>"),
    _task("kube-roll-back", chapter="16", domain="deployment",
          assignment="Roll the Deployment <web> back to its first revision, and scale it to <replicas> pods.",
          hint="See kubectl rollout history, and kubectl rollout undo --help.",
          goals=(_prints("The pods of <web> run the first revision", "echo BUILD is ${BUILD:-not set}", "BUILD is not set"),
                 _REPLICAS),
          setup=_apply(_deployment("<web>")) + _ROLLOUT + "".join(f"{_K} set env deployment/<web> BUILD={build}\n{_ROLLOUT}" for build in ("<port>", "<api_port>")),
          repair=f"{_K} rollout undo deployment/<web> --to-revision 1\n{_K} scale deployment/<web> --replicas <replicas>"),
    # Application observability and maintenance
    _question("kube-find-log-line", chapter="19", domain="observability",
              wanted="the one line with ERROR in the logs of the pod <web>",
              hint="A pod has one log for each container.",
              answer="ERROR order <first_order> was lost",
              setup=_apply(_pod("<web>", "containers:", f"  - {{{_SLEEPER}}}",
                                f"  - {{name: worker, {_BUSYBOX}, command: [sh, -c, 'seq 90; echo ERROR order <first_order> was lost; seq 91 200; exec sleep 1d']}}"))
                    + f"{_K} wait pod/<web> --for condition=Ready --timeout 60s",
              command=f"{_K} logs <web> --all-containers | grep ERROR"),
    _question("kube-find-by-label", chapter="15", domain="observability",
              wanted="the name of the pod that has the label item=<item> and is not in the tier cache",
              hint="A selector can hold several conditions, also with !=.",
              answer="worker-<api_port>",
              setup=_apply(*(_pod(f"worker-<{name}>", f"containers: [{{{_SLEEPER}}}]", labels=labels) for name, labels in
                             (("port", "item: <item>, tier: cache"), ("api_port", "item: <item>, tier: queue"), ("wrong_port", "item: other, tier: queue")))),
              command=f"{_K} get pods -l 'item=<item>,tier!=cache' -o name"),
    _question("kube-find-exit-code", chapter="19", domain="observability",
              wanted="the exit code with which the container of the pod <api> ended",
              hint="kubectl describe shows the state of each container.",
              answer=lambda app: str(int(app["uid"]) % 97 + 3),
              setup=_apply(_pod("<api>", "restartPolicy: Never", f"containers: [{{name: main, {_BUSYBOX}, command: [sh, -c, 'exit `expr <uid> % 97 + 3`']}}]"))
                    + f"{_K} wait pod/<api> --for jsonpath={{.status.phase}}=Failed --timeout 60s",
              command=f"{_K} get pod <api> -o jsonpath='{{.status.containerStatuses[0].state.terminated.exitCode}}'"),
    _question("kube-find-open-port", chapter="19", domain="observability",
              wanted="the number of the TCP port on which the server in the pod <web> really listens",
              hint="A containerPort only documents. Run netstat in the pod.",
              answer=lambda app: str(int(app["port"]) + 7),
              setup=f"{_K} create secret generic start --from-literal 'script=exec httpd -f -p $((<port> + 7))'\n"
                    + _apply(_pod("<web>", "volumes: [{name: start, secret: {secretName: start}}]",
                                  f"containers: [{{name: main, {_BUSYBOX}, command: [sh, /start/script], ports: [{{containerPort: <wrong_port>}}], volumeMounts: [{{name: start, mountPath: /start}}]}}]")) + _PODS_READY,
              command=f"{_K} exec <web> -- sh -c \"netstat -ltn | grep -o ':[0-9][0-9]*' | tr -d :\""),
    _question("kube-find-runtime", chapter="24", domain="observability",
              wanted="the container runtime of the node kube-1, in the form NAME://VERSION",
              hint="See kubectl get nodes -o wide.",
              answer=_node_status("nodeInfo.containerRuntimeVersion"), setup="",
              command="kubectl get node kube-1 -o jsonpath='{.status.nodeInfo.containerRuntimeVersion}'"),
    _question("kube-find-allocatable", chapter="19", domain="observability",
              wanted="the amount of memory that the node kube-1 offers to pods, as its status states it",
              hint="kubectl describe node shows what a node has, and what is allocatable.",
              answer=_node_status("allocatable.memory"), setup="",
              command="kubectl get node kube-1 -o jsonpath='{.status.allocatable.memory}'"),
    _task("kube-removed-api", chapter="23", domain="observability",
          assignment="This manifest was written for an old cluster. Correct the file, and apply it.\n    <files>/report.yaml",
          hint="kubectl api-resources shows the version in which each kind is served.",
          goals=(_has("The CronJob <api> exists, with its schedule", "cronjobs.batch", "<api>", {"spec.schedule": "<replicas> 4 * * 0"}),
                 Goal("report.yaml names a version that the cluster serves", "", _judge_api_version)),
          files={"report.yaml": _CRON_JOB}, healthy=("batch/v1beta1", "batch/v1"),
          repair="kubectl apply -f <files>/report.yaml"),
    _task("kube-startup-probe", chapter="15", domain="observability",
          assignment="Create a pod <web> that runs `httpd -f -p <port>` in busybox. Give it a startup probe that opens a TCP connection to that port every <replicas> seconds, and gives up after 20 failures.",
          hint="See kubectl explain pod.spec.containers.startupProbe.",
          goals=(_has("A startup probe of the pod <web> has connected to the server", "pods", "<web>", {"spec.containers.startupProbe.tcpSocket": "*", "status.containerStatuses.started": "True"}),
                 _prints("The server listens on port <port>", "nc 127.0.0.1 <port> -e true && echo connected", "connected"),
                 _has("The probe runs every <replicas> seconds, and may fail 20 times", "pods", "<web>", {"spec.containers.startupProbe.periodSeconds": "<replicas>", "spec.containers.startupProbe.failureThreshold": "20"})),
          repair=_apply(_pod("<web>", f'containers: [{{name: main, {_BUSYBOX}, command: [httpd, -f, -p, "<port>"],',
                             "  startupProbe: {tcpSocket: {port: <port>}, periodSeconds: <replicas>, failureThreshold: 20}}]"))),
    # Application environment, configuration and security
    _question("kube-find-secret", chapter="18", domain="environment",
              wanted="the password, in clear text, that the Secret database holds",
              hint="The values of a Secret are encoded in base64.", answer="<token>",
              setup=f"{_K} create secret generic database --from-literal user=<item> --from-literal password=<token>",
              command=f"{_K} get secret database -o go-template='{{{{.data.password | base64decode}}}}'"),
    _task("kube-config-pod", chapter="18", domain="environment",
          assignment="Create a ConfigMap named offer with the key ITEM and the value <item>, and a pod <web> that keeps running and gets the variable ITEM from it. Use busybox.",
          hint="See kubectl explain pod.spec.containers.envFrom.",
          goals=(_has("The ConfigMap offer has ITEM=<item>", "configmaps", "offer", {"data.ITEM": "<item>"}),
                 _prints("The pod <web> has ITEM=<item>", 'echo "ITEM=$ITEM"', "ITEM=<item>"),
                 Goal("The pod takes it from the ConfigMap", "", _judge_reference)),
          repair=f"{_K} create configmap offer --from-literal ITEM=<item>\n"
                 + _apply(_pod("<web>", f"containers: [{{{_SLEEPER}, envFrom: [{{configMapRef: {{name: offer}}}}]}}]"))),
    _task("kube-secret-pod", chapter="18", domain="environment",
          assignment="Create a Secret named login with the key password and the value <token>. Create a pod <web> that keeps running as the user <uid> and mounts the Secret at /etc/login. Use busybox.",
          hint="See kubectl create secret generic --help, and kubectl explain pod.spec.volumes.secret.",
          goals=(_prints("The pod <web> reads the password in /etc/login/password", "cat /etc/login/password", "<token>"),
                 _mounts("/etc/login is the Secret login", "secret.secretName projected.sources.secret.name", "login", "/etc/login"),
                 _prints("The pod runs as the user <uid>", "id -u", "<uid>")),
          repair=f"{_K} create secret generic login --from-literal password=<token>\n"
                 + _apply(_pod("<web>", "securityContext: {runAsUser: <uid>}", "volumes: [{name: login, secret: {secretName: login}}]",
                               f"containers: [{{{_SLEEPER}, volumeMounts: [{{name: login, mountPath: /etc/login}}]}}]"))),
    _task("kube-grant-role", chapter="21", domain="environment",
          assignment="Create a ServiceAccount <api>. Let it get and list the pods and Deployments of this namespace, and nothing more.",
          hint="See kubectl create role --help and create rolebinding --help. kubectl auth can-i --as tests the result.",
          goals=(Goal("The ServiceAccount <api> may get and list pods and Deployments", "", _judge_reading),
                 _only_permissions("It may do nothing more", lambda _, granted: granted.verb in ("get", "list") and granted.resource in ("pods", "deployments")),
                 _only_permissions("It may not read other namespaces", lambda app, granted: granted.namespace == app["app"])),
          repair=f"{_K} create serviceaccount <api>\n{_K} create role reader --verb get,list --resource pods,deployments.apps\n"
                 f"{_K} create rolebinding reader --role reader --serviceaccount <app>:<api>"),
    _task("kube-pod-account", chapter="21", domain="environment",
          assignment="Create a ServiceAccount <api>, and let the pods of the Deployment <web> run as it. They do not call the API server, so no token may be mounted in them.",
          hint="See kubectl explain pod.spec.serviceAccountName and pod.spec.automountServiceAccountToken.",
          goals=(Goal("The pods of <web> run as the ServiceAccount <api>", "", _judge_account),
                 Goal("They have no token", "", _judge_no_token)),
          setup=_apply(_deployment("<web>")),
          repair=f"{_K} create serviceaccount <api>\n{_K} patch deployment <web> -p 'spec: {{template: {{spec: {{serviceAccountName: <api>, automountServiceAccountToken: false}}}}}}'"),
    _task("kube-pod-security", chapter="21", domain="environment",
          assignment="Have the cluster refuse pods in this namespace that violate the Pod Security Standard baseline, and warn about those that violate the standard restricted.",
          hint="Pod Security Admission reads labels of the namespace, which begin with pod-security.kubernetes.io.",
          goals=(_has("The namespace enforces baseline", "namespaces", "<app>", {"metadata.labels.[pod-security.kubernetes.io/enforce]": "baseline"}),
                 _has("It warns about restricted", "namespaces", "<app>", {"metadata.labels.[pod-security.kubernetes.io/warn]": "restricted"})),
          repair="kubectl label namespace <app> pod-security.kubernetes.io/enforce=baseline pod-security.kubernetes.io/warn=restricted"),
    _task("kube-set-quota", chapter="22", domain="environment",
          assignment="Create a ResourceQuota named budget that allows this namespace <replicas>0 pods, whose memory limits may add up to <replicas>Gi.",
          hint="See kubectl create quota --help.",
          goals=(_has("The quota budget allows <replicas>0 pods", "resourcequotas", "budget", {"spec.hard.pods": "<replicas>0"}),
                 _has("It allows memory limits of <replicas>Gi in total", "resourcequotas", "budget", {"spec.hard.[limits.memory]": "<replicas>Gi"})),
          repair=f"{_K} create quota budget --hard pods=<replicas>0,limits.memory=<replicas>Gi"),
    _task("kube-pod-resources", chapter="22", domain="environment",
          assignment="Create a pod <web> that keeps running, requests <replicas>0m of CPU, and has the highest memory limit that this namespace allows a container. Let it request 16Mi of memory. Use busybox.",
          hint="See kubectl describe limitrange, and kubectl explain pod.spec.containers.resources.",
          goals=(_has("The pod <web> runs, and requests <replicas>0m of CPU and 16Mi of memory", "pods", "<web>", {"spec.containers.resources.requests.cpu": "<replicas>0m", "spec.containers.resources.requests.memory": "16Mi", "status.phase": "Running"}),
                 _has("Its memory limit is the highest that the namespace allows", "pods", "<web>", {"spec.containers.resources.limits.memory": "<port>Mi"})),
          setup=_apply("apiVersion: v1\nkind: LimitRange\nmetadata: {name: sizes}\nspec: {limits: [{type: Container, max: {memory: <port>Mi}, default: {memory: 64Mi}}]}\n"),
          repair=_apply(_pod("<web>", f"containers: [{{{_SLEEPER},", "  resources: {requests: {cpu: <replicas>0m, memory: 16Mi}, limits: {memory: <port>Mi}}}]"))),
    _task("kube-capabilities", chapter="21", domain="environment",
          assignment="Create a pod <web> that keeps running. Its container may have no capability except NET_BIND_SERVICE, which it must have, and must not be able to gain privileges. Use busybox.",
          hint="See kubectl explain pod.spec.containers.securityContext.",
          goals=(_prints("The pod <web> has the capability NET_BIND_SERVICE, and no other", "grep CapBnd /proc/self/status", "CapBnd:\t0000000000000400"),
                 _prints("It cannot gain privileges", "grep NoNewPrivs /proc/self/status", "NoNewPrivs:\t1")),
          repair=_apply(_pod("<web>", f"containers: [{{{_SLEEPER},", "  securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL], add: [NET_BIND_SERVICE]}}}]"))),
    _task("kube-define-resource", chapter="23", domain="environment",
          assignment="Define a namespaced custom resource of the kind Coupon, with the plural coupons, in the API group <app>.test. Its field spec.percent must be an integer. Then create a coupon named <item> that gives <replicas>0 percent.",
          hint="See kubectl explain customresourcedefinition.spec.versions.",
          goals=(_has("The cluster serves the namespaced kind Coupon", "customresourcedefinitions.apiextensions.k8s.io", "coupons.<app>.test", {"spec.names.kind": "Coupon", "spec.scope": "Namespaced", "spec.versions.served": "True"}),
                 _has("spec.percent must be an integer", "customresourcedefinitions.apiextensions.k8s.io", "coupons.<app>.test", {"spec.versions.schema.openAPIV3Schema.properties.spec.properties.percent.type": "integer"}),
                 _has("The coupon <item> gives <replicas>0 percent", "coupons.<app>.test", "<item>", {"spec.percent": "<replicas>0"})),
          repair=_apply(COUPONS.removeprefix("---\n")) + "kubectl wait crd/coupons.<app>.test --for condition=Established\n"
                 + _apply("apiVersion: <app>.test/v1beta2\nkind: Coupon\nmetadata: {name: <item>}\nspec: {percent: <replicas>0}\n")),
    # Services and networking
    _task("kube-allow-client", chapter="17", domain="networking",
          assignment="The pod <web> listens on the TCP ports <port> and <api_port>. Allow connections to it only from pods of this namespace with the label role=buyer, and only to port <port>.",
          hint="See kubectl explain networkpolicy.spec.ingress. Items of a list are alternatives.",
          goals=(Goal("Only pods with role=buyer, such as <client>, can connect to port <port>", "", _judge_buyers),
                 Goal("No pod can connect to port <api_port>", "", _judge_closed_port)),
          setup=_apply(_server("<web>", "<item>", "httpd -p <api_port>"), _CLIENT, _pod("<api>", f"containers: [{{{_SLEEPER}}}]", labels="role: guest")) + _PODS_READY,
          repair=_apply("apiVersion: networking.k8s.io/v1\nkind: NetworkPolicy\nmetadata: {name: buyers}\nspec:\n  podSelector: {matchLabels: {app: <web>}}\n"
                        "  ingress: [{from: [{podSelector: {matchLabels: {role: buyer}}}], ports: [{port: <port>}]}]\n")),
    _task("kube-ingress-path", chapter="17", domain="networking",
          assignment="Create an Ingress of the class nginx that sends requests for http://<app>.test/<item>, and for every path below it, to the Service <web>. No other path may lead there. The pod <client> finds the controller at $NODE_IP.",
          hint="See kubectl create ingress --help, and kubectl explain ingress.spec.rules.http.paths.pathType.",
          goals=(Goal("<app>.test/<item>/index.html is the page of <web>", "", _judge_path),
                 Goal("No other path leads to <web>", "", _judge_other_paths)),
          setup=_apply(_server("<web>", "<first_order>", "mkdir <item>; cp index.html <item>"), _CLIENT) + _PODS_READY,
          repair=f"{_K} create ingress shop --class nginx --rule '<app>.test/<item>*=<web>:80'"),
    _task("kube-header-route", chapter="17", domain="networking",
          assignment=f"Create an HTTPRoute for the host <app>.test on the Gateway edge. Requests with the header X-Track: <item> go to the Service <api>, and all others to the Service <web>. The pod <client> finds the Gateway at {_EDGE}.",
          hint="See kubectl explain httproute.spec.rules.matches.",
          goals=(_routes("A request with the header reaches <api>", "<token>", "--header 'X-Track: <item>'"),
                 _routes("Other requests reach <web>", "<first_order>", "", "--header 'X-Track: other'")),
          setup=_apply(_server("<web>", "<first_order>"), _server("<api>", "<token>"), _CLIENT) + _PODS_READY + _apply(GATEWAY.removeprefix("---\n")),
          needs=("gateway",),
          repair=_apply("apiVersion: gateway.networking.k8s.io/v1\nkind: HTTPRoute\nmetadata: {name: tracks}\nspec:\n  parentRefs: [{name: edge}]\n  hostnames: [<app>.test]\n  rules:\n"
                        "    - {matches: [{headers: [{name: X-Track, value: <item>}]}], backendRefs: [{name: <api>, port: 80}]}\n    - {backendRefs: [{name: <web>, port: 80}]}\n")),
    _task("kube-expose", chapter="17", domain="networking",
          assignment="The pods of the Deployment <web> serve HTTP. Create a Service <api> that leads to them from its port <api_port>, and only inside the cluster.",
          hint="Find the port on which the pods listen, and see kubectl expose --help.",
          goals=(Goal("The pod <client> gets the page from <api> on port <api_port>", "", lambda app: app.expect_available("<api>.<app>.svc.cluster.local:<api_port>", "<first_order>")),
                 Goal("The Service selects the Deployment's pods, which are reachable only inside the cluster", "", _judge_internal)),
          setup=_apply(_pod("<client>", f"containers: [{{{_SLEEPER}}}]"),
                       _deployment("<web>", f"name: main, {_BUSYBOX}, command: [sh, -c, echo <first_order> > /tmp/index.html; exec httpd -f -p <port> -h /tmp]")) + _ROLLOUT,
          repair=f"{_K} expose deployment <web> --name <api> --port <api_port> --target-port <port>"),
    _question("kube-find-service", chapter="17", domain="networking",
              wanted="the name of the Service that leads to the pod <web>",
              hint="Compare the selectors with the pod's labels, or list the EndpointSlices.",
              answer="gate-<wrong_port>",
              setup=_apply(_pod("<web>", f"containers: [{{{_SLEEPER}}}]", labels="item: <item>, track: stable"),
                           _service("gate-<port>", "item: <item>, track: canary"), _service("gate-<api_port>", "app: <item>"), _service("gate-<wrong_port>", "item: <item>"))
                    + f"{_K} wait pod/<web> --for condition=Ready --timeout 60s",
              command=f"{_K} get endpointslices -o go-template='{{{{range .items}}}}{{{{if .endpoints}}}}{{{{index .metadata.labels \"kubernetes.io/service-name\"}}}}{{{{end}}}}{{{{end}}}}'"),
)
# fmt: on
