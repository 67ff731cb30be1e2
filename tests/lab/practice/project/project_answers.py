"""Answers to the project's milestones, as changes to the reference solutions."""

from __future__ import annotations

from typing import NamedTuple

from . import node_poll


class Answer(NamedTuple):
    """An answer, and a part of the title of each requirement that it does not meet.

    An edit is (file, old text, new text). Without an old text it writes the file, and without
    either it deletes the file. `base` is the milestone whose solution is edited, if another.
    The report must contain `shows`.
    """

    milestone: int
    name: str
    edits: tuple[tuple[str, str, str], ...] = ()
    unmet: tuple[str, ...] = ()
    base: int | None = None
    shows: str = ""


_GREETING = ("app.py", "Hello from a container", "Moin")
_HOOK, _SCRIPT = "hooks/post-receive", "release.sh"
_HOOK_WITHOUT_REGISTRY = """#!/bin/sh
set -eu
image=poll:$(git rev-parse --short main)
rm -rf build && mkdir build && git archive main | tar -x -C build && cd build
docker build -q -t "$image" .
docker run --rm "$image" python -c "import app"
helm upgrade --install poll ./chart -n poll --create-namespace --set image="$image" --wait
"""
_CRASHING_WORKER = """apiVersion: v1
kind: Pod
metadata: {name: worker}
spec: {containers: [{name: worker, image: "poll:1", command: [python, -c, import queues]}]}
"""
_WEB, _REDIS = "k8s/web.yaml", "k8s/redis.yaml"
_COPY_ALL = """FROM python:slim
WORKDIR /srv
COPY requirements.txt ./
RUN pip install -r requirements.txt && useradd poll
COPY . .
USER poll
ENTRYPOINT exec python app.py
"""
_NAIVE = """FROM python:slim
COPY . /app
RUN pip install flask; rm -f /app/.env
CMD cd /app; python app.py; echo ended
"""
_COMPOSE = """name: mine
services:
  web:
    build: {context: .}
    image: poll:1
    container_name: poll
    ports: [{target: 5000, published: "8000"}]
    environment: [REDIS_HOST=store]
    networks: [back]
  redis:
    image: redis:7
    volumes: [{type: volume, source: data, target: /data}]
    networks: {back: {aliases: [store]}}
networks: {back: {name: poll}}
volumes: {data: {name: poll-votes}}
"""
_STATEFUL_SET = """apiVersion: apps/v1
kind: StatefulSet
metadata: {name: redis, namespace: poll}
spec:
  serviceName: redis
  selector: {matchLabels: {tier: store}}
  template:
    metadata: {labels: {tier: store}}
    spec:
      containers:
        - {name: server, image: "redis:7", volumeMounts: [{name: data, mountPath: /data}]}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: v1
kind: Service
metadata: {name: redis, namespace: poll}
spec: {selector: {tier: store}, ports: [{port: 6379}]}
"""
_PROBE = "import urllib.request as r; r.urlopen('http://127.0.0.1:5000/healthz')"
_VALUES = "chart/templates/web.yaml"
_POLICY, _ROUTE = "k8s/policy.yaml", "k8s/route.yaml"
_NODE = (
    ("app.py", "", ""),
    ("requirements.txt", "", ""),
    ("server.js", "", node_poll.SERVER),
    ("package.json", "", node_poll.PACKAGE),
    ("Dockerfile", "", node_poll.DOCKERFILE),
)
_STACK_PROBE = (
    "import urllib.request as r; r.urlopen(r.Request('http://127.0.0.1:5000', method='OPTIONS'))"
)
_NODE_PROBE = (f'"python", "-c", "{_PROBE}"', f'"node", "-e", "{node_poll.PROBE}"')
_NODE_STACK_PROBE = (f'"python", "-c", "{_STACK_PROBE}"', _NODE_PROBE[1])
_SITE = """FROM busybox
RUN mkdir /www && echo '<h1>My list</h1>' > /www/index.html
CMD ["sh", "-c", "trap 'exit 0' TERM; httpd -f -p 5000 -h /www & wait"]
"""
_DENY_ALL = """apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: deny-all}
spec: {podSelector: {}, policyTypes: [Ingress, Egress]}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: web}
spec: {podSelector: {matchLabels: {app: web}}, ingress: [{}], egress: [{}]}
"""
_RELAY = """  relay:
    image: busybox
    command: nc -ll -p 7000 -e nc redis 6379
    stop_signal: SIGKILL
    ports: ["7000:7000"]
"""
_TOKEN = "{name: token, projected: {sources: [{serviceAccountToken: {path: token}}]}}"
_TWO_STAGES = """FROM python:slim AS source
COPY . /source
FROM python:slim
RUN ["python", "-m", "pip", "install", "flask"]
COPY --from=source /source/app.py /
USER nobody
CMD exec python /app.py
"""
# Without the image's entrypoint, Redis stays root, and can write to any directory.
_AS_ROOT = "--protected-mode no\n    entrypoint: []"
_OTHER_DIRECTORY = ("compose.yaml", "only yes", f"only yes --dir /votes {_AS_ROOT}")
_REDIS_PROBE = '["CMD", "redis-cli", "-e", "ping"]'
_CONNECT = "import os, socket; socket.create_connection((os.environ['REDIS_HOST'], 6379), 2)"
_TCP_PROBE = (_WEB, "httpGet:\n              path: /healthz", "tcpSocket:")
_WAIT_FOR_REDIS = f"""      initContainers:
        - name: wait
          image: poll:1
          env: [{{name: REDIS_HOST, value: redis}}]
          command: [sh, -c, 'until python -c "$0"; do sleep 1; done', "{_CONNECT}"]
      containers:
"""
_SETTINGS = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: poll}\ndata: {REDIS_HOST: redis}\n"
_VARIABLES = "env:\n            - name: REDIS_HOST\n              value: redis"
_CLAIM = "persistentVolumeClaim:\n            claimName: votes"

