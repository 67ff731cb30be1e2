"""A runtime whose parent sets up the cgroup and the network while the child waits, as runc's."""

import argparse
import hashlib
import json
import os
import signal
import stat
import sys
import tarfile
from pathlib import Path
from tempfile import mkdtemp
from urllib.request import urlretrieve

from pyroute2 import IPRoute

from labkit.isolation import mount, pivot_root, sethostname, umount, unshare

STORE = Path("/var/lib/mydocker/blobs")
SIGNALS = {signal.SIGTERM, signal.SIGINT, signal.SIGCHLD}


def pull(name, tag):
    STORE.mkdir(parents=True, exist_ok=True)
    url = f"http://127.0.0.1:5000/v2/{name}"
    manifest = json.loads(Path(urlretrieve(f"{url}/manifests/{tag}")[0]).read_text())
    paths = [STORE / entry["digest"] for entry in [*manifest["layers"], manifest["config"]]]
    for path in paths:
        urlretrieve(f"{url}/blobs/{path.name}", STORE / "partial")
        assert path.name[7:] == hashlib.sha256((STORE / "partial").read_bytes()).hexdigest()
        (STORE / "partial").rename(path)
    return paths[:-1]


def stack(blobs, target):
    lower = []
    for blob in blobs:
        files, deletions = mkdtemp(), mkdtemp()
        with tarfile.open(blob) as archive:
            archive.extraction_filter = lambda member, _: member
            for member in archive:
                directory, name = os.path.split(member.name)
                if name.startswith(".wh."):
                    path = Path(deletions, directory, "" if name.endswith("..opq") else name[4:])
                    path.parent.mkdir(parents=True, exist_ok=True)
                    os.mknod(path, stat.S_IFCHR)
                else:
                    archive.extract(member, files)
        lower = [files, deletions, *lower]
    os.makedirs(target, exist_ok=True)
    data = f"upperdir={mkdtemp()},workdir={mkdtemp()},lowerdir={':'.join(lower)}"
    mount("none", target, "overlay", data=data)


def child(blobs, ready, proceed):
    unshare("mnt", "uts", "ipc", "net", "cgroup")
    os.write(ready, b".")
    os.read(proceed, 1)
    sethostname(args.name or "container")
    with IPRoute() as ip:
        ip.link("set", index=1, state="up")
        if args.ip:
            [index] = ip.link_lookup(ifname="moved")
            ip.link("set", index=index, ifname="eth0")
            ip.link("set", index=index, state="up")
            ip.addr("add", index=index, address=args.ip, prefixlen=24)
            ip.route("add", dst="0.0.0.0/0", gateway="10.77.0.1")
    mount("", "/", flags=("private", "rec"))
    stack(blobs, "/rootfs")
    os.chdir("/rootfs")
    for name in ("dev", "proc"):
        os.makedirs(name, exist_ok=True)
    mount("proc", "proc", "proc")
    Path("dev/null").touch()
    mount("/dev/null", "dev/null", flags=["bind"])
    pivot_root(".", ".")
    umount(".", detach=True)
    try:
        os.execvp(args.rest[0], args.rest)
    except FileNotFoundError:
        print("not found:", args.rest[0], file=sys.stderr)
        sys.exit(127)
    except PermissionError:
        print("not executable:", args.rest[0], file=sys.stderr)
        sys.exit(126)


def limit(pid, controller, value):
    parent, file = Path("/sys/fs/cgroup", controller, "mine"), f"{controller}.max"
    if parent.parent.exists():
        file = file.replace("memory.max", "memory.limit_in_bytes")
    else:
        parent = Path("/sys/fs/cgroup/mine")
        parent.mkdir(exist_ok=True)
        (parent / "cgroup.subtree_control").write_text(f"+{controller}")
    group = parent / str(pid)
    group.mkdir(parents=True, exist_ok=True)
    (group / file).write_text(value)
    (group / "cgroup.procs").write_text(str(pid))
    return group


def run(blobs):
    ready, proceed = os.pipe(), os.pipe()
    unshare("pid")
    if not (pid := os.fork()):
        child(blobs, ready[1], proceed[0])
    signal.pthread_sigmask(signal.SIG_BLOCK, SIGNALS)
    os.read(ready[0], 1)
    limits = {"memory": args.memory and f"{args.memory}M", "pids": args.pids_limit}
    groups = {limit(pid, name, value) for name, value in limits.items() if value}
    if args.ip:
        with IPRoute() as ip:
            ip.link("add", ifname=f"v{pid}", kind="veth", peer="moved")
            index = {link.get("ifname"): link["index"] for link in ip.get_links()}
            ip.link("set", index=index["moved"], net_ns_pid=pid)
            ip.link("set", index=index[f"v{pid}"], master=index["bridge0"], state="up")
    os.write(proceed[1], b".")
    while (number := signal.sigwait(SIGNALS)) != signal.SIGCHLD:
        os.kill(pid, number)
    status = os.wait()[1]
    for group in groups:
        group.rmdir()
    return 128 + os.WTERMSIG(status) if os.WIFSIGNALED(status) else os.WEXITSTATUS(status)


parser = argparse.ArgumentParser()
for option in ("--name", "--memory", "--pids-limit", "--ip", "image"):
    parser.add_argument(option)
parser.add_argument("rest", nargs=argparse.REMAINDER)
action, args = sys.argv[1], parser.parse_args(sys.argv[2:])
layers = pull(*args.image.split(":"))
if action == "mount":
    stack(layers, args.rest[0])
elif action == "run":
    sys.exit(run(layers))
