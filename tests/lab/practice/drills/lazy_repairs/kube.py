"""Lazy and right repairs of the incidents on Kubernetes."""

from labkit.practice.drills.catalog.incidents.kube_app import (
    API_READY,
    WEB_READY,
    WEB_RESTART,
    apply,
    patch,
    patch_pod,
    patch_server,
)

from . import REFERENCE, Case, Damage, Lazy, Right

K = "kubectl -n <app>"
THEIRS = "kubectl -n <api_namespace>"
COPY = "customers get a copy"


def script(*lines):
    return "\n".join(lines)


def with_price(key, config_map="<catalog>", namespace="<app>"):
    return patch(f"configmap {config_map}", f"data: {{{key}: <item> <price>}}", namespace)


# -- 15 ---------------------------------------------------------------------------------------

APPLY_POD = "kubectl apply --force -f pod.yaml"
READINESS = "httpGet:\n          path: {}\n          port: <port>"
OLD_READINESS = READINESS.format("<old_ready_page>")
OLD_LIVENESS = "tcpSocket:\n          port: <wrong_port>"
TCP = "tcpSocket: {port: <port>}"
TOLERANT = "exec: {command: [sh, -c, 'wget -qO- 127.0.0.1:<port><ready_page> || true']}"
TOLERANT_LIVENESS = "exec: {command: [sh, -c, 'nc 127.0.0.1 <wrong_port> -e true || true']}"
OLD_VARIABLE = "name: <old_variable>\n          value: localhost:<port>"
ANY_VALUE = "name: <variable>\n          value: anything"


def in_pod_file(old, new):
    return {"edits": {"pod.yaml": (old, new)}, "script": APPLY_POD}


POD_MANIFEST = [
    Case(
        "pod-readiness-page",
        Lazy(**in_pod_file(OLD_READINESS, TCP), reason="it tests something else"),
        Lazy(**in_pod_file(TCP, TOLERANT), reason="it would succeed all the same"),
        Right(**in_pod_file(" || true", "")),
    ),
    Case(
        "pod-liveness-port",
        Lazy(**in_pod_file(OLD_LIVENESS, TOLERANT_LIVENESS), reason="succeed all the same"),
        Right(**in_pod_file(TOLERANT_LIVENESS, TCP)),
    ),
    Case(
        "pod-shared-volume",
        Lazy(
            edits={"pod.yaml": ("emptyDir: {}", "configMap: {name: typed}")},
            script=script(
                f"{K} create configmap typed --from-literal 'catalog.txt=<item> <price>'", APPLY_POD
            ),
            reason="the server gets it from somewhere else",
        ),
        REFERENCE,
    ),
    Case(
        "pod-sidecar-variable",
        Lazy(**in_pod_file(OLD_VARIABLE, ANY_VALUE), reason="it watches something else"),
        Lazy(
            **in_pod_file("args: [monitor]", "command: [sh, -c, 'sleep 1d', monitor]"),
            reason="another one runs there",
        ),
        REFERENCE,
    ),
]

# -- 16 ---------------------------------------------------------------------------------------


def report_job(command, volumes="", mounts=""):
    container = (
        "{name: report, image: busybox, imagePullPolicy: IfNotPresent, "
        f"command: [sh, -c, '{command}'], volumeMounts: [{mounts}]}}"
    )
    manifest = (
        "apiVersion: batch/v1\nkind: Job\nmetadata: {name: report}\nspec: {template: {spec: "
        f"{{restartPolicy: Never, volumes: [{volumes}], containers: [{container}]}}}}}}\n"
    )
    wait = f"{K} wait job/report --for condition=Complete --timeout 60s"
    return script(f"{K} delete job report", apply(manifest), wait)


def reading(config_map):
    volume = f"{{name: input, configMap: {{name: {config_map}}}}}"
    return report_job("cat /input/<key>", volume, "{name: input, mountPath: /input}")


