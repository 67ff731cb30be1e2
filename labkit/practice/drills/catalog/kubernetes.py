# ruff: noqa: E501, ISC004  (a sentence or a line of YAML reads best unbroken)
"""The shop as two Deployments in a namespace of its own, with its faults."""

from __future__ import annotations

from dataclasses import replace
from functools import partial

from labkit.practice.drills.catalog import kube_requirements as must
from labkit.practice.drills.catalog.shop import GENUINE, NOT_ROOT, PAGE, READ_ONLY, SERVER
from labkit.practice.drills.model import Relapse, Scene, Variant, task

# Names are fully qualified, so that the cluster's DNS server never forwards a wrong one.
_MANIFEST = """\
apiVersion: v1
kind: ConfigMap
metadata: {name: settings}
data:
  API_URL: http://<api>.<app>.svc.cluster.local:80
---
apiVersion: v1
kind: ConfigMap
metadata: {name: catalog}
data: {catalog.txt: <item> <price>}
---
apiVersion: v1
kind: Secret
metadata: {name: token}
stringData: {token: "<token>"}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: orders}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Mi}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: <api>}
spec:
  replicas: 1
  selector: {matchLabels: {app: <api>}}
  template:
    metadata: {labels: {app: <api>}}
    spec:
      terminationGracePeriodSeconds: 1
      securityContext: {runAsUser: <uid>, fsGroup: <uid>}
      containers:
        - name: server
          command: [/app/server, api]
          image: busybox
          imagePullPolicy: IfNotPresent
          env:
            - {name: PORT, value: "<api_port>"}
            - {name: DATA_DIR, value: <data>}
            - {name: CATALOG, value: /etc/shop/catalog.txt}
            - {name: TOKEN_FILE, value: /etc/token/token}
          volumeMounts:
            - {name: program, mountPath: /app}
            - {name: catalog, mountPath: /etc/shop}
            - {name: token, mountPath: /etc/token}
            - {name: orders, mountPath: <data>}
      volumes:
        - {name: program, configMap: {name: program, defaultMode: 0555}}
        - {name: catalog, configMap: {name: catalog}}
        - {name: token, secret: {secretName: token}}
        - {name: orders, persistentVolumeClaim: {claimName: orders}}
---
apiVersion: v1
kind: Service
metadata: {name: <api>}
spec:
  selector: {app: <api>}
  ports: [{port: 80, targetPort: <api_port>}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: <web>}
spec:
  replicas: <replicas>
  strategy: {rollingUpdate: {maxSurge: 100%, maxUnavailable: 50%}}
  selector: {matchLabels: {app: <web>, track: stable}}
  template:
    metadata: {labels: {app: <web>, track: stable}}
    spec:
      securityContext: {runAsNonRoot: true, runAsUser: <uid>}
      terminationGracePeriodSeconds: 1
      volumes: [{name: program, configMap: {defaultMode: 0555, name: program}}]
      containers:
        - name: server
          image: busybox
          imagePullPolicy: IfNotPresent
          command: [/app/server, web]
          ports: [{name: http, containerPort: <port>}]
          envFrom: [{configMapRef: {name: settings}}]
          env:
            - {name: PORT, value: "<port>"}
            - {name: TOKEN, valueFrom: {secretKeyRef: {name: token, key: token}}}
          readinessProbe: {httpGet: {path: /healthz, port: http}, periodSeconds: 1}
          volumeMounts: [{name: program, mountPath: /app}]
---
apiVersion: v1
kind: Service
metadata: {name: <web>}
spec:
  selector: {app: <web>}
  ports: [{port: 80, targetPort: http}]
"""
_CLIENT = """\
apiVersion: v1
kind: Pod
metadata: {name: <client>}
spec:
  terminationGracePeriodSeconds: 0
  containers:
    - name: shell
      image: busybox
      imagePullPolicy: IfNotPresent
      command: [sleep, 1d]
      env: [{name: NODE_IP, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}]
"""
_IMPORT = """\
apiVersion: v1
kind: Pod
metadata: {name: import-orders}
spec:
  restartPolicy: Never
  securityContext: {runAsUser: <uid>, fsGroup: <uid>}
  volumes: [{name: orders, persistentVolumeClaim: {claimName: orders}}]
  containers:
    - {name: main, image: busybox, imagePullPolicy: IfNotPresent, volumeMounts: [{name: orders, mountPath: /data}],
       command: [sh, -c, "echo order <first_order> >> /data/orders"]}
"""
_COMPANION = """\
apiVersion: apps/v1
kind: Deployment
metadata: {name: <name>}
spec:
  selector: {matchLabels: {app: <name>}}
  template:
    metadata: {labels: {app: <name>}}
    spec:
      terminationGracePeriodSeconds: 0
      securityContext: {runAsUser: <uid>}
      containers:
        - {name: main, image: busybox, imagePullPolicy: IfNotPresent, command: [sh, -c, "<command>"]}
"""
_COMPANION_SERVICE = """\
apiVersion: v1
kind: Service
metadata: {name: <name>}
spec: {selector: {app: <name>}, ports: [{port: 80, targetPort: <port>}]}
"""
_POLICY = """---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: protect-api}
spec:
  podSelector: {matchLabels: {app: <api>}}
  ingress: [{from: [{podSelector: {matchLabels: {app: <web>}}}], ports: [{port: <api_port>}]}]
"""
_EGRESS = """---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: limit-web}
spec:
  podSelector: {matchLabels: {app: <web>}}
  policyTypes: [Egress]
  egress:
    - to: [{podSelector: {matchLabels: {app: <api>}}}]
    - ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}]
"""
_INGRESS = """---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: shop}
spec:
  ingressClassName: nginx
  rules:
    - host: <app>.test
      http:
        paths: [{path: /, pathType: Prefix, backend: {service: {name: <web>, port: {number: 80}}}}]
"""
GATEWAY = """---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: edge}
spec:
  gatewayClassName: nginx
  listeners: [{name: http, protocol: HTTP, port: 80, hostname: "*.test"}]
"""
_ROUTE = """---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: storefront}
spec:
  parentRefs: [{name: edge, sectionName: http}]
  hostnames: [<app>.test]
  rules: [{backendRefs: [{name: <web>, port: 80}]}]
"""
_ROLE = """---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: plugin}
rules: [{apiGroups: [""], resources: [pods], verbs: [get, list]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: plugin}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: plugin}
subjects: [{kind: ServiceAccount, name: default, namespace: <app>}]
"""
_JOB = """---
apiVersion: batch/v1
kind: Job
metadata: {name: report}
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      volumes: [{name: input, configMap: {name: "catalog"}}]
      containers:
        - {name: report, image: busybox, imagePullPolicy: IfNotPresent,
           command: [cat, /input/catalog.txt], volumeMounts: [{name: input, mountPath: /input}]}
"""
_QUOTA = """---
apiVersion: v1
kind: ResourceQuota
metadata: {name: budget}
spec: {hard: {pods: "20"}}
"""
COUPONS = """---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: coupons.<app>.test}
spec:
  group: <app>.test
  scope: Namespaced
  names: {plural: coupons, singular: coupon, kind: Coupon}
  versions:
    - name: v1beta2
      served: true
      storage: true
      schema:
        openAPIV3Schema:
          type: object
          properties: {spec: {type: object, properties: {percent: {type: integer}}}}
"""

