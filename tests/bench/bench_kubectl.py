"""`python -m tests.bench.bench_kubectl`: `labkit kubectl get pods` beside kubectl, in a terminal.

The floor is a Python that only imports the standard modules that the command needs. Bytecode is
cached, as after an installation. The contestants take turns. Asserts nothing.
"""

from __future__ import annotations

import shutil
import statistics
import subprocess
import sys
import time
from pathlib import Path

from tests.wire.conftest import private_lab

ROUNDS = 30
LABKIT = str(Path(sys.executable).with_name("labkit"))
COMMANDS = {
    "kubectl": ["kubectl", "get", "pods"],
    "labkit": [LABKIT, "kubectl", "get", "pods"],
    "floor": [sys.executable, "-c", "import http.client, json, pathlib, ssl, typing"],
}


def main() -> None:
    if shutil.which("kubectl") is None:
        sys.exit("needs kubectl")
    with private_lab() as lab:
        env = {**lab.env, "KUBECONFIG": str(lab.paths.kubeconfig), "PYTHONDONTWRITEBYTECODE": ""}
        env["KUBECACHEDIR"] = str(lab.folder / "kubectl-cache")

        def run_ms(*command: str) -> float:
            started_at = time.perf_counter()
            subprocess.run(command, env=env, check=True, stdout=subprocess.DEVNULL)
            return (time.perf_counter() - started_at) * 1000

        run_ms(LABKIT, "kube", "start", "--nodes", "1")
        run_ms("kubectl", "create", "deployment", "web", "--image=nginx", "--replicas=3")
        run_ms("kubectl", "rollout", "status", "deployment/web")
        rounds = [[run_ms(*command) for command in COMMANDS.values()] for _ in range(ROUNDS)]
    medians = [statistics.median(times) for times in zip(*rounds, strict=True)]
    for name, median in zip(COMMANDS, medians, strict=True):
        print(f"{name:<8} {median:6.1f} ms  {median / medians[0]:.2f} of kubectl's time")


if __name__ == "__main__":
    main()