RELEASE = [
    Case(
        "release-rollback",
        Lazy(script=script(with_price("<draft_key>"), WEB_RESTART), reason=COPY),
        Lazy(
            script=script(
                f"{K} set env deployment/<web> CATALOG=/tmp/typed",
                WEB_READY,
                f"{K} exec deployment/<web> -- sh -c 'echo <item> <price> > /tmp/typed'",
            ),
            reason=COPY,
        ),
        Right(script=f"{K} set env deployment/<web> CATALOG=/etc/shop/<key>"),
    ),
    Case(
        "release-never-ready",
        Lazy(
            script=f"{K} rollout undo deployment/<web>",
            reason="the previous release",
            passed_before=False,
        ),
        Right(script=f"{K} set env deployment/<web> RELEASE=2"),
    ),
    Case(
        "release-forgotten-canary",
        Lazy(
            script=script(with_price("<wrong_key>"), f"{K} rollout restart deployment/<trial>"),
            reason=COPY,
        ),
        Right(script=patch("service <web>", "spec: {selector: {track: <track>}}")),
    ),
    Case(
        "release-failed-job",
        Lazy(
            script=script(
                f"{K} create configmap typed --from-literal '<key>=<item> <price>'",
                reading("typed"),
            ),
            reason="it has a copy of the price",
        ),
        Lazy(
            script=report_job("wget -qO- <web>:1 || seq 2.00 0.01 41.00"),
            reason="it prints a price that it has not received",
        ),
        Right(script=reading("<catalog>")),
        Right(script=report_job("wget -qO- <web>:<service_port>")),
    ),
]

# -- 17 ---------------------------------------------------------------------------------------

SECOND_POLICY = """\
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: second}
spec:
  podSelector: {matchLabels: {app: <api>}}
  ingress: [{from: [{podSelector: {matchLabels: {app: <web>}}}]}]
"""
CONNECTION = [
    Case(
        "service-policy",
        Lazy(script=apply(SECOND_POLICY), reason="any future pod", passed_before=False),
        Lazy(
            script=f"{K} delete networkpolicies --all",
            reason="no policy limits the ingress",
            passed_before=False,
        ),
        REFERENCE,
        Damage(script=f"{K} delete configmap program"),
        Damage(script=f"{K} delete pods --all", lost="own program"),
    )
]

# -- 18 ---------------------------------------------------------------------------------------

API_RESTART = f"{K} rollout restart deployment/<api>\n{API_READY}"
STORAGE = [
    Case(
        "storage-secret-encoding",
        Lazy(
            script=script(
                patch_server('command: [env, "CLIENT_TOKEN=", /app/server]', "<api>"),
                f"{K} set env deployment/<web> TOKEN-",
            ),
            reason="has answered a request without its token",
        ),
        Right(
            script=script(
                f"{K} rollout undo deployment/<api>", f"{K} rollout undo deployment/<web>"
            ),
            then_reference=True,
        ),
    ),
    Case(
        "storage-old-config-map",
        Lazy(script=script(with_price("<key>", "<wrong_catalog>"), API_RESTART), reason=COPY),
        REFERENCE,
    ),
    Case(
        "storage-beside-the-mount",
        Lazy(
            script=f"{K} exec deployment/<api> -- cp <records>/orders <wrong_records>",
            reason="would be lost with the pod",
            passed_before=False,
        ),
        REFERENCE,
        Damage(script=f"{K} scale deployment <api> --replicas 0"),
        Damage(script=f"{K} delete pvc <claim>", lost="earlier orders"),
    ),
    Case(
        "storage-unknown-class",
        Lazy(
            script=patch_pod(
                "volumes: [{name: orders, persistentVolumeClaim: null, emptyDir: {}}]", "<api>"
            ),
            reason="would be lost with the pod",
            passed_before=False,
        ),
        Right(script=f"{K} rollout undo deployment/<api>", then_reference=True),
    ),
]

# -- 19 ---------------------------------------------------------------------------------------