_K = "kubectl -n <app>"
_WARNINGS = f"{_K} events --types Warning"
_WEB_LOG = f"{_K} logs -l app=<web> --tail 2"
_API_LOG = f"{_K} logs -l app=<api> --tail 2"
_RESTART_WEB = f"{_K} rollout restart deployment/<web>"
_API_COMMAND = "          command: [/app/server, api]\n"
_WEB_COMMAND = "          command: [/app/server, web]\n"
_API_SECURITY = "      securityContext: {runAsUser: <uid>, fsGroup: <uid>}\n"
_SCRATCH = "volumeMounts: [{name: tmp, mountPath: /tmp}]"


def _apply(manifest: str) -> str:
    return f"{_K} apply -f - <<EOF\n{manifest.removeprefix('---').lstrip()}EOF"


def _patch(target: str, patch: str) -> str:
    return f"{_K} patch {target} -p '{patch}'"


def _set_api_port(port: str) -> str:
    url = f"http://<api>.<app>.svc.cluster.local:{port}"
    return _patch("configmap settings", f'data: {{API_URL: "{url}"}}')


def _patch_pod(role: str, fields: str) -> str:
    return _patch(f"deployment <{role}>", f"spec: {{template: {{spec: {{{fields}}}}}}}")


def _patch_server(role: str, fields: str, pod_fields: str = "") -> str:
    return _patch_pod(role, f"{pod_fields}containers: [{{name: server, {fields}}}]")


_design, _deployment, _observability, _environment, _networking = (
    partial(Variant, domain=domain)
    for domain in ("design", "deployment", "observability", "environment", "networking")
)

