"""Run the Kubernetes cases of tests/lab/load/lost_writes on another cluster.

    python -m tests.support.differential.lost_writes save images.tar    # load these onto its nodes
    python -m tests.support.differential.lost_writes run KUBECONFIG [--only PATTERN]

KUBECONFIG names a throw-away cluster with a default StorageClass. Outside the lab, labkit cannot
kill a container, so each case gets `delete`. Compare the lines with that row of the lab's results.
"""

from __future__ import annotations

import argparse
import os
import re
import tempfile
from pathlib import Path

from tests.lab.conftest import private_lab
from tests.lab.load.lost_writes.cases import CASES, REQUESTS
from tests.lab.load.lost_writes.deployment import labkit, namespace
from tests.lab.load.lost_writes.matrix import load, score

STORES = ("postgres:17", "redis:8", "nginx:1.28")
IN_KUBERNETES = {name: case for name, case in CASES.items() if case.application != "guestbook"}


def save(archive: Path) -> None:
    with private_lab() as lab:
        for name, case in IN_KUBERNETES.items():
            case.write(lab.folder / name)
            labkit(lab.env, "docker", "build", "-q", "-t", f"{name}:1", str(lab.folder / name))
        for image in STORES:
            labkit(lab.env, "docker", "pull", "-q", image)
        images = [f"{name}:1" for name in IN_KUBERNETES]
        labkit(lab.env, "docker", "save", "-o", str(archive), *STORES, *images)


def play(name: str, env: dict[str, str]) -> None:
    case = CASES[name]
    # The cluster need not have a Gateway, so the requests go to the Service behind it.
    entrance = "svc/proxy" if case.application == "orders" else "svc/web"
    requests = (entrance, *REQUESTS[case.application][1:])
    with tempfile.TemporaryDirectory() as directory:
        case.write(Path(directory))
        with namespace(env, name, case, [Path(directory, "kubernetes.yaml")]):
            options = ("--disturb", "delete", "--aim", case.aim)
            result = load(env, name, case, *options, requests=requests)
            rows = [f"{row['workload']} {row['verdict']}" for row in result["disturbances"]]
            print(name, score(env, name, case, result), rows, flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("action", choices=("save", "run"))
    parser.add_argument("file", type=Path)
    parser.add_argument("--only", default="", metavar="PATTERN", help="select cases by name")
    options = parser.parse_args()
    if options.action == "save":
        save(options.file.resolve())
        return
    if not options.file.is_file():
        parser.error(f"{options.file} is not a file")
    for name in IN_KUBERNETES:
        if re.search(options.only, name):
            play(name, {**os.environ, "KUBECONFIG": str(options.file)})


if __name__ == "__main__":
    main()
