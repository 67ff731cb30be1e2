"""The same containers without privileges on the machine: root only of a user namespace."""

from __future__ import annotations

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from labkit.host.isolation.start_errors import ContainerStartFailure
from tests.lab.host.isolation.isolation_kit import Host, has_all_ids

HERE = Path(__file__).parent
only_root = pytest.mark.skipif(
    Path("/proc/self/uid_map").read_text().split()[2:] != ["1"],
    reason="needs a user namespace of one id",
)


@pytest.mark.slow
@pytest.mark.timeout(900)
@pytest.mark.skipif(not has_all_ids(), reason="runs the others, itself included")
def test_the_isolation_tests_pass_in_a_user_namespace_with_one_id(short_tmp: Path) -> None:
    if shutil.which("unshare") is None:
        pytest.skip("unshare is missing (Debian package util-linux)")
    command = [
        *("unshare", "--user", "--map-root-user", "--mount", "--net"),
        *(sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", *HERE.glob("test_*.py")),
        # By default pytest removes earlier runs' directories, whose owners are not mapped here.
        f"--basetemp={short_tmp / 't'}",
    ]
    result = subprocess.run(command, check=False, capture_output=True, text=True, timeout=880)
    assert result.returncode == 0, result.stdout[-4000:] + result.stderr[-4000:]


@only_root
async def test_an_unmapped_uid_is_refused_with_a_hint(host: Host) -> None:
    with pytest.raises(ContainerStartFailure, match="change user: uid 1000") as caught:
        await host.run("true", uid=1000)
    assert "labkit setup" in str(caught.value.hint)


@only_root
async def test_unmapped_supplementary_groups_draw_a_warning(host: Host) -> None:
    result = await host.run("true", groups=(5, 6))
    assert result.code == 0
    assert any("supplementary groups" in warning for warning in result.shim.warnings)
