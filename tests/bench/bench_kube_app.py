"""`python -m tests.bench.bench_kube_app [ROUNDS]`: from `apply -k` to an application's first page.

The application is that of chapter 20: page, redis, worker, postgres and result, with an Ingress
before the page. A vote counts when the result shows it. Images are in the lab already.
"""

from __future__ import annotations

import http.client
import json
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import yaml

from labkit.lessons.toolbox.samples import SAMPLES
from labkit.records.course.markup import without_marks
from tests.bench.bench_kube_network import Cluster

CHAPTER = Path(__file__).resolve().parents[2] / "notebooks" / "20-capstone.ipynb"
INGRESS = {
    "apiVersion": "networking.k8s.io/v1",
    "kind": "Ingress",
    "metadata": {"name": "vote"},
    "spec": {
        "rules": [
            {
                "host": f"{name}.test",
                "http": {
                    "paths": [
                        {
                            "path": "/",
                            "pathType": "Prefix",
                            "backend": {"service": {"name": name, "port": {"number": 80}}},
                        }
                    ]
                },
            }
            for name in ("vote", "result")
        ]
    },
}


def manifest_cells() -> Iterator[str]:
    for cell in json.loads(CHAPTER.read_text())["cells"]:
        text = without_marks("".join(cell["source"]))
        if cell["cell_type"] == "code" and text.startswith("%%writefile") and "apiVersion:" in text:
            yield text


def write_manifests(folder: Path) -> None:
    """As the chapter applies them in part 3."""
    objects: dict[str, Any] = {}
    for text in manifest_cells():
        for obj in yaml.safe_load_all(text.partition("\n")[2]):
            objects.setdefault(f"{obj['kind']}-{obj['metadata']['name']}".lower(), obj)
    del objects["statefulset-redis"], objects["deployment-kiosk"], objects["service-kiosk"]
    objects["ingress"] = INGRESS
    for name, obj in objects.items():
        (folder / f"{name}.yaml").write_text(json.dumps(obj))
    plan = {
        "resources": [f"{name}.yaml" for name in objects],
        "secretGenerator": [{"name": "password", "literals": ["password=s3cret"]}],
    }
    (folder / "kustomization.yaml").write_text(json.dumps(plan))


def page(address: str, name: str, query: str = "") -> str:
    if not address:
        return ""
    connection = http.client.HTTPConnection(address, timeout=5)
    try:
        connection.request("GET", f"/?{query}", headers={"Host": f"{name}.test"})
        answer = connection.getresponse()
        text = answer.read().decode()
        return text if answer.status == 200 else ""
    except (OSError, http.client.HTTPException):
        return ""
    finally:
        connection.close()


def main(rounds: int = 3) -> None:
    with tempfile.TemporaryDirectory(prefix="lk") as folder:
        cluster = Cluster(Path(folder))
        manifests = Path(folder, "app")
        manifests.mkdir()
        write_manifests(manifests)
        try:
            cluster.labkit("kube", "start", "--nodes", "2")
            cluster.run("docker", "build", "-q", "-t", "voting:1", str(SAMPLES / "voting"))
            for number in range(rounds + 1):  # the first round fetches images
                begin = time.monotonic()
                cluster.ask("apply", "-k", str(manifests))
                address = ""
                while not page(address, "vote", "tea").startswith("Thank"):
                    time.sleep(0.05)
                    address = address or entrance(cluster)
                first = time.monotonic() - begin
                while "tea" not in page(address, "result"):
                    time.sleep(0.05)
                elapsed = time.monotonic() - begin
                if number:
                    print(
                        f"first page after {first:.1f} s, first vote counted after {elapsed:.1f} s"
                    )
                cluster.ask("delete", "-k", str(manifests))
                cluster.ask("delete", "pvc", "--all")
                cluster.ask("wait", "--for=delete", "pod", "--all", "--timeout=120s")
        finally:
            cluster.labkit("down")


def entrance(cluster: Cluster) -> str:
    try:
        output = cluster.labkit("kube", "service", "ingress-nginx/ingress-nginx-controller")
    except RuntimeError:
        return ""
    return output.split()[0].removeprefix("http://").rstrip("/")


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
