"""Each node has its own file system and sees only the machine's directories that are shared."""

import json
import subprocess
import sys
import time
from pathlib import Path

import pytest

from labkit.base.lab.paths import LabPaths
from tests.lab.conftest import Lab, private_lab

pytestmark = [pytest.mark.slow, pytest.mark.root]


class User:
    """A user of a lab, with a home, a working directory and a directory outside both."""

    def __init__(self, lab, directory):
        self.lab = lab
        self.on_node = directory / "node"
        """A path that exists only on nodes."""
        self.home, self.work, self.outside = (directory / name for name in ("me", "work", "out"))
        for path in (self.home, self.work, self.outside):
            path.mkdir()
            (path / "file").write_text(f"{path.name}\n")

    def run(self, *args, stdin=""):
        return subprocess.run(
            [Path(sys.executable).with_name("labkit"), *map(str, args)],
            env={**self.lab.env, "HOME": str(self.home)},
            cwd=self.work,
            input=stdin,
            capture_output=True,
            text=True,
            timeout=180,
        )

    def ok(self, *args, stdin=""):
        result = self.run(*args, stdin=stdin)
        assert result.returncode == 0, result.stdout + result.stderr + self.lab.log()
        return result.stdout

    def ssh(self, node, script):
        return self.ok("host", "--node", node, "sh", "-ec", script)

    def docker(self, node, *args):
        socket = self.lab.paths.run / "nodes" / node / "docker.sock"
        return self.run("docker", "-H", f"unix://{socket}", *args)

    def container(self, node, script, *options):
        return self.docker(node, "run", "--rm", *options, "busybox", "sh", "-ec", script)

    def outside_is_untouched(self):
        files = {path.name: path.read_text() for path in self.outside.iterdir()}
        return files == {"file": "out\n"} and not self.on_node.exists()


@pytest.fixture(scope="module")
def user(tmp_path_factory):
    with private_lab() as lab:
        user = User(lab, tmp_path_factory.mktemp("user"))
        user.ok("nodes", "add", "a", "b")
        yield user


def test_binds_volumes_and_commands_of_one_node_share_a_tree_that_no_other_host_sees(user):
    result = user.container("a", "echo bind > /data/new", "-v", f"{user.outside}:/data")
    assert result.returncode == 0, result.stderr
    assert f"labkit nodes mount {user.outside}" in result.stderr
    assert user.ssh("a", f"cat {user.outside}/*") == "bind\n"
    options = ("-o", "type=none", "-o", "o=bind", "-o", f"device={user.outside}")
    assert user.docker("a", "volume", "create", *options, "bound").returncode == 0
    assert user.container("a", "cat /data/*", "-v", "bound:/data").stdout == "bind\n"
    result = user.container("b", "true", "--mount", f"type=bind,src={user.outside},dst=/data")
    assert "bind source path does not exist" in result.stderr
    assert f"labkit nodes mount {user.outside}" in result.stderr
    assert user.outside_is_untouched()


def test_links_and_parent_references_stay_on_the_node(user):
    outside, magic_link = user.outside, f"/proc/{user.lab.process.pid}/root{user.outside}"
    links = user.on_node
    (user.work / "link").symlink_to(outside)
    user.ssh("a", f"mkdir {links}; cd {links}; ln -s {outside} 0; ln -s {magic_link} magic")
    sources = (user.work / "link", f"{user.work}/../out", links / "0", links / "magic", magic_link)
    options = [f"--volume={source}/escape:/{index}" for index, source in enumerate(sources)]
    result = user.container("a", "touch /0/0 /1/1 /2/2 /3/3 /4/4", *options)
    assert result.returncode == 0, result.stderr
    assert user.ssh("a", f"ls {outside}/escape").split() == list("01234")
    user.ssh("a", f"cd {links}; for i in $(seq 256); do ln -s $((i-1)) $i; done")
    assert user.container("a", "true", "-v", f"{links}/256/chain:/data").returncode != 0
    assert user.outside_is_untouched()


