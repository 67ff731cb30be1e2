"""Swarm's commands: the real docker client and ours print the same, and ask for the same."""

from __future__ import annotations

import json
import re
import shlex
import shutil
from collections.abc import Iterator
from typing import Any

import pytest

from tests.lab.conftest import Lab
from tests.lab.daemon.swarm.test_docker_services import until

from .test_command_parity import _normal, _ours, _real

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(shutil.which("docker") is None, reason="no docker client here"),
]

# `!` prepares the ground and is compared by nobody. {node} is this host's node.
SCRIPT = """
node ls
service ls
!swarm init
swarm init
node ls
node ls -q
info
node ls --format '{{.Hostname}} {{.Self}} {{.ManagerStatus}}'
node ls --filter role=worker
node inspect self
node inspect --pretty self
node inspect --pretty --format json self
node inspect nope
swarm join-token worker
swarm join-token -q manager
swarm join-token boss
swarm ca
!node update --label-add disk=ssd --label-add a=b {node}
node update --label-rm nope {node}
node update --availability idle {node}
node promote {node}
node demote {node}
node rm {node}
!secret create key - <<< hello
secret create key - <<< hello
secret create other /nowhere
secret ls
secret ls --format '{{.Name}} {{.Driver}} {{json .Labels}}'
secret inspect --pretty key
secret inspect nope
secret rm nope
!config create -l x=y conf /etc/hostname
config create conf /nowhere
config ls -q --filter name=conf
config inspect --pretty conf
!service create -d --name web --replicas 2 --restart-delay 0s -e A=1 --secret key --config conf -p 8080:80 busybox sh -c 'echo hi; exec sleep 1d'
!service create -d --name everywhere --mode global-job busybox true
service ls
service ls --format '{{.Name}} {{.Mode}} {{.Ports}}'
service ls -q --filter mode=global
service ps web
service ps --format '{{.Name}} {{.DesiredState}} {{.Ports}}' web
service ps -q nope
service ps nope web
service inspect web
service inspect --pretty web
service inspect -f '{{.Spec.Mode.Replicated.Replicas}}' web
service inspect nope
service logs --raw --tail 1 web
service logs nope
node ps
node ps nope
service scale web=x
service scale nope=2
service scale -d web=1
service rollback -d web
service update -d --image nosuch:1 --no-resolve-image nope
service create --name web busybox
service create --mode global --replicas 2 busybox
service create --mode nope busybox
service create --secret nope busybox
service create --constraint nope busybox
service create --publish x busybox
service create --update-delay x busybox
inspect web
inspect --type service web
secret rm key
!stack deploy -c - shop <<< services: {one: {image: busybox, command: sleep 1d, stop_grace_period: 200ms, restart: always}}
stack ls
stack ls --format '{{.Name}}: {{.Services}}'
stack services -q shop
stack services --format '{{.Name}} {{.Mode}}' shop
stack services nope
stack ps --format '{{.Name}} {{.DesiredState}}' shop
stack ps nope
stack deploy -c - shop <<< services: {one: {image: busybox, command: sleep 1d, stop_grace_period: 200ms, restart: always}}
stack deploy shop
stack deploy -c /nowhere shop
stack deploy --resolve-image x -c - shop <<< services: {one: {image: busybox, command: sleep 1d, stop_grace_period: 200ms, restart: always}}
stack deploy -c - shop <<< {services: {one: {image: busybox, networks: [far]}}, networks: {far: {external: true}}}
stack rm nope
!stack rm shop
!service rm web everywhere
service rm web
service scale web=2
swarm leave
!swarm leave --force
swarm leave
node ps
info --format '{{.Swarm.LocalNodeState}}'
"""  # noqa: E501

CREATED = """
busybox
busybox sleep 1d
--replicas 3 -e A=1 -e B=2 -l a=b --container-label c=d busybox:1 true
--mount source=v,target=/v --mount type=bind,source=/etc,target=/e,readonly busybox
--constraint node.role==manager --placement-pref spread=node.labels.a --replicas-max-per-node 2 busybox
--limit-cpu .5 --limit-memory 64m --limit-pids 9 --reserve-cpu .1 --reserve-memory 10m busybox
--publish 8080:80 -p 8000-8001:90-91/udp -p mode=host,target=92,published=9092 busybox
--publish 80 --endpoint-mode vip busybox
--health-cmd true --health-interval 5s --health-retries 2 --health-start-period 1s busybox
--no-healthcheck --tty --read-only --init --user 1 --workdir /tmp --hostname h busybox
--update-parallelism 0 --update-order start-first --rollback-monitor 1s busybox
--update-max-failure-ratio .5 --update-failure-action rollback --update-delay 1m busybox
--restart-condition on-failure --restart-delay 2s --restart-max-attempts 3 --restart-window 1m busybox
--log-driver json-file --log-opt max-size=1m --stop-grace-period 3s --stop-signal INT busybox
--dns 1.1.1.1 --dns-search a.b --dns-option ndots:2 --host x:1.2.3.4 --sysctl net.core.somaxconn=9 busybox
--cap-add NET_ADMIN --cap-drop chown --ulimit nofile=10:20 --group 5 --oom-score-adj 5 busybox
--entrypoint 'sh -c' --mode global busybox 'sleep 1d'
--mode replicated-job --replicas 4 --max-concurrent 2 --restart-condition none busybox true
--generic-resource gpu=1 --mode global-job busybox
--secret key --secret source=key,target=k2,uid=1,mode=0400 --config conf --config source=conf,target=/x busybox
"""  # noqa: E501

