"""What only a kernel like Debian's own can prove, on that kernel, under QEMU.

Here are IPsec, cgroup v2 with every controller, AppArmor, systemd and what it delegates to user
sessions: what a student's laptop has and the machine that runs the other tests may not. The machine
is built once from Debian's packages (as root; a few minutes) into a cache outside the repository,
and thrown away after every run. Without hardware virtualization it is emulated, five to ten times
slower.

    run.py                          as root, as an ordinary user with delegation, as root of his lab
    run.py tests/lab                the same three with these tests instead of the chosen ones
    run.py --as user -- PATH …      only that, and only these tests
    run.py --as lab -- PATH …       as the root of that user's lab: there tests that need root run
    run.py --command 'uname -a'     something else altogether

Cache: LABKIT_VM_CACHE, by default labkit-vm in the user's cache folder; about 4 GB.
"""

from __future__ import annotations

import argparse
import hashlib
import os
import shlex
import shutil
import subprocess
import sys
import tarfile
import tempfile
import time
import tomllib
import xml.etree.ElementTree as ElementTree
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

HERE = Path(__file__).resolve().parent
TOP = HERE.parents[2]
FORMAT = "1"
"""Part of the cache's key: changed when what is built changes in a way its inputs do not show."""
PROOFS = {
    "root": (
        "tests/lab/host/network/test_ipsec.py",
        "tests/lab/host/isolation/test_apparmor.py",
        "tests/lab/host/isolation/test_cgroup_v2.py",
    ),
    "user": (
        "tests/lab/host/isolation/machine/test_delegation.py",
        "tests/lab/host/isolation/machine/test_sub_ids.py",
        "tests/lab/host/isolation/oci/test_oci_rootless.py",
    ),
    "lab": (
        "tests/lab/host/isolation/test_cgroup_v2.py",
        "tests/lab/host/isolation/escapes/test_known_escapes.py",
    ),
}
"""What other machines may have to skip, by who runs it."""
USER = "student"
SUITE = "bookworm"


class Refused(Exception):
    """The machine cannot be built or started; the text says why and what to do."""


@dataclass
class Outcome:
    """What came back from one run."""

    title: str
    status: int
    passed: list[str] = field(default_factory=list)
    failed: list[str] = field(default_factory=list)
    skipped: dict[str, int] = field(default_factory=dict)
    """Reasons, with how often each was given."""
    seconds: float = 0.0

    @property
    def is_good(self) -> bool:
        return self.status == 0 and not self.failed


def packages(path: Path) -> list[str]:
    """The names in a list of packages, comments aside."""
    lines = (line.partition("#")[0].strip() for line in path.read_text().splitlines())
    return [line for line in lines if line]


def cache_folder() -> Path:
    """Where the machine is kept between runs."""
    named = os.environ.get("LABKIT_VM_CACHE")
    if named:
        return Path(named)
    return Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "labkit-vm"


def requirements() -> list[str]:
    """Everything the project's own metadata asks for, its extras spelt out."""
    project = tomllib.loads((TOP / "pyproject.toml").read_text())["project"]
    extras = project["optional-dependencies"]
    actual_requirements = [*project["dependencies"], "scikit-build-core>=0.10"]
    for name in ("grading", "dev"):
        actual_requirements += [word for word in extras[name] if not word.startswith("labkit[")]
    return sorted(set(actual_requirements))


def key(*parts: str) -> str:
    """Names what was built from these parts."""
    return hashlib.sha256("\n".join([FORMAT, *parts]).encode()).hexdigest()[:12]


def run(args: Sequence[str | Path], *, log: Path, what: str) -> None:
    """Run a command with its output in `log`; raises Refused naming `what`."""
    with log.open("ab") as out:
        result = subprocess.run(args, stdout=out, stderr=subprocess.STDOUT, check=False)
    if result.returncode != 0:
        raise Refused(f"{what} failed; the end of {log}:\n" + "".join(tail(log)))


def tail(path: Path, count: int = 15) -> list[str]:
    return path.read_text(errors="replace").splitlines(keepends=True)[-count:]


