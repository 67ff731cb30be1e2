"""Swarm's commands, and what they change in a swarm of one drained node, where no task starts.

The cases are the lines of swarm_commands.txt and seeded mixtures of its flags. An answer holds the
exit status, the output, and every value that changed in the specs of the swarm's objects.

Run as a module, this compares labkit with Docker Engine, under the real
client and under labkit's. With `--public`, it deploys stack files instead.
test_swarm_recorded.py compares labkit's client and engine with the recording.
"""

from __future__ import annotations

import json
import random
import re
import shlex
import shutil
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import Any

from tests.support.differential import recording
from tests.support.differential.compare import plain
from tests.support.differential.compose_files import projects
from tests.support.differential.engines import Answer, Engine, engines, missing, own_client

RECORDED = Path(__file__).with_name("recorded_swarm_commands.json")
MUTATIONS = 60
Case = list[str]
"""Command lines that depend on each other. Only what the first case creates outlives its case."""

_KINDS = ("services", "secrets", "configs", "networks")
_UNORDERED = ("Env", "Hosts", "Secrets", "Configs", "Ports", "Networks")
_FILES = {"pw": "hush", "vars.env": "A=1\n# comment\nB=two words\n", "empty": ""}
_CREATE = "service create -d --no-resolve-image --name s {} busybox sleep 1d"
_UPDATE = "service update -d --no-resolve-image {} s"
_INTENDED = {
    r"membership=accepted .*'output'": "Docker's filter matches no node, though all are accepted",
    r"node promote .*already a manager": "the node is named as it was typed, not by its ID",
    r"inspect --pretty web .*Networks: back": "the client 29 shows a network's ID, not its name",
    r"--network bridge .*Target': \('\w{25}', 'bridge'\)\}$": "the lab stores this name, not an ID",
}
"""Why a case may differ, by a pattern for its line and its difference."""


def _sections() -> dict[str, list[str]]:
    text = Path(__file__).with_suffix(".txt").read_text(encoding="utf-8")
    sections = (section.partition("]\n") for section in text.split("\n[")[1:])
    return {name: body.strip().splitlines() for name, _, body in sections}


def written_cases() -> list[Case]:
    """Return the cases of swarm_commands.txt; the first is the setup."""
    sections = _sections()
    create, update = sections.pop("create"), sections.pop("update")
    full = _CREATE.format(" ".join(sections.pop("to update")))
    return [
        *sections.values(),
        *([_CREATE.format(flags)] for flags in create),
        [full, *(_UPDATE.format(flags) for flags in update)],
    ]


def mutations(seed: int, count: int) -> list[Case]:
    """Return cases that create, update and roll back a service with mixed flags, some mistyped."""
    rng = random.Random(seed)
    sections = _sections()

    def mixture(flags: list[str], length: int) -> str:
        words = shlex.split(" ".join(rng.sample(flags, length)))
        index = rng.randrange(len(words))
        word = words[index]
        if not word.startswith("-"):
            cut = rng.randrange(len(word) + 1)
            words[index] = rng.choice([word, word.upper(), word[:cut] + word[cut + 1 :], "0", ""])
        return shlex.join(words)

    return [
        [
            _CREATE.format(f"{mixture(sections['to update'], 5)} {rng.choice(sections['create'])}"),
            _UPDATE.format(mixture(sections["update"], 2)),
            "service rollback -d s",
        ]
        for _ in range(count)
    ]


def all_cases() -> list[Case]:
    """Return the cases that are recorded."""
    return [*written_cases(), *mutations(1, MUTATIONS)]


def _objects(engine: Engine) -> Iterator[tuple[str, str, dict[str, Any]]]:
    """Yield the kind, ID and spec of each object in the swarm."""
    for kind in _KINDS:
        for obj in engine.ask("GET", f"/{kind}")[1] or ():
            if kind != "networks":
                yield kind, obj["ID"], obj["Spec"]
            elif obj["Scope"] == "swarm":
                keys = ("Name", "Driver", "Internal", "Attachable", "Ingress", "Labels")
                yield kind, obj["Id"], {key: obj[key] for key in keys}