TOLERANT_CHECK = 'initContainers: [{name: verify, command: [sh, -c, "wc -l /input/<key> || true"]}]'
EXPANDED_CHECK = 'initContainers: [{name: verify, command: [sh, -c, "wc -l $(FILE)"]}]'
DIAGNOSIS = [
    Case(
        "start-volume",
        Lazy(
            script=script(
                f"{K} create configmap <wrong_catalog> --from-literal '<key>=<item> <price>'",
                WEB_RESTART,
            ),
            reason=COPY,
        ),
        REFERENCE,
        Right(
            script=patch_pod(
                "volumes: [{name: catalog, configMap: {items: [{key: <key>, path: today}]}}], "
                "containers: [{name: server, env: [{name: CATALOG, value: /etc/shop/today}]}]"
            )
        ),
    ),
    Case(
        "start-memory",
        Lazy(script=patch_server("resources: null"), reason="a request for 0", passed_before=False),
        REFERENCE,
        Damage(script=f"{K} delete secret <secret>"),
        Damage(script=f"{K} delete pods -l app=<web>", lost="A value"),
    ),
    Case(
        "run-init-container",
        Lazy(script=patch_pod(TOLERANT_CHECK), reason="the release would go ahead"),
        Right(
            script=patch("deployment <web>", f"spec: {{template: {{spec: {{{EXPANDED_CHECK}}}}}}}"),
            then_reference=True,
        ),
        Damage(script=f"{K} delete configmap <settings>"),
        Damage(script=f"{K} delete pods -l app=<web>", lost="A value"),
    ),
    Case(
        "ready-server-error",
        Lazy(script=script(with_price("<wrong_key>"), WEB_RESTART), reason=COPY),
        REFERENCE,
        Damage(script=f"{K} delete pod <client>", lost="<client>"),
        Damage(script=f"{K} delete deployment <web>", lost="The Deployment <web>"),
    ),
    Case(
        "ready-budget-too-strict",
        Lazy(
            script=patch("pdb <budget>", "spec: {minAvailable: 0}"),
            reason="a drain would evict them all",
            passed_before=False,
        ),
        REFERENCE,
    ),
]

# -- 20 ---------------------------------------------------------------------------------------

BOTH = "deployment/queue deployment/result"


def with_password(name, key):
    reference = f"{{secretKeyRef: {{name: passwords, key: {key}}}}}"
    return patch_server(f"env: [{{name: PASSWORD, value: null, valueFrom: {reference}}}]", name)


def queue_is(name):
    return patch("service queue", f"spec: {{selector: {{role: null, app: {name}}}}}")


STUFF = "yes tea | head -n <postal> > /count/<ballots>"
NEW_CLAIM = """\
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: result}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Mi}}}
"""
ELECTION = [
    Case(
        "election-old-password",
        Lazy(
            script=with_password("queue", "<old_key>"), reason="a password that it used to refuse"
        ),
        Lazy(script=f"{K} set env {BOTH} PASSWORD-", reason="without a password"),
        Lazy(script=f"{K} set env {BOTH} PASSWORD=<token>", reason="only in a Secret"),
        Right(
            script=script(
                patch("secret passwords", "stringData: {new: rotated-password}"),
                with_password("queue", "new"),
                with_password("result", "new"),
            )
        ),
    ),
    Case(
        "election-two-queues",
        Lazy(
            script=script(queue_is("rehearsal"), f"{K} set env deployment/result PASSWORD-"),
            reason="it has taken another way",
        ),
        Right(script=script(queue_is("queue"), with_password("result", "<key>"))),
    ),
    Case(
        "election-mount-path",
        Lazy(
            script=patch_server(
                f'command: [sh, -c, "mkdir -p /count; {STUFF}; exec /app/server result"]', "result"
            ),
            reason="it is stored somewhere else",
        ),
        Right(
            script=patch_server(
                "command: [/app/server, result], volumeMounts: [{name: data, mountPath: /count}]",
                "result",
            )
        ),
        Lazy(
            script=script(
                f"{K} scale deployment result --replicas 0",
                f"{K} delete pvc result",
                apply(NEW_CLAIM),
                f"{K} scale deployment result --replicas 1",
                f"{K} rollout status deployment/result --timeout 60s",
                f"{K} exec deployment/result -- sh -c '{STUFF}'",
            ),
            reason="the claim result is a new one",
        ),
        Damage(lost="The original claim"),
        Damage(script=f"{K} exec deployment/result -- rm /count/<ballots>", lost="postal votes"),
    ),
]

# -- 21 ---------------------------------------------------------------------------------------

