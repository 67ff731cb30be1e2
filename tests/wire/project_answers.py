"""Answers to the project's milestones, as changes to the reference solutions."""

from __future__ import annotations

from typing import NamedTuple


class Answer(NamedTuple):
    """An answer, and a part of the title of each requirement that it does not meet.

    An edit is (file, old text, new text). Without an old text it writes the file, and without
    either it deletes the file. `base` is the milestone whose solution is edited, if another.
    """

    milestone: int
    name: str
    edits: tuple[tuple[str, str, str], ...] = ()
    unmet: tuple[str, ...] = ()
    base: int | None = None


_GREETING = ("app.py", "Hello from a container", "Moin")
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

RIGHT = (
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
        (_WEB, "  ports:\n    - {", "  type: NodePort\n  ports:\n    - {nodePort: 30080, "),
        (_WEB, "poll:1", "poll:2"),
        (_WEB, "\n", "\r\n"),
    )),
    Answer(8, "sleep-action-and-default-strategy", (
        (_WEB, 'exec: {command: [sleep, "5"]}', "sleep: {seconds: 5}"),
        (_WEB, "  strategy:\n    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}\n", ""),
    )),
    Answer(9, "host-on-the-listener", (
        ("k8s/route.yaml", "  hostnames: [poll.test]\n", ""),
        ("k8s/route.yaml", "name: http,", "name: http, hostname: poll.test,"),
    )),
    Answer(10, "stateful-set", ((_REDIS, "", _STATEFUL_SET),)),
    Answer(11, "any-port-from-web", (
        ("k8s/policy.yaml", "      ports:\n        - {port: 6379}\n", ""),
        (_WEB, "        runAsUser: 1000\n", ""),
    )),
    Answer(12, "defaults-in-templates", (
        ("chart/values.yaml", "", "# The templates have the defaults.\n"),
        (_VALUES, ".Values.image", '.Values.image | default "poll:1"'),
        (_VALUES, ".Values.replicas", ".Values.replicas | default 2"),
        (_VALUES, ".Values.greeting", '.Values.greeting | default "Hi"'),
    )),
)  # fmt: skip

WRONG = (
    Answer(1, "untouched", unmet=("Dockerfile builds",), base=0),
    Answer(1, "no-flask", (("Dockerfile", "RUN pip install flask\n", ""),), ("serves the page",)),
    Answer(1, "old-greeting", (("Dockerfile", "ENV GREETING", "ENV OTHER"),), ("greeting",)),
    Answer(2, "naive", (
        (".dockerignore", "", ""),
        ("Dockerfile", "", _NAIVE),
    ), ("root", "docker stop", "Flask again", ".env")),
    Answer(3, "root-owns-it", (("Dockerfile", " && chown 1000 /data", ""),), ("is counted",)),
    Answer(3, "writes-elsewhere", (("Dockerfile", " DATA_DIR=/data", ""),), ("same volume",)),
    Answer(4, "redis-unused", (("compose.yaml", "REDIS_HOST", "REDIS"),), ("stored in Redis",)),
    Answer(4, "localhost", (("compose.yaml", "HOST: redis", "HOST: localhost"),), ("answers",)),
    Answer(4, "bind-mount", (("compose.yaml", "votes:/data", "./votes:/data"),), ("describes",)),
    Answer(4, "anonymous-volume-and-open-port", (
        ("compose.yaml", 'volumes: ["votes:/data"]', 'ports: ["6379:6379"]'),
    ), ("publishes no port", "survive")),
    Answer(5, "untouched", unmet=("waits until", "crash", "health check"), base=4),
    Answer(5, "checks-nothing", (("compose.yaml", _PROBE, "import flask"),), ("health check",)),
    Answer(6, "compose-file", (("stack.yaml", "image: poll:1", "build: ."),), ("describes",)),
    Answer(6, "one-replica-and-no-volume", (
        ("stack.yaml", "replicas: 2", "replicas: 1"),
        ("stack.yaml", "order: start-first", "order: stop-first"),
        ("stack.yaml", '    volumes: ["votes:/data"]\n', ""),
    ), ("two replicas", "No request fails", "survive")),
    Answer(7, "target-port", ((_WEB, ", targetPort: 5000", ""),), ("answers on port 80",)),
    Answer(7, "indentation", ((_WEB, "  replicas", "\treplicas"),), ("describe",)),
    Answer(8, "untouched", unmet=("after its deletion", "during a rollout", "reach Redis"), base=7),
    Answer(8, "tcp-probe", (
        (_WEB, "httpGet: {path: /healthz, port: 5000}", "tcpSocket: {port: 5000}"),
    ), ("reach Redis",)),
    Answer(9, "any-host", (("k8s/route.yaml", "  hostnames: [poll.test]\n", ""),), ("other host",)),
    Answer(9, "pods-port", (("k8s/route.yaml", "web, port: 80", "web, port: 5000"),), ("Gateway",)),
    Answer(9, "untouched", unmet=("A Gateway",), base=8),
    Answer(10, "empty-dir", (
        (_REDIS, "persistentVolumeClaim: {claimName: votes}", "emptyDir: {}"),
    ), ("survive",)),
    Answer(10, "host-path", (
        (_REDIS, "persistentVolumeClaim: {claimName: votes}", "hostPath: {path: /votes}"),
    ), ("describe",)),
    Answer(11, "untouched", unmet=("read-only", "capabilities", "token", "Only web"), base=10),
    Answer(11, "root-image", ((_REDIS, "        runAsUser: 999\n", ""),), ("answers on",)),
    Answer(7, "defined-twice", (("k8s/old.yaml", "", _STATEFUL_SET),), ("describe",)),
    Answer(11, "policy-selects-nothing", (
        ("k8s/policy.yaml", "{app: redis}", "{app: db}"),
    ), ("Only web",)),
    Answer(12, "fixed-values", (
        (_VALUES, "{{ .Values.image | quote }}", "poll:1"),
        (_VALUES, "{{ .Values.replicas }}", "2"),
        (_VALUES, "name: GREETING", "name: MESSAGE"),
    ), ("`replicas`", "`greeting`", "`image`")),
    Answer(12, "broken-template", ((_VALUES, "replicas }}", "replicas }"),), ("renders",)),
)  # fmt: skip
