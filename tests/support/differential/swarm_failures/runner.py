"""Runs a scenario on either swarm, and returns the answer of each command and each look."""

from __future__ import annotations

import re
import shlex
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from tests.support.differential.engines import Engine
from tests.support.differential.recording import Answers
from tests.support.differential.swarm_failures.swarms import NODES, DockerSwarm, LabSwarm

HEARTBEAT_S = 2
# An election takes up to 20 s, and the new leader waits up to 15 s for each node.
_SETTLE_MIN_S, _QUIET_S, _SETTLE_MAX_S = 36, 18, 150
# After a repair, the real nodes wait for the back-off of their TCP connections.
_RETURN_MAX_S = 110
_CREATE = (
    "service create -d --no-resolve-image --stop-signal KILL --restart-delay 1s "
    "-e VERSION=1 --name {} busybox sleep 1d"
)


def _message(text: str) -> str:
    text = text.strip().removeprefix("Error response from daemon: ")
    return re.sub(r"\b[a-z0-9]{25}\b", "ID", re.sub(r"\d+\.\d+\.\d+\.\d+", "ADDRESS", text))


def _get(engine: Engine, path: str) -> Any:
    status, body = engine.ask("GET", path)
    if status != 200:
        raise ConnectionError(_message(body["message"]))
    return body


def _cluster(engine: Engine) -> dict[str, list[str]]:
    """Return what `node ls`, `service ls` and `service ps` are printed from."""
    rows: dict[str, list[str]] = {"nodes": [], "services": [], "tasks": []}
    names = {}
    for node in _get(engine, "/nodes"):
        name = names[node["ID"]] = node["Description"].get("Hostname", "-")
        manager = node.get("ManagerStatus") or {}
        standing = "leader" if manager.get("Leader") else manager.get("Reachability", "-")
        spec, status = node["Spec"], node["Status"]
        cells = [name, status["State"], spec["Availability"], spec["Role"], standing]
        rows["nodes"].append(" ".join([*cells, status.get("Message", "")]).strip())
    for service in _get(engine, "/services?status=true"):
        name = names[service["ID"]] = service["Spec"]["Name"]
        replicas = "{RunningTasks}/{DesiredTasks}".format_map(service["ServiceStatus"])
        update = (service.get("UpdateStatus") or {}).get("State", "")
        rows["services"].append(f"{name} {replicas} {update}".strip())
    for task in _get(engine, "/tasks"):
        cells = [names.get(task.get(key), "-") for key in ("NodeID", "ServiceID")]
        version = task["Spec"]["ContainerSpec"]["Env"][0].replace("VERSION=", "v")
        cells += [version, task["DesiredState"], task["Status"]["State"]]
        rows["tasks"].append(_message(" ".join([*cells, task["Status"].get("Err", "")])))
    return {aspect: sorted(lines) for aspect, lines in rows.items()}


def _ask_node(engine: Engine) -> dict[str, Any]:
    answer: dict[str, Any] = {}
    try:
        labels = [container["Labels"] for container in _get(engine, "/containers/json")]
        answer["runs"] = sorted(label["com.docker.swarm.service.name"] for label in labels)
        answer["cluster"] = _cluster(engine)
    except OSError as error:
        answer["refuses"] = str(error)
    return answer


