"""Run a command in a copy of this tree, as an ordinary user with subordinate IDs.

    python3 -m tests.tools.rootless.as_user [OPTION...] COMMAND...

Root starts it. The machine's accounts do not change: the user is `nobody`, and /etc/subuid and
/etc/subgid are replaced in a private mount namespace. The network namespace has only loopback.
With --downloads it is the machine's, because the daemon builds some stand-in images from Debian's
packages; pasta and slirp4netns are then left off PATH, so that containers stay without a way out.
With --router, those packages come through the router of plugins/uplink.py, with a search domain.
With --online, the command runs behind the mock internet; with --internet, on the
machine's network, where it pulls from Docker Hub itself.
That user may be unable to read this clone or root's Python, so the copy is installed with the
system's Python in DIR, where it is kept for the next run.
With --cgroup-v2, all of this happens on a test machine (uml.py), under systemd's user manager.
With --confined, namespaces are forbidden (confine.py), so labs run in Debian's User-Mode Linux.
"""

import argparse
import compileall
import hashlib
import os
import re
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

from tests.support.project import project_files

ROOT = Path(__file__).resolve().parents[3]
USER = 65534
SYSTEM_PATH = "/usr/local/bin:/usr/bin:/bin:/usr/sbin:/sbin"
PASSED_ON = ("LABKIT_OFFLINE", "LABKIT_KUBE_BINARIES", "LABKIT_TEST_SEED")
MOCK_INTERNET_VARIABLES = ("MOCK_INTERNET", "PIP_CONFIG_FILE")
UNUSED_MODULES = re.compile(
    r"site-packages/(.*/tests?|babel|debugpy/_vendored|mypyc?|pip|playwright)/"
)
MOCK_ADDRESS, MOCK_RESOLVER = "192.0.2.1", "127.0.0.53"
ENTER = """
mount --bind "$0/ranges" /etc/subuid
mount --bind "$0/ranges" /etc/subgid
"""
# Everybody may open the tap device, as on a laptop.
OPEN_TAP = """
mount -t tmpfs -o mode=755 tmpfs /dev/net
mknod -m 666 /dev/net/tun c 10 200
"""
SEARCH_DOMAIN = """
{ cat /etc/resolv.conf; echo; echo search home.example; } > "$0/resolv.conf"
mount --bind "$0/resolv.conf" /etc/resolv.conf
"""
# A default route that leads nowhere.
MOCK_NETWORK = f"""
ip link add mock type veth peer name nowhere
ip address add {MOCK_ADDRESS}/24 dev mock
ip link set nowhere up
ip link set mock up
ip route add default via 192.0.2.254
echo 0 > /proc/sys/net/ipv4/ip_unprivileged_port_start
echo nameserver {MOCK_RESOLVER} > "$0/resolv.conf"
mount -t tmpfs -o mode=755 tmpfs /run
mkdir -p /run/systemd/resolve
echo nameserver {MOCK_ADDRESS} > /run/systemd/resolve/resolv.conf
# Where the machine itself uses systemd-resolved, /etc/resolv.conf is a link to this file.
cp "$0/resolv.conf" /run/systemd/resolve/stub-resolv.conf
mount --bind "$0/resolv.conf" /etc/resolv.conf
{OPEN_TAP}"""
# What systemd does for user@.service at a login, with the controllers that `labkit setup` adds.
DELEGATE = f"""
cgroup=/sys/fs/cgroup
for child in user.slice user-{USER}.slice user@{USER}.service; do
    sed 's/[a-z]\\+/+&/g' $cgroup/cgroup.controllers > $cgroup/cgroup.subtree_control
    cgroup=$cgroup/$child
    mkdir $cgroup
done
chown {USER}:{USER} $cgroup $cgroup/cgroup.procs $cgroup/cgroup.subtree_control
echo $$ > $cgroup/cgroup.procs
mkdir -p /run/systemd/system
install -d -o {USER} -g {USER} -m 700 "$HOME" "$XDG_RUNTIME_DIR"
"""
# Like a desktop's terminal, the command runs in a scope that is not delegated.
SESSION = """
/lib/systemd/systemd --user --unit=dbus.socket --log-level=err &
until [ -S "$XDG_RUNTIME_DIR/bus" ]; do kill -0 $!; sleep 0.1; done
exec systemd-run --user --scope --quiet "$@"
"""


def install(tree):
    """Update the copy in `tree`, and install it again if its compiled parts have changed."""
    names = project_files(ROOT)
    manifest, stamp = tree / ".files", tree / ".venv/.installed"
    for name in set(manifest.read_text().splitlines() if manifest.exists() else ()) - set(names):
        (tree / name).unlink(missing_ok=True)
    digest = hashlib.sha256()
    for name in names:
        source, target = ROOT / name, tree / name
        if not target.exists() or target.stat().st_mtime != source.stat().st_mtime:
            target.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy2(source, target)
            target.chmod(target.stat().st_mode | 0o044)
        if name.startswith(("native/", "pyproject.toml", "constraints.txt")):
            digest.update(source.read_bytes())
    manifest.write_text("\n".join(names))
    if not stamp.exists() or stamp.read_text() != digest.hexdigest():
        subprocess.run(
            ["/usr/bin/python3", "-m", "labkit.setup.environment", ".venv", "dev"],
            cwd=tree,
            check=True,
        )
        stamp.write_text(digest.hexdigest())
    # The user cannot write bytecode here, and every process would compile its modules again.
    packages = [path.parent for path in tree.glob(".venv/lib/*/site-packages/*/__init__.py")]
    for directory in (tree / "labkit", tree / "tests", *packages):
        compileall.compile_dir(directory, quiet=2, rx=UNUSED_MODULES)


