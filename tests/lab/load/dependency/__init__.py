"""An application of two workloads, with its versions and weaknesses, for each orchestrator."""

import json
from pathlib import Path

from tests.lab.load.survival import labkit

HERE = Path(__file__).parent
REQUESTS = ("-X", "PUT", "--path", "/memos/{{id}}", "--read", "/memos/{{id}}")
_PROBES = {
    "liveness": ("port: 8080, path: /live", "port: 8080, path: /health"),
    "readiness": ("path: /live, port: 8080", "path: /health, port: 8080"),
}


def build(lab, *versions):
    for version in ("1", *versions):
        tags = ["-t", f"memos:{version}", *(["-t", "store:1"] if version == "1" else [])]
        labkit(lab, "docker", "build", "-q", "--build-arg", f"VERSION={version}", *tags, str(HERE))


def manifest(weakness="none", version="1", file="kubernetes.yaml"):
    text = (HERE / file).read_text().replace("memos:1", f"memos:{version}")
    return text.replace(*_PROBES.get(weakness, ("value: none", f"value: {weakness}")))


def deploy(lab, weakness="none"):
    labkit(lab, "kubectl", "apply", "-f", "-", given=manifest(weakness))
    for workload in ("statefulset/db", "deployment/web"):
        labkit(lab, "kubectl", "rollout", "status", workload, "--timeout=180s")


def load(lab, service, *options):
    """Return the JSON of a run that writes and reads memos."""
    run = labkit(lab, "load", service, *REQUESTS, *options, "--json", check=False)
    print(run.stderr)
    assert run.stdout, run.stderr
    result = json.loads(run.stdout)
    assert run.returncode == ["passed", "failed", "inconclusive"].index(result["verdict"])
    return result


def findings(result):
    """Return the avoidable causes of each step that has any, for requests and for writes."""
    found = {}
    for step in result["disturbances"]:
        causes = [cause for cause in step["causes"] if not cause["unavoidable"]]
        for cause in causes + step.get("writes", {}).get("causes", []):
            found.setdefault(step["name"], set()).add(cause["cause"])
    return found
