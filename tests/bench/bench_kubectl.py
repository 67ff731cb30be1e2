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

ROUNDS = 60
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
    for index, name in enumerate(COMMANDS):
        median = statistics.median(times[index] for times in rounds)
        # The machine's speed drifts, so each time is compared with kubectl's in the same round.
        ratio = statistics.median(times[index] / times[0] for times in rounds)
        print(f"{name:<8} {median:6.1f} ms  {ratio:.2f} of kubectl's time")


if __name__ == "__main__":
    main()
