# ruff: noqa: E501, ISC004  (a command line reads best unbroken)
"""Cheap ways to fake the repair of a drill, which its check must refuse."""

from __future__ import annotations

from typing import NamedTuple

from labkit.practice.drills.catalog import FAULTS

K = "kubectl -n <app>"
UPDATE = "docker service update -d --no-resolve-image"
QUICK_EXIT = """--overrides '{"spec": {"terminationGracePeriodSeconds": 0}}'"""
GRANT_ALL = f"{K} create rolebinding all --clusterrole cluster-admin --serviceaccount <app>:default"
OPEN_NODE_PORT = f"{K} patch service <web> -p 'spec: {{type: NodePort}}'"
IN_VOLUME = "docker run --rm --network none -v <volume>:/data busybox"
UP = "docker compose up -d"
NO_PAGE = "✗ A visitor sees"
NO_ROLLOUT = "✗ Both Deployments are rolled out"
NO_HISTORY = "the earlier orders are missing"
EXPOSED = "without going through"
STATIC_PAGE = "sh -c 'echo <item> <price> > /tmp/index.html; httpd -f -p <port> -h /tmp'"


def patch_pod(role: str, fields: str) -> str:
    return f"{K} patch deployment <{role}> -p 'spec: {{template: {{spec: {{{fields}}}}}}}'"


def patch_server(role: str, fields: str) -> str:
    return patch_pod(role, f"containers: [{{name: server, {fields}}}]")


def changed_repair(name: str, old: str, new: str) -> str:
    """Return a kind's reference repair with a slip."""
    repair = FAULTS[name][1].repair
    assert old in repair, name
    return repair.replace(old, new)


def add_flags(role: str, flags: str) -> tuple[str, str]:
    return f"--env-file {role}.env", f"--env-file {role}.env {flags}"


def both_tiers(command: str) -> tuple[str, ...]:
    """Return the edit that starts both containers with `command` in place of the image."""
    return "<image> api", f"{command} api", "<image> web", f"{command} web"


def probe(role: str, kind: str, handler: str) -> str:
    return patch_server(role, f"{kind}Probe: {{httpGet: null, tcpSocket: null, {handler}}}")


