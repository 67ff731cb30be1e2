"""The small shop in which the Kubernetes exercises' incidents take place.

It is one Deployment behind a Service, or two if the web tier calls an API, and a client Pod. The
functions that return an edit change the manifest of a scene, or of one of its variants.
"""

from __future__ import annotations

import posixpath
import re
import secrets
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import partial
from itertools import product
from random import Random
from typing import Any

from labkit.base.kubeapi.label_selector import matches
from labkit.base.polling import wait_until
from labkit.base.types import Json
from labkit.lessons.checks.checks import Verdict, expect
from labkit.lessons.checks.state.commands import recording
from labkit.lessons.checks.state.engine_view import ExecResult
from labkit.lessons.checks.state.errors import Missing
from labkit.lessons.checks.state.leaks import leaks_in_namespace
from labkit.practice.drills.catalog import kube_requirements as must
from labkit.practice.drills.catalog.incidents.kube_damage import (
    Loss,
    containers_of,
    deleted_deployment,
    first_loss,
    restore_cluster,
)
from labkit.practice.drills.catalog.shop import SERVER_PIDS, expect_none
from labkit.practice.drills.instances import Shell
from labkit.practice.drills.model import (
    App,
    Disturbance,
    Draw,
    Evidence,
    Goal,
    Scene,
    Variant,
    fill,
)

Edit = tuple[str, ...]

KUBECTL = "kubectl -n <app>"
WEB_READY = f"{KUBECTL} rollout status deployment/<web> --timeout 60s"
WEB_RESTART = f"{KUBECTL} rollout restart deployment/<web>\n{WEB_READY}"
API_READY = "kubectl -n <api_namespace> rollout status deployment/<api> --timeout 60s"
_URL = "http://<web>.<app>.svc.cluster.local:<service_port>"
VISIT = f"{KUBECTL} exec <client> -- timeout 3 wget -qO- {_URL}"
# A log restarts with its container, as after a stop of the lab, so a request comes first.
WEB_LOG = f"{VISIT}\n{KUBECTL} logs deployment/<web> --tail 2"
_RECOVERY_S = 30.0
_NAMES = {
    "catalog": "catalog-{}",
    "key": "prices-{}.txt",
    "secret": "token-{}",
    "api_secret": "clients-{}",
    "track": "build-{}",
}
"""The patterns of the seeded names. Each `<name>` has a `<wrong_name>` that looks like it."""