RIGHT = (
    Answer(1, "longer-greeting", (("Dockerfile", "Good morning", "Hello from a container, Ada"),)),
    Answer(2, "password-only-in-an-earlier-stage", (
        (".dockerignore", "", ""),
        ("Dockerfile", "", _TWO_STAGES),
    )),
    Answer(4, "volume-at-another-path", (_OTHER_DIRECTORY, ("compose.yaml", ":/data", ":/votes"))),
    Answer(5, "both-connect-to-redis", (
        ("compose.yaml", _PROBE, _CONNECT),
        ("compose.yaml", _REDIS_PROBE, "redis-cli -h redis ping | grep PONG"),
    )),
    Answer(7, "config-map-and-named-port", (
        ("k8s/settings.yml", "", _SETTINGS),
        (_WEB, _VARIABLES, "envFrom: [{configMapRef: {name: poll}}]"),
        (_WEB, "poll:1", "poll:1\n          ports: [{name: http, containerPort: 5000}]"),
        (_WEB, "targetPort: 5000", "targetPort: http"),
    )),
    Answer(8, "init-container-waits", (_TCP_PROBE, (_WEB, "      containers:\n", _WAIT_FOR_REDIS))),
    Answer(8, "application-waits", (
        (_WEB, '[sleep, "5"]', '["true"]'),
        ("app.py", "stopping.wait()", "stopping.wait()\n    threading.Event().wait(6)"),
    )),
    *(Answer(number, "node", _NODE) for number in (1, 2, 3, 4, 7, 8, 9, 10, 11, 12)),
    Answer(5, "node", (*_NODE, ("compose.yaml", *_NODE_PROBE))),
    Answer(6, "node", (*_NODE, ("stack.yaml", *_NODE_STACK_PROBE))),
    Answer(2, "gunicorn-on-a-pinned-python", (
        ("requirements.txt", "flask", "gunicorn\nflask"),
        ("Dockerfile", "python:3.15-slim", "python:3.12-slim"),
        ("Dockerfile", '"python", "app.py"', '"gunicorn", "-b", ":5000", "app:app"'),
    )),
    Answer(2, "root-starts-the-server-as-a-user", (
        ("Dockerfile", "", _SITE.replace("httpd -f", "httpd -f -u 1000")),
    ), shows="does not apply: no step"),
    Answer(3, "no-shell", (("Dockerfile", "USER 1000", "RUN rm /bin/sh\nUSER 1000"),)),
    Answer(4, "mounted-configuration", (
        ("redis.conf", "", "appendonly yes\nprotected-mode no\n"),
        ("compose.yaml", "--appendonly yes", "/etc/redis.conf"),
        ("compose.yaml", "votes:/data", "votes:/data\n      - ./redis.conf:/etc/redis.conf:ro"),
    )),
    Answer(7, "full-dns-name-and-latest-redis", (
        (_WEB, "value: redis", "value: redis.default.svc.cluster.local"),
        (_REDIS, "redis:8", "redis"),
    )),
    Answer(9, "parent-with-a-namespace", (
        (_ROUTE, "- name: poll", "- {name: poll, namespace: default}"),
    )),
    Answer(11, "default-denial", (("k8s/deny.yaml", "", _DENY_ALL),)),
    Answer(1, "edited-greeting", (_GREETING, ("Dockerfile", 'ENV GREETING="Good morning"\n', ""))),
    Answer(2, "copy-all-and-ignore", (("Dockerfile", "", _COPY_ALL),)),
    Answer(3, "volume-instruction", (("Dockerfile", "USER 1000", "VOLUME /data\nUSER 1000:1000"),)),
    Answer(4, "fixed-names", (("compose.yaml", "", _COMPOSE),)),
    Answer(5, "shell-form-and-on-failure", (
        ("compose.yaml", f'["CMD", "python", "-c", "{_PROBE}"]', f'python -c "{_PROBE}"'),
        ("compose.yaml", "unless-stopped", "on-failure"),
    )),
    Answer(6, "stop-first", (("stack.yaml", "order: start-first", "order: stop-first"),)),
    Answer(7, "node-port-and-crlf", (
        (_WEB, "  ports:\n    -", "  type: NodePort\n  ports:\n    - nodePort: 30080\n     "),
        (_WEB, "poll:1", "poll:2"),
        (_WEB, "\n", "\r\n"),
    )),
    Answer(8, "sleep-action-and-default-strategy", (
        (_WEB, 'exec:\n                command: [sleep, "5"]', "sleep: {seconds: 5}"),
        (_WEB, "  strategy:\n    rollingUpdate:\n      maxUnavailable: 0\n      maxSurge: 1\n", ""),
    )),
    Answer(9, "host-on-the-listener", (
        (_ROUTE, "  hostnames:\n    - poll.test\n", ""),
        ("k8s/route.yaml", "name: http", "name: http\n      hostname: poll.test"),
    )),
    Answer(10, "stateful-set-in-another-namespace", (
        (_REDIS, "", _STATEFUL_SET),
        (_WEB, "value: redis", "value: redis.poll"),
    )),
    Answer(11, "any-port-from-web", (
        ("k8s/policy.yaml", "      ports:\n        - port: 6379\n", ""),
        (_WEB, "        runAsUser: 1000\n", ""),
    )),
    Answer(12, "defaults-in-templates", (
        ("chart/values.yaml", "", "# The templates have the defaults.\n"),
        (_VALUES, ".Values.image", '.Values.image | default "poll:1"'),
        (_VALUES, ".Values.replicas", ".Values.replicas | default 2"),
        (_VALUES, ".Values.greeting", '.Values.greeting | default "Hi"'),
    )),
    Answer(13, "entrypoint-and-no-wait", (
        (_SCRIPT, '--rm "$image" python', '--rm --entrypoint python "$image"'),
        (_SCRIPT, " --wait --timeout 2m", ""),
    )),
    Answer(7, "kustomization", (
        ("k8s/kustomization.yaml", "", "resources: [web.yaml, redis.yaml]\nnamespace: shop\n"),
    )),
)  # fmt: skip