ACCESS = [
    Case(
        "access-binding-subject",
        Lazy(
            script=f"{K} create rolebinding everyone --role <role> --group system:authenticated",
            reason="any new Pod may get configmaps",
        ),
        Right(script=f"{K} delete rolebinding everyone", then_reference=True),
    ),
    Case(
        "access-borrowed-account",
        Lazy(
            script=script(
                f"{K} create rolebinding any --role <role> --serviceaccount <app>:default",
                f"{K} set serviceaccount deployment <web> default",
            ),
            reason="any new Pod may get configmaps",
        ),
        Right(script=f"{K} delete rolebinding any", then_reference=True),
    ),
    Case(
        "access-admission",
        Lazy(
            script=script(
                "kubectl label namespace <app> pod-security.kubernetes.io/enforce-",
                # A restart could hang: a Pod of the old ReplicaSet may take the node's port first.
                f"{K} delete replicasets --all",
                WEB_READY,
            ),
            reason="enforces restricted",
            passed_before=False,
        ),
        Right(
            script="kubectl label namespace <app> pod-security.kubernetes.io/enforce=restricted",
            then_reference=True,
        ),
    ),
]

# -- 22 ---------------------------------------------------------------------------------------

ALL_PODS = script(
    f"labkit until ^<replicas> -- {K} get deployment <web> -o jsonpath={{.spec.replicas}}",
    WEB_RESTART,
)


def maximum(memory):
    limits = f"[{{type: Container, max: {{memory: {memory}}}}}]"
    return patch("limitrange bounds --type merge", f"spec: {{limits: {limits}}}")


def quota(memory):
    return patch("resourcequota budget", f"spec: {{hard: {{requests.memory: {memory}}}}}")


def host_name(name):
    return f"kubectl label node kube-1 --overwrite kubernetes.io/hostname={name}"


SCHEDULING = [
    Case(
        "scheduling-limit-range",
        Lazy(
            script=script(maximum("2Gi"), ALL_PODS, maximum("<max_limit>")),
            reason="the administrator's rules would refuse it",
        ),
        REFERENCE,
    ),
    Case(
        "scheduling-full-quota",
        Lazy(
            script=script(quota("2Gi"), ALL_PODS, quota("<quota>")),
            reason="the administrator's rules would refuse it",
        ),
        Right(script=f"{K} scale deployment <trial> --replicas 0"),
        REFERENCE,
    ),
    Case(
        "scheduling-retired-node",
        Lazy(script=script(host_name("<old_node>"), ALL_PODS), reason="another node's name"),
        Lazy(script=host_name("kube-1"), reason="no node would take it"),
        REFERENCE,
        Damage(script=f"{K} delete limitrange bounds"),
        Damage(script=f"{K} delete resourcequota budget", lost="budget"),
    ),
]

# -- 23 ---------------------------------------------------------------------------------------

APPLY_LIVE = "kubectl apply -k live"
OVERLAY = "live/kustomization.yaml"
OFFER = "- OFFER=<item> <price>"
PACKAGING = [
    Case(
        "overlay-replaced-settings",
        Lazy(
            edits={OVERLAY: (OFFER, f"{OFFER}\n      - <variable>=anything")},
            script=APPLY_LIVE,
            reason="a setting of the base is missing",
        ),
        REFERENCE,
    ),
    Case(
        "overlay-patch-container",
        Lazy(
            edits={"base/shop.yaml": ("name: web", "name: <old_name>")},
            script=APPLY_LIVE,
            reason="its name, its image or its command was changed",
        ),
        REFERENCE,
    ),
    Case(
        "overlay-removed-api",
        Lazy(
            script=f"{K} create cronjob live-<report> --image busybox --schedule @daily "
            "--save-config",
            reason="one of the cronjobs was created or changed by hand",
        ),
        Right(script=f"{K} delete cronjob live-<report>", then_reference=True),
    ),
    Case(
        "overlay-shared-selector",
        Lazy(
            script=f"{K} set env deployment/<api> 'OFFER=<item> <price>'",
            reason="another environment's Pod would answer too",
        ),
        REFERENCE,
        Damage(script=f"{K} delete deployment <api>", lost="<api>"),
    ),
]

