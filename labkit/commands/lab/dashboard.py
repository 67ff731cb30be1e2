"""`labkit kube dashboard`: a small web dashboard for the cluster, run as an ordinary pod.

It uses the upstream Kubernetes Dashboard's namespace and names, and the token of the account
`admin-user` signs in. The page calls the API as the signed-in user and has no permissions itself.
"""

from __future__ import annotations

import base64
import json
import subprocess
import sys
import time
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import TYPE_CHECKING, Any

from labkit.base.errors import CommandError
from labkit.base.types import JsonDict

if TYPE_CHECKING:
    from labkit.client import Client


IMAGE = "nginx"
NAME = "kubernetes-dashboard"
_PAGES = Path(__file__).with_name("pages")
_READY_S = 120.0
_RBAC_GROUP = "rbac.authorization.k8s.io"


def _certificate() -> tuple[bytes, bytes]:
    """Return a self-signed certificate and its key, in PEM."""
    from cryptography import x509
    from cryptography.hazmat.primitives import hashes, serialization
    from cryptography.hazmat.primitives.asymmetric import ec

    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, NAME)])
    now = datetime.now(UTC)
    certificate = (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(name)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - timedelta(hours=1))
        .not_valid_after(now + timedelta(days=365))
        .sign(key, hashes.SHA256())
    )
    plain = serialization.NoEncryption()
    form = serialization.PrivateFormat.PKCS8
    pem = serialization.Encoding.PEM
    return certificate.public_bytes(pem), key.private_bytes(pem, form, plain)


def manifests() -> list[JsonDict]:
    """Return the dashboard's Kubernetes objects."""
    labels = {"k8s-app": NAME}
    html = (_PAGES / "dashboard.html").read_text(encoding="utf-8")
    script = (_PAGES / "dashboard.js").read_text(encoding="utf-8")
    page = {
        "index.html": html.replace("</script>", f"{script}</script>"),
        "nginx.conf": (_PAGES / "dashboard.conf").read_text(encoding="utf-8"),
    }
    certificate, key = (base64.b64encode(pem).decode() for pem in _certificate())
    container = {
        "name": NAME,
        "image": IMAGE,
        "imagePullPolicy": "IfNotPresent",
        "command": ["nginx", "-c", "/page/nginx.conf", "-g", "daemon off;"],
        "ports": [
            {"name": "https", "containerPort": 8443},
            {"name": "http", "containerPort": 8080},
        ],
        "readinessProbe": {"httpGet": {"path": "/", "port": "http"}, "periodSeconds": 1},
        "volumeMounts": [
            {"name": "page", "mountPath": "/page"},
            {"name": "certificate", "mountPath": "/certificate"},
        ],
    }
    pod = {
        "terminationGracePeriodSeconds": 1,
        "containers": [container],
        "volumes": [
            {"name": "page", "configMap": {"name": NAME}},
            {"name": "certificate", "secret": {"secretName": f"{NAME}-certs"}},
        ],
    }
    ports = [
        {"name": "https", "port": 443, "targetPort": "https"},
        {"name": "http", "port": 80, "targetPort": "http"},
    ]
    role = {"apiGroup": _RBAC_GROUP, "kind": "ClusterRole", "name": "cluster-admin"}
    admin = {"kind": "ServiceAccount", "name": "admin-user", "namespace": NAME}
    return [
        _manifest("v1", "Namespace", NAME, home=""),
        _manifest("v1", "ServiceAccount", "admin-user"),
        _manifest(f"{_RBAC_GROUP}/v1", "ClusterRoleBinding", "admin-user", home="", roleRef=role,
              subjects=[admin]),
        _manifest("v1", "ConfigMap", NAME, data=page),
        _manifest("v1", "Secret", f"{NAME}-certs", type="kubernetes.io/tls",
              data={"tls.crt": certificate, "tls.key": key}),
        _manifest("apps/v1", "Deployment", NAME, spec={
            "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": pod},
        }),
        _manifest("v1", "Service", NAME,
                  spec={"type": "NodePort", "selector": labels, "ports": ports}),
    ]  # fmt: skip


def _manifest(api: str, kind: str, name: str, home: str = NAME, **fields: Any) -> JsonDict:
    metadata = {"name": name, "labels": {"k8s-app": NAME}} | ({"namespace": home} if home else {})
    return {"apiVersion": api, "kind": kind, "metadata": metadata, **fields}


def _kubectl(lab: Client, config: str, *args: str, stdin: str = "") -> str:
    argv = [sys.executable, "-m", "labkit.cli", "kubectl", "--kubeconfig", config, *args]
    environment = lab.selection.environment()
    process = subprocess.run(
        argv, input=stdin, capture_output=True, text=True, check=False, env=environment
    )
    if process.returncode:
        raise CommandError(process.stderr.strip() or process.stdout.strip())
    return process.stdout


def start(lab: Client) -> str:
    """Deploy the dashboard and return its URL on this machine. Raises CommandError."""
    cluster = lab.json("GET", "/v1/kube")
    if cluster["state"] != "running":
        raise CommandError("no Kubernetes cluster runs in this lab", hint="labkit kube start")
    manifest_list = {"apiVersion": "v1", "kind": "List", "items": manifests()}
    _kubectl(lab, cluster["kubeconfig"], "apply", "--server-side", "--force-conflicts", "-f", "-",
             stdin=json.dumps(manifest_list))  # fmt: skip
    config = cluster["kubeconfig"]
    port_path = '{.spec.ports[?(@.name=="http")].nodePort}'
    port = _kubectl(lab, config, "-n", NAME, "get", "service", NAME, "-o", f"jsonpath={port_path}")
    deadline = time.monotonic() + _READY_S
    while time.monotonic() < deadline:
        ready = _kubectl(lab, config, "-n", NAME, "get", "deployment", NAME,
                         "-o", "jsonpath={.status.readyReplicas}")  # fmt: skip
        for published in lab.json("GET", "/v1/kube")["entrances"]:
            if ready == "1" and str(published["port"]) == port:
                return f"http://{published['address']}:{published['local_port']}/"
        time.sleep(0.5)
    raise CommandError(
        f"the dashboard is not ready after {_READY_S:.0f} s",
        hint=f"kubectl -n {NAME} describe pods",
    )
