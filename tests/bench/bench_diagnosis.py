"""The time of `labkit explain`, against one `exec` in the same source. The target is two seconds.

python -m tests.bench.bench_diagnosis
"""

from __future__ import annotations

import statistics
import timeit

from tests.lab.client import connection_cases as cases
from tests.lab.client.test_diagnosis import apply, run
from tests.lab.conftest import Lab, private_lab


def seconds(lab: Lab, line: str, code: int = 0) -> float:
    """Return the median time of a command, with the start of Python."""
    return statistics.median(timeit.repeat(lambda: run(lab, line, code=code), number=1, repeat=3))


def report(lab: Lab, baseline: str, working: str, *broken: str) -> None:
    """Print a row for each connection."""
    baseline_s = seconds(lab, baseline)
    for question in (working, *broken):
        elapsed_s = seconds(lab, f"explain {question}", int(question != working))
        print(f"{question or '(all)':24} {elapsed_s:5.2f} s {elapsed_s / baseline_s:5.1f} × exec")


def main() -> None:
    """Print the table. The last connection of each platform is dropped, so its attempt waits."""
    with private_lab(LABKIT_OFFLINE="images") as lab:
        run(lab, cases.DOCKER)
        report(
            lab,
            "docker exec client true",
            "client web:80",
            "shy",
            "",
            "client shy:80",
            "one two:80",
        )
        run(lab, "kube start")
        apply(lab, cases.KUBERNETES, "condition=ready pod -l app!=late")
        broken = "svc/number", "", "visitor number:80", "visitor bank:80"
        report(lab, "kubectl exec visitor -- true", "visitor shop:80", *broken)


if __name__ == "__main__":
    main()
