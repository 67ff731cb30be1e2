"""Further repairs for exercises 19 and 27, in which every level is an incident.

For each incident, there are right ones that differ in kind, and a wrong one for each goal.
"""

from labkit.practice.drills.catalog.incidents.kube_app import (
    API_READY,
    WEB_READY,
    WEB_RESTART,
    apply,
    patch,
    patch_pod,
    patch_server,
)

from . import Case, Lazy, Right
from .kube import THEIRS, K, script


def wrong(reason, *lines):
    return Lazy(script=script(*lines), reason=reason, passed_before=False)


def right(*lines):
    return Right(script=script(*lines))


def other(variant, *steps):
    return Case(variant, *steps, label="other-ways")


def probe(fields):
    return patch_server(f"readinessProbe: {{$patch: replace, periodSeconds: 1, {fields}}}")


def variable(name, fields):
    return patch_server(f"env: [{{name: {name}, {fields}}}]")


def target_port(port, name="<web>", number="<service_port>", namespace="<app>"):
    fields = f"spec: {{ports: [{{port: {number}, targetPort: {port}}}]}}"
    return patch(f"service {name}", fields, namespace)


def budget(fields):
    return f"{K} patch pdb <budget> --type merge -p 'spec: {{{fields}}}'"


def policy(name, fields, namespace="<app>"):
    kind = "apiVersion: networking.k8s.io/v1\nkind: NetworkPolicy"
    return apply(f"{kind}\nmetadata: {{name: {name}}}\nspec: {{{fields}}}\n", namespace)


def peer(namespace, pods):
    selector = f"{{matchLabels: {{kubernetes.io/metadata.name: {namespace}}}}}"
    return f"{{namespaceSelector: {selector}, podSelector: {{matchLabels: {{{pods}}}}}}}"


def egress(name, rule):
    return policy(name, f"podSelector: {WEB}, policyTypes: [Egress], egress: [{rule}]")


def admit(pods):
    fields = f"podSelector: {{}}, ingress: [{{from: [{peer('<app>', pods)}]}}]"
    return policy("customers", fields, "<api_namespace>")


WEB = "{matchLabels: {app: <web>}}"
NEW_PODS = f"{K} delete pods -l app=<web>\n{WEB_READY}"
ON_THE_WRONG_PORT = f"{K} set env deployment/<web> PORT=<wrong_port>"
FIXED_PAGE = (
    'command: [sh, -c, "cd /tmp; echo <item> <price> | tee index.html > healthz; '
    'exec httpd -f -p <port>"]'
)
IN_THE_POOL = (
    "nodeSelector: null, affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: "
    "{nodeSelectorTerms: [{matchExpressions: "
    "[{key: <app>.test/pool, operator: In, values: [<pool>]}]}]}}}"
)
ANY_CATALOG = 'initContainers: [{name: verify, command: [sh, -c, "grep -q . /input/*"]}]'
DNS = peer("kube-system", "k8s-app: kube-dns")
API = peer("<api_namespace>", "app: <api>")

