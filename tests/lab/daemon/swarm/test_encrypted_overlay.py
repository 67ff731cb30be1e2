"""Encrypted overlays while labkitd is dead, or was ended politely."""

from __future__ import annotations

import os

import pytest

from tests.lab.conftest import private_lab
from tests.lab.daemon.swarm.test_docker_services import until
from tests.lab.daemon.swarm.test_swarm_nodes import Cluster


@pytest.mark.skipif(not os.path.exists("/dev/net/tun"), reason="no /dev/net/tun here")
def test_encrypted_traffic_flows_while_the_daemon_is_down() -> None:
    with private_lab() as lab:
        spec = {"managers": 1, "workers": 1, "clock": "fast"}
        status, answer = lab.request("POST", "/v1/swarm", spec, lab=True)
        assert status == 200, answer
        cluster = Cluster(lab)
        cluster.at("manager-1", "network", "create", "-d", "overlay", "--attachable",
                   "--opt", "encrypted", "veiled")  # fmt: skip
        page = "mkdir /w; echo sealed-letter > /w/i; exec httpd -f -h /w"
        cluster.at("worker-1", "run", "-d", "--name", "there", "--network", "veiled", "busybox",
                   "sh", "-c", page)  # fmt: skip
        shape = "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}"
        address = cluster.at("worker-1", "inspect", "-f", shape, "there").strip()
        once = f"printf 'GET /i HTTP/1.0\\r\\n\\r\\n' | nc -w 2 {address} 80 | tail -1"
        loop = f"while :; do {once}; sleep 0.1; done"
        cluster.at("manager-1", "run", "-d", "--name", "here", "--network", "veiled",
                   "busybox", "sh", "-c", loop)  # fmt: skip
        here = cluster.at("manager-1", "inspect", "-f", "{{.Id}}", "here").strip()
        (log,) = lab.paths.home.rglob(f"{here}-json.log")

        def letters() -> int:
            return log.read_text().count("sealed-letter")

        def more_letters_come() -> None:
            before = letters()
            until(lambda: letters() > before + 5)

        more_letters_come()
        for name in ("kill", "terminate"):
            getattr(lab.process, name)()  # start() makes another process
            lab.process.wait()
            more_letters_come()
            lab.start()
            until(lambda: cluster.run("manager-1", "node", "ls")[0] == 0)
            more_letters_come()
        cluster.at("manager-1", "rm", "-f", "here")
        cluster.at("worker-1", "rm", "-f", "there")
        lab.request("DELETE", "/v1/swarm", lab=True)