def test_a_node_has_what_programs_read_from_a_host(user):
    script = """
        test -s /host/etc/os-release -a -d /host/var/log -a -c /host/dev/null -a -S /docker.sock
        test -s /host/etc/machine-id -a -d /host/sys/class/net/docker0 -a -e /host/proc/meminfo
        chroot /host cat /etc/hostname
    """
    result = user.container(
        "b", script, "-v", "/:/host:ro", "-v", "/var/run/docker.sock:/docker.sock"
    )
    assert result.stdout == "b\n", result.stderr
    mounts = [line.split() for line in user.ssh("b", "cat /proc/self/mountinfo").splitlines()]
    assert {fields[5][:2] for fields in mounts if fields[4] in ("/usr", "/dev")} == {"ro"}
    assert "WARNING" not in result.stderr


def test_the_home_and_working_directory_are_shared_and_others_on_request(user):
    user.ssh("b", f"cat {user.home}/file {user.work}/file > {user.work}/copy")
    assert (user.work / "copy").read_text() == "me\nwork\n"
    assert user.ok("nodes", "mount", "../out:/data", "b") == "b\n"
    assert user.container("b", "cat /data/file", "-v", "/data:/data").stdout == "out\n"
    assert f"b {user.outside} /data rw" in " ".join(user.ok("nodes", "mounts").split())
    assert user.ssh("a", "test -e /data || echo missing") == "missing\n"
    assert user.ok("nodes", "unmount", "/data") == "b\n"
    assert user.ssh("b", "ls /data") == ""
    result = user.run("nodes", "mount", f"../out:{user.home}/inside", "b")
    assert "would be created in a shared directory" in result.stderr
    assert not (user.home / "inside").exists()


def test_a_swarm_task_mounts_its_nodes_directory(user):
    user.ok("swarm", "up", "--managers=1", "--clock=fast", f"--mount={user.outside}:/shared")
    user.ssh("manager-1", f"mkdir {user.on_node}")
    mounts = [f"--mount=type=bind,src={path},dst={path}" for path in ("/shared", user.on_node)]
    command = ("busybox", "cp", "/shared/file", user.on_node)
    result = user.docker(
        "manager-1", "service", "create", "--mode=replicated-job", *mounts, *command
    )
    assert result.returncode == 0, result.stderr
    assert user.ssh("manager-1", f"cat {user.on_node}/file") == "out\n"
    user.ok("swarm", "down")


def pod(name, volume, script="true", **mount):
    container = {"name": "c", "image": "busybox", "command": ["sh", "-ec", script]}
    container["volumeMounts"] = [{"name": "data", "mountPath": "/data", **mount}]
    spec = {"restartPolicy": "Never", "containers": [container]}
    spec["volumes"] = [{"name": "data", **volume}]
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}


def local_volume(path):
    spec = {"accessModes": ["ReadWriteOnce"], "storageClassName": "local"}
    term = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "Exists"}]}
    volume = {**spec, "capacity": {"storage": "1Mi"}, "local": {"path": path}}
    volume["nodeAffinity"] = {"required": {"nodeSelectorTerms": [term]}}
    claim = {**spec, "resources": {"requests": {"storage": "1Mi"}}}
    return [
        {"apiVersion": "v1", "kind": kind, "metadata": {"name": "disk"}, "spec": spec}
        for kind, spec in (("PersistentVolume", volume), ("PersistentVolumeClaim", claim))
    ]


