"""A lab that is started inside a chroot sees that tree, and nothing leads out of it."""

from __future__ import annotations

import os
import subprocess
import sys
import uuid
from pathlib import Path

import pytest

import labkit
from labkit.base.lab.paths import LabPaths

pytestmark = pytest.mark.root

# Starts a lab host, asks it what it sees, and climbs: first from its root, then from a folder left
# outside of a chroot, which is how one leaves the root of a mount namespace that has a parent.
INSIDE = """
import os, subprocess, sys
from pathlib import Path
from labkit.base.lab.paths import LabPaths
from labkit.host.isolation.anchor import start_anchor, stop_anchor
from tests.support.lab_host import run_on_host
from labkit.host.isolation.probe import probe
own = sys.argv[1]
paths = LabPaths(Path(own, "home"), Path(own, "run"))
paths.prepare()
host = start_anchor(paths, "default", probe(paths))
(paths.host_data() / "layer").write_text("seen through the lab's name")
climb = (
    f"import os; os.mkdir('{own}/q'); os.chroot('{own}/q'); [os.chdir('..') for _ in range(64)];"
    f"os.chroot('.'); print(os.path.exists('{own}/marker'))"
)
for argv in (
    ["cat", f"{own}/marker"],
    ["cat", "/var/lib/docker/layer"],
    [sys.executable, "-c", climb],
):
    process = run_on_host(host, argv, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    print(process.communicate(timeout=60)[0].decode().strip())
stop_anchor(paths)
"""


@pytest.mark.parametrize("kind", ["mount point", "plain folder"])
def test_a_lab_host_started_in_a_chroot_stays_inside_it(paths: LabPaths, kind: str) -> None:
    tree = paths.home / "tree"
    inner = tree if kind == "mount point" else tree / "machine"
    inner.mkdir(parents=True)
    # The tree has all of the machine's directories, because any of them may hold this checkout.
    own = f"/chroot-{uuid.uuid4().hex[:8]}"
    script = f"""
        mount --make-rprivate / && mount -t tmpfs tree {tree} && mkdir -p {inner} &&
        for folder in $(ls /); do
            test -d /$folder && test ! -L /$folder || continue
            mkdir -p {inner}/$folder && mount --rbind /$folder {inner}/$folder || exit 1
        done
        find / -maxdepth 1 -type l -exec cp -P {{}} {inner}/ ';'
        mkdir {inner}{own} && echo inside >{inner}{own}/marker &&
        exec chroot {inner} "$0" -c "$1" {own}
    """
    command = ["unshare", "--mount", "sh", "-c", script, sys.executable, INSIDE]
    environment = {**os.environ, "PYTHONPATH": str(Path(labkit.__file__).parents[1])}
    result = subprocess.run(
        command, env=environment, capture_output=True, text=True, timeout=120, check=False
    )
    assert result.returncode == 0, result.stderr
    assert result.stdout.splitlines() == ["inside", "seen through the lab's name", "True"]