_PROGRAM = r"""#!/bin/sh
# The shop's server. It serves /healthz, and answers / with the page at API_URL if that is set.
# Otherwise it records an order in DATA_DIR, and answers with the file CATALOG.

die() { echo "$*" >&2; exit 1; }
reply() { printf 'Status: %s\r\nContent-Type: text/plain\r\n\r\n%s\n' "$1" "$2"; exit; }
refuse() { echo "$2" >&2; reply "$1" "$1"; }

if [ -n "$GATEWAY_INTERFACE" ] && [ -n "$API_URL" ]; then
    timeout 2 wget -qO- --header "X-Token: $TOKEN" "$API_URL/?$QUERY_STRING" > /tmp/page.$$ 2>&1
    status=$?
    page=$(grep -v Terminated /tmp/page.$$; rm /tmp/page.$$)
    [ $status = 0 ] || refuse "502 Bad Gateway" "request to $API_URL failed: ${page:-timed out}"
    reply "200 OK" "$page"
elif [ -n "$GATEWAY_INTERFACE" ]; then
    [ "$HTTP_X_TOKEN" = "$CLIENT_TOKEN" ] || refuse "403 Forbidden" "request with a wrong token"
    page=$(cat "$CATALOG") || refuse "500 Internal Server Error" "cannot read the catalog"
    echo "order ${QUERY_STRING:-none}" >> "$DATA_DIR/orders"
    reply "200 OK" "$page"
fi

case $TIMEOUT_MS in *[!0-9]*) die "TIMEOUT_MS must be a whole number, not $TIMEOUT_MS" ;; esac
export DATA_DIR="${DATA_DIR:-/tmp}"
for directory in /tmp/www/cgi-bin <cache_directory> "$DATA_DIR"; do
    error=$(mkdir -p "$directory" 2>&1) || die "cannot create $directory: ${error##*: }"
done
ln -sf /app/server /tmp/www/cgi-bin/index.cgi
echo ok > /tmp/www/healthz
address=${<bind_variable>:-0.0.0.0}:$PORT
echo "listening on $address"
trap 'exit 0' TERM
httpd -f -p "$address" -h /tmp/www &
wait $!
"""
_CLIENT = """\
apiVersion: v1
kind: Pod
metadata: {name: <client>, labels: {app: <client>}}
spec:
  terminationGracePeriodSeconds: 0
  containers: [{name: shell, image: busybox, imagePullPolicy: IfNotPresent, command: [sleep, 1d]}]
"""
# The comments mark the places at which the edits below insert their lines.
_DEPLOYMENT = """---
apiVersion: apps/v1
kind: Deployment
metadata: {name: <name>}
spec:
  replicas: <count>
  selector: {matchLabels: {<labels>}}
  template:
    metadata: {labels: {<labels>}}
    spec:
      terminationGracePeriodSeconds: 1
      # pod of <name>
      volumes:
        - {name: program, configMap: {name: program, defaultMode: 0555}}
        # volumes of <name>
      containers:
        - name: server
          image: busybox
          imagePullPolicy: IfNotPresent
          command: [/app/server]
          ports: [{name: http, containerPort: <number>}]
          readinessProbe: {httpGet: {path: /healthz, port: <number>}, periodSeconds: 1}
          # server of <name>
          env:
            - {name: PORT, value: "<number>"}
            # variables of <name>
          volumeMounts:
            - {name: program, mountPath: /app}
            # mounts of <name>
"""
_SERVICE = """---
apiVersion: v1
kind: Service
metadata: {name: <name>}
spec:
  selector: {app: <name>, track: <track>}
  ports: [{port: <number>, targetPort: <target>}]
"""
CATALOG = """---
apiVersion: v1
kind: ConfigMap
metadata: {name: <catalog>}
data: {<key>: <item> <price>}
"""
OLD_PRICES = ("<price>}", "<price>, <wrong_key>: <item> <old_price>}")
"""The edit that adds last year's file to the catalog."""


def edited(manifest: str, edit: Edit) -> str:
    """Return a manifest in which each text of `edit`, which must occur once, is replaced."""
    for old, new in zip(edit[::2], edit[1::2], strict=True):
        assert manifest.count(old) == 1, old
        manifest = manifest.replace(old, new)
    return manifest


def _insertion(indent: int, place: str, name: str, line: str) -> Edit:
    mark = f"# {place} of {name}\n"
    return mark, f"{line}\n{' ' * indent}{mark}"


def in_pod(field: str, name: str = "<web>") -> Edit:
    """Return the edit that adds a line of YAML to the Pod spec of a Deployment."""
    return _insertion(6, "pod", name, field)


def in_server(field: str, name: str = "<web>") -> Edit:
    """Return the edit that adds a line of YAML to the container of a Deployment."""
    return _insertion(10, "server", name, field)


def with_variable(variable: str, source: str, name: str = "<web>") -> Edit:
    """Return the edit that adds a variable, whose `source` is a `value` or a `valueFrom`."""
    return _insertion(12, "variables", name, f"- {{name: {variable}, {source}}}")


def with_volume(volume: str, source: str, path: str, name: str = "<web>") -> Edit:
    """Return the edit that adds a volume, and mounts it."""
    return (
        *_insertion(8, "volumes", name, f"- {{name: {volume}, {source}}}"),
        *_insertion(12, "mounts", name, f"- {{name: {volume}, mountPath: {path}}}"),
    )


def with_catalog(name: str, key: str = "<key>") -> Edit:
    """Return the edit that makes a Deployment serve a key of the catalog's ConfigMap."""
    volume = with_volume("catalog", "configMap: {name: <catalog>}", "/etc/shop", name)
    return volume + with_variable("CATALOG", f"value: /etc/shop/{key}", name)


def with_token(variable: str, secret_name: str, name: str) -> Edit:
    """Return the edit that adds a variable with the token of a Secret."""
    source = f"valueFrom: {{secretKeyRef: {{name: {secret_name}, key: token}}}}"
    return with_variable(variable, source, name)


