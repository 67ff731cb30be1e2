"""The lab runs containers on aarch64: Debian's arm64 kernel and Python, emulated by QEMU.

Only the lab itself runs under emulation. Packages are unpacked, the C core is cross-compiled and
bytecode is compiled on this machine. The virtual machine has no network.
"""

from __future__ import annotations

import shutil
import sys
import tomllib
from pathlib import Path

import pytest

from .conftest import ROOT, run
from .test_image import RUN_CHAPTER

pytestmark = pytest.mark.timeout(3600)

COMPILER = "aarch64-linux-gnu-gcc"
QEMU = "qemu-system-aarch64"
# Programs on this machine, and the Debian packages that provide them.
TOOLS = {
    COMPILER: "gcc-aarch64-linux-gnu libc6-dev-arm64-cross",
    QEMU: "qemu-system-arm",
    "apt-get": "apt",
    "busybox": "busybox-static",
    "depmod": "kmod",
    "mke2fs": "e2fsprogs",
}
PACKAGES = (
    "base-files",
    "busybox-static",
    "dash",
    "iproute2",
    "kmod",
    "libstdc++6",
    "python3",
    "bash",
    "coreutils",
    "curl",
    "findutils",
    "grep",
    "hostname",
    "procps",
    "sed",
    "util-linux",
)
PYTHON = f"python{sys.version_info.major}.{sys.version_info.minor}"

# The first program of the initramfs. Debian's kernel needs modules to read the disk.
INIT = """#!/busybox sh
for module in /modules/*; do /busybox insmod $module; done
/busybox mount -t devtmpfs dev /dev
/busybox mount -t ext4 /dev/vda /disk
exec /busybox switch_root /disk /bin/busybox sh /session
"""

SETUP = """
export PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
export HOME=/root LANG=C.UTF-8 LABKIT_OFFLINE=images
busybox mount -t proc proc /proc  # the shell finds its other applets through /proc
mount -t sysfs sys /sys
mount -t cgroup2 cgroup /sys/fs/cgroup
mount -t devtmpfs dev /dev
mkdir /dev/pts /dev/shm
ln -s /proc/self/fd /dev/fd  # as udev does
mount -t devpts devpts /dev/pts
mount -t tmpfs run /run
/bin/ip link set lo up
"""

CONTAINERS = """
check() { name=$1; shift; output=$(labkit "$@" </dev/null 2>&1); echo "$name: exit $?:" $output; }
check up up
check pull docker pull busybox
check machine docker run --rm busybox uname -m
check seccomp docker run --rm busybox grep Seccomp: /proc/self/status
check denied docker run --rm --network none busybox unshare -U true
check memory docker run --rm -m 64m busybox cat /sys/fs/cgroup/memory.max
check server docker run -d --name web -p 127.0.0.1:8080:80 busybox httpd -f -h /etc
check exec docker exec web sh -c 'uname -m > /etc/page'
echo "published: $(wget -qO- http://127.0.0.1:8080/page)"
check hello docker run --rm hello-world
check remove docker rm -f web
check node nodes add extra
check nodes nodes ls
check write docker run --rm -v data:/data busybox sh -c 'uname -m > /data/page'
check volume docker run --rm -v data:/data busybox cat /data/page
check cluster kube start
check deploy kubectl create deployment web --image busybox -- httpd -f -h /etc
check expose kubectl expose deployment web --port 80
check rollout kubectl rollout status deployment/web --timeout 300s
check service kubectl exec deployment/web -- wget -qO- http://web/hostname
check down down
"""


def unpack_debian(root: Path, folder: Path) -> None:
    """Unpack arm64 packages into `root`, without touching the state of this machine's apt."""
    for name in ("lists/partial", "archives/partial"):
        (folder / name).mkdir(parents=True)
    (folder / "status").touch()
    options = (
        "-oAPT::Architecture=arm64",
        "-oAPT::Architectures=arm64",
        f"-oDir::State={folder}",
        f"-oDir::State::status={folder / 'status'}",
        f"-oDir::Cache={folder}",
    )
    run("apt-get", *options, "update")
    if PYTHON not in run("apt-cache", *options, "depends", "python3").split():
        pytest.skip(f"compiles bytecode for {PYTHON}, which is not the distribution's python3")
    depends = run("apt-cache", *options, "depends", "linux-image-cloud-arm64", LC_ALL="C")
    kernel = depends.split("Depends:")[1].split()[0]
    run("apt-get", *options, "install", "-dy", "--no-install-recommends", *PACKAGES)
    # These two are needed without their dependencies.
    run("apt-get", *options, "download", kernel, f"lib{PYTHON}-dev", cwd=folder / "archives")
    for package in sorted(folder.glob("archives/*.deb")):
        run("dpkg", "-x", package, root)
    (root / "etc/passwd").write_text("root:x:0:0:root:/root:/bin/sh\n")
    (root / "etc/group").write_text("root:x:0:\n")
    (root / "etc/hosts").write_text("127.0.0.1 localhost\n")


