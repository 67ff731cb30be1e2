"""README holds for root and for a user, on a machine and in an ordinary container.

Each reader gets a new clone and home. Private mounts keep root's lab apart from this machine's.
"""

import os
import platform
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

from tests.support.project import project_files
from tests.tools.rootless.as_user import ROOT, SYSTEM_PATH, USER

pytestmark = [pytest.mark.root, pytest.mark.timeout(2400)]

# How this machine reaches its package sources.
MACHINE_SETTINGS = ("PIP_INDEX_URL", "PIP_CERT", "SSL_CERT_FILE", "http_proxy", "https_proxy")
NEW_MACHINE = """
mount --bind "$0/ranges" /etc/subuid
mount --bind "$0/ranges" /etc/subgid
for directory in /var/lib/labkit /run/labkit /tmp; do
    mkdir -p $directory "$0$directory"
    mount --bind "$0$directory" $directory
done
chmod 1777 /tmp
exec "$@"
"""


# A container takes three times as long, and a release also runs lessons in one as root.
@pytest.mark.parametrize(
    ("place", "reader"),
    [
        pytest.param("container", "user", marks=pytest.mark.release),
        pytest.param("machine", "user", marks=pytest.mark.release),
        pytest.param("machine", "root", marks=pytest.mark.release),
        ("container", "root"),
    ],
)
def test_a_reader_follows_the_readme(place, reader):
    if place == "container" and platform.machine() != "x86_64":
        pytest.skip("User-Mode Linux runs on x86_64 only")
    with tempfile.TemporaryDirectory(prefix="labkit-readme-", dir="/var/tmp") as directory:
        os.chmod(directory, 0o755)
        home = Path(directory, "home")
        for name in project_files(ROOT):
            target = home / "labkit" / name
            target.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy2(ROOT / name, target)
        # Debian gives each new user a range of IDs; a container's user has none.
        Path(directory, "ranges").write_text(f"{USER}:500000:65536\n" if place == "machine" else "")
        argv = ["unshare", "--mount", "sh", "-ec", NEW_MACHINE, directory]
        if place == "container":
            argv += [sys.executable, "-m", "tests.tools.rootless.confine"]
        if reader == "user":
            subprocess.run(["chown", "-R", f"{USER}:{USER}", home], check=True)
            argv += ["setpriv", f"--reuid={USER}", f"--regid={USER}", "--clear-groups"]
        environment = {name: os.environ[name] for name in MACHINE_SETTINGS if name in os.environ}
        environment |= {"HOME": str(home), "LANG": "C.UTF-8", "PATH": SYSTEM_PATH}
        argv += ["python3", home / "labkit/tests/external/docs/reader.py"]
        assert subprocess.run(argv, cwd=ROOT, env=environment, check=False).returncode == 0