WRONG = (
    Answer(2, "killed", (("Dockerfile", "USER", "STOPSIGNAL SIGKILL\nUSER"),), ("docker stop",)),
    Answer(4, "bind-mount-at-another-path", (
        _OTHER_DIRECTORY,
        ("compose.yaml", "votes:/data", "./votes:/votes"),
    ), ("bind mount",)),
    Answer(5, "redis-is-always-healthy", (
        ("compose.yaml", _REDIS_PROBE, "redis-cli ping; echo done"),
    ), ("before it listens",)),
    Answer(7, "two-stores", ((_REDIS, "replicas: 1", "replicas: 2"),), ("describe",)),
    Answer(9, "other-port", ((_ROUTE, "P\n      port: 80", "P\n      port: 8"),), ("A Gateway",)),
    Answer(11, "web-as-root-and-no-claim", (
        (_WEB, "runAsNonRoot: true\n        runAsUser: 1000", "runAsUser: 0"),
        (_REDIS, _CLAIM, "emptyDir: {}"),
    ), ("as root", "survive")),
    Answer(1, "magic-line", (("Dockerfile", "FROM", "%%docker build -\nFROM"),), ("builds",)),
    Answer(1, "loopback", (("app.py", "0.0.0.0", "127.0.0.1"),), ("serves",), shows="on 0.0.0.0"),
    Answer(2, "site-as-root", (("Dockerfile", "", _SITE),), ("root",), shows="`httpd -f"),
    Answer(2, "naive-node", (
        *_NODE,
        (".dockerignore", "", ""),
        ("Dockerfile", "COPY package.json", "COPY ."),
        ("Dockerfile", "USER node\n", ""),
        ("server.js", "SIGTERM", "SIGHUP"),
    ), ("root", "docker stop", "dependencies again", ".env"), shows="npm install"),
    Answer(3, "script-as-root", (
        ("app.py", '"""A poll', '#!/usr/local/bin/python\n"""A poll'),
        ("Dockerfile", "USER 1000", "RUN chmod +x app.py"),
        ("Dockerfile", '"python", "app.py"', '"./app.py"'),
    ), ("root",)),
    Answer(4, "relayed-port", (
        ("compose.yaml", "services:\n", "services:\n" + _RELAY),
    ), ("publishes no port",), shows="port 7000"),
    Answer(9, "wildcard", ((_ROUTE, "- poll.", '- "*.x.org"\n    - poll.'),), ("other host",)),
    Answer(11, "extra-dash-and-projected-token", (
        (_POLICY, "from:", "from:\n        - namespaceSelector: {matchLabels: {team: poll}}"),
        (_REDIS, "      volumes:\n", f"      volumes:\n        - {_TOKEN}\n"),
        (_REDIS, "/data\n", "/data\n            - {name: token, mountPath: /mnt}\n"),
    ), ("token", "Only web")),
    Answer(11, "label-from-every-namespace", (
        (_POLICY, "- podSelector", "- namespaceSelector: {}\n          podSelector"),
    ), ("Only web",), shows="with the labels of"),
    Answer(1, "untouched", unmet=("Dockerfile builds",), base=0),
    Answer(1, "no-flask", (("Dockerfile", "RUN pip install flask\n", ""),), ("serves",)),
    Answer(1, "old-greeting", (("Dockerfile", "ENV GREETING", "ENV OTHER"),), ("greeting",)),
    Answer(2, "naive", (
        (".dockerignore", "", ""),
        ("Dockerfile", "", _NAIVE),
    ), ("root", "docker stop", "dependencies again", ".env")),
    Answer(3, "root-owns-it", (("Dockerfile", " && chown 1000 /data", ""),), ("is stored",)),
    Answer(3, "writes-elsewhere", (("Dockerfile", " DATA_DIR=/data", ""),), ("same volume",)),
    Answer(4, "redis-unused", (("compose.yaml", "REDIS_HOST", "REDIS"),), ("stored in Redis",)),
    Answer(4, "localhost", (("compose.yaml", "HOST: redis", "HOST: localhost"),), ("answers",)),
    Answer(4, "bind-mount", (("compose.yaml", "votes:/data", "./votes:/data"),), ("describes",)),
    Answer(4, "anonymous-volume-and-open-port", (
        ("compose.yaml", "volumes:\n      - votes:/data", 'ports: ["6379:6379"]'),
    ), ("publishes no port", "survive")),
    Answer(5, "untouched", unmet=("waits until", "listens", "crash", "health check"), base=4),
    Answer(5, "checks-nothing", (("compose.yaml", _PROBE, "import flask"),), ("health check",)),
    Answer(6, "compose-file", (("stack.yaml", "image: poll:1", "build: ."),), ("describes",)),
    Answer(6, "one-replica-and-no-volume", (
        ("stack.yaml", "replicas: 2", "replicas: 1"),
        ("stack.yaml", "order: start-first", "order: stop-first"),
        ("stack.yaml", "    volumes:\n      - votes:/data\n", ""),
    ), ("two replicas", "No request fails", "survive")),
    Answer(7, "target-port", ((_WEB, "targetPort: 5000", ""),), ("answers on port 80",)),
    Answer(7, "indentation", ((_WEB, "  replicas", "\treplicas"),), ("describe",)),
    Answer(8, "untouched", unmet=("after its deletion", "during a rollout", "reach Redis"), base=7),
    Answer(9, "a-second-backend-fails", (
        (_ROUTE, "        port: 80", "        port: 80\n        - {name: redis, port: 6379}"),
    ), ("A Gateway",), shows="requests failed"),
    Answer(8, "tcp-probe", (_TCP_PROBE,), ("reach Redis",)),
    Answer(9, "any-host", ((_ROUTE, "  hostnames:\n    - poll.test\n", ""),), ("other host",)),
    Answer(9, "pods-port", ((_ROUTE, "        port: 80", "        port: 5000"),), ("Gateway",)),
    Answer(9, "only-get", (
        (_ROUTE, "- backendRefs", "- matches: [{method: GET}]\n      backendRefs"),
    ), ("A Gateway",), shows="the vote did not arrive"),
    Answer(9, "untouched", unmet=("A Gateway",), base=8),
    Answer(10, "empty-dir", ((_REDIS, _CLAIM, "emptyDir: {}"),), ("survive",)),
    Answer(10, "host-path", ((_REDIS, _CLAIM, "hostPath: {path: /v}"),), ("describe",)),
    Answer(11, "untouched", unmet=("read-only", "capabilities", "token", "Only web"), base=10),
    Answer(11, "root-image", ((_REDIS, "        runAsUser: 999\n", ""),), ("answers on",)),
    Answer(7, "defined-twice", (("k8s/old.yaml", "", _STATEFUL_SET),), ("describe",)),
    Answer(11, "policy-selects-nothing", (
        ("k8s/policy.yaml", "app: redis", "app: db"),
    ), ("Only web",)),
    Answer(12, "fixed-values", (
        (_VALUES, "{{ .Values.image | quote }}", "poll:1"),
        (_VALUES, "{{ .Values.replicas }}", "2"),
        (_VALUES, "name: GREETING", "name: MESSAGE"),
    ), ("`replicas`", "`greeting`", "`image`")),
    Answer(12, "broken-template", ((_VALUES, "replicas }}", "replicas }"),), ("renders",)),
    Answer(13, "no-hook", unmet=("A push",), base=12, shows="there is no hooks/post-receive"),
    Answer(13, "no-namespace", ((_SCRIPT, " --namespace poll", ""),), ("A push",)),
    Answer(13, "working-copy", (
        (_HOOK, '\ncd "$checkout"', '\ncd "$(dirname "$0")/.."'),
    ), ("A push",), shows="uncommitted"),
    Answer(13, "same-tag", (
        (_SCRIPT, "$(git rev-parse --short HEAD)", "1"),
    ), ("The next push", "through the registry"), shows="it is as before"),
    Answer(13, "ignores-the-test", (
        (_SCRIPT, "set -eu\n", ""), (_SCRIPT, " --wait --timeout 2m", ""),
    ), ("cannot start",)),
    Answer(13, "no-registry", (
        (_HOOK, "", _HOOK_WITHOUT_REGISTRY), (_SCRIPT, "", ""),
    ), ("through the registry",)),
    Answer(13, "no-push", ((_SCRIPT, 'docker push -q "$image"', ""),), ("through the registry",)),
    Answer(7, "crashing-worker", (
        ("k8s/worker.yaml", "", _CRASHING_WORKER),
    ), ("keeps running",), shows="queues"),
    Answer(14, "snapshots", (
        ("chart/templates/redis.yaml", ', --appendonly, "yes", --appendfsync, always', ""),
    ), ("It survives",), shows="confirmed votes"),
    Answer(14, "liveness-needs-redis", (
        ("chart/templates/web.yaml", "tcpSocket:\n              port: 5000\n          life",
         "httpGet: {path: /healthz, port: 5000}\n            periodSeconds: 2\n          life"),
    ), ("outlast an outage",), shows="livenessProbe"),
    Answer(14, "no-redis", (("chart/templates/redis.yaml", "", ""),), ("files describe",)),
    Answer(14, "other-port", ((_VALUES, "targetPort: 5000", "targetPort: 50"),), ("It starts",)),
)  # fmt: skip
