"""Which directories can be shared with a node, and the commands that reach a node's files."""

import pytest

from labkit.base.errors import Conflict, InvalidParameter
from labkit.base.lab.paths import LabPaths
from labkit.commands.lab.host import split_node
from labkit.commands.lab.machine_tools import translate
from labkit.daemon.nodes.file_system import NodeFileSystem, parse_mount, user_mounts
from labkit.host.isolation.node_root import NodeMount, unshared_note


@pytest.fixture
def paths(tmp_path):
    return LabPaths(tmp_path / "lab/home", tmp_path / "lab/run")


def test_a_mount_is_at_its_own_path_unless_it_names_another(tmp_path, paths):
    assert parse_mount(f"{tmp_path}/", paths) == NodeMount(str(tmp_path), str(tmp_path))
    assert parse_mount(f"{tmp_path}://data/.", paths) == NodeMount(str(tmp_path), "/data")


@pytest.mark.parametrize(
    ("suffix", "reason"),
    [
        ("/missing", "no such directory"),
        (":data", "must be absolute"),
        (":/data:ro", "takes no options"),
        *((f":{path}", "needs its own files") for path in ("/", "/var", "/x/../etc", "/dev/x")),
    ],
)
def test_a_bad_mount_is_refused(tmp_path, paths, suffix, reason):
    with pytest.raises(InvalidParameter, match=reason):
        parse_mount(f"{tmp_path}{suffix}", paths)


def test_a_mount_cannot_hide_the_labs_directories(tmp_path, paths):
    with pytest.raises(InvalidParameter, match="needs its own files"):
        parse_mount(f"{tmp_path}:{paths.home.parent}", paths)


def test_a_system_directory_is_not_shared_for_being_the_working_directory(tmp_path):
    (tmp_path / "link").symlink_to("/")
    directories = ["/", "/etc", "/var/lib", f"{tmp_path}/link", f"{tmp_path}/gone", str(tmp_path)]
    assert user_mounts(directories) == [NodeMount(str(tmp_path), str(tmp_path))]


def test_a_stopped_node_records_each_target_once(paths):
    file_system = NodeFileSystem(paths, "a", paths.run / "nodes/a/docker.sock")
    file_system.create()
    mount = NodeMount("/srv/one", "/data")
    file_system.share(None, [mount, mount])
    with pytest.raises(Conflict, match="has /srv/one at /data"):
        file_system.share(None, [NodeMount("/srv/two", "/data")])
    assert file_system.mounts() == [mount]
    assert file_system.unshare(None, "/data/")
    assert file_system.mounts() == []


def test_only_an_empty_path_that_the_machine_has_files_at_is_explained(tmp_path):
    full, empty, missing = (tmp_path / name for name in ("full", "empty", "missing"))
    full.mkdir()
    empty.mkdir()
    (full / "file").touch()
    assert f"`labkit nodes mount {full}`" in unshared_note(str(full), str(empty))
    assert f"`labkit nodes mount {full}`" in unshared_note(str(full / "file"), str(missing))
    assert unshared_note(str(full), str(full)) == ""
    assert unshared_note(str(missing), str(empty)) == ""


@pytest.mark.parametrize(
    ("line", "node"),
    [
        ("minikube ssh ls -l /data", "kube-1"),
        ("minikube ssh -n minikube-m02 -- ls -l /data", "kube-2"),
        ("minikube ssh sudo ls -l /data", "kube-1"),
        ("docker-machine ssh vm1 ls -l /data", "vm1"),
        ("docker-machine ssh vm1 -- ls -l /data", "vm1"),
    ],
)
def test_ssh_runs_a_command_on_the_node(line, node):
    program, *args = line.split()
    (command, *argv), _ = translate(program, args)
    name, (shell, flag, script) = split_node(argv)
    assert (command, name, shell, flag) == ("host", node, "sh", "-c")
    assert script.endswith("ls -l /data")


def test_ssh_without_a_command_opens_a_shell():
    assert translate("minikube", ["ssh", "-n", "m02"])[0] == ["host", "--node=kube-2"]
    assert translate("docker-machine", ["ssh", "alpha"])[0] == ["host", "--node=alpha"]
