# ruff: noqa: E501  (a sentence or a line of YAML reads best unbroken)
"""Tasks in the exam's form, without the shop: create this, or find that and write it to a file.

Each is a scenario of its own. `<files>` is its directory, quoted for a shell.
"""

from __future__ import annotations

import shlex
from collections.abc import Callable, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

import yaml

from labkit.base.errors import InvalidParameter
from labkit.base.paths import LabPaths
from labkit.base.text_files import read_text
from labkit.commands import kubectl
from labkit.commands.surface import BufferSurface
from labkit.notebook.drills.catalog.kube_requirements import shells
from labkit.notebook.drills.catalog.shop import unless
from labkit.notebook.drills.model import App, Requirement, Scenario, fill, task
from labkit.notebook.grading.checks import Missing

__all__ = ["EXAM_TASKS"]

_Json = dict[str, Any]
_K = "kubectl -n <app>"
_BUSYBOX = "image: busybox, imagePullPolicy: IfNotPresent"
_SLEEPER = f"name: main, {_BUSYBOX}, command: [sleep, 1d]"
_DEPLOYMENTS = "deployments.apps"


def _scenario(
    name: str,
    chapter: str,
    domain: str,
    assignment: str,
    hint: str,
    *goals: Requirement,
    setup: str = "",
    files: Mapping[str, str] | None = None,
    **fields: Any,
) -> Scenario:
    first = replace(goals[0], symptom=assignment)
    return Scenario(
        name="kubernetes",
        description="Work in the namespace <app>.",
        files=files or {},
        prepare=f"kubectl create namespace <app>\n{setup}",
        companion="",
        deploy="",
        redeploy="",
        url="",
        visit="",
        first_hint="",
        shells=shells,
        requirements=(),
        faults=(task(name, chapter, first, hint, keeps=goals[1:], domain=domain, **fields),),
    )


def _question(
    name: str,
    chapter: str,
    domain: str,
    wanted: str,
    hint: str,
    answer: str | Callable[[App], str],
    *,
    setup: str,
    command: str,
) -> Scenario:
    """Declare a task whose answer is written to a file. `command` prints the answer."""

    def judge(app: App) -> str:
        text = _read(app, "answer.txt").strip().removeprefix("pod/").removeprefix("service/")
        expected = fill(answer, app.values) if isinstance(answer, str) else answer(app)
        return unless(text == expected, f"it holds {text[:80]!r}" if text else "it is empty")

    return _scenario(
        name, chapter, domain, f"Find {wanted}. Write it, and nothing else, to this file:\n    <files>/answer.txt", hint,
        Requirement("answer.txt holds the answer", "", judge),
        setup=setup, files={"answer.txt": ""}, repair=f"{command} > <files>/answer.txt",
    )  # fmt: skip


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
    """Return the values at a dotted path, which passes through every item of a list."""
    values = [value]
    for key in path.split("."):
        children = [parent[key] for parent in values if isinstance(parent, dict) and key in parent]
        values = [
            item for child in children for item in (child if isinstance(child, list) else [child])
        ]
    return values


def _has(title: str, resource: str, name: str, fields: Mapping[str, str]) -> Requirement:
    """Return the requirement that an object has these values. `*` stands for any value."""

    def judge(app: App) -> str:
        value = app.world.object(resource, fill(name, app.values), app["app"])
        for path, expected in fields.items():
            actual = [str(item) for item in _values_at(value, fill(path, app.values))]
            if not actual or (expected != "*" and fill(expected, app.values) not in actual):
                return f"{path} is {', '.join(actual) or 'not set'}"
        return ""

    return Requirement(title, "", judge)


def _succeeds(title: str, script: str, role: str = "web") -> Requirement:
    """Return the requirement that a script succeeds in each pod of a role."""

    def judge(app: App) -> str:
        failed = [result for result in app.run(role, script) if result.exit_code]
        return (failed[0].stderr.strip() or "it does not") if failed else ""

    return Requirement(title, "", judge)


def _apply(*manifests: str) -> str:
    return f"{_K} apply -f - <<EOF\n" + "---\n".join(manifests) + "EOF\n"


def _pod(name: str, *fields: str, labels: str = "") -> str:
    lines = "".join(f"  {field}\n" for field in ("terminationGracePeriodSeconds: 0", *fields))
    return f"apiVersion: v1\nkind: Pod\nmetadata: {{name: {name}, labels: {{{labels}}}}}\nspec:\n{lines}"


