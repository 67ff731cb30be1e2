"""`labkit tools install`, from a channel in a temporary directory."""

from __future__ import annotations

import hashlib
import io
import os
import tarfile
import threading
import zipfile
from dataclasses import replace
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest
import zstandard

from labkit.base.errors import SystemFailure, Unavailable
from labkit.base.kubeapi.programs import find_program, tools_directory
from labkit.client.selection import Selection
from labkit.commands.lab.tools import ARM_TOOLS, TOOLS, Package, install_package, main


def publish(channel, file):
    """Write a package with two programs, and return a description that asks for one."""
    content = io.BytesIO()
    with tarfile.open(fileobj=content, mode="w" if file.endswith(".conda") else "w:bz2") as tar:
        for name in ("bin/demo-tool", "bin/unwanted"):
            entry = tarfile.TarInfo(name)
            entry.size = 5
            tar.addfile(entry, io.BytesIO(b"hello"))
    path = channel / "linux-64" / file
    path.parent.mkdir()
    if file.endswith(".conda"):
        with zipfile.ZipFile(path, "w") as archive:
            archive.writestr("pkg-demo.tar.zst", zstandard.compress(content.getvalue()))
    else:
        path.write_bytes(content.getvalue())
    data = path.read_bytes()
    return Package(file, len(data), hashlib.sha256(data).hexdigest(), ("demo-tool",))


@pytest.mark.parametrize("file", ["demo.conda", "demo.tar.bz2"])
def test_a_program_is_downloaded_once_and_found_without_path(file, tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path))
    package, progress = publish(tmp_path, file), []
    for _ in range(2):
        install_package(package, tmp_path.as_uri(), tools_directory(), progress.append)
    assert progress == [package.size_bytes]
    assert find_program("demo-tool") == str(tools_directory() / "demo-tool")
    assert not (tools_directory() / "unwanted").exists()


@pytest.mark.parametrize(
    ("change", "error", "message"),
    [
        ({"sha256": "0" * 64}, SystemFailure, "wrong SHA-256"),
        ({"file": "gone.conda"}, Unavailable, "cannot download gone.conda"),
    ],
)
def test_a_failed_download_installs_nothing(change, error, message, tmp_path):
    package = replace(publish(tmp_path, "demo.conda"), **change)
    with pytest.raises(error, match=message):
        install_package(package, tmp_path.as_uri(), tmp_path / "bin", lambda _: None)
    assert os.listdir(tmp_path / "bin") == []


@pytest.mark.parametrize("honours_range", [True, False])
def test_an_interrupted_download_of_a_release_is_resumed(honours_range, tmp_path):
    publish(tmp_path, "demo.tar.bz2")
    data, ranges = (tmp_path / "linux-64/demo.tar.bz2").read_bytes(), []

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            ranges.append(self.headers["Range"])
            start = 50 if honours_range and ranges[-1] else 0
            self.send_response(206 if start else 200)
            self.send_header("Content-Length", str(len(data) - start))
            self.end_headers()
            self.wfile.write(data[start:] if ranges[-1] else data[:50])

    def install():
        threading.Thread(target=server.handle_request, daemon=True).start()
        install_package(package, "", tmp_path / "bin", lambda _: None)

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        url, checksum = f"http://127.0.0.1:{server.server_port}", hashlib.sha512(data).hexdigest()
        package = Package("demo.tar.bz2", 0, "", ("demo-tool",), url, checksum)
        with pytest.raises(Unavailable, match="closed early"):
            install()
        install()
    assert ranges == [None, "bytes=50-"]
    assert (tmp_path / "bin/demo-tool").read_bytes() == b"hello"
    assert not list(tmp_path.glob("bin/*.partial"))


def test_arm_has_every_program_of_x86():
    def programs(packages):
        return {name for package in packages for name in package.programs}

    for name, packages in TOOLS.items():
        assert programs(ARM_TOOLS[name]) >= programs(packages)


@pytest.mark.parametrize(
    ("tool", "parent"), [("helm", "linux-arm64"), ("kubectl", "kubernetes/client/bin")]
)
def test_arm_installs_from_the_projects_archives(tool, parent, tmp_path, monkeypatch):
    [package] = ARM_TOOLS[tool]
    program, archive = tmp_path / tool, tmp_path / package.file
    program.write_text("for ARM")
    with tarfile.open(archive, "w:gz") as tar:
        tar.add(program, f"{parent}/{tool}")
    checksum = hashlib.sha512(archive.read_bytes()).hexdigest()
    mirrored = replace(package, base_url=tmp_path.as_uri(), sha512=checksum)
    monkeypatch.setitem(ARM_TOOLS, tool, (mirrored,))
    monkeypatch.setattr("platform.machine", lambda: "aarch64")
    monkeypatch.setattr("labkit.commands.lab.tools.tools_directory", lambda: tmp_path / "bin")
    assert main(["install", tool], Selection.from_environment()) == 0
    assert (tmp_path / "bin" / tool).read_text() == "for ARM"
