"""A student's machine and the internet, as two network namespaces joined by one link.

Neither has a route to anything else. Commands run on the machine; the servers are threads of the
calling process, which stays in its own namespaces. It needs root.

ONLINE_CACHE    where images and packages are kept; build/online by default
ONLINE_ROOTFS   a directory of official root file systems, named like busybox-latest.tar.gz
"""

import json
import os
import re
import socketserver
import subprocess
import sys
import tempfile
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

from labkit.base.linux.syscalls import CLONE_NEWNET, setns
from labkit.daemon.http.tls import Subject, tls_context
from labkit.records.course.image_lock import LOCK_NAME, format_lock, read_lock
from tests.support.online.cache import Cache
from tests.support.online.control import SOCKET_VARIABLE
from tests.support.online.images import LOCK, PUBLISHED, ROOT, build_image
from tests.support.online.packages import DEBIAN, build_packages, debian_archive
from tests.support.online.servers import HOSTS, SERVER_ADDRESS, DNSHandler, Hub, WebServer

GATEWAY, MACHINE_ADDRESS = "192.0.2.1", "192.0.2.2"
NETWORK_SETTINGS = re.compile(
    r"(?i)(pip|uv|npm|ssl)_.*|.*_proxy|.*_CA_BUNDLE|LABKIT_(OFFLINE|REGISTRY_MIRRORS)|DOCKER_HOST"
)
INTERNET_SETUP = f"""
ip link set lo up
ip link add name router type veth peer name wifi netns "$1"
ip address add {GATEWAY}/24 dev router
ip address add {SERVER_ADDRESS}/32 dev lo
ip address replace "$2/32" dev lo
ip link set router up
# Other addresses are then reported as unreachable, instead of timing out.
echo 1 > /proc/sys/net/ipv4/ip_forward
"""
# An imitation cannot have the official digest, so the machine sees a lock with the mock's digests.
MACHINE_SETUP = f"""
ip link set lo up
ip address add {MACHINE_ADDRESS}/24 dev wifi
echo 1 > /proc/sys/net/ipv4/ip_forward
mount --bind "$1/resolv.conf" /etc/resolv.conf
mount --bind "$1/hosts" /etc/hosts
mount --bind "$1/ca.crt" /etc/ssl/certs/ca-certificates.crt
mount --bind "$1/{LOCK_NAME}" "$2"
if [ -d /usr/local/share/ca-certificates ]; then
    mount -t tmpfs -o mode=755 tmpfs /usr/local/share/ca-certificates
fi
if [ -d /dev/net ]; then
    mount -t tmpfs -o mode=755 tmpfs /dev/net
    mknod -m 666 /dev/net/tun c 10 200
fi
"""


class MockInternet:
    """A running mock. `hub` has its settings and counters, and `env` the commands' environment."""

    def __init__(self, directory, machine_pid, internet_pid, resolver, cache):
        self._cache = cache
        self.directory, self.resolver, self.hub = directory, resolver, Hub()
        self._machine_pid, self._internet_pid = machine_pid, internet_pid
        self.env = {
            name: value
            for name, value in os.environ.items()
            if not NETWORK_SETTINGS.fullmatch(name)
        }
        self.env |= {
            SOCKET_VARIABLE: str(directory / "control"),
            "PIP_CONFIG_FILE": os.devnull,
            "NPM_CONFIG_USERCONFIG": os.devnull,
            "LABKIT_HOME": str(directory / "home"),
            "LABKIT_RUN": str(directory / "run"),
        }

    def command(self, *argv, cwd=ROOT):
        """Return the command line that runs `argv` on the machine."""
        nsenter = ["nsenter", f"--target={self._machine_pid}", "--net", "--mount"]
        return [*nsenter, "env", f"--chdir={cwd}", *map(str, argv)]

    def run(self, *argv, cwd=ROOT, status=0):
        """Run a command on the machine, assert its exit status, and return all its output."""
        process = subprocess.run(
            self.command(*argv, cwd=cwd),
            env=self.env,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
        )
        assert process.returncode == status, process.stdout
        return process.stdout

    def labkit(self, *argv, **options):
        return self.run(sys.executable, "-m", "labkit.cli", *argv, **options)

    def on_internet(self, function):
        """Call a function in the internet's namespace, for example to bind a server's socket."""
        with (
            open(f"/proc/{self._internet_pid}/ns/net", "rb") as namespace,
            ThreadPoolExecutor(1, "", setns, (namespace.fileno(), CLONE_NEWNET)) as thread,
        ):
            return thread.submit(function).result()

    def connect(self):
        """Give the machine a default route and a resolver, as joining a wireless network does."""
        (self.directory / "resolv.conf").write_text(
            f"nameserver {self.resolver}\nsearch home.example\n"
        )
        self.run("sh", "-ec", f"ip link set wifi up; ip route replace default via {GATEWAY}")

    def publish_debian(self, age_days=0, version=1):
        """Replace Debian's archive with one of that age, which has this version of hello-mock."""
        files = {url: key for url, key in self.hub.files.items() if not url.startswith(DEBIAN)}
        for url, data in debian_archive(age_days, version).items():
            files[url] = self._cache.put(data)["digest"]
        self.hub.files = files

    def move_tags(self):
        """Give every tag a new digest, as a rebuild does. The earlier digests stay available."""
        for name, digest in self.hub.tags.items():
            index = json.loads(self._cache.path(digest).read_bytes())
            index["annotations"] = {"replaces": digest}
            self.hub.tags[name] = self._cache.put(index)["digest"]

    def cut(self):
        """Take the link down, and with it the route and the resolver."""
        self.run("ip", "link", "set", "wifi", "down")
        (self.directory / "resolv.conf").write_text("")