def secret(name: str, token: str = "<token>") -> str:  # noqa: S107 - a placeholder
    """Return the manifest of a Secret that holds a token."""
    metadata = f"---\napiVersion: v1\nkind: Secret\nmetadata: {{name: {name}}}\n"
    return f'{metadata}stringData: {{token: "{token}"}}\n'


def deployment(name: str, port: str, labels: str = "", count: str = "1") -> str:
    """Return the manifest of a Deployment that runs the shop's server."""
    labels = labels or f"app: {name}, track: <track>"
    return fill(_DEPLOYMENT, {"name": name, "number": port, "labels": labels, "count": count})


def service(name: str, port: str, target_port: str) -> str:
    """Return the manifest of the Service of a Deployment."""
    return fill(_SERVICE, {"name": name, "number": port, "target": target_port})


WEB = deployment("<web>", "<port>", count="<replicas>")
WEB += service("<web>", "<service_port>", "<port>")
API = CATALOG + edited(deployment("<api>", "<api_port>"), with_catalog("<api>"))
API += service("<api>", "<api_service_port>", "<api_port>")
ONE_TIER = CATALOG + edited(WEB, with_catalog("<web>"))
CALLING_WEB = edited(WEB, with_variable("API_URL", 'value: "<api_url>"'))
TWO_TIERS = CALLING_WEB + API


def apply(manifest: str, namespace: str = "<app>") -> str:
    """Return the command that applies a manifest."""
    return f"kubectl -n {namespace} apply -f - <<EOF\n{manifest.removeprefix('---').lstrip()}EOF"


def patch(target: str, fields: str, namespace: str = "<app>") -> str:
    """Return the command that changes fields of an object."""
    return f"kubectl -n {namespace} patch {target} -p '{fields}'"


def patch_pod(fields: str, name: str = "<web>") -> str:
    """Return the commands that change the Pod spec of a Deployment, and wait for its rollout."""
    command = patch(f"deployment {name}", f"spec: {{template: {{spec: {{{fields}}}}}}}")
    return f"{command}\n{KUBECTL} rollout status deployment/{name} --timeout 60s"


def patch_server(fields: str, name: str = "<web>") -> str:
    """Return the commands that change the container of a Deployment, and wait for its rollout."""
    return patch_pod(f"containers: [{{name: server, {fields}}}]", name)


def seen_from(app: App, role: str) -> App:
    """Return the application with the namespace of a role as its `<app>`."""
    namespace = app["api_namespace"] if role == "api" else app["app"]
    return App(app.world, app.scene, {**app.values, "app": namespace})


def _shells(app: App, role: str) -> list[Shell]:
    return must.shells(seen_from(app, role), role)


def run_in_client(app: App, container: Json) -> ExecResult:
    """Run a container's command with its variables in the client, which lacks its volumes."""
    variables = {entry["name"]: entry.get("value", "") for entry in container.get("env", ())}

    def expand(word: str) -> str:
        return re.sub(r"\$\((\w+)\)", lambda match: variables.get(match[1], match[0]), word)

    command = map(expand, [*container.get("command", ()), *container.get("args", ())])
    environment = [f"{name}={value}" for name, value in variables.items()]
    with recording():
        return app.shells("client")[0](["timeout", "3", "env", *environment, *command])


def _deployment_of(app: App, role: str) -> dict[str, Any]:
    return app.world.object("deployments.apps", app[role], seen_from(app, role)["app"])


def _tiers(app: App) -> list[str]:
    return app["tiers"].split()


def _visit(app: App, order: str = "") -> Verdict:
    [page] = app.run("client", f"timeout 3 wget -qO- {_URL}/?{order}")
    found = page.output.replace("Terminated", "").strip()[:200] or "the request timed out"
    is_current = f"{app['item']} {app['price']}" in page.stdout
    return expect(is_current, expected="<item> <price>", found=found)


def _judge_page(app: App) -> Iterator[Verdict]:
    order, last = secrets.token_hex(4), _tiers(app)[-1]
    yield _visit(app, order)
    yield app.expect_available(_URL, "<item> <price>")
    # Several Deployments may share the Service, so the order of one request could miss this one.
    app.run("client", f"for _ in $(seq 12); do wget -qO /dev/null {_URL}/?{order}; done")
    searches = app.run(last, f'grep -m 1 {order} "${{DATA_DIR:-/tmp}}/orders"')
    yield expect(
        any(not search.exit_code for search in searches),
        expected=f"the new order in the records of <{last}>",
        found="another server has answered",
    )
    for role in _tiers(app):
        with recording():  # the program's text is too long to show
            programs = {result.stdout for result in app.run(role, "cat /tmp/www/cgi-bin/index.cgi")}
        yield expect(
            programs == {fill(_PROGRAM, app.values)},
            expected="the shop's own program",
            found=f"<{role}> serves another",
        )


