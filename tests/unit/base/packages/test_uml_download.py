"""The lab gets a kernel that works, and its exact source, from mock archives in directories."""

import hashlib
import platform
import shutil
import subprocess

import pytest

from labkit.base.errors import SystemFailure
from labkit.base.packages import apt_archives, uml_download, uml_installation, uml_modules
from labkit.base.packages.uml_download import download_kernel_source, provide_kernel

pytestmark = pytest.mark.skipif(
    not shutil.which("apt-get") or platform.machine() != "x86_64", reason="apt is not installed"
)


def publish(archive, version, *, sources=None, program=None):
    """Make `archive` offer a kernel of that version of Linux, and the sources of some versions."""
    shutil.rmtree(archive, ignore_errors=True)
    release = version.partition("-")[0]
    for directory in ("DEBIAN", "usr/bin", f"usr/lib/uml/modules/{release}"):
        (archive / "tree" / directory).mkdir(parents=True)
    (archive / "tree/DEBIAN").chmod(0o755)
    control = "Package: user-mode-linux\nVersion: 1\nArchitecture: amd64\n"
    control += f"Built-Using: linux (= {version})\n"
    (archive / "tree/DEBIAN/control").write_text(control)
    (archive / "tree/usr/bin/linux.uml").write_text(f"#!/bin/sh\n{program or f'echo {release}'}\n")
    (archive / "tree/usr/bin/linux.uml").chmod(0o755)
    subprocess.run(["dpkg-deb", "-Znone", "-b", "tree", "uml.deb"], cwd=archive, check=True)
    data = (archive / "uml.deb").read_bytes()
    fields = f"Filename: uml.deb\nSize: {len(data)}\nSHA256: {hashlib.sha256(data).hexdigest()}\n"
    (archive / "Packages").write_text(control + fields)
    index = ""
    for source in sources or [version]:
        (archive / f"linux_{source}.dsc").write_text(source)
        checksum = f"{hashlib.sha256(source.encode()).hexdigest()} {len(source)} linux_{source}.dsc"
        index += f"Package: linux\nVersion: {source}\nDirectory: .\n"
        index += f"Checksums-Sha256:\n {checksum}\n\n"
    (archive / "Sources").write_text(index)


@pytest.fixture(autouse=True)
def machine(tmp_path, monkeypatch):
    """Return the archive of a machine without a kernel."""
    for directory in ("apt.conf.d", "preferences.d", "unpacked"):
        (tmp_path / directory).mkdir()
    (tmp_path / "sources.list").write_text(f"deb [trusted=yes] copy:{tmp_path}/machine ./\n")
    (tmp_path / "config").write_text(f'Dir::Etc "{tmp_path}";\n')
    monkeypatch.setenv("APT_CONFIG", str(tmp_path / "config"))
    monkeypatch.setenv("LABKIT_DEBIAN_MIRROR", f"copy:{tmp_path}/debian")
    monkeypatch.setattr(uml_download, "UNPACKED", tmp_path / "unpacked")
    monkeypatch.setattr(uml_modules, "package_root", lambda: tmp_path / "unpacked")
    monkeypatch.setattr(uml_modules, "BUILDS", tmp_path / "modules")
    monkeypatch.setattr(uml_modules, "FAILURE", tmp_path / "modules/failure")
    for module in (uml_download, uml_installation):
        monkeypatch.setattr(module, "DOWNLOAD_FAILURE", tmp_path / "failure")
    return tmp_path / "machine"


@pytest.fixture
def debian(tmp_path, monkeypatch):
    """Return a mock of Debian's archive, which is trusted without Debian's signature."""
    sources = tmp_path / "debian.sources"
    sources.write_text("Types: deb\nURIs: http://deb.debian.org/debian\nSuites: ./\nTrusted: yes\n")
    monkeypatch.setattr(apt_archives, "_DEBIAN_SOURCES", sources)
    publish(tmp_path / "debian", "6.1.18-1", sources=["6.1.18-1", "6.1.180-2"])
    return tmp_path / "debian"


def installed_release():
    return uml_installation.kernel_release(uml_modules.packaged_kernel())


@pytest.mark.usefixtures("debian")
@pytest.mark.parametrize(
    ("offer", "release"),
    [
        ({"version": "6.12.5-1"}, "6.12.5"),
        ({"version": "7.0.1-1"}, "6.1.18"),
        ({"version": "6.12.5-1", "sources": ["6.12.6-1"]}, "6.1.18"),
        ({"version": "6.12.5-1", "program": "exit 1"}, "6.1.18"),
    ],
    ids=["usable", "too new", "without source", "does not run"],
)
def test_the_machines_kernel_is_taken_only_if_it_is_usable(machine, offer, release):
    publish(machine, **offer)
    provide_kernel()
    assert installed_release() == release


@pytest.mark.usefixtures("debian")
def test_a_machine_without_the_package_gets_debians_and_its_exact_source(machine, tmp_path):
    publish(machine, "6.12.5-1")
    pin = "Package: user-mode-linux\nPin: version *\nPin-Priority: -1\n"
    (tmp_path / "preferences.d/hidden").write_text(pin)
    provide_kernel()
    (tmp_path / "work").mkdir()
    download_kernel_source(tmp_path / "work")
    assert [path.name for path in (tmp_path / "work").iterdir()] == ["linux_6.1.18-1.dsc"]


def test_a_kernel_is_replaced_only_when_its_source_has_left_the_archive(debian):
    provide_kernel()
    publish(debian, "6.1.19-1", sources=["6.1.18-1", "6.1.19-1"])
    provide_kernel()
    assert installed_release() == "6.1.18"
    publish(debian, "6.1.19-1")
    provide_kernel()
    assert installed_release() == "6.1.19"
    assert (uml_modules.packaged_modules() / "6.1.18").is_dir(), "a running lab still needs them"


def test_an_archive_without_sources_still_gives_a_kernel_for_the_first_chapters(machine):
    publish(machine, "6.12.5-1", sources=["6.12.6-1"])
    provide_kernel()
    with pytest.raises(SystemFailure, match="lacks the kernel's source"):
        provide_kernel()
    assert installed_release() == "6.12.5"


def test_an_unsigned_mirror_is_refused_whatever_the_machine_accepts(tmp_path):
    (tmp_path / "apt.conf.d/lax").write_text(
        'Acquire::AllowInsecureRepositories "true"; APT::Get::AllowUnauthenticated "true";\n'
    )
    suite = tmp_path / "debian/dists/bookworm"
    publish(suite / "main/binary-amd64", "6.1.18-1")
    data = (suite / "main/binary-amd64/Packages").read_bytes()
    checksum = f"{hashlib.sha256(data).hexdigest()} {len(data)} main/binary-amd64/Packages"
    (suite / "Release").write_text(f"Suite: bookworm\nSHA256:\n {checksum}\n")
    with pytest.raises(SystemFailure, match="not signed"):
        provide_kernel()
    assert uml_modules.packaged_kernel() is None
    advice = uml_installation.installation_advice()
    assert "not signed" in advice
    assert "LABKIT_DEBIAN_MIRROR" in advice