def _deployment(name: str, container: str = _SLEEPER, replicas: str = "1") -> str:
    return f"""\
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {name}
spec:
  replicas: {replicas}
  selector: {{matchLabels: {{app: <web>}}}}
  template:
    metadata: {{labels: {{app: <web>}}}}
    spec:
      terminationGracePeriodSeconds: 0
      containers: [{{{container}}}]
"""


def _service(name: str, selector: str) -> str:
    return f"apiVersion: v1\nkind: Service\nmetadata: {{name: {name}}}\nspec: {{selector: {{{selector}}}, ports: [{{port: 80}}]}}\n"


def _image_config(app: App) -> _Json:
    return dict(app.world.image(f"{app['app']}-tool:2.0")["Config"])


def _judge_image(app: App) -> str:
    layers = app.world.layers_holding(f"{app['app']}-tool:2.0", app["token"].encode())
    return unless(layers, "it does not contain license.txt")


def _judge_release(app: App) -> str:
    labels = (
        secret["metadata"].get("labels", {}) for secret in app.world.objects("secrets", app["app"])
    )
    releases = [(entry.get("owner"), entry.get("name"), entry.get("status")) for entry in labels]
    return unless(("helm", app["web"], "deployed") in releases, "Helm knows no such release")


def _unchanged(name: str) -> Requirement:
    def judge(app: App) -> str:
        original = fill(app.scenario.files[name], app.values)
        return unless(_read(app, name).split() == original.split(), "it was changed")

    return Requirement(f"{name} is unchanged", "", judge)


def _judge_kustomization(app: App) -> str:
    surface, paths = BufferSurface(), LabPaths.from_environment()
    words = ["--kubeconfig", str(paths.kubeconfig), "kustomize", str(_directory(app))]
    if kubectl.main(words, surface=surface, cwd=_directory(app), paths=paths):
        return surface.stderr.strip()
    built = [
        (_values_at(value, "metadata.name"), _values_at(value, "spec.replicas"))
        for value in yaml.safe_load_all(surface.stdout)
    ]
    return unless(([app["web"]], [int(app["replicas"])]) in built, "it builds something else")


def _judge_job(app: App) -> str:
    spec = app.world.object("jobs.batch", app["api"], app["app"])["spec"]["template"]["spec"]
    words = " ".join(_values_at(spec, "containers.command") + _values_at(spec, "containers.args"))
    return unless(
        f"echo {app['item']}" in words.replace('"', "").replace("'", ""), f"they run {words!r}"
    )


def _mounts(title: str, source: str, expected: str, path: str) -> Requirement:
    """Return the requirement that the pod <web> mounts, at `path`, a volume with this source."""

    def judge(app: App) -> str:
        spec = app.world.object("pods", app["web"], app["app"])["spec"]
        names = [
            v["name"]
            for v in spec.get("volumes", ())
            if any(expected in ("*", s) for s in _values_at(v, source))
        ]
        paths = [
            m["mountPath"].rstrip("/")
            for m in _values_at(spec, "containers.volumeMounts")
            if m["name"] in names
        ]
        return unless(fill(path, app.values) in paths, "no such volume is mounted there")

    return Requirement(title, "", judge)