def _judge_rollout(app: App) -> Iterator[Verdict]:
    for role in _tiers(app):
        workload = _deployment_of(app, role)
        status = workload.get("status", {})
        desired = max(workload["spec"]["replicas"], int(app["replicas"]) if role == "web" else 1)
        counts = [status.get(key, 0) for key in ("replicas", "updatedReplicas", "readyReplicas")]
        is_observed = status.get("observedGeneration") == workload["metadata"]["generation"]
        yield expect(
            counts == [desired] * 3 and is_observed,
            expected=f"{desired} of <{role}>, all up to date and ready",
            found=f"its status counts {counts[0]}: {counts[1]} up to date, {counts[2]} ready",
        )


def _replace_pods(app: App) -> None:
    def replaceable_pods() -> set[str]:
        pods = (pod["metadata"] for pod in app.world.objects("pods", app["app"]))
        return {pod["name"] for pod in pods if "pod-template-hash" in pod.get("labels", {})}

    def has_recovered() -> bool:
        with suppress(Missing):
            return not before & replaceable_pods() and ROLLED_OUT.verdict(app).passed
        return False

    before = replaceable_pods()
    for name in before:
        app.world.disturber.delete_pod(name, app["app"])
    wait_until(has_recovered, _RECOVERY_S, every_s=0.3)


SERVES = Goal(
    "Every visitor gets the current catalog, from the shop's own program",
    "The shop's page does not come up as it should.",
    _judge_page,
)
ROLLED_OUT = Goal(
    "The shop's Pods are up to date and ready, and there are no fewer than before",
    "The release pipeline has been waiting for its rollout for an hour.",
    _judge_rollout,
)
NEW_PODS = Disturbance("All of this holds after the Pods are replaced", _replace_pods)


def once_serving(goal: Goal) -> Goal:
    """Return a goal that is judged only once the shop works, lest its verdict name the fault."""

    def judge(app: App) -> Iterator[Verdict]:
        works = ROLLED_OUT.verdict(app).passed and _visit(app).passed
        yield expect(works, expected="a working shop", found="the shop must work first")
        verdict = goal.verdict(app)
        # A verdict may quote a selector that still has the wrong label, which is the evidence.
        yield replace(verdict, found=re.sub(r'"(build|team)-\d+"', '"…"', verdict.found))

    return replace(goal, function=judge)


def once_met(first: Goal, goal: Goal) -> Goal:
    """Return a requirement that is judged only while the `first` holds, like `once_serving`."""

    def judge(app: App) -> Iterator[Verdict]:
        with recording():  # the first requirement shows its own commands
            is_met = first.verdict(app).passed
        yield expect(is_met, expected="what was reported is repaired", found="that must come first")
        yield goal.verdict(app)

    return replace(goal, function=judge)


def safeguard(function: Callable[[App], Verdict | Iterable[Verdict]]) -> Goal:
    """Return the requirement that a repair does not just remove the setting that was wrong.

    Its title is the same for every variant, so that it gives none away.
    """
    title = "What was set up on purpose is corrected or fulfilled, and not removed"
    return once_serving(Goal(title, "The repair has given up too much.", function))


def _judge_token(app: App) -> Iterator[Verdict]:
    with recording():  # a check's output must not show the token
        tokens = {result.stdout.strip() for result in app.run("api", 'echo "$CLIENT_TOKEN"')}
    yield expect("" not in tokens, expected="<api> requires a token", found="it admits everyone")
    yield expect(
        app["old_token"] not in tokens,
        expected="the token that was replaced stays invalid",
        found="<api> accepts it again",
    )
    for token, namespace in product(tokens, {app["app"], app["api_namespace"]}):
        leaks = leaks_in_namespace(app.world, token, namespace)
        yield expect_none(leaks, "the token only in Secrets")


