"""Compare the results of `load --disturb` on a cluster with those recorded on a real one.

    python -m tests.support.differential.survival KUBECONFIG [--only PATTERN] [--record]

KUBECONFIG names a throw-away cluster, the lab's or a real one, with the two nodes kube-1 and kube-2
and the images of tests/lab/load/survival. Record only on an idle machine: a real kube-proxy's delay
grows with the load. The recording is from Kubernetes 1.34.3 with kube-proxy in iptables mode.
"""

from __future__ import annotations

import argparse
import json
import os
import re
import subprocess
import sys
from pathlib import Path

from tests.lab.load.survival import CASES, LABKIT, OPTIONS, Case
from tests.support.differential import recording

RECORDED = Path(__file__).with_name("recorded_survival.json")
DISTURBANCES = "delete,drain,rollout"
"""Those that labkit can cause through the API of any cluster."""


def play(case: Case, env: dict[str, str]) -> dict[str, object]:
    """Deploy a case, and return its verdict, and each disturbance's result and lost requests."""

    def run(*args: str, given: str = "", check: bool = True) -> str:
        options = {"env": env, "input": given, "text": True, "stdout": subprocess.PIPE}
        return subprocess.run([*LABKIT, *args], check=check, **options).stdout

    run("kubectl", "apply", "-f", "-", given=case.manifest())
    try:
        run("kubectl", "rollout", "status", "deployment/web", "--timeout=180s")
        load = ("load", "deployment/web", *OPTIONS, "--disturb", DISTURBANCES, "--json")
        result = json.loads(run(*load, check=False))
    finally:
        run("kubectl", "delete", "deployment,service", "web", "--cascade=foreground")
    answer = {"verdict": result["verdict"]}
    for entry in result["disturbances"]:
        answer[entry["name"]] = entry["verdict"]
        answer[f"{entry['name']} lost"] = entry["failed"]
    return answer


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("kubeconfig", type=Path)
    parser.add_argument("--only", default="", metavar="PATTERN", help="select cases by name")
    parser.add_argument("--record", action="store_true", help="store this cluster's answers")
    options = parser.parse_args()
    cases = {name: case for name, case in CASES.items() if re.search(options.only, name)}
    if not cases:
        parser.error(f"no case matches {options.only!r}")
    if not options.kubeconfig.is_file():
        parser.error(f"{options.kubeconfig} is not a file")
    recorded = recording.read(RECORDED)
    disagreements = 0
    for name, case in cases.items():
        answer = play(case, {**os.environ, "KUBECONFIG": str(options.kubeconfig)})
        print(f"{name}, at a load of {os.getloadavg()[0]:.1f}\n  here: {answer}", flush=True)
        if options.record:
            recorded[name] = answer
            recording.write(RECORDED, recorded)
        else:
            print(f"  real: {recorded[name]}")
            disagreements += answer["verdict"] != recorded[name]["verdict"]
    return int(bool(disagreements))


if __name__ == "__main__":
    sys.exit(main())
