"""One run of `load --read` on a case, and whether it has judged that case correctly."""

import json
from typing import NamedTuple

from tests.lab.load.lost_writes.cases import REQUESTS
from tests.lab.load.lost_writes.deployment import labkit

EXIT_CODES = {"passed": 0, "failed": 1, "inconclusive": 2}
STORED = {
    "orders": ("statefulset/db", "psql", "-U", "postgres", "-Atc", "SELECT item FROM orders"),
    "notes": ("statefulset/redis", "sh", "-c", "redis-cli KEYS '*'; redis-cli LRANGE jobs 0 -1"),
    "guestbook": ("db", "mariadb", "-pexample", "guestbook", "-Ne", "SELECT * FROM entries"),
}
"""The workload and the command that list the stored writes, without the application's help."""


class Score(NamedTuple):
    verdict: str
    causes: set[str]
    """The avoidable causes that were named."""
    lost: int
    wrongly_lost: int
    """How many of those the store still has."""


def load(env, name, case, *options, requests=None):
    """Return the JSON of a run, whose exit status must agree with its verdict."""
    arguments = requests or REQUESTS[case.application]
    aimed = options or ("--disturb", case.disturb, "--aim", case.aim)
    run = labkit(env, "load", *arguments, "-n", name, *aimed, "--json", check=False)
    assert run.stdout, run.stderr
    result = json.loads(run.stdout)
    assert run.returncode == EXIT_CODES[result["verdict"]]
    return result


def stored_ids(env, name, case):
    """Return the text of everything that a case's stores hold."""
    workload, *command = STORED[case.application]
    if case.application != "guestbook":
        selector = f"app={workload.partition('/')[2]}"
        pods = labkit(
            env, "kubectl", "-n", name, "get", "pods", "-l", selector, "-o", "name"
        ).stdout
        commands = [("kubectl", "-n", name, "exec", pod, "--", *command) for pod in pods.split()]
    elif case.cause == "separate-data":
        files = ("sh", "-c", "grep -aoE 'w[0-9a-f]{17}' /tmp/guestbook.db || true")
        commands = [("docker", "exec", f"{name}-app-{number}", *files) for number in (1, 2)]
    else:
        commands = [("docker", "exec", f"{name}-{workload}-1", *command)]
    return "".join(labkit(env, *command).stdout for command in commands)


def score(env, name, case, result):
    """Compare a run's result with what the stores hold now."""
    writes = result["writes"]
    causes = [cause for entry in result["disturbances"] for cause in entry["causes"]]
    named = {cause["cause"] for cause in causes if not cause["unavoidable"]}
    named |= {cause["cause"] for cause in writes["causes"]}
    lost = [key for cause in writes["causes"] if cause["state"] == "lost" for key in cause["ids"]]
    assert len(lost) == writes["lost"]
    stored = stored_ids(env, name, case) if lost else ""
    return Score(result["verdict"], named, len(lost), sum(key in stored for key in lost))


def is_correct(case, outcome):
    if not case.cause:
        return outcome.verdict != "failed"
    return outcome.verdict == "failed" and case.cause in outcome.causes and not outcome.wrongly_lost