def _judge_refusal(app: App) -> Iterator[Verdict]:
    for token in ("", app["old_token"], secrets.token_hex(6)):
        request = f"timeout 3 wget -qO- --header 'X-Token: {token}' 127.0.0.1:$PORT"
        with recording():
            replies = app.run("api", request)
        yield expect(
            all(reply.exit_code for reply in replies),
            expected="a refusal",
            found="<api> has answered a request without its token",
        )


TOKEN_REQUIRED = safeguard(_judge_token)
TOKEN_ENFORCED = once_serving(
    Goal(
        "<api> refuses every request that lacks its token", "", _judge_refusal, added_after="0.8.0"
    )
)


def _catalog_servers(app: App, role: str) -> Iterator[Json]:
    """Yield the running Pods of a role, and any others that its Service selects."""
    selector = None
    with suppress(Missing):
        labels = app.world.object("services", app[role], app["app"])["spec"].get("selector")
        selector = {"matchLabels": labels} if labels else None
    for pod in app.world.objects("pods", app["app"]):
        metadata = pod["metadata"]
        is_own = metadata["name"].startswith(f"{app[role]}-")
        is_used = is_own or matches(selector, metadata.get("labels"))
        if is_used and "deletionTimestamp" not in metadata:
            yield pod


def _config_map_entry(pod: Json, container: Json, path: str) -> tuple[str, str] | None:
    """Return the ConfigMap and the key that a container has at a path, if any."""
    path = posixpath.normpath(path)
    mounts = {posixpath.normpath(m["mountPath"]): m for m in container.get("volumeMounts", ())}
    parents = [parent for parent in mounts if f"{path}/".startswith(f"{parent}/")]
    if not parents:
        return None
    parent = max(parents, key=len)
    mount = mounts[parent]
    file = (mount.get("subPath", "") + path.removeprefix(parent)).strip("/")
    volume = next(volume for volume in pod["spec"]["volumes"] if volume["name"] == mount["name"])
    for source in volume.get("projected", {}).get("sources") or [volume]:
        if config_map := source.get("configMap"):
            items = config_map.get("items") or [{"path": file, "key": file}]
            for item in items:
                if item["path"] == file:
                    return config_map["name"], item["key"]
    return None


def _judge_catalog(app: App) -> Verdict:
    role = _tiers(app)[-1]
    app = seen_from(app, role)
    original = (app["catalog"], app["key"])
    entries = [
        (config_map["metadata"]["name"], key)
        for config_map in app.world.objects("configmaps", app["app"])
        for key in config_map.get("data") or ()
    ]
    # If the catalog was renamed, its new name is the original.
    originals = [original] if original in entries else entries
    # A container's command can give the server other variables than the manifest has.
    script = (
        f"for p in {SERVER_PIDS}; do tr '\\0' '\\n' < /proc/$p/environ; done "
        "| sed -n 's/^CATALOG=//p' | { read -r path && grep -lF '<item> <price>' \"$path\"; }"
    )
    copies = []
    for pod in _catalog_servers(app, role):
        for spec in pod["spec"]["containers"]:
            for node, container in containers_of(app, pod, spec["name"]):
                if not container.running:
                    continue
                with recording():
                    result = node.exec(container.id, ["sh", "-c", fill(script, app.values)])
                path = "" if result.exit_code else result.stdout.strip()
                if path and _config_map_entry(pod, spec, path) not in originals:
                    copies.append("customers get a copy, which the next new price would not reach")
    return expect_none(copies, "the file in which the staff enters prices")


ORIGINAL_CATALOG = once_serving(
    Goal(
        "The price comes from the catalog's existing file, and not from a copy",
        "",
        _judge_catalog,
        added_after="0.8.0",
    )
)


def _lost_client(app: App) -> str:
    pods = app.world.objects("pods", app["app"])
    if any(pod["metadata"]["name"].startswith(app["client"]) for pod in pods):
        return ""
    return "The visitors' Pod <client> was deleted, and no controller creates it again."


def _lost_program(app: App) -> str:
    program = fill(_PROGRAM, app.values)
    for role in _tiers(app):
        for config_map in app.world.objects("configmaps", seen_from(app, role)["app"]):
            if program in (config_map.get("data") or {}).values():
                return ""
        for shell in _shells(app, role):
            if shell(["cat", "/app/server"]).stdout == program:
                return ""
    return "The shop's own program was deleted or overwritten, and the lab has no copy of it."


