"""The next step towards a kernel follows what is installed and what is being built."""

import os

from labkit.base import uml_installation


def test_the_advice_follows_the_build(tmp_path, monkeypatch):
    monkeypatch.delenv("LABKIT_LINUX", raising=False)
    monkeypatch.setattr(uml_installation, "BUILT_KERNEL", tmp_path / "linux")
    monkeypatch.setattr(uml_installation, "BUILD_PROGRESS", tmp_path / "linux.progress")
    assert "`make kernel" in uml_installation.build_advice()
    (tmp_path / "linux.progress").write_text("42\n")
    assert "42% done" in uml_installation.build_advice()
    os.utime(tmp_path / "linux.progress", (0, 0))  # the build was killed
    assert "`make kernel" in uml_installation.build_advice()
    (tmp_path / "linux").touch(mode=0o755)
    assert "is built" in uml_installation.build_advice()


def test_without_a_clone_every_package_is_named(tmp_path, monkeypatch):
    monkeypatch.setattr("sys.prefix", str(tmp_path))
    monkeypatch.setattr("shutil.which", lambda name: name)
    assert "install user-mode-linux kmod e2fsprogs" in uml_installation.installation_advice()