BEGIN = """
--env A=1 --env B=2 -l a=b -p 8080:80 --mount source=v,target=/v --secret key --config conf
--constraint node.role==manager --host x:1.2.3.4 --dns 1.1.1.1 --cap-add NET_ADMIN busybox
"""
UPDATED = """
--image busybox:1.37 --args 'sleep 2d'
--env-add A=9 --env-rm B
--replicas 5 --force
--label-add x=y --label-rm a --container-label-add z=1
--publish-add 8081:81 --publish-rm 80
--mount-add type=tmpfs,target=/t --mount-rm /v
--constraint-add node.role==worker --constraint-rm node.role==manager
--limit-memory 128m --update-parallelism 3 --restart-delay 9s
--secret-add source=key,target=k3 --secret-rm key --config-rm conf
--host-add y:1.2.3.5 --host-rm x:1.2.3.4 --dns-add 2.2.2.2 --dns-rm 1.1.1.1
--cap-add SYS_TIME --cap-drop NET_ADMIN --group-add 6 --hostname h2 --user 2
--health-cmd false --health-retries 7 --stop-grace-period 1s --tty=false
"""


def _plain(text: str) -> str:
    """Without ids, tokens and revisions."""
    text = re.sub(r"SWMTKN-1-\w+-\w+", "<token>", text)
    text = re.sub(r"\b[0-9a-z]{25}\b", "<id>", text)
    text = re.sub(r"\b(?=[a-z0-9]*\d)[0-9a-z]{12}\b", "<id>", text)
    text = re.sub(r'"Index": \d+', '"Index": <revision>', text)
    if text.startswith("Client:"):  # `info`: the rest is compared elsewhere
        text = text[text.index(" Swarm:") : text.index(" Runtimes:")]
    text = text.replace("less than", "Less than").replace("about a", "About a")
    return re.sub(r" {2,}|-{2,}", "  ", _normal(text))


def _script(text: str, **names: str) -> Iterator[tuple[str, list[str], str]]:
    for line in text.strip().splitlines():
        command, _, given = line.partition(" <<< ")
        for name, value in names.items():
            command = command.replace(f"{{{name}}}", value)
        yield line, shlex.split(command.lstrip("!~")), given


def test_both_clients_give_the_same_output(lab: Lab) -> None:
    differences = []
    node = ""
    for line, args, given in _script(SCRIPT):
        args = [arg.replace("{node}", node) if arg == "{node}" else arg for arg in args]
        code, out, err = _real(lab, args, given)
        if line.startswith("!"):
            assert code == 0, (line, err)
            node = lab.ok("info", "-f", "{{.Swarm.NodeID}}").strip()
            if args[:2] == ["service", "create"]:
                desired = "2/2" if "web" in args else "(1/1 completed)"
                until(lambda expected=desired: expected in lab.ok("service", "ls"))
            continue
        expected = code, _plain(out), _plain(err)
        code, out, err = _ours(lab, args, given)
        if (code, _plain(out), _plain(err)) != expected:
            differences.append((line, expected, (code, _plain(out), _plain(err))))
        if args[:2] == ["service", "rollback"]:  # or its end may fall between two clients' reads
            until(lambda: "rollback_completed" in lab.ok("service", "inspect", "web"))
    assert not differences, "\n".join(f"{a}\n  {b}\n  {c}" for a, b, c in differences)


def _spec(lab: Lab, name: str) -> Any:
    status, response = lab.request("GET", f"/services/{name}")
    assert status == 200, response
    spec = response["Spec"]
    del spec["Name"]
    container = spec["TaskTemplate"]["ContainerSpec"]
    for key in ("Env", "Mounts", "Groups", "Hosts", "Secrets", "Configs"):
        if key in container:  # Docker's client keeps some of them in a map, which has no order
            container[key].sort(key=str)
    spec["EndpointSpec"].get("Ports", []).sort(key=str)
    return json.loads(json.dumps(spec, sort_keys=True))


def test_both_clients_create_the_same_service_specs(lab: Lab) -> None:
    differences = []
    lab.ok("swarm", "init")
    lab.ok("node", "update", "--availability", "drain", lab.ok("node", "ls", "-q").strip())
    lab.ok("secret", "create", "key", "-", given="hello")
    lab.ok("config", "create", "conf", "/etc/hostname")

    def compare(line: str, verb: list[str], args: list[str], last: bool) -> None:
        specs, outputs = [], []
        for name, ask in (("real", _real), ("ours", _ours)):
            named = [*args, name] if last else ["--name", name, *args]
            outputs.append(ask(lab, [*verb, "-d", "--no-resolve-image", *named], ""))
            if outputs[-1][0] == 0:
                specs.append(_spec(lab, name))
            if not last:
                lab.docker("service", "rm", name)
        if outputs[0][0] != outputs[1][0] or specs[:1] != specs[1:]:
            differences.append((line, outputs, specs))

    for line, args, _ in _script(CREATED):
        compare(line, ["service", "create"], args, last=False)
    begin = shlex.split(BEGIN)
    for line, args, _ in _script(UPDATED):
        for name in ("real", "ours"):
            argv = [word.replace("8080", "8090") if name == "ours" else word for word in begin]
            lab.ok("service", "create", "-d", "--no-resolve-image", "--name", name, *argv)
        specs = []
        for name, ask in (("real", _real), ("ours", _ours)):
            if "8081:81" in args and name == "ours":
                args[args.index("8081:81")] = "8091:81"
            code, _, err = ask(lab, ["service", "update", "-d", *args, name], "")
            assert code == 0, (name, line, err)
            text = re.sub(r"\b809(?=\d\b)", "808", repr(_spec(lab, name)))
            specs.append(text)
        if specs[0] != specs[1]:
            differences.append((line, *specs))
        lab.ok("service", "rm", "real", "ours")
    lab.ok("swarm", "leave", "--force")
    assert not differences, "\n\n".join(
        "\n  ".join(map(str, difference)) for difference in differences
    )