def install_labkit(root: Path, source: Path, folder: Path) -> None:
    """Install labkit, built with -Werror, and the aarch64 wheels of its dependencies."""
    site = root / "usr/local/lib" / PYTHON / "dist-packages"
    pip_install = (sys.executable, "-m", "pip", "install", "--no-compile", "--target", site)
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    platforms = [f"--platform=manylinux{libc}_aarch64" for libc in ("2014", "_2_28", "_2_34")]
    wheels = (*platforms, "--only-binary=:all:", "-c", ROOT / "constraints.txt")
    run(
        *pip_install,
        *wheels,
        *project["dependencies"],
        *project["optional-dependencies"]["grading"],
    )
    settings = (  # Debian 12's pip has no -C
        f"--config-settings=build-dir={folder}",
        "--config-settings=cmake.define.LABKIT_WERROR=ON",
        f"--config-settings=cmake.define.Python_INCLUDE_DIR={root / 'usr/include' / PYTHON}",
    )
    flags = f"-idirafter {root / 'usr/include'}"  # Debian keeps pyconfig.h per architecture
    run(*pip_install, "--no-deps", *settings, source, CC=COMPILER, CFLAGS=flags)
    command = root / "usr/local/bin/labkit"
    command.parent.mkdir(exist_ok=True)
    command.write_text('#!/bin/sh\nexec python3 -m labkit.cli "$@"\n')
    command.chmod(0o755)
    # jedi is large, and only completes code in IPython.
    compile_all = (sys.executable, "-m", "compileall", "-q", "-s", root, "-p", "/", "-x", "/jedi/")
    run(*compile_all, site, root / "usr/lib" / PYTHON)


def make_initramfs(root: Path, folder: Path) -> Path:
    """Return an initramfs that switches to the root file system on the first virtio disk."""
    (release,) = (path.name for path in (root / "lib/modules").iterdir())
    run("depmod", "-b", root, release)
    for name in ("dev", "disk", "modules"):
        (folder / name).mkdir(parents=True)
    drivers = ("virtio_pci", "virtio_blk", "crc32c", "ext4")
    plan = run("modprobe", "-d", root, "-S", release, "--show-depends", "-a", *drivers)
    modules = [line.split()[1] for line in plan.splitlines() if line.startswith("insmod")]
    for index, module in enumerate(dict.fromkeys(modules)):
        shutil.copy(module, folder / f"modules/{index:02}.ko")
    shutil.copy(root / "bin/busybox", folder)
    (folder / "init").write_text(INIT)
    (folder / "init").chmod(0o755)
    run("sh", "-c", "find . | busybox cpio -o -H newc > ../initramfs.cpio", cwd=folder)
    return folder.parent / "initramfs.cpio"


def boot(root: Path, folder: Path, script: str) -> str:
    """Run a script as the first process of a virtual machine, and return the console's output."""
    initramfs = make_initramfs(root, folder / "initramfs")
    (root / "session").write_text(f"{SETUP}{script}\npoweroff -f\n")
    run("mke2fs", "-q", "-t", "ext4", "-d", root, folder / "disk", "4G")
    (kernel,) = root.glob("boot/vmlinuz-*")
    run(
        *(QEMU, "-machine", "virt", "-cpu", "cortex-a72", "-m", "2G", "-nic", "none"),
        *("-display", "none", "-monitor", "none", "-serial", f"file:{folder / 'console'}"),
        *("-kernel", kernel, "-initrd", initramfs, "-append", "console=ttyAMA0 quiet panic=-1"),
        *("-drive", f"file={folder / 'disk'},format=raw,if=virtio,cache=unsafe", "-no-reboot"),
    )
    return (folder / "console").read_text(errors="replace")


@pytest.fixture(scope="module")
def root(scratch: Path, source: Path) -> Path:
    if missing := [package for tool, package in TOOLS.items() if shutil.which(tool) is None]:
        pytest.skip(f"needs Debian's {' '.join(missing)}")
    folder = scratch / "aarch64"
    root = folder / "root"
    unpack_debian(root, folder / "apt")
    install_labkit(root, source, folder / "build")
    return root


def test_a_chapter_runs_on_aarch64(root: Path, tmp_path: Path) -> None:
    """Most other chapters need Python's stand-in, which is built from installed packages."""
    (root / "chapter.py").write_text(RUN_CHAPTER)
    console = boot(root, tmp_path, "labkit up && python3 /chapter.py 01 </dev/null; echo exit $?")
    assert "exit 0\n" in console, console


def test_containers_run_on_aarch64(root: Path, tmp_path: Path) -> None:
    console = boot(root, tmp_path, CONTAINERS)
    for expected in (
        "up: exit 0:",
        "machine: exit 0: aarch64\n",
        "seccomp: exit 0: Seccomp: 2\n",
        "denied: exit 1: unshare: unshare(0x10000000): Operation not permitted\n",
        f"memory: exit 0: {64 * 2**20}\n",
        "published: aarch64\n",
        "hello: exit 0:",
        "Hello from Docker!",
        "remove: exit 0: web\n",
        "node: exit 0: extra\n",
        "volume: exit 0: aarch64\n",
        "service: exit 0: web-",
        "down: exit 0:",
    ):
        assert expected in console, console
    (nodes,) = (line for line in console.splitlines() if line.startswith("nodes: "))
    assert nodes.count("linux/arm64") == 2, nodes