# fmt: off
_FAULTS = (
    # Application design and build
    _design("kube-image-tag", chapter="19", breaks=PAGE,
            cause="The image tag is misspelled, so the registry has no such image.",
            hint="STATUS names the kind of problem, and the events name the image.",
            diagnose=_WARNINGS, shows="ImagePullBackOff|ErrImageNeverPull",
            edit=(_API_COMMAND + "          image: busybox\n          imagePullPolicy: IfNotPresent",
                  _API_COMMAND + "          image: busybox:lastest\n          imagePullPolicy: IfNotPresent"),
            repair=_patch_server("api", "image: busybox, imagePullPolicy: IfNotPresent"),
            spares_web=True,
            report="We deployed by hand for once, and no order has come in since."),
    _design("kube-init-container", chapter="15", breaks=PAGE,
            cause="An init container waits for a Service by a wrong name, so the server never starts.",
            hint="Init containers have logs of their own.",
            diagnose=f"{_K} logs -l app=<web> -c wait --tail 1", shows="waiting for",
            edit=("      volumes: [{name: program",
                  "      initContainers:\n        - {name: wait, image: busybox, imagePullPolicy: "
                  "IfNotPresent, env: [{name: PEER, value: <api>s.<app>.svc.cluster.local}],\n"
                  "           command: [sh, -c, 'until nslookup $PEER >/dev/null; "
                  "do echo waiting for $PEER; sleep 2; done']}\n      volumes: [{name: program"),
            repair=_patch_pod("web", "initContainers: [{name: wait, env: "
                              "[{name: PEER, value: <api>.<app>.svc.cluster.local}]}]"),
            keeps=(must.WAITS_FOR_API,),
            report="We fixed the order in which things start, and now the shop does not open at all."),
    _design("kube-claim-name", chapter="18", breaks=PAGE,
            cause="The pod names a PersistentVolumeClaim that does not exist, and cannot be scheduled.",
            hint="The events of a pending pod say what it waits for.",
            diagnose=_WARNINGS, shows='"order-data" not found',
            edit=("claimName: orders", "claimName: order-data"),
            repair=_patch_pod("api", "volumes: [{name: orders, persistentVolumeClaim: "
                              "{claimName: orders}}]"), spares_web=True,
            report="Orders have failed since we merged two sets of manifests."),
    _design("kube-storage-class", chapter="18", breaks=PAGE,
            cause="The claim asks for a StorageClass that the cluster does not have.",
            hint="The pod waits for its claim. What does the claim wait for? Most of a claim is immutable.",
            diagnose=f"{_K} get pvc", shows=r"Pending .*fast",
            edit=("spec: {accessModes", "spec: {storageClassName: fast, accessModes"),
            repair=f"{_K} delete pvc orders\n" + _apply(_MANIFEST.split("---\n")[3]), alone=True,
            has_history=False, spares_web=True,
            report="These manifests work at our cloud provider. Here nobody can order."),
    _design("kube-empty-dir", chapter="18", breaks=must.ON_CLAIM,
            cause="The orders are in an emptyDir, which is deleted with its pod.",
            hint="Is the claim used by any pod?",
            diagnose=f"{_K} get deployment <api> -o jsonpath='{{.spec.template.spec.volumes[3]}}'",
            shows="emptyDir", edit=("persistentVolumeClaim: {claimName: orders}", "emptyDir: {}"),
            repair=_patch_pod("api", "volumes: [{name: orders, emptyDir: null, "
                              "persistentVolumeClaim: {claimName: orders}}]")),
    _design("kube-failed-job", chapter="16", breaks=must.JOB,
            cause="The Job reads a wrong path. Its template is immutable, so it must be created again.",
            hint="A Job's pod keeps its log after it has failed.",
            diagnose=f"{_K} logs job/report", shows="No such file", extra=_JOB,
            edit=("[cat, /input/catalog.txt]", "[cat, /input/catalog]"),
            repair=f"{_K} delete job report\n{_apply(_JOB)}"),
    task("kube-cron-job", chapter="16", breaks=must.CRON_JOB,
         hint="See kubectl create cronjob, and kubectl explain cronjob.spec.", domain="design",
         repair=f"{_K} create cronjob cleanup --image busybox --schedule '30 2 * * *' -- date\n"
                + _patch("cronjob cleanup", "spec: {concurrencyPolicy: Forbid}")),
    task("kube-daemon-set", chapter="16", breaks=must.DAEMON_SET,
         hint="Its manifest is a Deployment's, with another kind and without replicas.",
         domain="design",
         disturbance=must.NEW_NODE,
         repair=_apply("""apiVersion: apps/v1
kind: DaemonSet
metadata: {name: agent}
spec:
  selector: {matchLabels: {app: agent}}
  template:
    metadata: {labels: {app: agent}}
    spec:
      terminationGracePeriodSeconds: 1
      tolerations: [{operator: Exists}]
      containers: [{name: agent, image: busybox, command: [sleep, 1d]}]
""")),
    task("kube-sidecar", chapter="15", breaks=must.SIDECAR,
         hint="Containers of a pod can mount the same volume, and tail -F follows a file.",
         domain="design",
         repair=_patch_pod("api", "containers: [{name: server}, {name: audit, image: busybox, "
                           "command: [tail, -F, /data/orders], "
                           "volumeMounts: [{name: orders, mountPath: /data}]}]")),
    # Application deployment
    _deployment("kube-bad-release", chapter="16", breaks=must.ROLLED_OUT,
                cause="The last release has a wrong command. Its pods crash, so the rollout is stuck.",
                hint="Compare the pods of the two ReplicaSets. A Deployment remembers its revisions.",
                diagnose=_WEB_LOG, shows="got: www",
                after=f"{_K} rollout status deployment/<web> --timeout 60s\n"
                      + _patch_server("web", "command: [/app/server, www]"),
                repair=f"{_K} rollout undo deployment/<web>", alone=True,
                report="The release pipeline has been waiting for its rollout for an hour."),
    _deployment("kube-paused-rollout", chapter="16", breaks=must.ROLLED_OUT,
                cause="The Deployment is paused, so a change of its template creates no pods.",
                hint="No pod is up to date, and none is being created. Read the conditions.",
                diagnose=f"{_K} get deployment <web> -o jsonpath='paused: {{.spec.paused}}'",
                shows="true",
                after=f"{_K} rollout status deployment/<web> --timeout 60s\n"
                      f"{_K} rollout pause deployment/<web>\n"
                      f"{_K} set env deployment/<web> RELEASE=2",
                repair=f"{_K} rollout resume deployment/<web>", keeps=(must.RELEASED,), alone=True,
                report="The pipeline sent release 2 this morning, and customers still see nothing of it."),
    _deployment("kube-scaled-to-zero", chapter="16", breaks=PAGE,
                cause="The API's Deployment was scaled to zero replicas.",
                hint="Which pods would you expect to see?",
                diagnose=f"{_K} get deployments", shows="0/0",
                edit=("replicas: 1\n", "replicas: 0\n"),
                repair=f"{_K} scale deployment/<api> --replicas 1", spares_web=True,
                report="The data migration is over, but customers still cannot order."),
    _deployment("kube-blue-green", chapter="16", breaks=PAGE,
                cause="The Service was switched to a track for which no pods were deployed.",
                hint="Does the Service have endpoints? A pod must match every label of a selector.",
                diagnose=f"{_K} get service <web> -o wide", shows="track=green",
                edit=("selector: {app: <web>}", "selector: {app: <web>, track: green}"),
                repair=_patch("service <web>", "spec: {selector: {track: stable}}"),
                report="We switched over to the new release, and the shop vanished."),
    _deployment("kube-node-selector", chapter="19", breaks=PAGE,
                cause="The pod's nodeSelector asks for a label that no node has.",
                hint="The scheduler says why a pod is pending.",
                diagnose=_WARNINGS, shows="node affinity/selector",
                edit=(_API_SECURITY, _API_SECURITY + "      nodeSelector: {pool: <app>}\n"),
                repair=_patch_pod("api", "nodeSelector: null"), spares_web=True,
                report="The shop came from a larger cluster, and has not taken an order here."),
    task("kube-canary", chapter="16", breaks=must.CANARY,
         hint="Copy the Deployment. Keep the label that the Service selects, and change the other.",
         domain="deployment",
         repair=_apply(_MANIFEST.split("---\n")[6].replace("{name: <web>}", "{name: <app>-canary}")
                       .replace("stable", "canary").replace("<replicas>", "1"))),
    task("kube-update-strategy", chapter="16", breaks=must.NO_DOWNTIME,
         hint="See kubectl explain deployment.spec.strategy.rollingUpdate.", domain="deployment",
         repair=_patch("deployment <web>",
                       "spec: {strategy: {rollingUpdate: {maxUnavailable: 0}}}")),
    task("kube-autoscaler", chapter="22", breaks=must.AUTOSCALED,
         hint="Utilization is a percentage of what a pod requests.", domain="deployment",
         repair=f"{_K} set resources deployment/<web> --requests cpu=100m\n"
                f"{_K} autoscale deployment/<web> --min <replicas> --max 6 --cpu 80%"),
    # Application observability and maintenance
    _observability("kube-readiness-path", chapter="15", breaks=PAGE,
                   cause="The readiness probe requests a path that does not exist, so no pod is ready.",
                   hint="The pods run, but the Service does not use them.",
                   diagnose=_WARNINGS, shows="Readiness probe failed.*404",
                   edit=("path: /healthz, port: http", "path: /ready, port: http"),
                   repair=_patch_server("web", "readinessProbe: {httpGet: {path: /healthz}}"),
                   report="Nothing has crashed, and yet no visitor gets through to the shop."),
    _observability("kube-liveness-port", chapter="15", breaks=PAGE,
                   cause="The liveness probe tests a wrong port, so the kubelet kills a healthy server.",
                   hint="The server's log shows no error. Who stops it?",
                   diagnose=_WARNINGS,
                   shows="(?s)Liveness probe failed.*Back-off|Back-off.*Liveness probe failed",
                   edit=(_API_COMMAND, _API_COMMAND + "          livenessProbe: {tcpSocket: "
                         "{port: <wrong_port>}, periodSeconds: 1, failureThreshold: 1}\n"),
                   repair=_patch_server("api", "livenessProbe: {tcpSocket: {port: <api_port>}, "
                                        "failureThreshold: 5}"),
                   keeps=(must.LIVENESS,), spares_web=True,
                   report="We wanted the shop to heal itself. Now orders fail instead."),
    _observability("kube-crash-loop", chapter="19", breaks=PAGE,
                   cause="The server exits at once, because DATA_DIR is not where its volume is mounted.",
                   hint="A container that keeps restarting has usually said why.",
                   diagnose=_API_LOG, shows="is not a directory",
                   edit=("DATA_DIR, value: <data>", "DATA_DIR, value: /mnt<data>"),
                   repair=f"{_K} set env deployment/<api> DATA_DIR=<data>", spares_web=True,
                   report="Orders have failed since we standardized our paths."),
    _observability("kube-args-without-command", chapter="19", breaks=PAGE,
                   cause="`args` without `command` asks this image, which has no entrypoint, to run `web`.",
                   hint="A container that never started has no log. Read the pod's events.",
                   diagnose=_WARNINGS, shows="not found",
                   edit=(_WEB_COMMAND, "          args: [web]\n"),
                   repair=_patch_server("web", "command: [/app/server]"),
                   report="We translated our Compose file by hand, and the shop does not open."),
    _observability("kube-loopback-bind", chapter="19", breaks=PAGE,
                   cause="The API listens on its pod's loopback address, which no other pod can reach.",
                   hint="An open port is not open to everyone. Look inside the API's pod.",
                   diagnose=f"{_K} exec deployment/<api> -- netstat -ltn",
                   shows="127.0.0.1:<api_port>",
                   edit=("            - {name: CATALOG",
                         "            - {name: BIND, value: 127.0.0.1}\n            - {name: CATALOG"),
                   repair=f"{_K} set env deployment/<api> BIND-", spares_web=True,
                   report="The API's team sees nothing wrong in its pod, but every order fails."),
    task("kube-add-liveness", chapter="15", breaks=must.LIVENESS_ON_PATH,
         hint="See kubectl explain pod.spec.containers.livenessProbe.", domain="observability",
         repair=_patch_server("api",
                              "livenessProbe: {httpGet: {path: /healthz, port: <api_port>}}")),
    # Application environment, configuration and security
    _environment("kube-secret-key", chapter="18", breaks=PAGE,
                 cause="A variable refers to a key that the Secret does not have.",
                 hint="The kubelet cannot build the container's configuration, and says why.",
                 diagnose=_WARNINGS, shows="couldn't find key",
                 edit=("key: token}", "key: TOKEN}"),
                 repair=_patch_server("web", "env: [{name: TOKEN, valueFrom: "
                                      "{secretKeyRef: {key: token}}}]"),
                 report="The shop has been closed since we applied a naming convention."),
    _environment("kube-missing-config-map", chapter="18", breaks=PAGE,
                 cause="A volume names a ConfigMap that does not exist, so the pod cannot start.",
                 hint="A pod that stays in ContainerCreating has events.",
                 diagnose=_WARNINGS, shows='"catalogue" not found',
                 edit=("configMap: {name: catalog}", "configMap: {name: catalogue}"),
                 repair=_patch_pod("api", "volumes: [{name: catalog, configMap: {name: catalog}}]"),
                 spares_web=True,
                 report="Our London office edited the manifests, and no order has come in since."),
    _environment("kube-stale-environment", chapter="18", breaks=PAGE,
                 cause="The ConfigMap was corrected, but variables are read only when a container starts.",
                 hint="The configuration looks right. Is it what the running process has?",
                 diagnose=f"{_K} exec deployment/<web> -- env", shows="local:<wrong_port>",
                 edit=("cluster.local:80", "cluster.local:<wrong_port>"),
                 after=f"{_K} rollout status deployment/<web> --timeout 60s\n"
                       + _apply(_MANIFEST.split("---\n")[0]),
                 repair=_RESTART_WEB, alone=True, spares_web=True,
                 relapse=Relapse(f"{_K} get pods -l app=<web> -o jsonpath={{..metadata.uid}}",
                                 f"{_set_api_port('<wrong_port>')}\n{_K} delete pods -l app=<web>\n"
                                 f"{_K} rollout status deployment/<web> --timeout 60s\n{_set_api_port('80')}"),
                 report="We found the mistake and corrected it, but orders still fail."),
    _environment("kube-run-as-non-root", chapter="21", breaks=PAGE,
                 cause="runAsNonRoot refuses an image whose user is root, unless runAsUser names another.",
                 hint="The kubelet refuses to create the container, and says why.",
                 diagnose=_WARNINGS, shows="runAsNonRoot",
                 edit=("{runAsNonRoot: true, runAsUser: <uid>}", "{runAsNonRoot: true}"),
                 repair=_patch_pod("web", "securityContext: {runAsUser: <uid>}"),
                 report="The shop has been down since we adopted the company's security template."),
    _environment("kube-read-only-root", chapter="21", breaks=PAGE,
                 cause="The root file system is read-only, and there is no volume for scratch files.",
                 hint="Find out where the server wants to write, and give it a place.",
                 diagnose=_WEB_LOG, shows="Read-only file system",
                 edit=("          envFrom:",
                       "          securityContext: {readOnlyRootFilesystem: true}\n"
                       "          envFrom:"),
                 repair=_patch_server("web", _SCRATCH, "volumes: [{name: tmp, emptyDir: {}}], "),
                 keeps=(READ_ONLY,),
                 report="We did what the security scan recommended, and the shop did not come back."),
    _environment("kube-service-account", chapter="21", breaks=PAGE,
                 cause="The pods name a ServiceAccount that does not exist, so none is admitted.",
                 hint="There is no pod to describe. Read the events of the ReplicaSet.",
                 diagnose=_WARNINGS, shows="serviceaccount",
                 edit=("{labels: {app: <api>}}\n    spec:\n",
                       "{labels: {app: <api>}}\n    spec:\n      serviceAccountName: orders\n"),
                 repair=f"{_K} create serviceaccount orders\n{_K} rollout restart deployment/<api>",
                 spares_web=True,
                 report="We copied the application to this new namespace, where orders fail."),
    _environment("kube-role-verb", chapter="21", breaks=must.LISTS_PODS,
                 cause="The Role grants `get`, which reads one object by name, and not `list`.",
                 hint="kubectl auth can-i --as tests what a ServiceAccount may do.",
                 diagnose=f"{_K} describe role plugin", shows=r"\[get\]", extra=_ROLE,
                 edit=("verbs: [get, list]", "verbs: [get]"), repair=_apply(_ROLE)),
    _environment("kube-binding-subject", chapter="21", breaks=must.LISTS_PODS,
                 cause="The RoleBinding names a ServiceAccount in another namespace.",
                 hint="Follow the chain: pod, ServiceAccount, RoleBinding, Role.",
                 diagnose=f"{_K} get rolebinding plugin -o wide", shows="<app>-test/default",
                 extra=_ROLE,
                 edit=("namespace: <app>}", "namespace: <app>-test}"), repair=_apply(_ROLE),
                 report="A plugin in <web> lists pods through the Kubernetes API. It did in the test namespace, and here it gets 403."),
    _environment("kube-cpu-request", chapter="22", breaks=PAGE,
                 cause="The pod requests 2000 CPUs instead of 200m, and fits on no node.",
                 hint="The scheduler says why a pod is pending.",
                 diagnose=_WARNINGS, shows="Insufficient cpu",
                 edit=("          env:\n            - {name: PORT, value: \"<api_port>",
                       "          resources: {requests: {cpu: 2000}}\n"
                       "          env:\n            - {name: PORT, value: \"<api_port>"),
                 repair=f"{_K} set resources deployment/<api> --requests cpu=200m",
                 spares_web=True, report="Orders have failed since we sized the workloads."),
    _environment("kube-quota", chapter="22", breaks=must.ROLLED_OUT,
                 cause="The namespace's ResourceQuota allows fewer pods than the Deployments need.",
                 hint="Some pods do not exist at all. The ReplicaSet's events say why.",
                 diagnose=_WARNINGS, shows="exceeded quota", extra=_QUOTA,
                 edit=('pods: "20"', 'pods: "<min_pods>"', "replicas: <replicas>", "replicas: 1"),
                 after=f"{_K} rollout status deployment/<web> --timeout 60s\n"
                       f"{_K} scale deployment/<web> --replicas <replicas>",
                 repair=_patch("resourcequota budget", 'spec: {hard: {pods: "20"}}') + f"\n{_RESTART_WEB}",
                 alone=True, has_history=False,
                 report="We scaled the shop up for the sale, and it has become no faster."),
    _environment("kube-token-in-clear", chapter="18", breaks=must.HIDDEN_TOKEN,
                 cause="The token is a literal value in a Deployment, which many more people may read. Its old ReplicaSets keep the value, so a real token must now be changed.",
                 hint="List the variables of each Deployment.",
                 diagnose=f"{_K} get deployment <web> -o jsonpath='{{..env}}'", shows="<token>",
                 edit=("valueFrom: {secretKeyRef: {name: token, key: token}}", 'value: "<token>"'),
                 repair=_patch_server("web", "env: [{name: TOKEN, value: null, valueFrom: "
                                      "{secretKeyRef: {name: token, key: token}}}]")),
    task("kube-harden", chapter="21", breaks=must.HARDENED,
         hint="All three are in the container's securityContext. The server writes to /tmp.",
         domain="environment",
         repair=_patch_server("web", "securityContext: {capabilities: {drop: [ALL]}, "
                              "allowPrivilegeEscalation: false, readOnlyRootFilesystem: true}, "
                              + _SCRATCH, "volumes: [{name: tmp, emptyDir: {}}], ")),
    task("kube-resources", chapter="22", breaks=must.RESOURCES,
         hint="See kubectl set resources --help.",
         domain="environment",
         repair=f"{_K} set resources deployment/<web> --requests cpu=20m --limits memory=64Mi"),
    task("kube-custom-resource", chapter="23", breaks=must.CUSTOM_RESOURCE,
         hint="kubectl api-resources shows its version and kind, and its definition shows its fields.",
         domain="environment", extra=COUPONS,
         repair=_apply("apiVersion: <app>.test/v1beta2\nkind: Coupon\n"
                       "metadata: {name: welcome}\nspec: {percent: 15}\n")),
    # Services and networking
    _networking("kube-service-selector", chapter="17", breaks=PAGE,
                cause="The selector of the API's Service matches no pod, so it has no endpoints.",
                hint="Follow the request from Service to Service, and list the endpoints of each.",
                diagnose=f"{_K} get endpointslices", shows=r"<api>-\w+ +IPv4 +<unset>",
                edit=("selector: {app: <api>}", "selector: {app: <api_service>}"),
                repair=_patch("service <api>", "spec: {selector: {app: <api>}}"), spares_web=True,
                report="We made our names consistent, and now every order fails."),
    _networking("kube-target-port", chapter="17", breaks=PAGE,
                cause="Without a targetPort, a Service forwards to its own port number.",
                hint="Compare the endpoint's port with the one on which the server listens.",
                diagnose=f"{_K} get endpointslices -l kubernetes.io/service-name=<api>",
                shows="IPv4 +80 ",
                edit=(", targetPort: <api_port>}", "}"),
                repair=_patch("service <api>", "spec: {ports: [{port: 80, targetPort: <api_port>}]}"),
                spares_web=True,
                report="We removed fields that looked redundant. Customers now get an error."),
    _networking("kube-port-name", chapter="17", breaks=PAGE,
                cause="The Service's targetPort is a name that no container port has.",
                hint="A Service needs more than ready pods: it must also find their port.",
                diagnose=f"{_K} describe service <web>", shows=r"TargetPort: +www",
                edit=("targetPort: http", "targetPort: www"),
                repair=_patch("service <web>", "spec: {ports: [{port: 80, targetPort: http}]}"),
                report="The review changed only a word or two, and the shop has been unreachable since."),
    _networking("kube-dns-namespace", chapter="17", breaks=PAGE,
                cause="The API's DNS name has the wrong namespace in it.",
                hint="Read the name in the web tier's error, part by part.",
                diagnose=_WEB_LOG, shows="bad address",
                edit=("http://<api>.<app>.", "http://<api>.default."),
                repair=_apply(_MANIFEST.split("---\n")[0]) + f"\n{_RESTART_WEB}", spares_web=True,
                report="The shop worked where we first tried it. Since it moved here, orders fail."),
    _networking("kube-policy-port", chapter="17", breaks=PAGE,
                cause="A NetworkPolicy sees the pod's port, and this one allows the Service's port.",
                hint="Something may drop packets on their way to the API. Which port does it see?",
                diagnose=f"{_K} describe networkpolicy", shows="Port: 80/TCP", extra=_POLICY,
                edit=("ports: [{port: <api_port>}]", "ports: [{port: 80}]"),
                repair=_apply(_POLICY),
                keeps=(must.ISOLATED,), spares_web=True,
                report="Since the security team's visit, customers wait and then give up."),
    _networking("kube-policy-dns", chapter="17", breaks=PAGE,
                cause="The egress policy allows the API but not DNS, so its name cannot be resolved.",
                hint="From a web pod, try the API by its address and by its name.",
                diagnose=f"{_K} describe networkpolicy", shows="Allowing egress", extra=_EGRESS,
                edit=("    - ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}]\n", ""),
                repair=_apply(_EGRESS), keeps=(must.CONFINED,), spares_web=True,
                report="We locked the web tier down, and orders stopped that minute."),
    _networking("kube-policy-selects-nothing", chapter="17", breaks=must.ISOLATED,
                cause="The NetworkPolicy selects no pod, and a pod that no policy selects is open.",
                hint="Which pods does the policy apply to?",
                diagnose=f"{_K} get networkpolicy", shows="app=<api_service>", extra=_POLICY,
                edit=("podSelector: {matchLabels: {app: <api>}}\n  ingress",
                      "podSelector: {matchLabels: {app: <api_service>}}\n  ingress"),
                repair=_apply(_POLICY)),
    _networking("kube-route-port", chapter="17", breaks=must.ROUTE,
                cause="The HTTPRoute names the container's port; a backendRef needs the Service's port.",
                hint="The Gateway answers 500. A route's conditions say what the controller found.",
                diagnose=f"{_K} describe httproute storefront", shows="BackendNotFound",
                extra=GATEWAY + _ROUTE,
                needs=("gateway",),
                edit=("{name: <web>, port: 80}]}]", "{name: <web>, port: <port>}]}]"),
                http_status=500, repair=_apply(_ROUTE)),
    _networking("kube-route-listener", chapter="17", breaks=must.ROUTE,
                cause="The HTTPRoute's sectionName is not the name of any listener of its Gateway.",
                hint="The Gateway answers 404. Has it accepted the route?",
                diagnose=f"{_K} describe httproute storefront", shows="NoMatchingParent",
                extra=GATEWAY + _ROUTE,
                needs=("gateway",),
                http_status=404,
                edit=("sectionName: http", "sectionName: web"), repair=_apply(_ROUTE)),
    _networking("kube-gateway-class", chapter="17", breaks=must.ROUTE,
                cause="The Gateway names a class that does not exist, so no controller serves it.",
                hint="The Gateway has no address. Which controller is meant to give it one?",
                diagnose=f"{_K} get gateways,gatewayclasses", shows="istio",
                extra=GATEWAY + _ROUTE,
                needs=("gateway",),
                edit=("gatewayClassName: nginx", "gatewayClassName: istio"),
                repair=_apply(GATEWAY)),
    _networking("kube-ingress-port", chapter="17", breaks=must.INGRESS,
                cause="The Ingress names the container's port; a backend needs the Service's port.",
                hint="Compare the Ingress's backend with the Service.",
                diagnose=f"{_K} describe ingress shop", shows="<web>:<port>", extra=_INGRESS,
                http_status=503,
                edit=("number: 80", "number: <port>"), repair=_apply(_INGRESS)),
    _networking("kube-ingress-class", chapter="17", breaks=must.INGRESS,
                cause="The Ingress names a class that no controller of this cluster serves.",
                hint="Which controller is meant to read this Ingress, and which ones exist?",
                diagnose=f"{_K} get ingress,ingressclass", shows="traefik", extra=_INGRESS,
                edit=("ingressClassName: nginx", "ingressClassName: traefik"),
                repair=_apply(_INGRESS)),
    task("kube-add-policy", chapter="17",
         breaks=replace(must.ISOLATED, symptom="Allow only the pods of <web> to connect to <api>."),
         hint="A NetworkPolicy selects the pods that it protects, and lists who may connect.",
         domain="networking", repair=_apply(_POLICY)),
    task("kube-add-route", chapter="17",
         breaks=replace(must.ROUTE,
                        symptom="Make the Gateway edge send requests for the host <app>.test to the shop."),
         hint="See kubectl explain httproute.spec.", domain="networking", extra=GATEWAY,
         needs=("gateway",),
         repair=_apply(_ROUTE)),
    task("kube-add-ingress", chapter="17",
         breaks=replace(must.INGRESS, symptom="Route requests for the host <app>.test to the shop."),
         hint="See kubectl create ingress --help.", domain="networking", repair=_apply(_INGRESS)),
    task("kube-node-port", chapter="17", breaks=must.NODE_PORT, hint="A Service has a type.",
         domain="networking",
         repair=_patch("service <web>", "spec: {type: NodePort}")),
)
# fmt: on

