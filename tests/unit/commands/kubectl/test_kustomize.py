"""`kubectl kustomize` and `-k`: finding the real kubectl, running it, and confining it."""

import json
import select
import shutil
import socket

import pytest

from labkit.base.errors import CommandError, Unavailable
from labkit.base.lab.paths import LabPaths
from labkit.client import kustomize
from labkit.client.kustomize import build_confined, find_kubectl, is_missed_in
from labkit.client.selection import Selection
from labkit.commands import kubectl
from labkit.commands.lab.shell import exec_line
from labkit.commands.surface import BufferSurface
from tests.support.kustomize import need_kustomize

NAMESPACE = "{apiVersion: v1, kind: Namespace, metadata: {name: draft}}"
INSTALL = "labkit tools install kubectl"


@pytest.fixture
def paths(tmp_path, monkeypatch):
    for variable, name in (("LABKIT_HOME", "home"), ("LABKIT_RUN", "run")):
        (tmp_path / name).mkdir(mode=0o700)
        monkeypatch.setenv(variable, str(tmp_path / name))
    return LabPaths.from_environment()


@pytest.fixture
def app(tmp_path):
    (tmp_path / "app").mkdir()
    (tmp_path / "app/namespace.yaml").write_text(NAMESPACE)
    (tmp_path / "app/kustomization.yaml").write_text("resources: [namespace.yaml]\nnamespace: live")
    return tmp_path / "app"


@pytest.fixture
def real():
    need_kustomize()


@pytest.fixture
def install(tmp_path, monkeypatch):
    """Hide the machine's programs, and return a function that installs a script as kubectl."""
    monkeypatch.setenv("PATH", f"{tmp_path}/first:{tmp_path}/second")
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path))

    def write(directory, script):
        program = tmp_path / directory / "kubectl"
        program.parent.mkdir(parents=True)
        program.write_text(f"#!/bin/sh\n{script}\n")
        program.chmod(0o755)
        return str(program)

    return write


def run(line, cwd, paths):
    surface = BufferSurface()
    return kubectl.main(line.split(), surface=surface, cwd=cwd, selection=Selection(paths)), surface


def test_the_real_kustomize_builds_for_the_command_and_the_flag(real, app, paths):
    code, surface = run("kustomize", app, paths)
    assert (code, surface.stdout) == (
        0,
        "apiVersion: v1\nkind: Namespace\nmetadata:\n  name: live\n",
    )
    code, surface = run("label --local -k app a=b -o json", app.parent, paths)
    assert json.loads(surface.stdout)["metadata"] == {"name": "live", "labels": {"a": "b"}}


def test_its_warnings_and_errors_are_shown(real, app, paths):
    (app / "kustomization.yaml").write_text("resources: [namespace.yaml]\ncommonLabels: {a: b}")
    code, surface = run("kustomize", app, paths)
    assert code == 0
    assert "'commonLabels' is deprecated" in surface.stderr
    (app / "kustomization.yaml").write_text("resource: []")
    code, surface = run("kustomize", app, paths)
    assert (code, surface.stdout) == (1, "")
    assert 'unknown field "resource"' in surface.stderr


@pytest.mark.parametrize("file", ["../private.yaml", "link.yaml"])
def test_a_file_outside_the_directory_is_read_only_on_request(real, app, paths, file):
    (app.parent / "private.yaml").write_text(NAMESPACE)
    (app / "link.yaml").symlink_to("../private.yaml")
    (app / "kustomization.yaml").write_text(f"resources: [{file}]")
    with pytest.raises(CommandError, match="is not in or below"):
        build_confined(app)
    assert run("kustomize", app, paths)[0] == 1
    assert "draft" in run("kustomize --load-restrictor LoadRestrictionsNone", app, paths)[1].stdout


@pytest.mark.parametrize("url", ["http://{}/a.yaml", "http://{}/team/app.git//base", "file://{}"])
def test_a_confined_build_downloads_nothing(real, app, url):
    with socket.create_server(("127.0.0.1", 0)) as server:
        place = app if url.startswith("file") else f"127.0.0.1:{server.getsockname()[1]}"
        (app / "kustomization.yaml").write_text(f"resources: ['{url.format(place)}']")
        with pytest.raises(Unavailable, match="remote resource"):
            build_confined(app)
        assert select.select([server], [], [], 0)[0] == []
        socket.create_connection(server.getsockname()).close()  # this process keeps its network


def test_a_confined_build_runs_neither_a_plugin_nor_helm(real, app):
    (app / "plugin").write_text(f"#!/bin/sh\ntouch {app}/ran\n")
    (app / "plugin").chmod(0o755)
    annotations = {"config.kubernetes.io/function": "exec: {path: ./plugin}"}
    plugin = {
        "apiVersion": "a/v1",
        "kind": "A",
        "metadata": {"name": "a", "annotations": annotations},
    }
    (app / "plugin.yaml").write_text(json.dumps(plugin))
    for text, message in (
        ("generators: [plugin.yaml]", "external plugins disabled"),
        ("helmCharts: [{name: a}]", "must specify --enable-helm"),
    ):
        (app / "kustomization.yaml").write_text(text)
        with pytest.raises(CommandError, match=message):
            build_confined(app)
    assert not (app / "ran").exists()


def test_a_confined_build_has_limits_on_output_and_time(real, app, monkeypatch):
    (app / "large").write_text("x" * 200_000)
    (app / "kustomization.yaml").write_text("configMapGenerator: [{name: a, files: [large]}]")
    assert len(build_confined(app)) > 200_000
    monkeypatch.setattr(kustomize, "_OUTPUT_BYTES_MAX", 100_000)
    with pytest.raises(Unavailable, match="manifests exceed"):
        build_confined(app)
    monkeypatch.setattr(kustomize, "_TIMEOUT_S", 0)
    with pytest.raises(Unavailable, match="takes longer"):
        build_confined(app)


def test_a_launcher_and_an_old_kubectl_are_passed_over(install, tmp_path):
    install("first", f": > {tmp_path}/ran\n{exec_line('kubectl')}")
    install("second", "echo 'Client Version: version.Info{Major:1, Minor:20}'")
    assert find_kubectl() is None
    assert not (tmp_path / "ran").exists()
    installed = install("labkit-tools/bin", "echo 'Kustomize Version: v5.7.1'")
    assert find_kubectl() == installed


@pytest.mark.parametrize("line", ["kustomize", "label --local -k . a=b"])
def test_without_the_program_the_error_says_how_to_install_it(install, app, paths, line):
    with pytest.raises(Unavailable, match=INSTALL):
        build_confined(app)
    assert not is_missed_in(paths)  # advice that nobody asked for costs no points
    code, surface = run(line, app, paths)
    assert code == 1
    assert INSTALL in surface.stderr
    assert is_missed_in(paths)
    shutil.rmtree(paths.run)  # as a reboot does
    assert is_missed_in(paths)
    install("first", "echo 'Kustomize Version: v5.7.1'")
    assert not is_missed_in(paths)
