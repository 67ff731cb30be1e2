"""How long `load --disturb all` takes for a sound Deployment of three replicas on three nodes.

The floor is the time for which Kubernetes waits before it gives up on a node.
"""

import os
import time

from labkit.cluster.kube.controllers.node_lifecycle import GRACE_S
from tests.lab.conftest import private_lab
from tests.lab.load.survival import CASES, deploy, disturb


def main():
    with private_lab() as lab:
        deploy(lab, CASES["sound-python"])
        started = time.monotonic()
        result = disturb(lab)
        total_s = time.monotonic() - started
    for entry in result["disturbances"]:
        seconds = entry["ended_at"] - entry["started_at"]
        print(f"{entry['name']:8} {seconds:5.1f} s  {entry['verdict']}")
    print(f"all, with restoring: {total_s:.0f} s, {total_s / GRACE_S:.1f} times the floor")
    print(f"load average: {os.getloadavg()[0]:.1f}")


if __name__ == "__main__":
    main()
