"""Compare the nodes of a cluster with the recording of real ones, or renew that recording.

    python -m tests.support.differential.nodes KUBECONFIG [--only PATTERN] [--record]

KUBECONFIG names a throw-away cluster, the lab's or a real one. It needs two nodes with the image
busybox:1.38, and a default StorageClass with five volumes. Each case uses a new namespace.
The recording is from Kubernetes 1.34.3 with containerd 2, cgroup v1 and local volumes.
"""

from __future__ import annotations

import argparse
import re
import sys
from pathlib import Path

from tests.support.differential import recording
from tests.support.differential.nodes.agreement import RECORDED, differences, unexplained
from tests.support.differential.nodes.runner import play_all, read_cases


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("kubeconfig", type=Path)
    parser.add_argument("--only", default="", metavar="PATTERN", help="select cases by name")
    parser.add_argument("--record", action="store_true", help="store this cluster's answers")
    parser.add_argument("--jobs", type=int, default=16, help="the number of cases at a time")
    options = parser.parse_args()
    cases = {name: case for name, case in read_cases().items() if re.search(options.only, name)}
    if not cases:
        parser.error(f"no case matches {options.only!r}")
    if not options.kubeconfig.is_file():
        parser.error(f"{options.kubeconfig} is not a file")
    recorded, answers = recording.read(RECORDED), play_all(options.kubeconfig, cases, options.jobs)
    if options.record:
        recording.write(RECORDED, recorded | answers)
        return 0
    different = differences(recorded, answers)
    lines = unexplained(different)
    total = f"{len(cases) - len(different)} of {len(cases)} cases agree; {len(lines)} unexplained"
    print(*lines, total, sep="\n")
    return int(bool(lines))


if __name__ == "__main__":
    sys.exit(main())