POD_START = [
    other(
        "start-memory",
        right(f"{K} set resources deployment <web> --requests memory=0.1Gi", WEB_READY),
        right(patch_server("resources: {requests: null, limits: {memory: 64Mi}}")),
        wrong("can't connect", f"{K} scale deployment <web> --replicas 0"),
        wrong(
            "there is none",
            f"{K} scale deployment <web> --replicas 2",
            patch_server("readinessProbe: null"),
        ),
        right(probe('exec: {command: [wget, -qO-, "127.0.0.1:<port>/healthz"]}')),
        wrong("another server", patch_server(FIXED_PAGE)),
    ),
    other(
        "start-node-label",
        wrong("only on nodes of its pool", patch_pod("nodeSelector: null")),
        right("kubectl label nodes --all <app>.test/pool=<pool>", patch_pod(IN_THE_POOL)),
    ),
    other(
        "start-secret-key",
        wrong(
            "TOKEN has another", variable("TOKEN", "valueFrom: {secretKeyRef: {optional: true}}")
        ),
        wrong(
            "TOKEN has another",
            patch("secret <secret>", "stringData: {<wrong_token_key>: invented}"),
            NEW_PODS,
        ),
        right(
            patch("secret <secret>", 'stringData: {<wrong_token_key>: "<token>"}'),
            variable("TOKEN", "valueFrom: {secretKeyRef: {optional: false}}"),
        ),
        wrong("only in a Secret", variable("TOKEN", 'valueFrom: null, value: "<token>"')),
    ),
]
POD_RUN = [
    other(
        "run-setting",
        right(f"{K} set env deployment/<web> TIMEOUT_MS=<timeout>", WEB_READY),
        wrong("timeout that was intended", f"{K} set env deployment/<web> TIMEOUT_MS=1", WEB_READY),
    ),
    other(
        "run-probe-port",
        right(ON_THE_WRONG_PORT, target_port("<wrong_port>"), WEB_READY),
        wrong("does not connect to the server", probe('exec: {command: ["true"]}')),
        right(
            f"{K} set env deployment/<web> PORT=<port>",
            target_port("<port>"),
            probe("tcpSocket: {port: http}"),
        ),
        wrong("can't connect", f"{K} scale deployment <web> --replicas 0"),
    ),
    other(
        "run-loopback",
        right(variable("<bind_variable>", "valueFrom: {fieldRef: {fieldPath: status.podIP}}")),
        wrong("another server", patch_server(FIXED_PAGE)),
    ),
    other(
        "run-init-container",
        right(patch_pod(ANY_CATALOG)),
        wrong("none that does", patch_pod("initContainers: null")),
    ),
]
READY_PODS = [
    other(
        "ready-target-port",
        right(target_port("http")),
        right(
            target_port("<wrong_port>"),
            ON_THE_WRONG_PORT,
            probe("httpGet: {path: /healthz, port: <wrong_port>}"),
        ),
        wrong("evict them all", f"{K} delete pdb <budget>"),
    ),
    other(
        "ready-budget-too-strict",
        right(budget("minAvailable: null, maxUnavailable: 1")),
        wrong("evict them all", budget("maxUnavailable: 100%")),
        right(budget("minAvailable: 50%, maxUnavailable: null")),
        wrong(
            "would be refused",
            budget("minAvailable: 1"),
            f"{K} scale deployment <web> --replicas 1",
        ),
    ),
    other(
        "ready-budget-selects-nothing",
        wrong("other Pods count", budget("selector: {matchLabels: null}")),
        right(budget(f"selector: {WEB}")),
        wrong("there is none", patch_server("readinessProbe: null")),
    ),
]
UPSTREAM = [
    other(
        "upstream-staging",
        wrong(
            "another server",
            patch("configmap <catalog>", "data: {<key>: <item> <price>}", "<staging_namespace>"),
            "kubectl -n <staging_namespace> delete pods -l app=<twin>",
        ),
        right(
            patch(
                "configmap <upstreams>",
                'data: {API_URL: "http://<api>.<api_namespace>:<api_service_port>"}',
            ),
            NEW_PODS,
        ),
        right(
            f"{K} create service externalname api "
            "--external-name <api>.<api_namespace>.svc.cluster.local",
            f"{K} set env deployment/<web> API_URL=http://api:<api_service_port>",
            WEB_READY,
        ),
        wrong("there is none", patch_server("readinessProbe: null")),
    ),
    other(
        "upstream-rotated-token",
        wrong(
            "accepts it again",
            patch("secret <api_secret>", 'stringData: {token: "<old_token>"}', "<api_namespace>"),
            f"{THEIRS} rollout restart deployment/<api>",
            API_READY,
        ),
        right(
            patch("secret <api_secret>", 'stringData: {token: "<token>"}', "<api_namespace>"),
            f"{THEIRS} rollout restart deployment/<api>",
            API_READY,
            f"{K} create secret generic new --from-literal TOKEN=<token>",
            f"{K} set env deployment/<web> --from secret/new",
            WEB_READY,
        ),
        wrong(
            "admits everyone",
            f"{THEIRS} set env deployment/<api> CLIENT_TOKEN-",
            API_READY,
            f"{K} set env deployment/<web> TOKEN-",
            WEB_READY,
        ),
    ),
    other(
        "upstream-service",
        right(target_port("http", "<api>", "<api_service_port>", "<api_namespace>"), WEB_RESTART),
        wrong("another server", patch_server(FIXED_PAGE)),
    ),
]
LOCKDOWN = [
    other(
        "lockdown-dns",
        right(egress("own", f"{{to: [{DNS}]}}")),
        wrong(
            "policy names allows",
            patch("networkpolicy names", "spec: {podSelector: {matchLabels: null}}"),
        ),
    ),
    other(
        "lockdown-port",
        right(egress("upstream", f"{{to: [{API}], ports: [{{port: http}}]}}")),
        wrong("to any address", egress("upstream", "{ports: [{port: <api_port>}]}")),
        right(egress("upstream", f"{{to: [{API}]}}")),
        wrong("no policy restricts it", f"{K} delete networkpolicy baseline"),
    ),
    other(
        "lockdown-ingress",
        right(admit("app: <web>")),
        wrong("admits nobody else", admit("")),
    ),
]

CASES = [*POD_START, *POD_RUN, *READY_PODS, *UPSTREAM, *LOCKDOWN]
