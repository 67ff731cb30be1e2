"""Stand-ins that are built at once fetch their packages in turn, and each package once."""

from __future__ import annotations

import shutil
import subprocess
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from labkit.host.offline.host_files import apt_packages


def test_images_built_at_once_share_their_packages(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    fetched: list[str] = []

    def run(argv: Sequence[str], folder: Path) -> subprocess.CompletedProcess[str]:
        if "download" in argv:
            for arg in argv[argv.index("download") + 1 :]:
                fetched.append(arg)
                time.sleep(0.02)
                (folder / f"{arg.replace('=', '_')}_all.deb").touch()
        else:
            assert Path(argv[2]).exists()
            Path(argv[3]).mkdir()
        return subprocess.CompletedProcess(list(argv), 0, "", "")

    monkeypatch.setattr(apt_packages, "_run", run)

    def build(name: str) -> list[apt_packages.DebianPackage]:
        return apt_packages._download(name, tmp_path, [("libssl", "3"), (name, "1")], {name})

    with ThreadPoolExecutor() as pool:
        images = list(pool.map(build, ("nginx", "redis", "python")))
    assert all(item.root.is_dir() for entry in images for item in entry)
    assert sorted(fetched) == ["libssl=3", "nginx=1", "python=1", "redis=1"]


@pytest.mark.skipif(shutil.which("apt-config") is None, reason="this machine has no apt")
def test_apt_does_not_become_another_user_which_a_rootless_lab_cannot() -> None:
    args = ["apt-config", *apt_packages._OPTIONS, "dump", "APT::Sandbox::User"]
    process = subprocess.run(args, capture_output=True, text=True, check=True, timeout=60).stdout
    assert process == 'APT::Sandbox::User "root";\n'