def _state(engine: Engine) -> dict[str, Any]:
    """Return the values of all specs that are not zero, with names in the place of IDs."""
    objects = list(_objects(engine))
    specs = {f"{kind}/{spec['Name']}": spec for kind, _, spec in objects}
    specs["swarm"] = engine.ask("GET", "/swarm")[1]["Spec"]
    specs["node"] = engine.ask("GET", "/nodes")[1][0]["Spec"]
    text = json.dumps(specs).replace(str(engine.folder), "")
    for _, identifier, spec in objects:
        text = text.replace(identifier, spec["Name"])
    values = recording.flatten(_sorted_lists(json.loads(text)))
    return {path: value for path, value in values if value and not path.endswith(".Isolation")}


def _sorted_lists(value: Any, key: str = "") -> Any:
    """Sort the lists that the real client builds from Go maps or sorts by ID."""
    if isinstance(value, dict):
        return {name: _sorted_lists(child, name) for name, child in value.items()}
    if isinstance(value, list) and key in _UNORDERED:
        return sorted(value, key=lambda item: json.dumps(item, sort_keys=True))
    return value


def _remove_others(engine: Engine, retained: set[str]) -> None:
    while others := [(kind, key) for kind, key, _ in _objects(engine) if key not in retained]:
        if any(engine.ask("DELETE", f"/{kind}/{key}")[0] >= 400 for kind, key in others):
            time.sleep(0.05)  # a network is in use until its tasks are removed


def answers(engine: Engine, run: Callable[..., Answer], cases: list[Case]) -> recording.Answers:
    """Run the cases in a new swarm, with a client whose working directory is the engine's."""
    for name, text in _FILES.items():
        (engine.folder / name).write_text(text)
    assert run("swarm", "init", "--advertise-addr", "127.0.0.1").code == 0
    node = engine.ask("GET", "/info")[1]
    assert run("node", "update", "--availability", "drain", node["Swarm"]["NodeID"]).code == 0
    results: recording.Answers = {}
    retained: set[str] = set()
    try:
        for number, case in enumerate(cases):
            before = _state(engine)
            for index, line in enumerate(case):
                result = run(*shlex.split(line.replace("NODE", node["Name"])))
                after = _state(engine)
                answer = {"status": result.code, **recording.changes(before, after)}
                if result.code:
                    answer["error"] = plain(result.err).replace(node["Name"], "NODE")[:240]
                else:
                    lines = plain(result.out).replace(node["Name"], "NODE").splitlines()
                    answer["output"] = sorted(lines) if line.startswith("stack") else lines
                results[f"{number}.{index} {line}"], before = answer, after
            retained = retained or {identifier for _, identifier, _ in _objects(engine)}
            _remove_others(engine, retained)
    finally:
        run("swarm", "leave", "--force")
    return results


def reason_of(name: str, pairs: dict[str, Any]) -> str:
    """Return why a line's answer may differ, or "" if it must not."""
    text = f"{name} {pairs}"
    return next((reason for pattern, reason in _INTENDED.items() if re.search(pattern, text)), "")


def main() -> int:
    options = recording.parse_options(__doc__, count=MUTATIONS)
    if reason := missing():
        raise SystemExit(reason)
    setup, *cases = written_cases()
    cases = [*(cases if options.seed == 1 else ()), *mutations(options.seed, options.count)]
    if options.public:
        deploy = "stack deploy -d --resolve-image never -c public/{} app"
        cases = [[deploy.format(shlex.quote(case.name))] for case in projects(options.public)]
    with tempfile.TemporaryDirectory(prefix="lkd") as directory, engines(Path(directory)) as pair:
        theirs, ours = pair
        for engine in pair if options.public else ():
            shutil.copytree(options.public, engine.folder / "public", symlinks=True)
        expected = answers(theirs, theirs.docker, [setup, *cases])
        if options.record:
            recording.write(RECORDED, expected)
        clients = {"real": ours.docker, "labkit's": partial(own_client, ours.socket, ours.folder)}
        unexplained = sum(
            recording.report(
                f"{name} client", expected, answers(ours, run, [setup, *cases]), reason_of
            )
            for name, run in clients.items()
        )
    return int(unexplained > 0)


if __name__ == "__main__":
    sys.exit(main())
