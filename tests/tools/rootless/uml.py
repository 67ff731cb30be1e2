"""Run a command on a test machine with cgroup v2: User-Mode Linux, booted on this machine's files.

    as_user.py --cgroup-v2 COMMAND...

The files are mounted read-only, under an overlay on a disk that is deleted afterwards.
uml_init.sh is PID 1. Unlike QEMU without /dev/kvm, this is fast enough for the whole course.
"""

import argparse
import os
import shlex
import subprocess
import sys
import tempfile
from pathlib import Path

from labkit.daemon.uml import kernel, slirp

MEMORY_MIB = 4096


def boot(directory, *, has_network):
    """Start the kernel, which runs `directory`/command and writes the results beside it."""
    program = kernel.find_kernel()
    memory_directory, _ = kernel.place_memory(program, ("/dev/shm", str(directory)), 8 << 30)
    kernel.make_disk(directory / "disk")
    argv = [program, f"mem={MEMORY_MIB}M", "rootfstype=hostfs", "rootflags=/", "ro", "quiet"]
    argv += [f"ubd0={directory}/disk", f"uml_dir={directory}", "con=null", "con0=null,fd:1"]
    argv += [] if memory_directory else [kernel.MEMFD]
    if has_network and slirp.start(directory / "slirp"):
        argv.append(slirp.device(directory / "slirp"))
    argv += ["init=/bin/sh", "--", Path(__file__).with_name("uml_init.sh"), directory]
    # Each system call inside is two context switches, which are much cheaper on one CPU.
    os.sched_setaffinity(0, {max(os.sched_getaffinity(0))})
    return subprocess.Popen(
        ["setpriv", "--pdeathsig=TERM", *argv],
        env=kernel.environment(memory_directory),
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        start_new_session=True,  # it signals its process group when it powers off
    )


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--network", action="store_true", help="connect through slirp4netns")
    parser.add_argument("--directory", required=True, help="for the disk and the results")
    parser.add_argument("command", nargs=argparse.REMAINDER)
    args = parser.parse_args()
    with tempfile.TemporaryDirectory(dir=args.directory) as name:
        directory = Path(name)
        (directory / "command").write_text(
            f"cd {shlex.quote(os.getcwd())}\n{shlex.join(args.command)}"
        )
        outputs = {directory / "stdout": sys.stdout, directory / "stderr": sys.stderr}
        for path in outputs:
            path.touch()
        machine = boot(directory, has_network=args.network)
        tail = ["tail", "--follow", "--lines=+1", f"--pid={machine.pid}"]
        tails = [subprocess.Popen([*tail, path], stdout=out) for path, out in outputs.items()]
        try:
            console = machine.communicate()[0].decode(errors="replace")
        finally:
            machine.terminate()
            for process in (machine, *tails):
                process.wait()
        if not (directory / "status").exists():
            return f"The test machine stopped before the command ended:\n{console[-4000:]}"
        return int((directory / "status").read_text())


if __name__ == "__main__":
    sys.exit(main())