def test_pods_use_the_nodes_file_system(user):
    user.ok("kube", "start")
    links, disk = user.on_node, user.on_node / "disk"
    user.ssh("kube-1", f"mkdir {links}; cd {links}; ln -s {user.outside} b; ln -s b a")
    items = [
        pod("writer", {"hostPath": {"path": str(user.outside)}}, "echo pod > /data/new"),
        pod("sub-path", {"hostPath": {"path": str(links)}}, subPath="a/escape"),
        pod("local", {"persistentVolumeClaim": {"claimName": "disk"}}, "cat /data/file"),
        *local_volume(str(disk)),
    ]
    manifest = json.dumps({"apiVersion": "v1", "kind": "List", "items": items})
    user.ok("kubectl", "apply", "-f", "-", stdin=manifest)
    expected = (
        f"labkit nodes mount {user.outside}",
        f'path "{disk}" does not exist',
        "'a/escape' is outside its volume",
    )
    deadline = time.monotonic() + 90
    while not all(map((events := user.ok("kubectl", "get", "events")).__contains__, expected)):
        assert time.monotonic() < deadline, events
        time.sleep(0.5)
    user.ssh("kube-1", f"mkdir {disk}; echo disk > {disk}/file")
    succeeded = "--for=jsonpath={.status.phase}=Succeeded"
    user.ok("kubectl", "wait", succeeded, "pod/writer", "pod/local", "--timeout=120s")
    assert user.ok("kubectl", "logs", "local") == "disk\n"
    assert user.ssh("kube-1", f"cat {user.outside}/*") == "pod\n"
    user.ok("kube", "delete")
    assert not (user.lab.paths.home / "hosts/kube-1").exists()
    assert user.outside_is_untouched()


def test_files_and_mounts_last_as_long_as_the_node(tmp_path):
    with private_lab() as lab:
        user = User(lab, tmp_path)
        user.ok("nodes", "add", "a", "--mount", f"{user.outside}:/shared")
        user.ssh("a", f"echo kept > {user.on_node}")
        lab.kill()
        lab.start()
        assert user.ssh("a", f"cat {user.on_node} /shared/file") == "kept\nout\n"
        user.ok("nodes", "stop", "a")
        assert "labkit nodes start a" in user.run("host", "--node=a", "true").stderr
        user.ok("nodes", "start", "a")
        lab.down()
        original, copy = lab.paths.home, lab.folder / "copy"
        subprocess.run(["cp", "-a", original, copy], check=True)
        lab.paths = LabPaths(copy, lab.paths.run)
        lab.start()
        script = f"echo copy >> {user.on_node}; cat {user.on_node} /shared/file"
        assert user.ssh("a", script) == "kept\ncopy\nout\n"
        assert (original / f"hosts/a/root{user.on_node}").read_text() == "kept\n"
        user.ok("nodes", "rm", "a")
        assert not (copy / "hosts/a").exists()
        assert user.outside_is_untouched()
        assert (user.home / "file").exists()


def test_a_node_of_an_earlier_release_still_sees_its_data_on_the_machine(tmp_path):
    with private_lab() as lab:
        user = User(lab, tmp_path)
        lab.down()
        record = {"name": "old", "number": 1, "hollow": False, "platform": "linux/amd64"}
        stored = {"nodes": [{**record, "state": "running"}]}
        (lab.paths.home / "nodes.json").write_text(json.dumps(stored))
        lab.start()
        assert "the file system of old is this machine's" in user.run("nodes", "ls").stderr
        result = user.container("old", "cat /data/file", "-v", f"{user.outside}:/data")
        assert result.stdout == "out\n"
        assert "WARNING" not in result.stderr


def test_a_node_starts_after_the_machine_has_replaced_a_mounted_library_cache(short_tmp):
    """A grader's sandbox sees this when a package is installed while it runs."""
    script = """
        cp /etc/ld.so.cache cache; mount --bind cache /etc/ld.so.cache; rm cache
        trap '"$0" down' EXIT
        "$0" nodes add late
        "$0" host --node late cat /etc/hostname > hostname
    """
    command = ["unshare", "-m", "sh", "-ec", script, Path(sys.executable).with_name("labkit")]
    subprocess.run(command, env=Lab(short_tmp).env, cwd=short_tmp, check=True)
    assert (short_tmp / "hostname").read_text() == "late\n"
