"""Every kind of manifest that the course uses, taken by the API and made true on hollow nodes."""

import asyncio
import contextlib
import random
from typing import NamedTuple

import pytest
import yaml
from aiohttp.test_utils import TestClient, TestServer

from labkit.base.kubeapi.timestamps import stamp
from labkit.cluster.control import WorkQueue, Write
from labkit.cluster.kube.controller_manager import UNWATCHED_RESOURCES, controllers
from labkit.cluster.kube.kubelet.hollow import hollow_node
from labkit.daemon.controlplane.runner import Runner
from labkit.daemon.kube.apiserver.cluster import Cluster
from labkit.daemon.kube.apiserver.server import KubeApi
from tests.support.memory_store import MemoryStore

pytestmark = pytest.mark.long


class Case(NamedTuple):
    """`expected` says for fields of the objects what they become, `KIND/NAME field.field`."""

    name: str
    text: str
    expected: dict


def pod(name, spec, metadata="labels: {app: web}"):
    head = f"apiVersion: v1\nkind: Pod\nmetadata: {{name: {name}, {metadata}}}\nspec:\n"
    return head + "\n".join(f"  {line}" for line in spec.strip("\n").splitlines())


def volume(kind, mount="{name: data, mountPath: /data}"):
    return f"""
containers:
- {{name: web, image: nginx, volumeMounts: [{mount}]}}
volumes:
- {{name: data, {kind}}}
"""


def workload(kind, name, more="", template="", api="apps/v1"):
    return f"""
apiVersion: {api}
kind: {kind}
metadata: {{name: {name}}}
spec:
  {more or "replicas: 2"}
  selector: {{matchLabels: {{app: {name}}}}}
  template:
    metadata: {{labels: {{app: {name}}}}}
    spec:
      containers:
      - name: web
        image: nginx:alpine
        ports: [{{containerPort: 80}}]
        {template}
"""