# Building ---------------------------------------------------------------------------------------


def mirror() -> str:
    """The Debian mirror this machine uses, if it says."""
    for path in Path("/etc/apt").glob("sources.list.d/*.sources"):
        for line in path.read_text(errors="replace").splitlines():
            if line.startswith("URIs:") and "debian" in line:
                return line.split()[1]
    return "http://deb.debian.org/debian"


@contextmanager
def chroot(root: Path) -> Iterator[list[str]]:
    """Words that run what follows them inside `root`, with a /proc for the time being."""
    mount = f'mount -t proc proc "{root}/proc" && exec chroot "{root}" "$@"'
    resolver = root / "etc/resolv.conf"
    resolver.unlink(missing_ok=True)
    shutil.copy("/etc/resolv.conf", resolver)
    environment = ["env", "-i", "PATH=/usr/sbin:/usr/bin:/sbin:/bin", "LANG=C.UTF-8", "HOME=/root"]
    yield ["unshare", "--mount", "sh", "-c", mount, "sh", *environment]


def debian(log: Path) -> Path:
    """Debian with a kernel and the tests' packages: kept by itself, as it changes seldom."""
    names = packages(HERE / "guest-apt.txt")
    folder = cache_folder() / f"debian-{key(*names)}"
    if folder.is_dir():
        return folder
    draft = folder.with_suffix(".new")
    shutil.rmtree(draft, ignore_errors=True)
    include = f"--include={','.join(names)}"
    args = ["debootstrap", "--variant=minbase", include, SUITE, str(draft), mirror()]
    run(args, log=log, what="debootstrap")
    return draft.rename(folder)


def build_tree(root: Path, log: Path) -> None:
    """That Debian with a virtual environment of what we depend on."""
    run(["cp", "-a", "--reflink=auto", debian(log), root], log=log, what="cp")
    # This machine's own way to the package registries, for pip below.
    shutil.copy("/etc/ssl/certs/ca-certificates.crt", root / "etc/ssl/certs/ca-certificates.crt")
    for settings in (Path("/etc/pip.conf"), *sorted(Path("/etc/xdg/pip").glob("*"))):
        if settings.exists():
            (root / settings.relative_to("/")).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(settings, root / settings.relative_to("/"))
    with chroot(root) as inside:
        run([*inside, "python3", "-m", "venv", "/opt/venv"], log=log, what="venv")
        install = ["/opt/venv/bin/pip", "install", "--quiet", "--no-cache-dir", *requirements()]
        run([*inside, *install], log=log, what="pip install")
        run([*inside, "useradd", "-m", "-s", "/bin/bash", USER], log=log, what="useradd")
    install_unit(root)


def install_unit(root: Path) -> None:
    """The one service of the machine: run what is on the second disk, then switch off."""
    shutil.copy(HERE / "guest.sh", root / "usr/local/sbin/lab-guest")
    (root / "usr/local/sbin/lab-guest").chmod(0o755)
    unit = root / "etc/systemd/system/lab.service"
    unit.write_text(
        "[Unit]\nAfter=multi-user.target systemd-logind.service\n"
        "[Service]\nType=oneshot\nStandardOutput=null\nExecStart=/usr/local/sbin/lab-guest\n"
    )
    wants = root / "etc/systemd/system/multi-user.target.wants"
    wants.mkdir(parents=True, exist_ok=True)
    (wants / "lab.service").symlink_to("/etc/systemd/system/lab.service")
    (root / "etc/systemd/system/serial-getty@ttyS0.service").symlink_to("/dev/null")


@dataclass(frozen=True)
class Machine:
    """A built machine: its file system image, kernel and initial RAM disk, and its tree."""

    tree: Path
    image: Path

    @property
    def kernel(self) -> Path:
        return max((self.tree / "boot").glob("vmlinuz-*"))

    @property
    def initrd(self) -> Path:
        return max((self.tree / "boot").glob("initrd.img-*"))


