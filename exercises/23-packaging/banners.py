"""An operator that keeps a ConfigMap with the text of each Banner."""

import json
import signal
import ssl
import sys
import time
from pathlib import Path
from urllib.error import HTTPError
from urllib.request import Request, urlopen

ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
TLS = ssl.create_default_context(cafile=ACCOUNT / "ca.crt")
BANNERS = "/apis/example.com/v1/namespaces/default/banners"
CONFIGMAPS = "/api/v1/namespaces/default/configmaps"


def call(method, path, body=None):
    token = (ACCOUNT / "token").read_text()
    headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
    data = body and json.dumps(body).encode()
    request = Request(f"https://kubernetes.default.svc{path}", data, headers, method=method)
    with urlopen(request, context=TLS, timeout=10) as response:
        return json.load(response)


def reconcile(banner):
    name, uid, spec = banner["metadata"]["name"], banner["metadata"]["uid"], banner["spec"]
    owner = {"apiVersion": "example.com/v1", "kind": "Banner", "name": name, "uid": uid}
    desired = {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": name, "ownerReferences": [owner]},
        "data": {"text": spec["text"].upper() if spec["style"] == "loud" else spec["text"]},
    }
    existing = call("GET", f"{CONFIGMAPS}?fieldSelector=metadata.name={name}")["items"]
    if not existing:
        call("POST", CONFIGMAPS, desired)
    elif existing[0].get("data") != desired["data"]:
        call("PUT", f"{CONFIGMAPS}/{name}", desired)


# Each change is one request, so the operator can stop at any moment.
signal.signal(signal.SIGTERM, lambda *_: sys.exit())
while True:
    try:
        for banner in call("GET", BANNERS)["items"]:
            reconcile(banner)
    except HTTPError as error:
        print(error.url, error.read().decode().strip())
    except KeyError as error:
        print(f"a Banner lacks the field {error}")
    except OSError as error:
        print(error)
    time.sleep(1)