RUNS = "status.phase"
PROBES = (
    "livenessProbe: {httpGet: {path: /, port: 80}, initialDelaySeconds: 5, periodSeconds: 5}",
    "readinessProbe: {exec: {command: [cat, /tmp/ok]}, timeoutSeconds: 2, failureThreshold: 4}",
)
CASES = (
    Case(
        "a pod with a label, an annotation and a port",
        pod(
            "web",
            "containers:\n- {name: web, image: nginx, ports: [{containerPort: 80}]}",
            "labels: {app: web}, annotations: {author: me}",
        ),
        {
            "pods/web": {
                RUNS: "Running",
                "metadata.annotations.author": "me",
                "spec.containers.0.imagePullPolicy": "Always",
                "spec.containers.0.ports.0.protocol": "TCP",
            }
        },
    ),
    Case(
        "a pod with a command and its arguments",
        pod("once", "restartPolicy: Never\ncontainers:\n"
            "- {name: c, image: busybox, command: [sh, -c], args: [echo hello]}"),
        {"pods/once": {RUNS: "Succeeded", "status.containerStatuses.0.ready": False}},
    ),
    Case(
        "a pod with requests and limits",
        pod("sized", "containers:\n- name: c\n  image: nginx\n  resources:\n"
            "    requests: {cpu: 250m, memory: 64Mi}\n    limits: {cpu: 500m, memory: 128Mi}"),
        {"pods/sized": {RUNS: "Running", "status.qosClass": "Burstable"}},
    ),
    Case(
        "a pod with probes",
        pod("probed", "containers:\n- name: c\n  image: nginx\n  " + "\n  ".join(PROBES)),
        {
            "pods/probed": {
                RUNS: "Running",
                "spec.containers.0.livenessProbe.httpGet.scheme": "HTTP",
                "spec.containers.0.livenessProbe.failureThreshold": 3,
                "spec.containers.0.readinessProbe.periodSeconds": 10,
            }
        },
    ),
    Case(
        "variables from ConfigMap and Secret",
        """
apiVersion: v1
kind: ConfigMap
metadata: {name: settings}
data: {COLOR: blue, nginx.conf: "server {\\n  listen 80;\\n}\\n"}
---
apiVersion: v1
kind: Secret
metadata: {name: login}
type: Opaque
data: {password: c2VjcmV0}
---
"""
        + pod("told", """
containers:
- name: c
  image: nginx
  env:
  - {name: PLAIN, value: text}
  - {name: COLOR, valueFrom: {configMapKeyRef: {name: settings, key: COLOR}}}
  - {name: PASSWORD, valueFrom: {secretKeyRef: {name: login, key: password}}}
  envFrom:
  - {configMapRef: {name: settings}}
"""),
        {
            "configmaps/settings": {"data.COLOR": "blue"},
            "secrets/login": {"type": "Opaque", "data.password": "c2VjcmV0"},
            "pods/told": {RUNS: "Running", "spec.containers.0.env.0.value": "text"},
        },
    ),
    *(
        Case(f"a pod with {kind.partition(':')[0]}", pod("mounts", volume(kind, *more)),
             {"pods/mounts": {RUNS: "Running", **expected}})
        for kind, more, expected in (
            ("emptyDir: {}", (), {}),
            ("hostPath: {path: /srv, type: DirectoryOrCreate}", (), {}),
            ("secret: {secretName: login}", ("{name: data, mountPath: /data, readOnly: true}",),
             {"spec.volumes.0.secret.defaultMode": 420}),
            ("configMap: {name: settings}", (), {"spec.volumes.0.configMap.defaultMode": 420}),
            ("azureFile: {secretName: azure, shareName: share}", (), {}),
            ("awsElasticBlockStore: {volumeID: vol-1, fsType: ext4}", (), {}),
            ("gcePersistentDisk: {pdName: disk, fsType: ext4}", (), {}),
        )
    ),
    Case(
        "a claim that is given a volume, and a pod that uses it",
        """
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 1Gi}}
---
"""
        + pod("keeps", volume("persistentVolumeClaim: {claimName: data}")),
        {
            "persistentvolumeclaims/data": {
                RUNS: "Bound",
                "spec.storageClassName": "standard",
                "status.capacity.storage": "1Gi",
            },
            "pods/keeps": {RUNS: "Running"},
        },
    ),
    Case(
        "a local volume, whose claim waits for the first pod",
        """
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: local}
provisioner: kubernetes.io/no-provisioner
volumeBindingMode: WaitForFirstConsumer
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: disk}
spec:
  capacity: {storage: 5Gi}
  volumeMode: Filesystem
  accessModes: [ReadWriteOnce]
  persistentVolumeReclaimPolicy: Retain
  storageClassName: local
  local: {path: /mnt/disks/one}
  nodeAffinity:
    required:
      nodeSelectorTerms:
      - matchExpressions:
        - {key: kubernetes.io/hostname, operator: In, values: [hollow-2]}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: waits}
spec:
  accessModes: [ReadWriteOnce]
  storageClassName: local
  resources: {requests: {storage: 2Gi}}
---
"""
        + pod("there", volume("persistentVolumeClaim: {claimName: waits}")),
        {
            "storageclasses.storage.k8s.io/local": {"reclaimPolicy": "Delete"},
            "persistentvolumes/disk": {RUNS: "Bound", "spec.claimRef.name": "waits"},
            "persistentvolumeclaims/waits": {RUNS: "Bound", "spec.volumeName": "disk"},
            "pods/there": {RUNS: "Running", "spec.nodeName": "hollow-2"},
        },
    ),
    Case(
        "a Deployment with probes and limits, and Services of every type",
        workload("Deployment", "web", "replicas: 3\n  minReadySeconds: 0\n"
                 "  strategy: {type: RollingUpdate, rollingUpdate: {maxSurge: 1}}",
                 "resources: {limits: {memory: 64Mi}}\n        " + "\n        ".join(PROBES))
        + """
---
apiVersion: v1
kind: Service
metadata: {name: inside}
spec: {selector: {app: web}, ports: [{port: 80}]}
---
apiVersion: v1
kind: Service
metadata: {name: nodes}
spec:
  type: NodePort
  selector: {app: web}
  ports: [{name: http, port: 8080, targetPort: 80, nodePort: 30036}]
---
apiVersion: v1
kind: Service
metadata: {name: balanced}
spec: {type: LoadBalancer, selector: {app: web}, ports: [{port: 80}]}
---
apiVersion: v1
kind: Service
metadata: {name: elsewhere}
spec: {type: ExternalName, externalName: db.example.org}
""",
        {
            "deployments.apps/web": {
                "status.readyReplicas": 3,
                "spec.strategy.rollingUpdate.maxUnavailable": "25%",
                "spec.revisionHistoryLimit": 10,
            },
            "services/inside": {"spec.type": "ClusterIP", "spec.ports.0.targetPort": 80},
            "endpoints/inside": {"subsets.0.addresses": 3, "subsets.0.ports.0.port": 80},
            "services/nodes": {"spec.ports.0.nodePort": 30036},
            "services/balanced": {"spec.allocateLoadBalancerNodePorts": True},
            "services/elsewhere": {"spec.externalName": "db.example.org"},
        },
    ),
    Case(
        "a ReplicaSet",
        workload("ReplicaSet", "set"),
        {"replicasets.apps/set": {"status.readyReplicas": 2}},
    ),
    Case(
        "a StatefulSet with a claim for each pod",
        workload("StatefulSet", "db", "replicas: 2\n  serviceName: db\n  volumeClaimTemplates:\n"
                 "  - metadata: {name: data}\n    spec: {accessModes: [ReadWriteOnce], "
                 "resources: {requests: {storage: 1Gi}}}"),
        {
            "pods/db-1": {RUNS: "Running"},
            "persistentvolumeclaims/data-db-1": {RUNS: "Bound"},
            "statefulsets.apps/db": {"status.readyReplicas": 2},
        },
    ),
    Case(
        "an Ingress, and Endpoints that people write",
        """
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: site, annotations: {nginx.ingress.kubernetes.io/rewrite-target: /}}
spec:
  rules:
  - host: shop.example.org
    http:
      paths:
      - {path: /, pathType: Prefix, backend: {service: {name: old, port: {number: 80}}}}
---
apiVersion: v1
kind: Service
metadata: {name: old}
spec: {ports: [{port: 80}]}
---
apiVersion: v1
kind: Endpoints
metadata: {name: old}
subsets:
- addresses: [{ip: 203.0.113.7}]
  ports: [{port: 80}]
""",
        {
            "ingresses.networking.k8s.io/site": {"spec.ingressClassName": "nginx"},
            "endpoints/old": {"subsets.0.addresses.0.ip": "203.0.113.7"},
        },
    ),
    Case(
        "a CronJob",
        """
apiVersion: batch/v1
kind: CronJob
metadata: {name: nightly}
spec:
  schedule: "0 3 * * *"
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: OnFailure
          containers: [{name: c, image: busybox, command: [date]}]
""",
        {"cronjobs.batch/nightly": {"spec.concurrencyPolicy": "Allow", "spec.suspend": False}},
    ),
)  # fmt: skip