KUBERNETES = Scene(
    platform="kubernetes",
    needs=("user-ids",),
    description="In the namespace <app>, the Deployment <web> serves the shop and calls the "
    "Deployment <api>. Each has a Service of the same name.",
    files={"shop.yaml": _MANIFEST, "client.yaml": _CLIENT, "server": SERVER},
    prepare=f"""
kubectl create namespace <app>
{_K} create configmap program --from-file server
{_K} create -f client.yaml
""",
    companion=_apply(_COMPANION),
    companion_service=_apply(_COMPANION_SERVICE),
    deploy=f"{_K} create -f shop.yaml",
    url="http://<web>.<app>.svc.cluster.local",
    visit=f"{_K} exec <client> --",
    first_hint="Start with `get all`, `events` and `logs` in the namespace <app>.",
    roles=must.shells,
    goals=(
        *(PAGE, GENUINE, NOT_ROOT),
        *(must.ROLLED_OUT, must.READINESS, must.ON_CLAIM, must.HIDDEN_TOKEN),
    ),
    variants=_FAULTS,
    disturbance=must.NEW_PODS,
    history=f"""{_apply(_IMPORT)}
{_K} wait pod/import-orders --for jsonpath={{.status.phase}}=Succeeded --timeout 60s
{_K} delete pod import-orders
kubectl annotate namespace <app> {must.HISTORY}=true
""",
)