class Run:
    """One scenario on a new swarm."""

    def __init__(self, swarm: DockerSwarm | LabSwarm) -> None:
        self._swarm = swarm
        self._stopped: set[str] = set()
        self._is_repaired = False
        self._values: dict[str, str] = {}

    def set_up(self) -> None:
        self._swarm.start()
        leader = self._swarm.engines["manager-1"]
        for role, token in _get(leader, "/swarm")["JoinTokens"].items():
            self._values[role.lower()] = token
        self._wait_for(lambda rows: sum(" ready " in row for row in rows["nodes"]) == len(NODES))
        for node in _get(leader, "/nodes"):
            if manager := node.get("ManagerStatus"):
                self._values[f"@{node['Description']['Hostname']}"] = manager["Addr"]
        self._prepare(f"swarm update --dispatcher-heartbeat {HEARTBEAT_S}s")
        old_period_ends = time.monotonic() + 6
        self._prepare("node update --availability pause worker-2")
        self._prepare(_CREATE.format("web --replicas 4 --replicas-max-per-node 1"))
        self._wait_for(lambda rows: "web 4/4" in rows["services"])
        self._prepare("node update --availability active worker-2")
        self._prepare(_CREATE.format("agent --mode global"))
        self._wait_for(lambda rows: "agent 5/5" in rows["services"])
        time.sleep(max(0, old_period_ends - time.monotonic()))

    def _prepare(self, line: str) -> None:
        answer = self._command("manager-1", line)
        assert "error" not in answer, answer

    def _wait_for(self, condition: Callable[[dict[str, list[str]]], bool]) -> None:
        deadline = time.monotonic() + _SETTLE_MAX_S
        while not condition(rows := _cluster(self._swarm.engines["manager-1"])):
            assert time.monotonic() < deadline, rows
            time.sleep(0.5)

    def _command(self, node: str, line: str) -> dict[str, Any]:
        line, _, given = line.format_map(self._values).partition(" < ")
        result = self._swarm.docker(node, *shlex.split(line), given=f"{given}\n".encode())
        if key := re.search(r"SWMKEY-\S+", result.out):
            self._values["key"] = key[0]
        return {"error": _message(result.err).partition("\n")[0]} if result.code else {}

    def _look(self) -> dict[str, Any]:
        """Ask every running node. The managers that answer normally share one description."""
        nodes = [node for node in NODES if node not in self._stopped]
        with ThreadPoolExecutor(len(nodes)) as pool:
            answers = list(pool.map(_ask_node, [self._swarm.engines[node] for node in nodes]))
        look: dict[str, Any] = {}
        for node, answer in zip(nodes, answers, strict=True):
            for aspect, rows in answer.pop("cluster", {}).items():
                if look.setdefault(aspect, rows) != rows:
                    answer[aspect] = rows
            look |= {f"{node} {aspect}": value for aspect, value in answer.items()}
        return look

    def _misses_a_node(self, look: dict[str, Any]) -> bool:
        rows = [row for row in look.get("nodes", ()) if row.split()[0] not in self._stopped]
        return any(" ready " not in row or "unreachable" in row for row in rows)

    def _settle(self, step: str, is_final: Callable[[str, dict[str, Any]], bool]) -> dict[str, Any]:
        started = changed = time.monotonic()
        previous = None
        while True:
            look, now = self._look(), time.monotonic()
            # A manager without a leader alternates between its errors.
            state = {key: key.endswith("refuses") or value for key, value in look.items()}
            if state != previous or ("nodes" in look) == step.endswith("leaderless"):
                previous, changed = state, now
            if self._is_repaired and self._misses_a_node(look) and now - started < _RETURN_MAX_S:
                changed = now
            is_quiet = now - started > _SETTLE_MIN_S and now - changed > _QUIET_S
            if is_quiet or is_final(step, look) or now - started > _SETTLE_MAX_S:
                return look
            time.sleep(HEARTBEAT_S)

    def play(
        self, lines: list[str], is_final: Callable[[str, dict[str, Any]], bool] = lambda *_: False
    ) -> Answers:
        """Run the steps. `is_final(step, look)` may end the wait of a look early."""
        answers = {}
        for number, line in enumerate(lines, 1):
            step = f"{number} {line}"
            action, _, rest = line.partition(" ")
            if action == "look":
                answers[step] = self._settle(step, is_final)
            elif action.endswith(":"):
                answers[step] = self._command(action[:-1], rest)
            else:
                self._swarm.chaos(action, *rest.split())
                self._is_repaired = action in ("heal", "resume")
                if action in ("kill", "pause"):
                    self._stopped.add(rest)
                elif action in ("restart", "resume"):
                    self._stopped.discard(rest)
        return answers