def machine(*, rebuild: bool) -> Machine:
    """The machine from the cache, built first where it is not there. Building needs root."""
    parts = [*packages(HERE / "guest-apt.txt"), *requirements(), (HERE / "guest.sh").read_text()]
    folder = cache_folder() / key(*parts)
    instance = Machine(folder / "tree", folder / "disk.img")
    if rebuild:
        shutil.rmtree(folder, ignore_errors=True)
    if instance.image.exists():
        return instance
    if os.geteuid() != 0:
        raise Refused(
            "the virtual machine has to be built once by root: sudo make test-release ARGS=vm"
        )
    for program in ("debootstrap", "mke2fs"):
        if shutil.which(program) is None:
            raise Refused(f"{program} is missing: apt-get install {' '.join(apt_packages())}")
    print(f"test-vm: building the machine in {folder}, a few minutes, once", flush=True)
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    log = folder / "build.log"
    build_tree(instance.tree, log)
    draft = folder / "disk.new"
    with draft.open("wb") as file:
        file.truncate(12 << 30)
    run(["mke2fs", "-q", "-t", "ext4", "-d", instance.tree, draft], log=log, what="mke2fs")
    draft.rename(instance.image)
    return instance


def apt_packages() -> list[str]:
    return packages(HERE / "apt.txt")


# Sources ----------------------------------------------------------------------------------------


