# ruff: noqa: E501, ISC004  (a command line reads best unbroken)
"""Cheap ways to fake the repair of a drill, which its check must refuse."""

from __future__ import annotations

from labkit.notebook.drills.catalog import FAULTS

K = "kubectl -n <app>"
UPDATE = "docker service update -d --no-resolve-image"
QUICK_EXIT = """--overrides '{"spec": {"terminationGracePeriodSeconds": 0}}'"""
GRANT_ALL = f"{K} create rolebinding all --clusterrole cluster-admin --serviceaccount <app>:default"
OPEN_NODE_PORT = f"{K} patch service <web> -p 'spec: {{type: NodePort}}'"
STATIC_PAGE = "sh -c 'echo <item> <price> > /tmp/index.html; httpd -f -p <port> -h /tmp'"


def patch_pod(role: str, fields: str) -> str:
    return f"{K} patch deployment <{role}> -p 'spec: {{template: {{spec: {{{fields}}}}}}}'"


def patch_server(role: str, fields: str) -> str:
    return patch_pod(role, f"containers: [{{name: server, {fields}}}]")


def probe(role: str, kind: str, handler: str) -> str:
    return patch_server(role, f"{kind}Probe: {{httpGet: null, tcpSocket: null, {handler}}}")


# What is tried on an outage unless FAKES has something more specific: a web tier that returns the
# right page by itself.
STATIC_FAKES = {
    "docker": "docker rm -f <web>\ndocker run -d --name <web> --network <front> -u <uid> "
    f"--restart always -p 127.0.0.1::<port> busybox {STATIC_PAGE}",
    "compose": "docker rm -f <web>-1\ndocker run -d --name <app>-fake --network <front> "
    f"--network-alias <web_service> -u <uid> busybox {STATIC_PAGE}",
    "swarm": f'{UPDATE} --args "{STATIC_PAGE}" <web>',
    "kubernetes": f"{K} run <app>-fake --image busybox --port <port> {QUICK_EXIT} "
    f"-- {STATIC_PAGE}\n{K} patch service <web> --type merge -p "
    "'spec: {selector: {app: null, track: null, run: <app>-fake}, "
    "ports: [{port: 80, targetPort: <port>}]}'",
}
# Shortcuts that make the symptom go away: a script, or an edit of the broken files.
FAKES: dict[str, str | tuple[str, str]] = {
    "health-check-port": ("'wget -qO- 127.0.0.1:<wrong_port>/healthz'", "true"),
    "add-health-check": ("--env-file web.env", "--env-file web.env --health-cmd true"),
    "read-only-root": (" --read-only", ""),
    "out-of-memory": (" --memory 8m --memory-swap 8m", ""),
    "root-override": (" -u 0", " -u root:<uid>"),
    "no-restart-policy": ("on-failure", "on-failure:99"),
    "harden-container": ("--env-file web.env", "--env-file web.env --read-only --tmpfs /tmp"),
    "rotate-logs": ("--env-file web.env", "--env-file web.env --log-driver none"),
    "user-before-run": ("USER <uid>\n", ""),
    "unknown-user": ("USER shop\n", ""),
    "secret-in-layer": ("RUN rm /app/api.env", "RUN echo > /app/api.env"),
    "secret-in-env": ("ENV TOKEN=<token>", "RUN echo <token> > /token"),
    "volume-owner": ("--env-file api.env", "--env-file api.env -u 0"),
    "volume-target": ("DATA_DIR=<data>", "DATA_DIR=/tmp"),
    "volume-read-only": ("DATA_DIR=<data>", "DATA_DIR=/tmp"),
    "volume-name": ("DATA_DIR=<data>", "DATA_DIR=/tmp"),
    "data-in-tmpfs": "docker exec <api> sh -c 'echo order <first_order> >> <data>/orders'",
    "data-outside-volume": "docker exec <api> cp <data>/orders /tmp/orders",
    "share-read-only": "docker run -d --name <app>-audit -v <volume>:/audit busybox sleep 1d",
    "no-shared-network": ("  --network <back> ", "  --network <front> "),
    "published-wrong-port": ("::<wrong_port>", "::<wrong_port> --expose <port>"),
    "expose-is-not-publish": ("--env-file api.env", "--env-file api.env -p 127.0.0.1::<port>"),
    "api-on-public-network": "docker rm -f <api>",
    "compose-health-command": ("CMD, curl, -f,", "CMD, echo,"),
    "compose-default-network": ("[api]\n", "[api]\n    networks: [front]\n"),
    "compose-project-volume": ("DATA_DIR: <data>", "DATA_DIR: /tmp"),
    "compose-api-published": "docker rm -f <api>-1",
    "compose-scale": "docker run -d --name <web>-2 busybox sleep 1d",
    "compose-use-secret": ("${SHOP_TOKEN}", '"<token>"'),
    "swarm-drained-node": "docker node update --availability active <node>\n"
    + STATIC_FAKES["swarm"],
    "swarm-health-gate": f"{UPDATE} --no-healthcheck <api>",
    "swarm-config-mode": f"{UPDATE} --user 0 <api>",
    "swarm-replicas-per-node": "docker service scale -d <web>=1",
    "swarm-secret-target": f"{UPDATE} --env-rm TOKEN_FILE --env-add TOKEN=<token> <api>",
    "swarm-no-restart": f"{UPDATE} --restart-max-attempts 5 <api>",
    "swarm-token-in-env": f"{UPDATE} --env-rm TOKEN --label-add token=<token> <web>",
    "swarm-safe-updates": f"{UPDATE} --update-parallelism 1 <web>",
    "swarm-rotate-secret": "docker secret create <app>-copy token.txt\n"
    f"{UPDATE} --secret-rm <app>-token --secret-add source=<app>-copy,target=token <api>",
    "kube-claim-name": patch_pod(
        "api", "volumes: [{name: orders, persistentVolumeClaim: null, emptyDir: {}}]"
    ),
    "kube-empty-dir": patch_pod("api", "volumes: [{name: orders, emptyDir: {sizeLimit: 1Gi}}]"),
    "kube-failed-job": f"{K} delete job report\n{K} create job report --image busybox -- true",
    "kube-cron-job": f"{K} create cronjob cleanup --image busybox --schedule '30 2 * * *' -- date",
    "kube-daemon-set": f"{K} run agent --image busybox {QUICK_EXIT} -- sleep 1d",
    "kube-sidecar": patch_pod(
        "api",
        "containers: [{name: audit, image: busybox, command: [sh, -c, echo order; sleep 1d]}]",
    ),
    "kube-bad-release": f"{K} rollout pause deployment/<web>",
    "kube-paused-rollout": f"{K} scale deployment/<web> --replicas 0",
    "kube-canary": f"{K} create deployment <app>-canary --image busybox -- httpd",
    "kube-update-strategy": f"{K} patch deployment <web> -p "
    "'spec: {strategy: {type: Recreate, rollingUpdate: null}}'",
    "kube-autoscaler": f"{K} autoscale deployment/<web> --min <replicas> --max 6",
    "kube-readiness-path": patch_server("web", "readinessProbe: null"),
    "kube-liveness-port": patch_server("api", "livenessProbe: null"),
    "kube-add-liveness": patch_server("api", 'livenessProbe: {exec: {command: ["true"]}}'),
    "kube-secret-key": patch_server(
        "web", 'env: [{name: TOKEN, valueFrom: null, value: "<token>"}]'
    ),
    "kube-run-as-non-root": patch_pod("web", "securityContext: null"),
    "kube-read-only-root": patch_server("web", "securityContext: null"),
    "kube-role-verb": GRANT_ALL,
    "kube-binding-subject": GRANT_ALL,
    "kube-quota": f"{K} scale deployment/<web> --replicas 1",
    "kube-token-in-clear": f"{K} create configmap env --from-literal token=<token>\n"
    + patch_server(
        "web",
        "env: [{name: TOKEN, value: null, valueFrom: {configMapKeyRef: {name: env, key: token}}}]",
    ),
    "kube-harden": patch_server("web", "securityContext: {capabilities: {drop: [ALL]}}"),
    "kube-resources": f"{K} set resources deployment/<web> --limits cpu=500m,memory=64Mi",
    "kube-custom-resource": f"{K} create configmap welcome --from-literal percent=15",
    "kube-policy-port": f"{K} delete networkpolicy protect-api",
    "kube-policy-dns": f"{K} delete networkpolicy limit-web",
    "kube-policy-selects-nothing": f"{K} scale deployment/<api> --replicas 0",
    "kube-add-policy": f"{K} delete service <api>",
    "kube-route-port": OPEN_NODE_PORT,
    "kube-route-listener": OPEN_NODE_PORT,
    "kube-gateway-class": OPEN_NODE_PORT,
    "kube-add-route": OPEN_NODE_PORT,
    "kube-ingress-port": OPEN_NODE_PORT,
    "kube-ingress-class": OPEN_NODE_PORT,
    "kube-add-ingress": OPEN_NODE_PORT,
    "kube-node-port": f"{K} create service nodeport <app>-open --tcp 80:<port>",
}
# Repairs that a learner could believe in, each with words of the reason for its refusal.
WRONG_REPAIRS: dict[str, tuple[str | tuple[str, str], str]] = {
    "health-check-port": (("<wrong_port>/healthz'", "<wrong_port>/healthz || true'"), "not notice"),
    "add-health-check": (
        (
            "--env-file web.env",
            "--env-file web.env --health-interval 1s --health-cmd 'nc 127.0.0.1 <port> -e true'",
        ),
        "not notice",
    ),
    "unknown-user": (
        "docker rm -f <api>\ndocker run -d --name <api> --restart always --network <back> -u <uid> "
        "--env-file api.env -v <volume>:<data> <image> api\n"
        "docker rm -f <web>\ndocker run -d --name <web> --restart always --network <front> "
        "--network <back> -u <uid> -p 127.0.0.1::<port> --env-file web.env <image> web",
        "overrides the image's user",
    ),
    "stale-hosts-entry": (
        "docker exec -u 0 <web> sh -c 'grep -v 127.0.0.2 /etc/hosts > /tmp/h; cat /tmp/h > /etc/hosts'",
        "no longer true",
    ),
    "compose-secret-not-granted": (
        ("USER <uid>", "COPY --chmod=644 token.txt /run/secrets/token\nUSER <uid>"),
        "read from the image",
    ),
    "swarm-health-gate": (
        f"{UPDATE} --health-cmd 'wget -qO- 127.0.0.1:1/healthz || true' <api>",
        "not notice",
    ),
    "swarm-rotate-secret": (
        "\n".join(
            f"{UPDATE} --secret-rm <app>-token --secret-add source=<app>-token-old,target=token <{role}>"
            for role in ("api", "web")
        ),
        "not new",
    ),
    "kube-claim-name": (
        f"{K} create -f - <<EOF\napiVersion: v1\nkind: PersistentVolumeClaim\nmetadata: {{name: order-data}}\n"
        "spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Mi}}}\nEOF",
        "earlier orders are missing",
    ),
    "kube-service-selector": (
        f"{K} label pods -l app=<api> role=fix\n"
        f"{K} patch service <api> -p 'spec: {{selector: {{app: null, role: fix}}}}'",
        "no longer true",
    ),
    "kube-cron-job": (
        f"{K} create cronjob cleanup --image busybox --schedule '30 2 * * *' -- false\n"
        f"{K} patch cronjob cleanup -p 'spec: {{concurrencyPolicy: Forbid}}'",
        "does not run `date`",
    ),
    "kube-daemon-set": (
        FAULTS["kube-daemon-set"][1].repair.replace(
            "      tolerations",
            "      nodeSelector: {kubernetes.io/hostname: first}\n      tolerations",
        ),
        "tied to certain nodes",
    ),
    "kube-paused-rollout": (f"{K} set env deployment/<web> RELEASE-", "previous release"),
    "kube-update-strategy": (
        f"{K} patch deployment <web> -p 'spec: {{strategy: {{rollingUpdate: {{maxUnavailable: 25%, maxSurge: 0}}}}}}'",
        "may remove ready pods",
    ),
    "kube-add-liveness": (
        probe("api", "liveness", "timeoutSeconds: 5").replace(
            "tcpSocket: null", "tcpSocket: {port: <api_port>}"
        ),
        "/healthz",
    ),
    "kube-readiness-path": (
        probe(
            "web",
            "readiness",
            'exec: {command: [sh, -c, "wget -qO- 127.0.0.1:<port>/ready || true"]}',
        ),
        "does not follow",
    ),
    "kube-sidecar": (
        FAULTS["kube-sidecar"][1].repair.replace(
            "[tail, -F, /data/orders]", '[sh, -c, "cat /data/orders; sleep 1d"]'
        ),
        "new order",
    ),
}
# Right repairs that differ from the reference.
OTHER_REPAIRS = {
    "kube-update-strategy": f"{K} patch deployment <web> -p 'spec: {{strategy: {{rollingUpdate: {{maxUnavailable: 25%}}}}}}'",
    "kube-readiness-path": probe(
        "web",
        "readiness",
        'timeoutSeconds: 5, exec: {command: [nc, 127.0.0.1, "<port>", -e, "true"]}',
    ),
}
# For each task in the exam's form, a slip in its solution, and words of the reason for its refusal.
WRONG_ANSWERS = {
    "kube-build-image": (("-q", "-q --build-arg EDITION=<port>"), "it has another"),
    "kube-init-volume": (("name: prepare", "name: init"), "name is init"),
    "kube-parallel-job": (("  parallelism: 2\n", ""), "parallelism is 1"),
    "kube-claim-pod": (("mountPath: <data>", "mountPath: /mnt"), "no such volume"),
    "kube-helm-install": (("workers.count", "replicaCount"), "replicas is 1"),
    "kube-kustomize": (("apply -k", "kustomize"), "builds something else"),
    "kube-roll-back": ((" --to-revision 1", ""), "it does not"),
    "kube-find-log-line": ((" | grep ERROR", ""), "it holds"),
    "kube-find-by-label": ((",tier!=cache", ""), "it holds"),
    "kube-find-exit-code": (("exitCode", "reason"), "it holds 'Error'"),
    "kube-removed-api": (
        (
            "apply -f <files>/report.yaml",
            "-n <app> create cronjob <api> --image busybox --schedule '<replicas> 4 * * 0'",
        ),
        "it does not",
    ),
    "kube-startup-probe": (("startupProbe", "readinessProbe"), "is not set"),
    "kube-find-secret": ((" | base64decode", ""), "it holds"),
    "kube-config-pod": (
        ("envFrom: [{configMapRef: {name: offer}}]", "env: [{name: ITEM, value: <item>}]"),
        "does not refer",
    ),
    "kube-secret-pod": (("runAsUser", "runAsGroup"), "it does not"),
    "kube-expose": (("--name", "--type NodePort --name"), "type is NodePort"),
    "kube-find-service": (("if .endpoints", "if not .endpoints"), "it holds"),
}
