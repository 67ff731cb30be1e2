"""`apt-get` in the debian stand-in and in builds: Debian's own apt and dpkg, with the lab's index.

The lab is started with --offline: what can be installed is what this machine has, gcc among it,
since labkit itself is built with it.
"""

from __future__ import annotations

import re
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from tests.lab.conftest import Lab, private_lab

pytestmark = pytest.mark.slow

UPDATE = "apt-get update -qq"
INSTALL = "apt-get install -qq -y --no-install-recommends"
HELLO = '#include <stdio.h>\nint main(void) { return puts("built here") < 0; }\n'


@pytest.fixture(scope="module")
def offline() -> Iterator[Lab]:
    with private_lab(LABKIT_OFFLINE="1") as lab:
        lab.ok("pull", "-q", "debian", timeout_s=120)
        if lab.docker("run", "--rm", "debian", "dpkg", "-s", "apt").returncode:
            pytest.skip("this machine has no apt, so its stand-in for debian has none")
        yield lab


def has(lab: Lab, name: str) -> None:
    """Skip where this machine has nothing to make the package of."""
    script = f"{UPDATE} && apt-cache show {name} || true"
    label = lab.ok("run", "--rm", "debian", "sh", "-c", script, timeout_s=300)
    if f"Package: {name}\n" not in label:
        pytest.skip(f"{name} is neither installed nor kept on this machine")


def test_dpkg_lists_the_packages_of_the_stand_in(offline: Lab) -> None:
    script = (
        "dpkg --audit; apt-get check -qq; dpkg -S /usr/bin/env; dpkg-query -W -f '${Status}' bash"
    )
    assert offline.ok("run", "--rm", "debian", "sh", "-c", script).splitlines() == [
        "coreutils: /usr/bin/env",
        "install ok installed",
    ]


def is_modified_on_this_machine(path: str) -> bool:
    """A stand-in consists of the machine's files, and so inherits changes to them."""
    script = 'dpkg --verify "$(dpkg -S "$1" | cut -d: -f1)"'
    report = subprocess.run(["sh", "-c", script, "sh", path], capture_output=True, text=True)
    return path in report.stdout.split()


def test_every_file_that_dpkg_lists_is_there_as_it_was_packed(offline: Lab) -> None:
    output = offline.ok("run", "--rm", "debian", "sh", "-c", "dpkg --verify || true", timeout_s=120)
    left_out = re.compile(
        r"/usr/share/(doc|man|locale|lintian|info|bug|doc-base|bash-completion|menu|gdb)|.*/gconv"
    )
    others = {path for line in output.splitlines() if not left_out.match(path := line.split()[-1])}
    # These say that it is a stand-in.
    others -= {"/etc/debian_version", "/etc/issue", "/usr/lib/os-release"}
    assert not {path for path in others if not is_modified_on_this_machine(path)}


def test_a_dockerfile_installs_a_compiler_and_compiles(offline: Lab, tmp_path: Path) -> None:
    has(offline, "gcc")
    (tmp_path / "hello.c").write_text(HELLO)
    (tmp_path / "Dockerfile").write_text(
        f"FROM debian\nRUN apt-get update && {INSTALL} gcc libc6-dev \\\n"
        "  && rm -rf /var/lib/apt/lists/*\n"
        "COPY hello.c .\nRUN gcc -Wall -o hello hello.c\nCMD ./hello\n"
    )
    offline.ok("build", "-t", "with-gcc", str(tmp_path), timeout_s=300)
    assert offline.ok("run", "--rm", "with-gcc") == "built here\n"


def test_concurrent_containers_install_and_remove_with_a_clean_dpkg_audit(offline: Lab) -> None:
    has(offline, "make")
    script = (
        f"{UPDATE} && {INSTALL} make >/dev/null 2>&1 && make --version | head -n 1 && "
        "apt-get remove -qq -y make >/dev/null 2>&1 && ! test -e /usr/bin/make && dpkg --audit"
    )

    def run(_: int) -> str:
        return offline.ok("run", "--rm", "debian", "sh", "-c", script, timeout_s=300)

    with ThreadPoolExecutor(2) as pool:
        outputs = list(pool.map(run, range(2)))
    assert [line.startswith("GNU Make ") for line in outputs] == [True, True]
    assert outputs[0].count("\n") == 1


def test_an_unknown_package_gets_apts_own_error(offline: Lab) -> None:
    script = f"{UPDATE}; apt-get install -y nosuch-package"
    result = offline.docker("run", "--rm", "debian", "sh", "-c", script, timeout_s=300)
    assert result.returncode == 100
    assert "E: Unable to locate package nosuch-package" in result.stderr


def test_an_internal_network_has_no_way_to_the_index(offline: Lab) -> None:
    offline.ok("network", "create", "--internal", "inside")
    try:
        script = "apt-get update -o Acquire::http::Timeout=2 -o Acquire::Retries=0"
        result = offline.docker("run", "--rm", "--network", "inside", "debian", "sh", "-c", script,
                              timeout_s=120)  # fmt: skip
        assert "Failed to fetch http://198.19.255.31:3142/apt" in result.stderr
    finally:
        offline.ok("network", "rm", "inside")