# A web tier that returns the right page by itself.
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
FAKES: dict[str, str | tuple[str, ...]] = {
    "nested-restore": ("DATA_DIR=<data>", "DATA_DIR=<data>/backup"),
    "visitor-on-private-network": "docker rm -f <client>",
    "forgotten-tunnel": "docker rm -f <api>",
    "compose-nested-restore": ("DATA_DIR: <data>", "DATA_DIR: <data>/backup"),
    "compose-visitor-on-private-network": "docker rm -f <client>",
    "compose-orphan": "docker rm -f <api>-1",
    "compose-extra-network": "docker rm -f <api>-1",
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
# fmt: off
WRONG_REPAIRS: dict[str, tuple[str | tuple[str, ...], str]] = {
    "missing-variable": (("APIURL=http://<api>", "API_URL=http://localhost"), NO_PAGE),
    "flag-after-image": (("--init api", "api", "-v <volume>:<data>", "--tmpfs <data>:mode=1777"), NO_HISTORY),
    "quoted-env-file": (('TOKEN="<token>"\n', "", "USER <uid>", "ENV TOKEN=<token>\nUSER <uid>"), "read from the image"),
    "paused-container": ((" --restart unless-stopped", ""), "would stay down"),
    "never-started": (("docker create", "docker run -d", "--network <back> --env", "--network <back> --network <front> --env"), EXPOSED),
    "read-only-root": ((" --read-only", " --tmpfs /tmp"), "is writable"),
    "out-of-memory": ((" -e CACHE_MB=10 --memory 8m --memory-swap 8m", ""), "it has no limit"),
    "root-override": ((" -u 0", " -u 0 --cap-drop NET_RAW"), "a server runs as root"),
    "no-restart-policy": ("docker update --restart unless-stopped <web>", "would stay down"),
    "harden-container": (add_flags("web", "--cap-drop NET_RAW --read-only --tmpfs /tmp"), "keeps capabilities"),
    "rotate-logs": (add_flags("api", "--log-opt max-size=1m"), "without limit"),
    "not-executable": (("--chmod=644", "--chmod=744", "USER <uid>\n", ""), "a server runs as root"),
    "entrypoint-path": (both_tiers("--entrypoint /app/server <image>"), "overrides the image's entrypoint"),
    "shell-form-entrypoint": (both_tiers("--entrypoint /app/server <image>"), "overrides the image's entrypoint"),
    "cmd-replaced": (both_tiers("<image> /app/server"), "has no entrypoint"),
    "dockerignore": (("*.env\n*.txt\n", "", "server catalog.txt", "."), "read from the image"),
    "user-before-run": (("USER <uid>\n", "", *both_tiers("-u <uid> <image>")), "overrides the image's user"),
    "stale-tag": (("<image> api", "<app>-server api"), NO_PAGE),
    "secret-in-layer": (("RUN rm", "RUN shred -u"), "read from the image"),
    "secret-in-env": (("USER <uid>", "ENV TOKEN=\nUSER <uid>"), "read from the image"),
    "volume-read-only": (("-v <volume>:<data>:ro", "-v <volume>:/old:ro --tmpfs <data>:mode=1777"), NO_HISTORY),
    "volume-owner": (f"{IN_VOLUME} chown <uid> /data", NO_PAGE),
    "volume-target": (add_flags("api", "--tmpfs <data>:mode=1777"), NO_HISTORY),
    "volume-name": (add_flags("api", "-v <volume>:/old"), NO_HISTORY),
    "data-in-tmpfs": (add_flags("api", "-v <volume>:/mnt"), NO_HISTORY),
    "data-outside-volume": (("DATA_DIR=/tmp", "DATA_DIR=/dev/shm"), NO_HISTORY),
    "mount-hides-files": (("--tmpfs /app ", "", "-p 127.0.0.1::<port> ", ""), "no port of the host"),
    "share-read-only": ("docker run -d --name <app>-audit -v <volume>:/data:ro busybox sleep 1d", "cannot read /audit/orders"),
    "no-shared-network": ("docker network connect <front> <api>", EXPOSED),
    "localhost-url": (("http://localhost:", "http://127.0.0.1:"), NO_PAGE),
    "loopback-bind": (add_flags("api", "--expose <api_port>"), NO_PAGE),
    "wrong-api-port": (add_flags("api", "--expose <api_port>"), NO_PAGE),
    "renamed-container": (("<app>_<api_service>", "<api_service>"), NO_PAGE),
    "published-wrong-port": (("::<wrong_port>", "::<port>/udp"), "no port of the host"),
    "expose-is-not-publish": (("--expose <port>", "-p 127.0.0.1::<api_port>"), "no port of the host"),
    "api-on-public-network": ("docker network disconnect <back> <api>", EXPOSED),
    "edited-container": ("docker exec -u 0 <api> sh -c 'echo <item> <price> > /app/catalog.txt'", "would not have this catalog"),
    "file-mode": (add_flags("api", "-u 0"), "a server runs as root"),
    "nested-restore": (f"{IN_VOLUME} mv /data/backup/orders /data/orders", "today's orders are missing"),
    "visitor-on-private-network": ("docker restart -t 0 <client>", EXPOSED),
    "stopped-process": ("docker restart <web>", NO_PAGE),
    "old-image": ("docker restart <api>", "not the current catalog"),
    "forgotten-tunnel": ("docker restart -t 0 <app>-debug", EXPOSED),
    "compose-unset-variable": (("${SHOP_TOKEN}", "${SHOP_TOKEN:-changeme}"), NO_PAGE),
    "compose-default-network": (("[api]\n", "[api]\n    networks: [default, front]\n"), EXPOSED),
    "compose-health-command": (("service_healthy", "service_started"), "✗ A health check"),
    "compose-profile": ("docker compose run -d --name <app>-once <web_service>", NO_PAGE),
    "compose-stale-secret": ("docker compose restart", NO_PAGE),
    "compose-override-file": (("http://<api_service>:", "http://<api>-1:"), NO_PAGE),
    "compose-entrypoint": (("entrypoint: [web]", "entrypoint: [/app/server]"), NO_PAGE),
    "compose-indentation": (('      ports: ["127.0.0.1::<port>"]\n', ""), "no port of the host"),
    "compose-undefined-volume": (("  orders: {name", "  order: {}\n  orders: {name"), NO_HISTORY),
    "compose-project-volume": (("  orders: {}", "  orders: {name: <app>-orders}"), NO_HISTORY),
    "compose-api-published": (("[api]\n", '[api]\n    expose: ["<api_port>"]\n'), EXPOSED),
    "compose-scale": (f"{UP} --scale <api_service>=<replicas>", "1 running"),
    "compose-use-secret": (("${SHOP_TOKEN}\n", "${SHOP_TOKEN}\n      TOKEN_FILE: /run/secrets/token\n    secrets: [token]\n"), "docker inspect shows it"),
    "compose-edited-container": ("docker exec -u 0 <api>-1 sh -c 'echo <item> <price> > /app/catalog.txt'", "would not have this catalog"),
    "compose-file-mode": (f"{IN_VOLUME} chmod 777 /data", NO_PAGE),
    "compose-nested-restore": (f"{IN_VOLUME} mv /data/backup/orders /data/orders", "today's orders are missing"),
    "compose-visitor-on-private-network": (f"{UP} --force-recreate", EXPOSED),
    "compose-stale-image": (f"{UP} --force-recreate", "not the current catalog"),
    "compose-stale-token": (f"{UP} --force-recreate --no-deps <web_service>", NO_PAGE),
    "compose-stale-environment": ("docker compose restart", NO_PAGE),
    "compose-volume-owner": (("[api]\n", '[api]\n    user: "0"\n'), "a server runs as root"),
    "compose-orphan": (f"{UP} --force-recreate", EXPOSED),
    "compose-extra-network": ("docker compose restart", EXPOSED),
    "compose-disconnected": ("docker network connect --alias <api_service> <front> <api>-1", EXPOSED),
    "compose-paused": ("docker restart <web>-1", NO_PAGE),
    "swarm-constraint": (f"{UPDATE} --constraint-add node.role==manager <api>", NO_PAGE),
    "swarm-reservation": (f"{UPDATE} --reserve-memory 6400G <api>", NO_PAGE),
    "swarm-drained-node": ("docker node update --availability pause <node>", NO_PAGE),
    "swarm-scaled-to-zero": (f"{UPDATE} --force <api>", NO_PAGE),
    "swarm-replicas-per-node": ("docker service scale -d <web>=5", "1 running"),
    "swarm-no-restart": (f"{UPDATE} --restart-condition any <web>", "is not replaced"),
    "swarm-missing-network": (f"{UPDATE} --env-add API_URL=http://tasks.<api>:<api_port> <web>", NO_PAGE),
    "swarm-secret-target": (f"{UPDATE} --env-add TOKEN_FILE=/run/secrets/<app>-token <api>", NO_PAGE),
    "swarm-half-rotated": (f"{UPDATE} --env-rm TOKEN_FILE --env-add TOKEN=<token> <web>", "<web> has it in"),
    "swarm-config-mode": (changed_repair("swarm-config-mode", "catalog.txt", "catalog.txt,mode=0600"), NO_PAGE),
    "swarm-bad-release": (f"{UPDATE} --env-add DATA_DIR=/tmp <api>", NO_HISTORY),
    "swarm-token-in-env": (f"{UPDATE} --env-rm TOKEN <api>", "<web> has it in"),
    "swarm-safe-updates": (changed_repair("swarm-safe-updates", "action rollback", "action pause"), "'pause'"),
    "kube-image-tag": (f"{K} delete pods -l app=<api>", NO_PAGE),
    "kube-init-container": (patch_pod("web", "initContainers: null"), "nothing waits"),
    "kube-storage-class": (FAKES["kube-claim-name"], "lost with the pod"),
    "kube-empty-dir": (patch_pod("api", "volumes: [{name: archive, persistentVolumeClaim: {claimName: orders}}], containers: [{name: server, volumeMounts: [{name: archive, mountPath: /archive}]}]"), "lost with the pod"),
    "kube-failed-job": (changed_repair("kube-failed-job", "[cat, /input/catalog.txt]", "[echo, <item> <price>]"), "does not read the catalog"),
    "kube-bad-release": (f"{K} rollout restart deployment/<web>", NO_ROLLOUT),
    "kube-scaled-to-zero": (f"{K} rollout restart deployment/<api>", NO_PAGE),
    "kube-blue-green": (f"{K} rollout status deployment/<web>\n{K} label pods -l app=<web> track=green --overwrite", "no longer true"),
    "kube-node-selector": (patch_pod("api", "tolerations: [{key: pool, operator: Exists}]"), NO_PAGE),
    "kube-canary": (changed_repair("kube-canary", "app: <web>", "app: canary"), "does not lead to both"),
    "kube-autoscaler": (changed_repair("kube-autoscaler", "--cpu 80%", "--memory 80%"), "another metric"),
    "kube-liveness-port": (patch_server("api", "livenessProbe: {initialDelaySeconds: 3600}"), "does not connect"),
    "kube-crash-loop": (f"{K} set env deployment/<api> DATA_DIR=/tmp", "lost with the pod"),
    "kube-args-without-command": (patch_server("web", "args: [/app/server]"), NO_PAGE),
    "kube-loopback-bind": (patch_server("api", "ports: [{containerPort: <api_port>}]"), NO_PAGE),
    "kube-secret-key": (changed_repair("kube-secret-key", "key: token", "optional: true"), NO_PAGE),
    "kube-missing-config-map": (f"{K} create configmap catalogue", NO_PAGE),
    "kube-stale-environment": (f"{K} rollout restart deployment/<api>", NO_PAGE),
    "kube-run-as-non-root": (patch_pod("web", "securityContext: {runAsNonRoot: false}"), "a server runs as root"),
    "kube-read-only-root": (patch_server("web", "securityContext: {readOnlyRootFilesystem: false}"), "is writable"),
    "kube-service-account": (f"{K} create serviceaccount <api>", NO_PAGE),
    "kube-role-verb": (changed_repair("kube-role-verb", "[get, list]", "[get, watch]"), "may not list pods"),
    "kube-binding-subject": (f"{K} create rolebinding fix --role plugin --user default", "may not list pods"),
    "kube-cpu-request": (f"{K} set resources deployment/<api> --requests cpu=1000", NO_PAGE),
    "kube-quota": (f"{K} create quota larger --hard pods=20", NO_ROLLOUT),
    "kube-token-in-clear": (patch_server("web", "env: [{name: SECRET_TOKEN, valueFrom: {secretKeyRef: {name: token, key: token}}}]"), "deployment/<web> has it in"),
    "kube-harden": (changed_repair("kube-harden", "allowPrivilegeEscalation: false", "privileged: false"), "can gain privileges"),
    "kube-resources": (changed_repair("kube-resources", "64Mi", "64M"), "memory limit 64M"),
    "kube-custom-resource": (changed_repair("kube-custom-resource", "percent: 15", "percent: 85"), "spec.percent is 85"),
    "kube-target-port": (f"{K} patch service <api> --type merge -p 'spec: {{ports: [{{port: <api_port>}}]}}'", NO_PAGE),
    "kube-port-name": (changed_repair("kube-port-name", "targetPort: http", "targetPort: 80"), NO_PAGE),
    "kube-dns-namespace": (f"{K} rollout status deployment/<web>\n" + changed_repair("kube-dns-namespace", "rollout restart", "get"), NO_PAGE),
    "kube-policy-port": (changed_repair("kube-policy-port", "from: [{podSelector: {matchLabels: {app: <web>}}}], ", ""), "allows connections from any"),
    "kube-policy-dns": (changed_repair("kube-policy-dns", "ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}]", "{}"), "allows connections to any address"),
    "kube-policy-selects-nothing": (changed_repair("kube-policy-selects-nothing", "from: [", "from: [{namespaceSelector: {}}, "), "allows connections from any"),
    "kube-add-policy": (changed_repair("kube-add-policy", "}}}], ports", "}}}]}, {ports"), "allows connections from any"),
    "kube-route-port": (changed_repair("kube-route-port", "name: <web>", "name: <api>"), "403"),
    "kube-route-listener": (changed_repair("kube-route-listener", "sectionName: http", "sectionName: edge"), "✗ The Gateway edge"),
    "kube-gateway-class": (changed_repair("kube-gateway-class", "ClassName: nginx", "ClassName: default"), "has no address"),
    "kube-add-route": (changed_repair("kube-add-route", "[<app>.test]", '["*.<app>.test"]'), "404"),
    "kube-ingress-port": (changed_repair("kube-ingress-port", "name: <web>", "name: <api>"), "403"),
    "kube-ingress-class": (changed_repair("kube-ingress-class", "ClassName: nginx", "ClassName: ingress-nginx"), "✗ The ingress controller"),
    "kube-add-ingress": (changed_repair("kube-add-ingress", "host: <app>.test", "host: www.<app>.test"), "404"),
    "kube-node-port": (f"{K} patch service <api> -p 'spec: {{type: NodePort}}'", "no node port"),
    "health-check-port": (("<wrong_port>/healthz'", "<port>/healthz || true'"), "not notice"),
    "add-health-check": (
        (
            "--env-file web.env",
            "--env-file web.env --health-interval 1s --health-cmd 'cat /tmp/www/healthz'",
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
        ("USER <uid>", "COPY --chmod=755 token.txt /run/secrets/token\nUSER <uid>"),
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
        "observed: `false` in busybox",
    ),
    "kube-daemon-set": (
        FAULTS["kube-daemon-set"][1].repair.replace(
            "      tolerations",
            "      nodeSelector: {kubernetes.io/hostname: kube-1}\n      tolerations",
        ),
        "on 1 of 2 nodes",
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
        "only a TCP connection",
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
# fmt: on
# Right repairs that differ from the reference.
OTHER_REPAIRS: dict[str, str | tuple[str, ...]] = {
    "kube-pod-resources": changed_repair("kube-pod-resources", "16Mi", '"16777216"'),
    "kube-policy-dns": changed_repair(
        "kube-policy-dns",
        "ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}]",
        "to: [{namespaceSelector: {}, podSelector: {matchLabels: {k8s-app: kube-dns}}}]",
    ),
    "kube-resources": changed_repair("kube-resources", "64Mi", "67108864"),
    "kube-secret-pod": changed_repair(
        "kube-secret-pod",
        "secret: {secretName: login}",
        "projected: {sources: [{secret: {name: login}}]}",
    ).replace("/etc/login", "/etc/login/"),
    "not-executable": ("USER <uid>", "RUN chmod +x /app/server\nUSER <uid>"),
    "kube-liveness-port": probe(
        "api",
        "liveness",
        'initialDelaySeconds: 3, failureThreshold: 3, exec: {command: [wget, -qO-, "127.0.0.1:<api_port>/healthz"]}',
    ),
    "kube-update-strategy": f"{K} patch deployment <web> -p 'spec: {{strategy: {{rollingUpdate: {{maxUnavailable: 25%}}}}}}'",
    "kube-readiness-path": probe(
        "web",
        "readiness",
        'timeoutSeconds: 5, exec: {command: [nc, 127.0.0.1, "<port>", -e, "true"]}',
    ),
}


class Wrong(NamedTuple):
    """A wrong answer, with words from the result of each requirement that must refuse it."""

    repair: str | tuple[str, ...]
    reasons: tuple[str, ...]


def slips(name: str, *triples: tuple[str, str, str]) -> tuple[str, Wrong]:
    """Return a kind's reference repair with slips: the old text, the new, and the reason."""
    repair = FAULTS[name][1].repair
    for old, new, _ in triples:
        assert old in repair, (name, old)
        repair = repair.replace(old, new)
    return name, Wrong(repair, tuple(reason for _, _, reason in triples))


def after_repair(name: str, script: str, *reasons: str) -> tuple[str, Wrong]:
    return name, Wrong(f"{FAULTS[name][1].repair}\n{script}", reasons)


OF_WEB = "podSelector: {matchLabels: {app: <web>}}"
FOR_DNS = "ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}]"
# fmt: off
_MORE = [
    # First drills
    ("first-stopped", Wrong("docker rm <app>", ("no container of that name",))),
    ("first-wrong-command", Wrong("docker exec -d <app> sh /shop", ("observed: sleep 1d",))),
    slips("first-missing-variable", ("PRICE=<price>", "PRICE=0", "observed: <item> 0")),
    slips("first-old-image", ("<app>:2", "-e PRICE=<price> <app>:1", "observed: <app>:1")),
    slips("first-mount-point", ("<volume>:/data", "<volume>:/orders", "No such file")),
    slips("first-wrong-port", ("-p 127.0.0.1::", "--expose ", "published: none")),
    # Requirements that no fault breaks
    ("missing-variable", Wrong(("APIURL=", "API_URL=", "# A shop in two", "# My shop in two"), ("does not serve the original",))),
    after_repair("never-started", "docker rm -f <wiki>", "<wiki> is not running"),
    slips("kube-daemon-set", ("[sleep, 1d]", "[sleep, 1h]", "observed: `sleep 1h`")),
    # Only some requests are answered
    slips("kube-route-port", ("port: 80}", "port: 80, weight: 3}, {name: <web>, port: <port>}", "of 30 requests failed")),
    # "Only" and "nowhere", from other sides
    after_repair("forgotten-tunnel", "docker network create <app>-outside\ndocker run -d --name <app>-debug --network <back> --network <app>-outside -p 127.0.0.1::<wrong_port> busybox sleep 1d", "<app>-debug publishes"),
    slips("share-read-only", (":ro", ":ro -v <volume>:/work", "writable at /work")),
    ("secret-in-env", Wrong(("ENV TOKEN=<token>", "ENV TOKEN=fresh", "<data>\nTOKEN=<token>", "<data>", "<api_port>\nTOKEN=<token>", "<api_port>"), ("the image's configuration",))),
    ("compose-use-secret", Wrong(("=<token>\n", "=fresh\n", "<token>\n", "fresh\n"), ("shows it in Config.Env",))),
    after_repair("swarm-rotate-secret", f"{UPDATE} --env-rm TOKEN_FILE --env-add TOKEN=new-<first_order> <web>", "<web> has it in"),
    after_repair("swarm-token-in-env", "docker config create <app>-settings token.txt", "the config <app>-settings has it"),
    after_repair("kube-token-in-clear", f"{K} annotate deployment <web> token=<token>", "metadata.annotations.token"),
    slips("kube-add-policy", (OF_WEB, f"namespaceSelector: {{}}, {OF_WEB}", "with the labels of the pod <web>")),
    slips("kube-policy-dns", (FOR_DNS, "to: [{namespaceSelector: {}}, {podSelector: {matchLabels: {k8s-app: kube-dns}}}]", "to any new pod")),
    after_repair("kube-role-verb", f"{K} create role peek --verb get --resource secrets\n{K} create rolebinding peek --role peek --group system:serviceaccounts", "it may get secrets"),
    slips("kube-allow-client", ("from: [{", "from: [{namespaceSelector: {}, ", "with the labels of the pod <client>")),
    slips("kube-ingress-path", ("<item>*", "<item>", "404"), ("--class", "--rule '<app>.test/admin=<web>:80' --class", "/admin leads there")),
    slips("kube-grant-role", ("pods,", "jobs,pods,", "it may get jobs"), ("get,list", "get", "it may not list pods")),
    after_repair("kube-grant-role", "kubectl -n default create rolebinding <app>-view --clusterrole view --serviceaccount <app>:<api>", "✗ It may not read other namespaces"),
    # Tasks in the exam's form
    slips("kube-define-class", ("reclaimPolicy: Retain\n", "", "reclaimPolicy is Delete"), ("labkit.io/folder", "standard", "provisioner is standard"), ("WaitForFirstConsumer", "Immediate", "is Immediate")),
    slips("kube-switch-track", ("release: r<api_port>", "release: null", "-blue-")),
    after_repair("kube-switch-track", f"{K} delete deployment <web>-blue", "<web>-blue among"),
    slips("kube-scale-policy", ("scaleDown", "scaleUp", "✗ It waits"), ("--max <replicas>", "--max 9", "maxReplicas is 9"), ("<replicas>5%", "80%", "averageUtilization is 80")),
    slips("kube-place-pod", ("effect: NoSchedule", "effect: NoExecute", "NoExecute"), ("[linux]", "[Linux]", "values is Linux")),
    slips("kube-find-open-port", ("netstat -ltn", "echo :<wrong_port>", "it holds")),
    slips("kube-find-runtime", ("containerRuntimeVersion", "kubeletVersion", "it holds")),
    slips("kube-find-allocatable", ("allocatable.memory", "allocatable.pods", "it holds")),
    slips("kube-grant-role", ("--role reader", "--clusterrole view", "✗ It may do nothing more")),
    slips("kube-pod-account", (", automountServiceAccountToken: false", "", "has one"), ("Name: <api>", "Name: default", "observed: default")),
    slips("kube-pod-security", ("/warn", "/audit", "is not set"), ("=baseline", "=privileged", "is privileged")),
    slips("kube-set-quota", ("limits.memory", "memory", "is not set"), ("pods=<replicas>0", "pods=5", "pods is 5")),
    slips("kube-pod-resources", (", limits: {memory: <port>Mi}", "", "memory is 64Mi"), ("16Mi", "16M", "memory is 16M")),
    slips("kube-capabilities", ("drop: [ALL], ", "", "observed: CapBnd"), ("allowPrivilegeEscalation", "privileged", "observed: NoNewPrivs")),
    slips("kube-define-resource", ("type: integer", "type: number", "type is number"), ("percent: <replicas>0", "percent: 5", "percent is 5")),
    slips("kube-define-resource", ("Namespaced", "Cluster", "scope is Cluster")),
    ("kube-allow-client", Wrong(changed_repair("kube-allow-client", "}}}], ports", "}}}]}, {ports"), ("observed: <api> can connect", "observed: <client> can connect"))),
    slips("kube-ingress-path", ("/<item>*", "/*", "/ leads there")),
    slips("kube-header-route", ("    - {backendRefs: [{name: <web>, port: 80}]}\n", "", "404"), ("{name: <api>", "{name: <web>", "another page: <first_order>")),
    slips("kube-build-image", ("-q", "-q --build-arg EDITION=<port>", "observed: root")),
    ("kube-build-image", Wrong("docker build -q -t <app>-tool:2.0 - <<EOF\nFROM busybox\nARG EDITION=<port>\nUSER <uid>\nEOF", ("no layer has its text", "✗ It sets EDITION"))),
    slips("kube-init-volume", ("[sleep, 1d]", "[sh, -c, echo <first_order> > /work/id; sleep 1d]", "not what writes")),
    ("kube-init-volume", Wrong(changed_repair("kube-init-volume", "/work", "/data"), ("No such file", "it is at /data"))),
    slips("kube-parallel-job", ("  parallelism: 2\n", "", "parallelism is 1"), ("  completions: <replicas>\n", "", "completions is 1"), ("[echo, <item>]", "[date]", "they run 'date'")),
    slips("kube-claim-pod", ("mountPath: <data>", "mountPath: /mnt", "it is at /mnt"), ("<replicas>0Mi", "5Mi", "storage is 5Mi"), ("containers: [", "nodeSelector: {disk: ssd}\n  containers: [", "phase is Pending")),
    slips("kube-helm-install", ("workers.count=<replicas>", f"replicaCount=<replicas>\n{K} scale deployment/<web> --replicas <replicas>", "in its manifest, replicas is 1")),
    ("kube-helm-install", Wrong(("count: 1", "count: <replicas>"), ("values.yaml was changed", "<web> among"))),
    slips("kube-kustomize", ("apply -k", "kustomize", "observed: <web_service> with replicas: 1")),
    ("kube-kustomize", Wrong(("replicas: 1", "replicas: <replicas>"), ("deployment.yaml was changed",))),
    slips("kube-roll-back", (" --to-revision 1", "", "observed: BUILD is"), ("--replicas <replicas>", "--replicas 1", "replicas is 1")),
    slips("kube-find-log-line", (" | grep ERROR", "", "it holds")),
    slips("kube-find-by-label", (",tier!=cache", "", "it holds")),
    slips("kube-find-exit-code", ("exitCode", "reason", "it holds 'Error'")),
    ("kube-removed-api", Wrong(f"{K} create cronjob <api> --image busybox --schedule @daily", ("observed: batch/v1beta1", "schedule is @daily"))),
    slips("kube-startup-probe", ("startupProbe", "readinessProbe", "is not set"), ('"<port>"', '"<wrong_port>"', "refused")),
    slips("kube-find-secret", (" | base64decode", "", "it holds")),
    slips("kube-config-pod", ("envFrom: [{configMapRef: {name: offer}}]", "env: [{name: ITEM, value: <item>}]", "does not refer")),
    ("kube-config-pod", Wrong(changed_repair("kube-config-pod", "ITEM=", "item="), ("data.ITEM is not set", "observed: ITEM="))),
    slips("kube-secret-pod", ("runAsUser", "runAsGroup", "observed: 0"), ("/etc/login", "/login", "it is at /login"), ("password=", "pass=", "No such file")),
    slips("kube-expose", ("--name", "--type NodePort --name", "type is NodePort"), (" --target-port <port>", "", "refused")),
    slips("kube-find-service", ("if .endpoints", "if not .endpoints", "it holds")),
]
# fmt: on
# A requirement that no fault breaks must refuse a wrong answer to the first kind that has it,
# unless another kind is named here for the start of its title.
REFUSED_IN = {
    "never-started": "What runs beside",
    "entrypoint-path": "The program, its entrypoint",
    "compose-indentation": "The shop's port",
    "compose-health-command": "A health check",
    "compose-secret-not-granted": "The image does not",
    "kube-readiness-path": "A readiness probe",
}


def wrong_answers(name: str) -> list[Wrong]:
    answers = [answer for kind, answer in _MORE if kind == name]
    if name in WRONG_REPAIRS:
        repair, reason = WRONG_REPAIRS[name]
        answers.insert(0, Wrong(repair, (reason,)))
    return answers
