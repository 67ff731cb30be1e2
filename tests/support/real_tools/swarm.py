"""Work through a chapter once on a real Swarm of several Docker Engines, with the real client.

unshare --net python -m tests.support.real_tools.swarm NN [--parts 1 2] [--verbose]
"""

import argparse
import os
import re
import signal
import socket
import subprocess
import sys
import tempfile
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path

from labkit.instructor.authoring.course.kernel import Kernel
from labkit.lessons.copy.learner_copy import copy_course
from tests.support.differential.engines import ROOT, Engine, missing, wait_for_engine
from tests.support.real_tools.__main__ import NOT_RUN, RealWalk
from tests.support.real_tools.docker_nodes import copy_images
from tests.support.real_tools.targets import DOCKER

CHAPTERS = ("11", "12", "13", "14")
# These read the lab's own managers and overlays, or its ports on the machine.
LAB_ONLY = re.compile(
    r"%lab view (cluster|raft|overlay)|%lab open|localhost:|manager-1 bridge fdb show"
    r"|capture --overlay"
    r"|partition leader \{follower\}"  # an experiment on the lab's own code
    r"|grep -rls \S+ /var/lib/docker/swarm"  # as chapter 14 says, Docker has a secret elsewhere
)
NEEDS_IPVS = re.compile(
    r"lab(kit)? load|view rollout|stack deploy|stack ps|http://(web|vault|\{manager_ip\}):"
)


def has_ipvs():
    return Path("/proc/net/ip_vs").exists()


class SwarmWalk(RealWalk):
    def __init__(self, number, directory, folder, kernel, *, verbose):
        super().__init__(number, DOCKER, folder, kernel, verbose=verbose)
        self.directory = directory

    def walk(self, numbers):
        lab_host = Engine("default", self.directory / "run" / "docker.sock", self.directory)
        for image in {image for part in self.lesson.parts for image in part.pulls}:
            assert lab_host.docker("pull", image).code == 0  # new nodes get the lab host's images
        self.kernel.run(f"clients.adapt_waits(has_mesh={has_ipvs()})")
        self.run_opening()
        for part in self.lesson.parts:
            is_selected = not numbers or part.number in numbers
            if not self.start(part):
                return
            for step in self.lesson.steps:
                if step.part == part.number and (is_selected or step.keep):
                    self.compare(step)

    def compare(self, step):
        commands = " ".join([step.source, *(wait.command for wait in step.waits)])
        if LAB_ONLY.search(step.source):
            self.skip(step)
        elif "%lab nodes rm" in step.source:
            # A chapter removes only what it has recorded, and the real client records nothing.
            self.run(step.source, "added", step.id)
        elif NEEDS_IPVS.search(commands) and not has_ipvs():
            self.skip(step)
            print(f"{NOT_RUN} {step.title or step.id}: this kernel has no IPVS")
        else:
            super().compare(step)
        if re.search("docker .*build", step.source):
            share_images(self.directory)

    def skip(self, step):
        """Run only a cell's changes to services, on which later cells build."""
        self.skipped += 1
        source = step.source.replace("\\\n", "")
        for command in re.findall(r"docker service (?:create|update|rollback) [^&\n]*", source):
            self.run(f"%{command}", step.id if step.keep else "added", f"instead of {step.id}")


def share_images(directory):
    """Give every node the images of the others, as a registry would."""
    engines = [Engine("", path, directory) for path in directory.glob("run/nodes/*/docker.sock")]
    for source in engines:
        for target in engines:
            copy_images(source, target)


@contextmanager
def lab_with_docker_nodes(directory):
    """Yield the environment of a new lab."""
    environment = {
        "PATH": os.environ["PATH"],
        "HOME": str(directory),
        "DOCKER_CONFIG": str(directory / "config"),
        "LABKIT_HOME": str(directory / "home"),
        "LABKIT_RUN": str(directory / "run"),
        "LABKIT_LESSON_LABS": "off",
        "LABKIT_OFFLINE": "images",
    }
    command = [
        sys.executable,
        "-m",
        "tests.support.real_tools.docker_nodes",
        "--log-level",
        "error",
    ]
    with subprocess.Popen(command, env=environment, cwd=ROOT) as daemon:
        try:
            wait_for_engine(directory / "run" / "docker.sock", daemon)
            yield environment
        finally:
            subprocess.run(
                [sys.executable, "-m", "labkit.cli", "down"], env=environment, check=False
            )
            daemon.terminate()


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("chapter", choices=CHAPTERS)
    parser.add_argument("--parts", type=int, nargs="+", help="of the others, run only the setup")
    parser.add_argument("--verbose", "-v", action="store_true", help="print every cell's output")
    args = parser.parse_args()
    if [name for _, name in socket.if_nameindex()] != ["lo"]:
        parser.error("run it under `unshare --net`: the nodes would ask Docker Hub for each image")
    if reason := missing():
        parser.error(reason)
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the lab is still stopped
    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="lk")))
        folder = copy_course(directory / "course").folder / "notebooks"
        environment = stack.enter_context(lab_with_docker_nodes(directory))
        kernel = stack.enter_context(closing(Kernel(folder, environment)))
        walk = SwarmWalk(args.chapter, directory, folder, kernel, verbose=args.verbose)
        stack.callback(lambda: print(*walk.problems, sep="\n\n"))
        walk.use_real_clients()
        walk.walk(args.parts)
    print(
        f"{walk.predictions} predictions, {walk.answers} answers, "
        f"{walk.skipped} cells skipped, {len(walk.problems)} problems"
    )
    return 1 if walk.problems else 0


if __name__ == "__main__":
    sys.exit(main())