def refused_token(token: str) -> Evidence:
    """Return the evidence of a variant in which the web tier has a wrong token."""
    question = "One wrong value causes this. Which one? Give it exactly as its container gets it."
    return Evidence(question, token, f"{KUBECTL} exec deployment/<web> -- env | grep TOKEN")


def wrong_value(value: str, command: str, also: str = "") -> Evidence:
    """Return the evidence of a variant that has one wrong value."""
    question = (
        "One wrong value causes this. Which one? Give all of it, without the name of its field, "
        "variable or label."
    )
    return Evidence(question, value, command, also)


def variant(name: str, breaks: Goal = SERVES, **fields: Any) -> Variant:
    """Declare a variant. By default, the web tier becomes ready in spite of it."""
    return Variant(name, breaks=breaks, **{"after": WEB_READY, **fields})


def _draw(
    fixed: Mapping[str, object],
    names: Mapping[str, str],
    draw: Draw | None,
    random: Random,
    values: Mapping[str, str],
) -> dict[str, object]:
    # The ports that every drill has are multiples of ten.
    service_port, api_service_port = random.sample([n for n in range(8001, 9000) if n % 10], 2)
    shop = values["app"].rstrip("0123456789").upper()
    drawn = {
        "service_port": service_port,
        "api_service_port": api_service_port,
        "api_namespace": values["app"],
        "api_url": f"http://{values['api']}.{values['app']}.svc.cluster.local:{api_service_port}",
        "bind_variable": f"{shop}_{random.choice(('ADDRESS', 'BIND', 'HOST', 'LISTEN'))}",
        "cache_directory": f"/var/cache/shop-{random.randrange(100, 1000)}",
        "old_price": f"1.{random.randrange(10, 100)}",
        **fixed,
    }
    for name, pattern in {**_NAMES, **names}.items():
        numbers = random.sample(range(100, 1000), 2)
        drawn[name], drawn[f"wrong_{name}"] = map(pattern.format, numbers)
    if draw:
        drawn |= draw(random, {**values, **{key: str(value) for key, value in drawn.items()}})
    return drawn


def shop_scene(
    first_hint: str,
    *variants: Variant,
    manifest: str = ONE_TIER,
    description: str = "",
    goals: tuple[Goal, ...] = (),
    prepare: str = "",
    replicas: int = 1,
    names: Mapping[str, str] | None = None,
    draw: Draw | None = None,
    losses: tuple[Loss, ...] = (),
    **changes: Any,
) -> Scene:
    """Return the shop with some variants.

    `description`, `goals`, `prepare`, `names` (as in `_NAMES`), `draw` and `losses` add to
    those that every such shop has. `changes` replace fields of the Scene.
    """
    has_api = "API_URL" in manifest
    calls = ", and gets its catalog from the Deployment <api>" if has_api else ""
    fixed = {"replicas": replicas, "tiers": "web api" if has_api else "web"}
    if has_api:
        losses += (deleted_deployment("<api>", "<api_namespace>"),)
    shop = Scene(
        platform="kubernetes",
        description=f"In the namespace <app>, the Deployment <web> serves a shop{calls}. "
        f"The current catalog is `<item> <price>`. {description}".rstrip(),
        files={"shop.yaml": manifest, "client.yaml": _CLIENT, "server": _PROGRAM},
        prepare=f"""
kubectl create namespace <app>
{KUBECTL} create configmap program --from-file server
{KUBECTL} create -f client.yaml
{prepare}""",
        deploy=f"{KUBECTL} create -f shop.yaml",
        history=f"{KUBECTL} wait pod/<client> --for condition=Ready --timeout 60s",
        visit=VISIT,
        first_hint=first_hint,
        roles=_shells,
        goals=(SERVES, ROLLED_OUT, once_serving(must.READINESS), *goals),
        variants=variants,
        disturbance=NEW_PODS,
        draw=partial(_draw, fixed, names or {}, draw),
        loss=first_loss(deleted_deployment("<web>"), *losses, _lost_program, _lost_client),
        restoration=restore_cluster,
    )
    return replace(shop, **changes)
