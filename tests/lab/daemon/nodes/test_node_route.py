"""The route from the machine to a Kubernetes node, in a network namespace of the test's own."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from tests.lab.conftest import Lab

pytestmark = [pytest.mark.slow, pytest.mark.root]

SCRIPT = """
set -e
labkit() { "$PYTHON" -m labkit.cli "$@"; }
ip link set lo up
trap 'labkit down' EXIT
labkit up
labkit kube start
labkit kubectl run web --image busybox -- sh -c 'echo reached >/index.html; exec httpd -f -h /'
labkit kubectl create service nodeport web --tcp 80 --node-port 30080
labkit kubectl label pod web app=web
labkit kubectl wait --for condition=Ready --timeout 120s pod/web
for link in lk-other office; do
    ip link add $link type bridge
    ip link set $link up
    ip route add 192.168.99.101 dev $link
    labkit kube ip
    ip route get 192.168.99.101 | grep " dev $link "
    ip link delete $link
done
ip rule add to 192.168.99.101 prohibit
labkit kube ip
ip rule delete to 192.168.99.101 prohibit
address=$(labkit kube ip)
ip route get "$address" | grep ' dev lk-'
curl --noproxy '*' -sS --max-time 5 --retry 5 --retry-all-errors "http://$address:30080/"
"""


def test_kube_ip_routes_the_address_unless_it_is_taken(short_tmp: Path) -> None:
    variables = {**Lab(short_tmp).env, "PYTHON": sys.executable}
    variables.pop("KUBECONFIG", None)
    result = subprocess.run(
        ["unshare", "-n", "sh", "-c", SCRIPT],
        env={**variables, "LABKIT_OFFLINE": "images"},
        capture_output=True,
        text=True,
        timeout=400,
    )
    assert "reached" in result.stdout, result.stdout + result.stderr
    reasons = ("a node of another lab", "192.168.99.101/32 on office", "routing rules")
    warnings = [line for line in result.stderr.splitlines() if line.startswith("warning: 192.")]
    assert all(reason in line for reason, line in zip(reasons, warnings, strict=True)), warnings
