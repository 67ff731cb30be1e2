"""An ordinary user runs a bundle: root inside is the user outside."""

from __future__ import annotations

import json
import os
from pathlib import Path

import pytest

from tests.lab.host.isolation.oci.oci_kit import Runtime

pytestmark = pytest.mark.namespaces


def test_an_ordinary_users_bundle_runs(oci: Runtime) -> None:
    if os.geteuid() == 0:
        pytest.skip("needs an ordinary user")
    (oci.bundle / "config.json").unlink()
    oci("spec", "--rootless", "--bundle", str(oci.bundle))
    oci.change(lambda config: config["process"].update(terminal=False))
    result = oci.shell("id -u; cat /proc/self/uid_map; hostname; exit 6")
    assert result.returncode == 6, result.stderr
    lines = result.stdout.splitlines()
    assert [lines[0], lines[1].split(), lines[2]] == ["0", ["0", str(os.getuid()), "1"], "labkit"]


def test_a_bundle_without_a_user_namespace_is_refused_for_a_non_root_user(
    oci: Runtime, short_tmp: Path
) -> None:
    if os.geteuid() == 0:
        pytest.skip("needs an ordinary user")
    assert "user" not in [namespace["type"] for namespace in oci.config["linux"]["namespaces"]]
    result = oci.shell("true")
    assert result.returncode == 1
    assert "operation not permitted" in result.stderr.lower()
    assert json.loads(oci("list", "--format", "json").stdout) == []