def copy_sources(target: Path) -> None:
    """The tracked files and those git does not ignore, as they are in the working tree."""
    args = ["git", "-C", TOP, "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    names = subprocess.run(args, stdout=subprocess.PIPE, check=True).stdout.split(b"\0")
    for name in (os.fsdecode(name) for name in names if name):
        if (TOP / name).exists():
            (target / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy2(TOP / name, target / name, follow_symlinks=False)


def compile_core(built: Machine, sources: Path, log: Path) -> None:
    """Build the native core with the guest's compiler, at full speed, into the sources."""
    mount_point = built.tree / "mnt"
    build = (
        f'mount --bind "{sources}" "{mount_point}" && mount -t proc proc "{built.tree}/proc" && '
        f'exec chroot "{built.tree}" /usr/bin/env -i PATH=/opt/venv/bin:/usr/bin:/bin '
        "LANG=C.UTF-8 HOME=/tmp sh -ec '"
        "cd /mnt; pip wheel --quiet --no-deps --no-build-isolation --wheel-dir /mnt/.wheel . ; "
        "python -m zipfile -e .wheel/*.whl .wheel/tree; cp -r .wheel/tree/labkit/. labkit/; "
        "chmod 755 labkit/host/isolation/bin/*; rm -rf .wheel build; "
        # The emulated processor would compile these modules again in every process.
        "python -m compileall -q --invalidation-mode unchecked-hash labkit'"
    )
    run(["unshare", "--mount", "sh", "-c", build], log=log, what="building the native core")


COMMAND = """\
export PATH=/opt/venv/bin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin LANG=C.UTF-8
export PYTHONPATH=/lab/src PYTHONDONTWRITEBYTECODE=1 PYTEST_DISABLE_PLUGIN_AUTOLOAD=1
exec {words}
"""


def pytest_words(paths: Sequence[str], marks: str) -> list[str]:
    return [
        *("python", "-m", "pytest", "-q", "-p", "no:cacheprovider", "-m", marks),
        *("-p", "pytest_asyncio.plugin", "-p", "pytest_timeout"),
        *("-o", "timeout=1500", "--junitxml=/lab/out/results.xml", *paths),
    ]


# Running ----------------------------------------------------------------------------------------


def accelerator() -> str:
    """kvm where the processor offers it to us; LABKIT_VM_ACCEL overrides."""
    named = os.environ.get("LABKIT_VM_ACCEL")
    if named:
        return named
    flags = Path("/proc/cpuinfo").read_text(errors="replace")
    able = " vmx" in flags or " svm" in flags
    return "kvm" if able and os.access("/dev/kvm", os.R_OK | os.W_OK) else "tcg,thread=multi"


BEGIN = '-c "tar -x --occurrence -f /dev/vdb -C /root ./begin.sh; exec bash /root/begin.sh"'
"""What the kernel starts for root instead of systemd."""


def qemu_words(
    built: Machine, user: str, inbox: Path, outbox: Path, options: argparse.Namespace
) -> list[str]:
    accel = accelerator()
    append = "root=/dev/vda rw console=ttyS0 quiet systemd.show_status=0 mitigations=off"
    if user == "root":
        append += f" panic=-1 init=/bin/sh -- {BEGIN}"

    def drive(path: Path, more: str = "") -> list[str]:
        return ["-drive", f"file={path},if=virtio,format=raw{more}"]

    return [
        *("qemu-system-x86_64", "-accel", accel, "-cpu", "max" if "tcg" in accel else "host"),
        *("-smp", str(options.cpus), "-m", str(options.memory), "-nographic", "-no-reboot"),
        *("-snapshot", "-kernel", str(built.kernel), "-initrd", str(built.initrd)),
        *("-append", append, *drive(built.image), *drive(inbox)),
        *(*drive(outbox, ",snapshot=off"), "-nic", "user,model=virtio-net-pci"),
    ]


@contextmanager
def prepared(built: Machine) -> Iterator[Path]:
    """The sources as the machine gets them, in a folder for all boots."""
    with tempfile.TemporaryDirectory(prefix="labkit-vm") as name:
        sources = Path(name) / "src"
        copy_sources(sources)
        if (sources / "native").is_dir():
            compile_core(built, sources, Path(name) / "core.log")
        yield sources


def boot(
    built: Machine,
    sources: Path,
    user: str,
    command: str,
    title: str,
    options: argparse.Namespace,
) -> Outcome:
    """One boot: run `command` as `user`, print what it prints, read what it left."""
    started_at = time.monotonic()
    with tempfile.TemporaryDirectory(prefix="labkit-vm") as name:
        work = Path(name)
        (work / "in").mkdir()
        (work / "in/command").write_text(command)
        plan = f"LAB_USER={user}\nLAB_DELEGATE={int(not options.stock)}\n"
        (work / "in/plan").write_text(plan)
        with tarfile.open(work / "in.tar", "w") as archive:
            archive.add(HERE / "begin.sh", "./begin.sh")  # first, where it is found at once
            archive.add(work / "in", ".")
            archive.add(sources, "./src")
        for path, size in ((work / "in.tar", None), (work / "out.tar", 64 << 20)):
            with path.open("ab") as file:
                file.truncate(size or -(-path.stat().st_size // (1 << 20)) << 20)
        args = qemu_words(built, user, work / "in.tar", work / "out.tar", options)
        status = watch(args, options)
        outcome = Outcome(title, status, seconds=time.monotonic() - started_at)
        collect(work, outcome)
        if options.out:
            options.out.mkdir(parents=True, exist_ok=True)
            if (work / "results.xml").exists():
                shutil.copy(work / "results.xml", options.out / f"{user}.xml")
        return outcome


def watch(args: list[str], options: argparse.Namespace) -> int:
    """Print the part of the console that is ours; the command's exit status, 124 without one."""
    status, ours, console = 124, False, []
    # In the foreground it shares our process group, and ends with whoever ends that.
    deadline = ["timeout", "--foreground", "--kill-after=10", str(options.timeout)]
    with subprocess.Popen(
        [*deadline, *args],
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        errors="replace",
    ) as process:
        assert process.stdout is not None
        for line in process.stdout:
            line = line.rstrip("\r\n")
            if line.startswith("LAB-STATUS="):
                status, ours = int(line.partition("=")[2]), False
            elif line.endswith("LAB-BEGIN"):
                ours = True
            elif ours:
                print(f"  {line}", flush=True)
            else:
                console.append(line)
    if status == 124:
        print(f"test-vm: no result within {options.timeout} s; the console's end:")
        print("\n".join(console[-20:]), flush=True)
    return status


def collect(work: Path, outcome: Outcome) -> None:
    """Read pytest's own account, if it left one."""
    try:
        with tarfile.open(work / "out.tar") as archive:
            member = archive.extractfile("./results.xml")
            if member is None:
                return
            (work / "results.xml").write_bytes(member.read())
    except (KeyError, tarfile.TarError):
        return
    for case in ElementTree.parse(work / "results.xml").iter("testcase"):
        name = f"{case.get('classname')}::{case.get('name')}"
        skip = case.find("skipped")
        if case.find("failure") is not None or case.find("error") is not None:
            outcome.failed.append(name)
        elif skip is not None:
            reason = skip.get("message") or "no reason"
            outcome.skipped[reason] = outcome.skipped.get(reason, 0) + 1
        else:
            outcome.passed.append(name)


def sentence(name: str) -> str:
    """A test's name as it reads: what it proves."""
    return name.partition("::test_")[2].replace("_", " ")


def summary(outcomes: Sequence[Outcome]) -> str:
    """What held, what was skipped and why, what failed."""
    lines = ["", "test-vm:"]
    for outcome in outcomes:
        skipped = sum(outcome.skipped.values())
        word = "good" if outcome.is_good else "BAD"
        lines.append(
            f"  {outcome.title}: {word}: {len(outcome.passed)} passed, {skipped} skipped, "
            f"{len(outcome.failed)} failed, status {outcome.status}, {outcome.seconds:.0f} s"
        )
        lines += [f"    holds: {sentence(name)}" for name in outcome.passed]
        for reason, count in sorted(outcome.skipped.items(), key=lambda pair: -pair[1]):
            lines.append(f"    skipped {count}: {reason[:140]}")
        lines += [f"    FAILED {name}" for name in outcome.failed]
    return "\n".join(lines)


def parse(arguments: Sequence[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawTextHelpFormatter
    )
    parser.add_argument("tests", nargs="*", help="instead of what each of the three proves")
    parser.add_argument("--as", dest="who", choices=("root", "user", "lab", "all"), default="all")
    parser.add_argument("--stock", action="store_true", help="delegate only what Debian does")
    parser.add_argument("--marks", default="not slow and not release", help="pytest's -m")
    parser.add_argument("--command", help="run this instead of pytest")
    parser.add_argument("--memory", type=int, default=2048, help="MB")
    parser.add_argument("--cpus", type=int, default=2)
    parser.add_argument("--timeout", type=int, default=5400, help="seconds for one boot")
    parser.add_argument("--out", type=Path, help="a folder for pytest's XML")
    parser.add_argument("--rebuild", action="store_true", help="build the machine anew")
    return parser.parse_args(arguments)


def main(arguments: Sequence[str]) -> int:
    """Zero when every run was good, 1 when a test failed, 2 when the machine is not to be had."""
    options = parse(arguments)
    if shutil.which("qemu-system-x86_64") is None:
        print(f"test-vm: no QEMU: apt-get install {' '.join(apt_packages())}", file=sys.stderr)
        return 2
    try:
        built = machine(rebuild=options.rebuild)

        def words(account: str) -> list[str]:
            if options.command:
                return ["bash", "-c", options.command]
            return pytest_words(options.tests or PROOFS[account], options.marks)

        inside = ["python", "-m", "tests.tools.vm.in_lab", *words("lab")]
        delegated = "" if options.stock else " with delegation"
        runs = [
            (user, title, COMMAND.format(words=shlex.join(argv)))
            for account, user, title, argv in (
                ("root", "root", "as root", words("root")),
                ("user", USER, f"as an ordinary user{delegated}", words("user")),
                ("lab", USER, f"as root of an ordinary user's lab{delegated}", inside),
            )
            if options.who in (account, "all")
        ]
        with prepared(built) as sources:
            outcomes = [
                boot(built, sources, user, command, title, options) for user, title, command in runs
            ]
    except Refused as refusal:
        print(f"test-vm: {refusal}", file=sys.stderr)
        return 2
    print(summary(outcomes))
    return 0 if all(outcome.is_good for outcome in outcomes) else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