@pytest.fixture
async def api():
    """The API of a cluster whose controllers run, with two hollow nodes."""
    cluster = await Cluster.open(MemoryStore(), random.Random(5))
    parts = controllers(cluster.registry.catalog, "", "/volumes", ("", ""))
    driver = WorkQueue(cluster.view, parts, UNWATCHED_RESOURCES)
    runner = Runner(driver, cluster.commit, cluster.record, cluster.now)

    def on_update(update):
        driver.on_update(update)
        runner.wake()

    cluster.subscribe(on_update)
    driver.start(tuple(cluster.view.kinds()))
    running = asyncio.create_task(runner.run())
    now = stamp(cluster.now())
    names = ("hollow-1", "hollow-2")
    nodes = [hollow_node(name, number, now, "v1.31.0") for number, name in enumerate(names)]
    await cluster.commit([Write(f"nodes/{node['metadata']['name']}", node, 0) for node in nodes])
    async with TestClient(TestServer(KubeApi(cluster).app())) as client:
        yield cluster, client
    running.cancel()
    with contextlib.suppress(asyncio.CancelledError):
        await running


async def post(cluster, client, document):
    kind = cluster.registry.catalog.of_kind(document["apiVersion"], document["kind"])
    root = "/apis" if "/" in document["apiVersion"] else "/api"
    home = "/namespaces/default" if kind is None or kind.namespaced else ""
    plural = kind.plural if kind is not None else f"{document['kind'].lower()}s"
    query = {"fieldValidation": "Strict"}
    path = f"{root}/{document['apiVersion']}{home}/{plural}"
    answer = await client.post(path, json=document, params=query)
    return answer.status, await answer.json()


def field_value(value, path):
    """The value of a field; of a list as a whole, its length."""
    for part in path.split("."):
        if isinstance(value, list):
            value = value[int(part)] if int(part) < len(value) else None
        else:
            value = (value or {}).get(part)
    return len(value) if isinstance(value, list) else value


@pytest.mark.parametrize("case", CASES, ids=lambda case: case.name)
async def test_a_course_manifest_produces_the_expected_objects(api, case):
    cluster, client = api
    for document in yaml.safe_load_all(case.text):
        status, answer = await post(cluster, client, document)
        assert status == 201, answer

    def wrong():
        return [
            f"{word} {path}: {actual!r}, not {desired!r}"
            for word, fields in case.expected.items()
            for path, desired in fields.items()
            if (actual := field_value(value_of(cluster, word), path)) != desired
        ]

    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(60):
            while wrong():  # noqa: ASYNC110
                await asyncio.sleep(0.02)
    assert not wrong()


def value_of(cluster, word):
    resource, _, name = word.rpartition("/")
    kind = cluster.registry.catalog.get(resource)
    return cluster.view.value(kind.key("default" if kind.namespaced else "", name))


async def test_a_removed_api_group_returns_404(api):
    text = workload("Deployment", "old", api="extensions/v1beta1")
    status, answer = await post(*api, yaml.safe_load(text))
    assert (status, answer["reason"]) == (404, "NotFound")