_POD_RUNS = _has("The pod <web> runs", "pods", "<web>", {"status.phase": "Running"})
_REPLICAS = _has(
    "The Deployment <web> has <replicas> ready pods",
    _DEPLOYMENTS,
    "<web>",
    {"spec.replicas": "<replicas>", "status.readyReplicas": "<replicas>"},
)
_ROLLOUT = f"{_K} rollout status deployment/<web> --timeout 60s\n"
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
    _scenario("kube-build-image", "05", "design",
              "Change the Dockerfile in this directory so that containers run as the user <uid> and have the variable EDITION=<port>. Build it as <app>-tool:2.0.\n    <files>",
              "See the instructions USER and ENV, and docker build --tag.",
              Requirement("The image <app>-tool:2.0 is built from the given files", "", _judge_image),
              Requirement("Its user is <uid>", "", lambda app: unless(_image_config(app).get("User", "").partition(":")[0] == app["uid"], "it has another")),
              Requirement("It sets EDITION=<port>", "", lambda app: unless(f"EDITION={app['port']}" in (_image_config(app).get("Env") or ()), "it does not")),
              files={"Dockerfile": 'FROM busybox\nCOPY license.txt /\nCMD ["cat", "/license.txt"]\n', "license.txt": "<token>\n"},
              healthy=("CMD [", "ENV EDITION=<port>\nUSER <uid>\nCMD ["),
              repair="docker build -q -t <app>-tool:2.0 <files>"),
    _scenario("kube-init-volume", "15", "design",
              "Create a pod <web> that keeps running. Its init container, named prepare, writes <first_order> to a file in an emptyDir, which the main container reads as /work/id. Use busybox.",
              "Both containers mount the same volume. See kubectl explain pod.spec.initContainers.",
              _succeeds("The pod <web> reads <first_order> in /work/id", "grep -qx <first_order> /work/id"),
              _has("It has the init container prepare, which mounts a volume", "pods", "<web>", {"spec.initContainers.name": "prepare", "spec.initContainers.volumeMounts": "*"}),
              _mounts("/work is an emptyDir", "emptyDir", "*", "/work"),
              repair=_apply(_pod("<web>", "volumes: [{name: work, emptyDir: {}}]",
                                 f"initContainers: [{{name: prepare, {_BUSYBOX}, command: [sh, -c, echo <first_order> > /work/id], volumeMounts: [{{name: work, mountPath: /work}}]}}]",
                                 f"containers: [{{{_SLEEPER}, volumeMounts: [{{name: work, mountPath: /work}}]}}]"))),
    _scenario("kube-parallel-job", "16", "design",
              "Create a Job <api> that runs `echo <item>` to completion <replicas> times, two pods at a time. Use busybox.",
              "See kubectl explain job.spec, and kubectl create job --dry-run=client -o yaml.",
              _has("The Job <api> has succeeded <replicas> times", "jobs.batch", "<api>", {"spec.completions": "<replicas>", "status.succeeded": "<replicas>"}),
              _has("It runs two pods at a time", "jobs.batch", "<api>", {"spec.parallelism": "2"}),
              Requirement("Its pods run `echo <item>`", "", _judge_job),
              repair=_apply("apiVersion: batch/v1\nkind: Job\nmetadata: {name: <api>}\nspec:\n  completions: <replicas>\n  parallelism: 2\n"
                            f"  template:\n    spec:\n      restartPolicy: Never\n      containers: [{{name: main, {_BUSYBOX}, command: [echo, <item>]}}]\n")),
    _scenario("kube-claim-pod", "18", "design",
              "Create a PersistentVolumeClaim named records for <replicas>0Mi with the access mode ReadWriteOnce, and a pod <web> that keeps running and mounts it at <data>. Use busybox.",
              "The default StorageClass creates the volume once a pod uses the claim.",
              _has("The claim records asks for <replicas>0Mi and ReadWriteOnce", "persistentvolumeclaims", "records", {"spec.resources.requests.storage": "<replicas>0Mi", "spec.accessModes": "ReadWriteOnce"}),
              _POD_RUNS, _mounts("It mounts the claim at <data>", "persistentVolumeClaim.claimName", "records", "<data>"),
              repair=_apply("apiVersion: v1\nkind: PersistentVolumeClaim\nmetadata: {name: records}\nspec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: <replicas>0Mi}}}\n",
                            _pod("<web>", "volumes: [{name: records, persistentVolumeClaim: {claimName: records}}]",
                                 f"containers: [{{{_SLEEPER}, volumeMounts: [{{name: records, mountPath: <data>}}]}}]"))),
    # Application deployment
    _scenario("kube-helm-install", "23", "deployment",
              "Install the Helm chart in this directory as the release <web>, with <replicas> pods. Do not change the chart.\n    <files>\n`labkit tools install helm` installs Helm. To point it at the lab:\n    helm --kubeconfig <kubeconfig>",
              "helm show values lists what a chart lets you set.",
              Requirement("The release <web> is deployed", "", _judge_release),
              _REPLICAS, _unchanged("values.yaml"),
              files={"Chart.yaml": "apiVersion: v2\nname: worker\nversion: 1.0.0\n", "values.yaml": "workers:\n  count: 1\n",
                     "templates/deployment.yaml": _deployment("{{ .Release.Name }}", replicas="{{ .Values.workers.count }}")},
              repair="helm --kubeconfig <kubeconfig> install <web> <files> -n <app> --set workers.count=<replicas>"),
    _scenario("kube-kustomize", "23", "deployment",
              "Make the kustomization in this directory put the prefix <app>- before each name and give the Deployment <replicas> replicas, and apply it. Do not change deployment.yaml.\n    <files>",
              "See the fields namePrefix and replicas. kubectl kustomize shows the result.",
              Requirement("The kustomization builds the Deployment <web> with <replicas> replicas", "", _judge_kustomization),
              _REPLICAS, _unchanged("deployment.yaml"),
              files={"kustomization.yaml": "namespace: <app>\nresources: [deployment.yaml]\n", "deployment.yaml": _deployment("<web_service>")},
              healthy=("resources: [", "namePrefix: <app>-\nreplicas: [{name: <web_service>, count: <replicas>}]\nresources: ["),
              repair="kubectl apply -k <files>"),
    _scenario("kube-roll-back", "16", "deployment",
              "Roll the Deployment <web> back to its first revision, and scale it to <replicas> pods.",
              "See kubectl rollout history, and kubectl rollout undo --help.",
              _succeeds("The pods of <web> run the first revision", '[ -z "$BUILD" ]'), _REPLICAS,
              setup=_apply(_deployment("<web>")) + _ROLLOUT + "".join(f"{_K} set env deployment/<web> BUILD={build}\n{_ROLLOUT}" for build in ("<port>", "<api_port>")),
              repair=f"{_K} rollout undo deployment/<web> --to-revision 1\n{_K} scale deployment/<web> --replicas <replicas>"),
    # Application observability and maintenance
    _question("kube-find-log-line", "19", "observability", "the one line with ERROR in the logs of the pod <web>",
              "A pod has one log for each container.", "ERROR order <first_order> was lost",
              setup=_apply(_pod("<web>", "containers:", f"  - {{{_SLEEPER}}}",
                                f"  - {{name: worker, {_BUSYBOX}, command: [sh, -c, 'seq 90; echo ERROR order <first_order> was lost; seq 91 200; exec sleep 1d']}}"))
                    + f"{_K} wait pod/<web> --for condition=Ready --timeout 60s",
              command=f"{_K} logs <web> --all-containers | grep ERROR"),
    _question("kube-find-by-label", "15", "observability", "the name of the pod that has the label item=<item> and is not in the tier cache",
              "A selector can hold several conditions, also with !=.", "worker-<api_port>",
              setup=_apply(*(_pod(f"worker-<{name}>", f"containers: [{{{_SLEEPER}}}]", labels=labels) for name, labels in
                             (("port", "item: <item>, tier: cache"), ("api_port", "item: <item>, tier: queue"), ("wrong_port", "item: other, tier: queue")))),
              command=f"{_K} get pods -l 'item=<item>,tier!=cache' -o name"),
    _question("kube-find-exit-code", "19", "observability", "the exit code with which the container of the pod <api> ended",
              "kubectl describe shows the state of each container.", lambda app: str(int(app["uid"]) % 97 + 3),
              setup=_apply(_pod("<api>", "restartPolicy: Never", f"containers: [{{name: main, {_BUSYBOX}, command: [sh, -c, 'exit `expr <uid> % 97 + 3`']}}]"))
                    + f"{_K} wait pod/<api> --for jsonpath={{.status.phase}}=Failed --timeout 60s",
              command=f"{_K} get pod <api> -o jsonpath='{{.status.containerStatuses[0].state.terminated.exitCode}}'"),
    _scenario("kube-removed-api", "23", "observability",
              "This manifest was written for an old cluster. Correct the file, and apply it.\n    <files>/report.yaml",
              "kubectl api-resources shows the version in which each kind is served.",
              _has("The CronJob <api> exists, with its schedule", "cronjobs.batch", "<api>", {"spec.schedule": "<replicas> 4 * * 0"}),
              Requirement("report.yaml names a version that the cluster serves", "", lambda app: unless("batch/v1" in _read(app, "report.yaml").replace('"', " ").split(), "it does not")),
              files={"report.yaml": _CRON_JOB}, healthy=("batch/v1beta1", "batch/v1"), repair="kubectl apply -f <files>/report.yaml"),
    _scenario("kube-startup-probe", "15", "observability",
              "Create a pod <web> that runs `httpd -f -p <port>` in busybox. Give it a startup probe that opens a TCP connection to that port every <replicas> seconds, and gives up after 20 failures.",
              "See kubectl explain pod.spec.containers.startupProbe.",
              _has("A startup probe of the pod <web> has connected to the server", "pods", "<web>", {"spec.containers.startupProbe.tcpSocket": "*", "status.containerStatuses.started": "True"}),
              _succeeds("The server listens on port <port>", "nc 127.0.0.1 <port> -e true"),
              _has("The probe runs every <replicas> seconds, and may fail 20 times", "pods", "<web>", {"spec.containers.startupProbe.periodSeconds": "<replicas>", "spec.containers.startupProbe.failureThreshold": "20"}),
              repair=_apply(_pod("<web>", f'containers: [{{name: main, {_BUSYBOX}, command: [httpd, -f, -p, "<port>"],',
                                 "  startupProbe: {tcpSocket: {port: <port>}, periodSeconds: <replicas>, failureThreshold: 20}}]"))),
    # Application environment, configuration and security
    _question("kube-find-secret", "18", "environment", "the password, in clear text, that the Secret database holds",
              "The values of a Secret are encoded in base64.", "<token>",
              setup=f"{_K} create secret generic database --from-literal user=<item> --from-literal password=<token>",
              command=f"{_K} get secret database -o go-template='{{{{.data.password | base64decode}}}}'"),
    _scenario("kube-config-pod", "18", "environment",
              "Create a ConfigMap named offer with the key ITEM and the value <item>, and a pod <web> that keeps running and gets the variable ITEM from it. Use busybox.",
              "See kubectl explain pod.spec.containers.envFrom.",
              _has("The ConfigMap offer has ITEM=<item>", "configmaps", "offer", {"data.ITEM": "<item>"}),
              _succeeds("The pod <web> has ITEM=<item>", '[ "$ITEM" = <item> ]'),
              Requirement("The pod takes it from the ConfigMap", "", lambda app: unless(
                  any("offer" in _values_at(app.world.object("pods", app["web"], app["app"]), f"spec.containers.{path}.name")
                      for path in ("envFrom.configMapRef", "env.valueFrom.configMapKeyRef")), "it does not refer to it")),
              repair=f"{_K} create configmap offer --from-literal ITEM=<item>\n"
                     + _apply(_pod("<web>", f"containers: [{{{_SLEEPER}, envFrom: [{{configMapRef: {{name: offer}}}}]}}]"))),
    _scenario("kube-secret-pod", "18", "environment",
              "Create a Secret named login with the key password and the value <token>. Create a pod <web> that keeps running as the user <uid> and mounts the Secret at /etc/login. Use busybox.",
              "See kubectl create secret generic --help, and kubectl explain pod.spec.volumes.secret.",
              _succeeds("The pod <web> reads the password in /etc/login/password", "grep -qx <token> /etc/login/password"),
              _mounts("/etc/login is the Secret login", "secret.secretName", "login", "/etc/login"),
              _succeeds("The pod runs as the user <uid>", '[ "$(id -u)" = <uid> ]'),
              repair=f"{_K} create secret generic login --from-literal password=<token>\n"
                     + _apply(_pod("<web>", "securityContext: {runAsUser: <uid>}", "volumes: [{name: login, secret: {secretName: login}}]",
                                   f"containers: [{{{_SLEEPER}, volumeMounts: [{{name: login, mountPath: /etc/login}}]}}]"))),
    # Services and networking
    _scenario("kube-expose", "17", "networking",
              "The pods of the Deployment <web> serve HTTP. Create a Service <api> that leads to them from its port <api_port>, and only inside the cluster.",
              "Find the port on which the pods listen, and see kubectl expose --help.",
              _succeeds("The pod <client> gets the page from <api> on port <api_port>", "timeout 3 wget -qO- <api>.<app>.svc.cluster.local:<api_port> | grep -q <first_order>", "client"),
              _has("The Service has the type ClusterIP, and selects the Deployment's pods", "services", "<api>", {"spec.type": "ClusterIP", "spec.selector.app": "<web>"}),
              setup=_apply(_pod("<client>", f"containers: [{{{_SLEEPER}}}]"),
                           _deployment("<web>", f"name: main, {_BUSYBOX}, command: [sh, -c, echo <first_order> > /tmp/index.html; exec httpd -f -p <port> -h /tmp]")) + _ROLLOUT,
              repair=f"{_K} expose deployment <web> --name <api> --port <api_port> --target-port <port>"),
    _question("kube-find-service", "17", "networking", "the name of the Service that leads to the pod <web>",
              "Compare the selectors with the pod's labels, or list the EndpointSlices.", "gate-<wrong_port>",
              setup=_apply(_pod("<web>", f"containers: [{{{_SLEEPER}}}]", labels="item: <item>, track: stable"),
                           _service("gate-<port>", "item: <item>, track: canary"), _service("gate-<api_port>", "app: <item>"), _service("gate-<wrong_port>", "item: <item>"))
                    + f"{_K} wait pod/<web> --for condition=Ready --timeout 60s",
              command=f"{_K} get endpointslices -o go-template='{{{{range .items}}}}{{{{if .endpoints}}}}{{{{index .metadata.labels \"kubernetes.io/service-name\"}}}}{{{{end}}}}{{{{end}}}}'"),
)
# fmt: on