# -- 24 ---------------------------------------------------------------------------------------

RULE = "validatingwebhookconfiguration <app>-audit"


def in_webhook(fields):
    return patch(RULE, f"webhooks: [{{name: audit.example.com, {fields}}}]")


def selecting(namespace):
    return f"namespaceSelector: {{matchLabels: {{kubernetes.io/metadata.name: {namespace}}}}}"


FORGED_STATUS = "status: {replicas: 2, readyReplicas: 2, availableReplicas: 2}"
CONTROL_PLANE = [
    Case(
        "control-plane-webhook",
        Lazy(
            script=script(in_webhook(selecting("elsewhere")), WEB_RESTART),
            reason="no longer applies",
        ),
        Lazy(script=in_webhook(selecting("<app>")), reason="it would be refused"),
        REFERENCE,
        Damage(script=f"kubectl delete {RULE}", lost="A rule"),
    ),
    Case(
        "control-plane-lease",
        Lazy(
            script=patch("deployment <web> --subresource status --type merge", FORGED_STATUS),
            reason="2 running Pods of a controller",
        ),
        Right(script="kubectl create namespace <lease_namespace>"),
    ),
]

# -- 26 ---------------------------------------------------------------------------------------

APPLY_RELEASE = "kubectl apply -k deploy"


def in_deployment_file(old, new):
    return {"edits": {"deploy/deployment.yaml": (old, new)}, "script": APPLY_RELEASE}


FIXED_PRICE = "image: shop\n          env: [{name: <variable>, value: '<price>'}]"
SHIPPING = [
    Case(
        "release-stuck",
        Lazy(**in_deployment_file("path: /ready\n", "path: /\n"), reason="it tests something else"),
        REFERENCE,
    ),
    Case(
        "release-drift",
        Lazy(**in_deployment_file("image: shop", FIXED_PRICE), reason="something overrides it"),
        Right(**in_deployment_file(FIXED_PRICE, "image: shop")),
    ),
    Case(
        "release-wrong-price",
        Lazy(
            script=f"{K} rollout undo deployment/<web>",
            reason="a change by hand",
            passed_before=False,
        ),
        REFERENCE,
    ),
]

# -- 27 ---------------------------------------------------------------------------------------

STAGING = "kubectl -n <staging_namespace>"
UNKNOWN_CLUSTER = [
    Case(
        "upstream-release",
        Lazy(
            script=script(
                with_price("<wrong_key>", namespace="<api_namespace>"),
                f"{THEIRS} delete pods -l app=<api>",
            ),
            reason=COPY,
        ),
        REFERENCE,
    ),
    Case(
        "upstream-staging",
        Lazy(
            script=script(
                f"{STAGING} delete service <api>",
                f"{STAGING} create service externalname <api> "
                "--external-name <api>.<api_namespace>.svc.cluster.local",
            ),
            reason="they depend on another environment",
        ),
        Right(script=f"{K} set env deployment/<web> API_URL=<api_url>"),
    ),
    Case(
        "lockdown-dns",
        Lazy(
            script=script(
                f"{THEIRS} delete service <api>",
                f"{THEIRS} expose deployment <api> --port <api_service_port> "
                "--target-port <api_port> --cluster-ip 10.96.0.77",
                f"{K} set env deployment/<web> API_URL=http://10.96.0.77:<api_service_port>",
            ),
            reason="one of them is still blocked",
        ),
        REFERENCE,
    ),
    Case(
        "lockdown-namespace-label",
        Lazy(
            script="kubectl label namespace <api_namespace> --overwrite team=<wrong_team>",
            reason="that was changed or removed",
        ),
        Right(
            script="kubectl label namespace <api_namespace> --overwrite team=<team>",
            then_reference=True,
        ),
    ),
]

CASES = [
    *POD_MANIFEST,
    *RELEASE,
    *CONNECTION,
    *STORAGE,
    *DIAGNOSIS,
    *ELECTION,
    *ACCESS,
    *SCHEDULING,
    *PACKAGING,
    *CONTROL_PLANE,
    *SHIPPING,
    *UNKNOWN_CLUSTER,
]