def link_programs(directory, without, path=SYSTEM_PATH):
    """Link the programs on `path` into `directory`, except those in `without`."""
    directory.mkdir()
    for source in path.split(":"):
        for program in Path(source).glob("*"):
            link = directory / program.name
            if program.name not in without and not link.is_symlink():
                link.symlink_to(program)
    return directory


def search_path(args, directory):
    path = f"{args.path}:{SYSTEM_PATH}" if args.path else SYSTEM_PATH
    hidden = ["pasta", "slirp4netns"] if args.downloads else []
    if args.no_clients:
        hidden += ["docker", "kubectl"]
    return link_programs(Path(directory, "bin"), hidden, path) if hidden else path


def share(file, target):
    """Return the line that lets the user write to a file of this clone, at `target`."""
    file.touch()
    target.touch()
    os.chown(file, USER, USER)
    return shlex.join(["mount", "--bind", str(file.absolute()), str(target)]) + "\n"


def parse_arguments():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--one-id", action="store_true", help="grant no subordinate IDs")
    parser.add_argument("--root", action="store_true", help="stay root, on the same machine")
    parser.add_argument("--no-clients", action="store_true", help="hide docker and kubectl")
    parser.add_argument("--journal", type=Path, help="pass this option on to pytest")
    parser.add_argument("--cgroup-v2", action="store_true", help="in User-Mode Linux")
    parser.add_argument("--confined", action="store_true", help="as in an ordinary container")
    network = parser.add_mutually_exclusive_group()
    network.add_argument("--downloads", action="store_true", help="let the daemon fetch packages")
    network.add_argument("--router", action="store_true", help="the same, with an uplink")
    network.add_argument("--mock-network", action="store_true", help="for outbound.py")
    network.add_argument("--online", action="store_true", help="behind a mock Docker Hub")
    network.add_argument("--internet", action="store_true", help="with the real Docker Hub")
    parser.add_argument("--path", default="", help="a further directory of programs, such as helm")
    parser.add_argument("--directory", type=Path, default=Path("/var/cache/labkit-rootless"))
    parser.add_argument("command", nargs=argparse.REMAINDER)
    args = parser.parse_args()
    if os.geteuid() != 0:
        parser.error("only root can become another user")
    if args.cgroup_v2 and (args.online or args.internet):
        parser.error("the test machine of --cgroup-v2 has no Docker Hub")
    return args


def main():
    args = parse_arguments()
    user = 0 if args.root else USER
    os.umask(0o022)
    os.environ.setdefault("ONLINE_CACHE", str(ROOT / "build/online"))  # and not the copy's
    tree = args.directory / "tree"
    tree.mkdir(parents=True, exist_ok=True)
    install(tree)
    python = f"{tree}/.venv/bin/python"
    if args.confined:
        subprocess.run([python, "-m", "labkit.setup.own_kernel", "--wait"], cwd=tree, check=True)
    with tempfile.TemporaryDirectory(dir=args.directory) as directory:
        os.chmod(directory, 0o755)
        home, ranges = Path(directory, "home"), Path(directory, "ranges")
        home.mkdir()
        os.chown(home, user, user)
        if args.cgroup_v2:
            home = Path("/tmp/home")  # on the test machine's disk
        ranges.write_text("" if args.one_id else f"{USER}:500000:65536\n")
        path = search_path(args, directory)
        environment = {name: os.environ[name] for name in PASSED_ON if name in os.environ} | {
            "HOME": str(home),
            "HYPOTHESIS_STORAGE_DIRECTORY": str(home / "hypothesis"),
            "LABKIT_RUN": str(home / "run"),
            "LANG": "C.UTF-8",
            "PATH": f"{tree}/.venv/bin:{path}",
        }
        script, namespaces = ENTER, ["--mount"]
        command, machine = args.command, []
        if args.journal:
            script += share(args.journal, Path(directory, "journal"))
            command = [*command, f"--journal={directory}/journal"]
        if args.online or args.internet:
            environment.pop("LABKIT_OFFLINE", None)
        elif args.router:
            script += OPEN_TAP + SEARCH_DOMAIN
            machine = [python, "-m", "tests.support.plugins.uplink"]
        elif not args.downloads:
            script += "ip link set lo up\n" + (MOCK_NETWORK if args.mock_network else "")
            namespaces.append("--net")
        if args.cgroup_v2:
            environment["XDG_RUNTIME_DIR"] = f"/run/user/{USER}"
            script, command = script + DELEGATE, ["sh", "-ec", SESSION, "sh", *command]
            machine = [python, "-m", "tests.tools.rootless.uml"]
            machine += [f"--directory={args.directory}", *(["--network"] * args.downloads)]
        env = ["env", "-i", *(f"{name}={value}" for name, value in environment.items())]
        if args.online:
            machine = [python, "-m", "tests.support.online"]
            # `env -S` expands these variables, which the mock sets, before it clears the others.
            env[1] = "-S-i " + " ".join(f"{name}=${{{name}}}" for name in MOCK_INTERNET_VARIABLES)
        unshare = ["unshare", *namespaces, "sh", "-ec", script + 'exec "$@"', directory]
        setpriv = ["setpriv", f"--reuid={user}", f"--regid={user}", "--clear-groups"]
        confine = [python, "-m", "tests.tools.rootless.confine"] if args.confined else []
        argv = [*machine, *env, *unshare, *confine, *setpriv, *command]
        # The command receives Ctrl-C too, and needs the time to stop its labs.
        signal.signal(signal.SIGINT, lambda *_: None)
        return subprocess.run(argv, cwd=tree, check=False).returncode


if __name__ == "__main__":
    sys.exit(main())