class _ControlHandler(socketserver.StreamRequestHandler):
    def handle(self):
        internet = self.server.internet
        name, _, value = self.rfile.readline().decode().strip().partition("=")
        if name in ("cut", "connect", "move_tags"):
            getattr(internet, name)()
        elif name == "list_age_days":
            internet.publish_debian(int(value))
        elif name in ("pull_limit", "bytes_per_s"):
            setattr(internet.hub, name, int(value))
        elif name == "blocked_host":
            internet.hub.blocked_host = value
        elif name:
            raise ValueError(f"unknown command {name}")
        self.wfile.write(json.dumps({**vars(internet.hub), "files": {}}).encode())


@contextmanager
def _namespaces(*kinds):
    """Yield the PID of a process in new namespaces, which ends when its input is closed."""
    argv = ["unshare", *kinds, "sh", "-c", "echo; exec cat"]
    with subprocess.Popen(
        argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True
    ) as process:
        assert process.stdout.readline(), "the mock internet needs root and namespaces"
        yield process.pid


def _publish(internet, cache, images):
    lock = read_lock(LOCK)
    for name in images:
        digest, size = build_image(cache, name, os.environ.get("ONLINE_ROOTFS"))
        lock[name] = replace(lock[name], digest=digest, size=size)
        internet.hub.tags[name] = digest
        for tag in lock[name].version_tags:
            internet.hub.tags[lock[name].by_version.with_tag(tag).familiar] = digest
    internet.hub.files = build_packages(cache, images)
    internet.publish_debian()
    files = {
        LOCK_NAME: format_lock(lock.values()),
        "ca.crt": cache.authority.certificate.decode(),
        "hosts": f"127.0.0.1 localhost {os.uname().nodename}\n",
        "resolv.conf": "",
    }
    for name, text in files.items():
        (internet.directory / name).write_text(text)
        (internet.directory / name).chmod(0o644)


def _bind_servers(internet, cache):
    key_pair = cache.authority.issue(
        Subject(HOSTS[0]), datetime.now(UTC), timedelta(days=7), names=HOSTS
    )
    control = socketserver.UnixStreamServer(internet.env[SOCKET_VARIABLE], _ControlHandler)
    control.internet = internet
    os.chmod(control.server_address, 0o666)
    return [
        control,
        WebServer(internet.hub, cache),
        WebServer(internet.hub, cache, tls_context(key_pair, b"", server=True)),
        socketserver.UDPServer((internet.resolver, 53), DNSHandler),
    ]


@contextmanager
def mock_internet(images=tuple(PUBLISHED), *, resolver=GATEWAY):
    """Yield a connected MockInternet that offers `images`. Its lab is removed at the end."""
    cache = Cache(Path(os.environ.get("ONLINE_CACHE", ROOT / "build/online")))
    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="lk")))
        directory.chmod(0o755)
        machine_pid = stack.enter_context(_namespaces("--net", "--mount"))
        internet_pid = stack.enter_context(_namespaces("--net"))
        internet = MockInternet(directory, machine_pid, internet_pid, resolver, cache)
        _publish(internet, cache, images)
        setup = ["sh", "-ec", INTERNET_SETUP, "sh", str(machine_pid), resolver]
        internet.on_internet(lambda: subprocess.run(setup, check=True))
        internet.run("sh", "-ec", MACHINE_SETUP, "sh", directory, LOCK)
        for server in internet.on_internet(lambda: _bind_servers(internet, cache)):
            stack.enter_context(server)
            threading.Thread(target=server.serve_forever, args=(0.2,), daemon=True).start()
            stack.callback(server.shutdown)
        internet.connect()
        stack.callback(internet.labkit, "down")
        yield internet
