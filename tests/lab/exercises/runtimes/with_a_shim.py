"""A runtime with a shim between it and the container, which mounts outside and cleans up."""

import argparse
import hashlib
import json
import os
import shutil
import signal
import subprocess
import sys
import uuid
from pathlib import Path
from urllib.request import urlopen

from labkit import isolation

HOME = Path("/var/lib/mydocker")
ID = uuid.uuid4().hex[:8]


def directory(*names):
    path = HOME.joinpath(*names)
    path.mkdir(parents=True, exist_ok=True)
    return str(path)


def download():
    url = "http://localhost:5000/v2/" + args.image.replace(":", "/manifests/")
    manifest = json.load(urlopen(url))
    digests = [entry["digest"] for entry in (manifest["config"], *manifest["layers"])]
    for digest in digests:
        path = Path(directory("blobs"), digest)
        if not path.exists():
            path.write_bytes(urlopen(f"{url.split('/manifests/')[0]}/blobs/{digest}").read())
        if not digest.endswith(hashlib.sha256(path.read_bytes()).hexdigest()):
            path.unlink()
            sys.exit(125)
    return digests[1:]


def overlay(digests, target):
    layers = []
    for number, digest in enumerate(digests):
        layer = directory(ID, str(number))
        subprocess.check_call(["tar", "xof", HOME / "blobs" / digest, "-C", layer])
        for parent, _, names in os.walk(layer):
            for name in (name for name in names if name.startswith(".wh.")):
                os.remove(f"{parent}/{name}")
                for lower in layers:
                    path = Path(parent.replace(layer, lower), name[4:].replace(".wh..opq", ""))
                    shutil.rmtree(path, ignore_errors=True)
                    path.unlink(missing_ok=True)
        layers.insert(0, layer)
    writable = f"upperdir={directory(ID, 'upper')},workdir={directory(ID, 'work')}"
    isolation.mount("overlay", target, "overlay", [], f"lowerdir={':'.join(layers)},{writable}")


def supervise(function):
    pid = os.fork()
    if pid == 0:
        os._exit(function())
    for name in ("SIGHUP", "SIGINT", "SIGTERM"):
        signal.signal(getattr(signal, name), lambda number, _: os.kill(pid, number))
    result = os.waitid(os.P_PID, pid, os.WEXITED)
    return result.si_status + (0 if result.si_code == os.CLD_EXITED else 128)


def shim():
    from pyroute2 import IPRoute

    isolation.unshare("net")
    inside = IPRoute()
    inside.link("set", index=1, state="up")
    if args.ip:
        inside.link("add", ifname="eth0", kind="veth", peer=ID)
        [eth0], [port] = inside.link_lookup(ifname="eth0"), inside.link_lookup(ifname=ID)
        inside.link("set", index=port, net_ns_pid=os.getppid())
        inside.addr("add", index=eth0, address=args.ip, prefixlen=24)
        inside.link("set", index=eth0, state="up")
        inside.route("add", dst="default", gateway="10.77.0.1")
        runtime = os.getppid()

        def plug():
            isolation.setns(runtime, "net")
            ip = IPRoute()
            [bridge] = ip.link_lookup(ifname="bridge0")
            ip.link("set", index=ip.link_lookup(ifname=ID)[0], master=bridge, state="up")
            return 0

        supervise(plug)
    isolation.unshare("pid", "uts", "ipc")
    isolation.sethostname(args.name or ID)
    return supervise(container)


def container():
    for file, value in limits.items():
        file.parent.mkdir(exist_ok=True)
        file.with_name("cgroup.procs").write_text("0")
        file.write_text(value)
    isolation.unshare("mnt")
    isolation.mount("none", "/", flags=["rec", "private"])
    isolation.mount("proc", directory(root, "proc"), "proc")
    isolation.mount("/dev", directory(root, "dev"), flags=["rec", "bind"])
    isolation.pivot_root(root, directory(root, "mnt"))
    isolation.umount("/mnt", detach=True)
    os.chdir("/")
    program = shutil.which(args.rest[0])
    if program:
        os.execv(program, args.rest)
    print("cannot run", args.rest[0], file=sys.stderr)
    return 126 if os.path.exists(args.rest[0]) else 127


parser = argparse.ArgumentParser()
for option in ("--name", "--memory", "--pids-limit", "--ip", "image"):
    parser.add_argument(option)
parser.add_argument("rest", nargs=argparse.REMAINDER)
action, args = sys.argv[1], parser.parse_args(sys.argv[2:])
digests = download()
if action == "mount":
    overlay(digests, directory(args.rest[0]))
elif action == "run":
    files = [f"{ID}/memory.max", f"{ID}/pids.max"]
    if os.path.isdir("/sys/fs/cgroup/pids"):
        files = [f"memory/{ID}/memory.limit_in_bytes", f"pids/{ID}/pids.max"]
    values = zip(files, [args.memory and args.memory + "M", args.pids_limit], strict=True)
    limits = {Path("/sys/fs/cgroup", file): value for file, value in values if value}
    root = directory(ID, "root")
    overlay(digests, root)
    status = supervise(shim)
    isolation.umount(root)
    for group in {file.parent for file in limits}:
        group.rmdir()
    sys.exit(status)
