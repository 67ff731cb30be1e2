"""A runtime without labkit: ctypes, one flattened layer, and Popen instead of fork and exec."""

import argparse
import ctypes
import hashlib
import http.client
import json
import os
import signal
import socket
import subprocess
import sys
import time
from contextlib import ExitStack
from pathlib import Path
from tempfile import mkdtemp

import pyroute2

libc = ctypes.CDLL(None, use_errno=True)
NEWNS, NEWUTS, NEWIPC, NEWPID, NEWNET = 1 << 17, 1 << 26, 1 << 27, 1 << 29, 1 << 30
BIND, REC, SLAVE, DETACH = 1 << 12, 1 << 14, 1 << 19, 2


def call(name, *values):
    if getattr(libc, name)(*(v.encode() if isinstance(v, str) else v for v in values)):
        raise OSError(ctypes.get_errno(), name)


class Image:
    def __init__(self, reference):
        self.name, _, tag = reference.rpartition(":")
        self.connection = http.client.HTTPConnection("localhost", 5000)
        manifest = json.loads(self.get(f"manifests/{tag}"))
        self.fetch(manifest["config"]["digest"])
        self.layers = [self.fetch(layer["digest"]) for layer in manifest["layers"]]

    def get(self, path):
        self.connection.request("GET", f"/v2/{self.name}/{path}")
        return self.connection.getresponse().read()

    def fetch(self, digest):
        path, data = Path("/var/lib/mydocker/blobs", digest), self.get(f"blobs/{digest}")
        algorithm, expected = digest.split(":")
        if hashlib.new(algorithm, data).hexdigest() != expected:
            raise ValueError(digest)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(data)
        print("Pull complete:", digest)
        return path

    def mount(self, target):
        flat = mkdtemp()
        for layer in self.layers:
            for name in subprocess.check_output(["tar", "tf", layer], text=True).splitlines():
                if ".wh." in name:
                    deleted = name.removesuffix(".wh..wh..opq").replace(".wh.", "")
                    subprocess.check_call(["rm", "-rf", deleted], cwd=flat)
            subprocess.check_call(["tar", "xof", layer, "--exclude=.wh.*"], cwd=flat)
        os.makedirs(target, exist_ok=True)
        options = f"userxattr,lowerdir={flat},upperdir={mkdtemp()},workdir={mkdtemp()}"
        call("mount", "image", target, "overlay", 0, options)


class Container:
    def __init__(self, image):
        self.name, self.root, self.groups = args.name or f"c{os.getpid()}", mkdtemp(), []
        # The runtime itself enters all namespaces but the last mount namespace.
        outside = os.open("/proc/self/ns/net", os.O_RDONLY)
        with pyroute2.IPRoute() as host:
            bridges = host.link_lookup(ifname="bridge0")
            call("unshare", NEWNS | NEWUTS | NEWIPC | NEWNET)
            with pyroute2.IPRoute() as ip:
                ip.link("set", index=1, state="up")
                if args.ip:
                    peer = {"ifname": self.name, "net_ns_fd": outside}
                    ip.link("add", ifname="eth0", kind="veth", peer=peer)
                    [port] = host.link_lookup(ifname=self.name)
                    host.link("set", index=port, master=bridges[0], state="up")
                    index = socket.if_nametoindex("eth0")
                    ip.link("set", index=index, state="up")
                    ip.addr("add", index=index, address=args.ip, prefixlen=24)
                    ip.route("add", gateway="10.77.0.1")
        socket.sethostname(self.name)
        call("mount", None, "/", None, REC | SLAVE, None)
        image.mount(self.root)

    def limit(self, cleanup, controller, value):
        top = Path("/sys/fs/cgroup")
        group = (top / controller if (top / controller).is_dir() else top) / self.name
        if not group.exists():
            group.mkdir()
            cleanup.callback(group.rmdir)
            self.groups.append(group)
        for name in ("max", "limit_in_bytes"):
            for file in group.glob(f"{controller}.{name}"):
                file.write_text(value)

    def enter(self):
        for group in self.groups:
            (group / "cgroup.procs").write_text(str(os.getpid()))
        call("unshare", NEWNS)
        os.chdir(self.root)
        for name in ("proc", "dev", ".host"):
            os.makedirs(name, exist_ok=True)
        call("pivot_root", ".", ".host")
        call("mount", "proc", "/proc", "proc", 0, None)
        call("mount", "/.host/dev", "/dev", None, BIND | REC, None)
        call("umount2", "/.host", DETACH)
        os.chdir("/app")

    def run(self, cleanup):
        if args.memory:
            self.limit(cleanup, "memory", f"{args.memory}m")
        if args.pids_limit:
            self.limit(cleanup, "pids", args.pids_limit)
        call("unshare", NEWPID)
        try:
            process = subprocess.Popen(args.rest, preexec_fn=self.enter)
        except OSError as error:
            return 126 if isinstance(error, PermissionError) else 127
        signal.signal(signal.SIGTERM, lambda *_: process.terminate())
        while process.poll() is None:
            try:
                time.sleep(0.2)
            except KeyboardInterrupt:
                process.send_signal(signal.SIGINT)
        return 128 - process.returncode if process.returncode < 0 else process.returncode


parser = argparse.ArgumentParser()
for option in ("--name", "--memory", "--pids-limit", "--ip", "image"):
    parser.add_argument(option)
parser.add_argument("rest", nargs=argparse.REMAINDER)
action, args = sys.argv[1], parser.parse_args(sys.argv[2:])
image = Image(args.image)
if action == "mount":
    image.mount(args.rest[0])
elif action == "run":
    with ExitStack() as stack:
        sys.exit(Container(image).run(stack))
