"""Building, diagnosing, repairing and removing a drill in the lab, with labkit's own clients."""

from __future__ import annotations

import contextlib
import re
import shlex
import subprocess
import sys
from collections.abc import Collection, Iterator
from functools import partial
from io import BytesIO
from pathlib import Path
from typing import Any

from labkit.base.errors import (
    CommandError,
    Conflict,
    SystemFailure,
)
from labkit.base.files.disk_space import require_free_space
from labkit.base.files.text_files import read_text
from labkit.base.files.trees import paths_below
from labkit.base.kubeapi.programs import find_program
from labkit.base.lab.paths import LabPaths
from labkit.base.polling import wait_until
from labkit.client import Client, LabClient
from labkit.client.actor import OWNER_VARIABLE
from labkit.client.kustomize import require_kubectl
from labkit.client.ownership import record
from labkit.client.selection import Selection
from labkit.client.trash import notice
from labkit.commands import docker_cli, kubectl
from labkit.commands.lab import gateway
from labkit.commands.lab.locked_images import prefer_locked
from labkit.commands.surface import BufferSurface
from labkit.grading.handin.instant import local_world
from labkit.lessons.checks.checklist import Checklist
from labkit.lessons.checks.state.errors import CannotJudge
from labkit.lessons.checks.state.world import World
from labkit.lessons.recording.command_line import CommandLine
from labkit.practice.drills.catalog.shop import PAGE, WRONG_PAGE
from labkit.practice.drills.cleanup import (
    file_entry,
    is_named_after,
    owner_of,
    remove_drill,
    trash_edited,
)
from labkit.practice.drills.drill import DEPLOY_SCRIPT, Drill
from labkit.practice.drills.model import Need, Variant
from labkit.practice.drills.relapse import RelapseRecord
from labkit.practice.drills.scripts import command_lines
from labkit.records.labs.labs import lab_at

_READY_S = 60.0
_POLL_S = 0.2
_SETTLE_S = 5.0
_RETRIES = 5
_INTERRUPTED = 130
_POD_EVENT = r"(?m)^.* Pod/(\S+) .*\n"
_NO_SERVER = re.compile("can't connect|bad address")
_UNTIL = re.compile(r"labkit until (.*?) -- (.*)")
_LABKIT = [sys.executable, "-P", "-m", "labkit.cli"]
_PREAMBLE = re.compile(r"(?ms)\A#!/bin/sh\n.*?^docker\(\) .*?$")
"""What `_file_text` adds to a script for the learner's shell."""


def replacement_script(drill: Drill) -> str:
    """Return the commands that replace the containers which were started with a fault."""
    broken, healthy = (command_lines(drill.files(broken=b)[DEPLOY_SCRIPT]) for b in (True, False))
    commands = (line.split() for line, _ in healthy if (line, "") not in broken)
    return "\n".join(
        f"docker rm -f {words[words.index('--name') + 1]}\n{' '.join(words)}" for words in commands
    )


def _split_off(words: list[str], *operator: str) -> tuple[list[str], str]:
    """Split a final operator and its one operand, such as `> FILE`, from a command line."""
    start = -len(operator) - 1
    return (words[:start], words[-1]) if tuple(words[start:-1]) == operator else (words, "")


def _run_program(command: list[str], stdin: str, selection: Selection) -> tuple[int, BufferSurface]:
    result = subprocess.run(
        command,
        input=stdin,
        env=selection.environment(),
        capture_output=True,
        text=True,
        check=False,
    )
    surface = BufferSurface()
    surface.out(result.stdout)
    surface.err(result.stderr)
    return result.returncode, surface


def _file_text(name: str, text: str, owner: str, paths: LabPaths) -> str:
    """Return a file as the learner gets it. A script's `docker` is labkit's, from any shell."""
    lab = lab_at(paths)
    variables = {OWNER_VARIABLE: owner, **(lab.environment() if lab else {})}
    exports = " ".join(f"{name}={shlex.quote(value)}" for name, value in variables.items())
    preamble = (
        '#!/bin/sh\ncd "$(dirname "$0")" || exit\n'
        f"export {exports}\n"
        f'docker() {{ {shlex.quote(sys.executable)} -P -m labkit.cli docker "$@"; }}\n\n'
    )
    return preamble + text if name.endswith(".sh") else text


class Runner:
    """One drill in the selected lab. Its files are in `directory`."""

    NO_EFFECT = "the incident's fault has no effect"

    def __init__(
        self, drill: Drill, parent: Path, selection: Selection, world: World | None = None
    ) -> None:
        self.selection, self.paths = selection, selection.paths
        self.drill = drill = drill.in_lab(selection.paths)
        self._docker = Client.of_lab(selection)
        self._docker.is_default = True  # as for the learner, Swarm's commands go to a manager
        # The cluster that it starts outlives the drill, whoever's cell builds that.
        self._lab = LabClient(selection.acting_for(None), timeout_s=None)
        self._kube_clients: dict[Any, Any] = {}
        self.world = world or local_world("drill", selection=selection, seed=drill.seed)
        if not drill.scene.redeploy:
            parent = self.paths.home / "drills"
        self.directory = (drill.parent or parent) / drill.values["directory"]
        self.observation = ""
        """What a visitor got in place of the page, once the drill was built."""
        self.deploy_output = ""
        """What the first deployment printed, which is not checked: a fault may make it fail."""
        self.relapses = RelapseRecord(drill, self.directory, self._lab, self.run)

    def close(self) -> None:
        """Close the connections to the lab."""
        for client in (self._docker, self._lab, *self._kube_clients.values()):
            client.close()

    def fill(self, text: str) -> str:
        """Return `text` with the drill's values, and with the lab host's name as `<node>`."""
        if "<node>" in text:
            text = text.replace("<node>", self._docker.json("GET", "/info")["Name"])
        return self.drill.fill(text)

    def run(self, script: str, *, check: bool = True) -> str:
        """Run a script and return its output. With `check`, raises CommandError at a failure."""
        output = ""
        for line, stdin in command_lines(self.fill(script)):
            if until := _UNTIL.fullmatch(line):
                self._wait_for(*until.groups())
                continue
            program, *args = shlex.split(line)
            args, target = _split_off(args, ">")
            args, pattern = _split_off(args, "|", "grep")
            if program == "sh":
                text = read_text(self.directory / args[0])
                output += self.run(_PREAMBLE.sub("", text), check=check)
                continue
            code, surface = self._run_command(program, args, stdin)
            for _ in range(_RETRIES):
                # Swarm refuses an update if the service changed after the client read it.
                if "update out of sequence" in surface.stderr:
                    code, surface = self._run_command(program, args, stdin)
            notice.flush()
            if code == _INTERRUPTED:  # the clients turn Ctrl-C into an exit status
                raise KeyboardInterrupt
            if code and check:
                raise CommandError(f"`{line}` failed: {surface.stderr.strip()}")
            printed = "".join(row for row in surface.stdout.splitlines(True) if pattern in row)
            if target:
                Path(target).write_text(printed, encoding="utf-8")
            output += printed + surface.stderr
        return output

    def _wait_for(self, pattern: str, line: str) -> None:
        """Repeat a command until its output matches. Raises CommandError after a minute."""

        def matches() -> bool:
            return re.search(pattern, self.run(line, check=False)) is not None

        if not wait_until(matches, _READY_S, every_s=_POLL_S):
            raise CommandError(f"`{line}` did not show the expected state", hint="%lab doctor")

    def _run_command(self, program: str, args: list[str], stdin: str) -> tuple[int, BufferSurface]:
        selection = self.selection.acting_for(owner_of(self.drill))
        surface = BufferSurface(stdin=BytesIO(stdin.encode()))
        if program == "docker":
            client = self._docker.with_selection(selection)
            return docker_cli.main(
                args, client=client, surface=surface, cwd=self.directory
            ), surface
        if program == "labkit":
            return _run_program([*_LABKIT, *args], stdin, selection)
        # The lab's kubeconfig is named, because KUBECONFIG may lead to a real cluster.
        args = ["--kubeconfig", str(self.paths.kubeconfig), *args]
        if program == "helm":
            if (helm := find_program("helm")) is None:
                raise CommandError("helm is not installed", hint="labkit tools install helm")
            return _run_program([helm, *args], stdin, selection)
        if CommandLine([program, *args]).needs_kustomize:
            require_kubectl(self.paths)  # its absence must not pass for the effect of a fault
        code = kubectl.main(
            args,
            surface=surface,
            cwd=self.directory,
            selection=selection,
            known=self._kube_clients,
        )
        return code, surface

    def contents(self, files: dict[str, str]) -> dict[str, bytes]:
        """Return the application's files as they are written."""
        owner = owner_of(self.drill)
        return {
            name: _file_text(name, text, owner, self.paths).encode() for name, text in files.items()
        }

    def write(self, files: dict[str, str]) -> None:
        """Write the application's files."""
        owner = owner_of(self.drill)
        contents = {self.directory / name: data for name, data in self.contents(files).items()}
        record.add(
            *(file_entry(owner, path, content) for path, content in contents.items()),
            paths=self.paths,
        )
        trash_edited(owner, self.directory, files, self.paths)
        try:
            self.directory.mkdir(parents=True, exist_ok=True)
            for path, content in contents.items():
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_bytes(content)
        except OSError as error:
            raise SystemFailure(
                f"cannot write the drill's files to {self.directory}: {error.strerror}",
                hint="start the drill in a directory that you can write to",
            ) from error

    def missing_feature(self, needs: Collection[Need]) -> str:
        """Describe the first of `needs` that this lab lacks, or return ""."""
        if "memory" in needs and not self._docker.json("GET", "/info")["MemoryLimit"]:
            return "the kernel's memory limits, for which this lab has no cgroups"
        if "freezer" in needs and self._docker.json("GET", "/info")["CgroupDriver"] == "none":
            return "`docker pause`, for which this lab has no cgroups"
        return ""

    def ensure_unused(self) -> None:
        """Start the cluster if the drill needs one. Raises Conflict if `remove` would hit
        something that is not the drill's, or if the lab cannot show one of its faults, and
        NotGradableHere if the lab has no user ID for the shop.
        """
        if "user-ids" in self.drill.needs:
            self.world.require_user_ids()
        if lacking := self.missing_feature(self.drill.needs):
            raise Conflict(
                f"cannot build the drill: it needs {lacking}",
                hint="start another drill; `labkit doctor` says what this lab lacks",
            )
        taken = [name for _, name in self._objects()]
        if self.directory.is_file() or any(self.directory.glob("*")):
            taken.append(str(self.directory))
        needs_new_swarm = self.drill.scene.platform == "swarm" and not self.drill.is_incident
        if needs_new_swarm and self._is_in_swarm():
            raise Conflict(
                "a Swarm drill creates its own swarm, and the lab host is already in one",
                hint="when you no longer need that swarm: %docker swarm leave --force",
            )
        if self.drill.scene.platform == "kubernetes":
            self._start_cluster()
            for name in self.drill.namespaces:
                phase = self.namespace_phase(name)
                if phase == "Terminating":
                    raise Conflict(
                        f"cannot build the drill yet: the namespace {name} is still being removed",
                        hint=f"try again in a minute; `kubectl describe namespace {name}` says "
                        "what the removal waits for",
                    )
                if phase:
                    taken.append(f"namespace/{name}")
        if taken:
            raise Conflict(
                f"cannot build the drill: {taken[0]} already exists",
                hint="remove it, or choose another --seed",
            )

    def namespace_phase(self, name: str) -> str:
        """Return `Active` or `Terminating`, or "" if there is no such namespace."""
        query = f"kubectl get namespace {name} --ignore-not-found -o jsonpath={{.status.phase}}"
        return self.run(query)

    def deploy(self, files: dict[str, str], *, check: bool = True) -> str:
        """Write files and deploy them. In a drill by hand, the script is run but never written."""
        files, script = dict(files), self.drill.scene.deploy
        if self.drill.is_by_hand:
            script = files.pop(DEPLOY_SCRIPT)
        self.write(files)
        return self.run(script, check=check)

    def build(self, *, broken: bool = True) -> None:
        """Deploy the application, and wait until a fault shows and the rest of it runs."""
        drill = self.drill
        self.relapses.watch([])
        prefer_locked("busybox", self.selection)
        self.write(drill.given_files(broken=broken))
        if "gateway" in drill.needs:
            gateway.enable(str(self.paths.kubeconfig), selection=self.selection)
        if drill.scene.platform == "swarm":
            self._start_swarm()
        self.run(drill.prepare)
        self.deploy_output = self.deploy(drill.files(broken=broken), check=not broken)
        if drill.is_in_state:
            self.write(drill.given_files(broken=broken))
        if all(fault.has_history for fault in drill.faults):
            self.run(drill.scene.history)
        if not broken or not (drill.scene.url or drill.is_incident):
            return
        for fault in drill.faults:
            self.run(fault.after)
        self.wait_ready()
        self.relapses.watch(self.relapses.faults)

    def restore_faults(self) -> str:
        """Put back the faults that a stop has healed, and return a sentence if there were any."""
        app, has_lost_parts = self.drill.values["app"], self.relapses.has_lost_parts()
        if has_lost_parts:
            self.run(self.relapses.after_stop, check=False)
        faults = self.relapses.take_healed()
        if not faults:
            return f"What the stop had removed from {app} is back." if has_lost_parts else ""
        for relapse in filter(None, (fault.relapse for fault in faults)):
            with self._broken_files(relapse.files):
                # The learner may have broken more, so that a command fails.
                self.run(relapse.script, check=False)
        wait_until(lambda: all(map(self._shows, faults)), _SETTLE_S, every_s=_POLL_S)
        if self.drill.is_solved(self.world):
            self.relapses.watch([])
            return f"The stop has ended a fault of {app}, and your changes keep it from returning."
        self.relapses.watch(faults)
        return (
            f"The stop had ended a fault of {app}, so it was put back. "
            "If you had repaired it without a check, repeat that."
        )

    def _shows(self, fault: Variant) -> bool:
        return not self.drill.judge(fault.breaks, self.world).passed and bool(self.diagnose(fault))

    @contextlib.contextmanager
    def _broken_files(self, names: tuple[str, ...]) -> Iterator[None]:
        """Give files their broken content for a while, unless the learner has changed them."""
        broken, given = self.drill.files(broken=True), self.drill.given_files(broken=True)
        with contextlib.ExitStack() as stack:
            for name in names:
                path, contents = self.directory / name, (broken[name], given[name])
                if path.is_file() and path.read_text("utf-8", "replace") in contents:
                    stack.callback(path.write_text, given[name], "utf-8")
                    path.write_text(broken[name], "utf-8")
            yield

    def wait_ready(self) -> None:
        """Wait until a fault shows and the rest runs, and record what a visitor gets."""
        if not self.drill.scene.url:
            [fault] = self.drill.faults
            if not wait_until(partial(self._shows, fault), _READY_S, every_s=_POLL_S):
                raise CommandError(self.NO_EFFECT, hint="%lab doctor")
            return
        if not wait_until(self._is_ready, _READY_S, every_s=_POLL_S):
            problem = self.drill.judge(PAGE, self.world).found or "its fault has no effect"
            raise CommandError(f"the drill did not become ready: {problem}", hint="%lab doctor")
        first, *others = self.drill.faults
        if first.http_status and not others:  # another may mask it
            # nginx starts with the cluster's first route. A slow pull must not lose the drill.
            with contextlib.suppress(CannotJudge):
                wait_until(partial(self._shows_http_status, first), _READY_S, every_s=_POLL_S)

    def _shows_http_status(self, fault: Variant) -> bool:
        return f" {fault.http_status} " in self.drill.judge(fault.breaks, self.world).found

    def _is_ready(self) -> bool:
        # A deployment that failed for this reason would pass for the fault, or never be ready.
        require_free_space("build the drill", self.paths.home)
        faults = self.drill.faults
        page = self.drill.judge(PAGE, self.world)  # also leaves a trace in the logs
        if self.drill.values["client"] in page.found:
            return False
        outages = [fault for fault in faults if fault.breaks is PAGE]
        if page.passed == bool(outages):
            return False
        is_proxied = "proxy" in self.drill.values
        is_answered = all(f.spares_proxy if is_proxied else f.spares_web for f in outages)
        if is_answered and _NO_SERVER.search(page.found):  # that server is still starting
            return False
        if outages and all(f.spares_api for f in outages) and WRONG_PAGE not in page.found:
            return False  # an error comes from a tier that is still starting
        if not any(map(self._is_confirmed, faults)):
            return False
        # Where no server answers, the error changes while names and routes are being set up.
        previous, self.observation = self.observation, page.found
        return is_answered or previous == page.found

    def diagnose(self, fault: Variant) -> str:
        """Return the output of a fault's diagnosis, or "" if it does not show the fault."""
        output = self.run(fault.diagnose, check=False)
        if re.search(_POD_EVENT, output):  # events outlive the pods that a repair has replaced
            pods = self.run("kubectl -n <app> get pods -o name").split()
            output = re.sub(
                _POD_EVENT, lambda event: event[0] * (f"pod/{event[1]}" in pods), output
            )
        return output if re.search(self.drill.fill(fault.shows), output) else ""

    def remaining_faults(self) -> list[Variant]:
        """Return the faults that show now: neither repaired, nor masked by another problem."""
        drill = self.drill
        faults = [f for f in drill.faults if not drill.judge(f.breaks, self.world).passed]
        return list(filter(self._is_confirmed, faults))

    def _is_confirmed(self, fault: Variant) -> bool:
        """Return whether the diagnosis shows a fault. Its goal can fail for another reason."""
        return fault.is_task or bool(self.diagnose(fault))

    def check(self) -> Checklist:
        """Judge the drill. While every requirement is met, disturb it and judge it again."""
        judgement = self.drill.judge_all(self.world, wait_s=_SETTLE_S)
        is_repaired = all(result.outcome == "met" for result in judgement.goals.values())
        if is_repaired and self.relapses.faults:
            self.relapses.watch([])
        return judgement.checklist

    def repair(self) -> str:
        """Apply the reference repair, and return its output."""
        drill = self.drill
        self.write(drill.given_files(broken=False))
        output = "".join(self.run(fault.repair) for fault in drill.faults)
        if all(fault.repair for fault in drill.faults):
            return output
        if drill.is_by_hand:
            return output + self.run(replacement_script(drill))
        return output + self.run(drill.scene.deploy)

    def remove(self, *, with_work: bool = False) -> list[str]:
        """Remove the drill's objects and files, and return sentences on what was kept.

        `with_work` also removes what the learner has added to it (`remove_drill`).
        """
        is_kubernetes = self.drill.scene.platform == "kubernetes"
        state = self._lab.json("GET", "/v1/kube")["state"] if is_kubernetes else "absent"
        if state == "stopped":
            self._start_cluster()
        scene, is_built = self.drill.scene, self.directory.exists()
        if is_built:
            for fault in self.drill.faults:
                self.run(fault.undo, check=False)
        if state != "absent":
            self._start_cluster()  # a damaged control plane works only after the undo
            app = self.drill.app(self.world)
            for disturbance in self.drill.disturbances:  # of a check that was killed
                disturbance.undo(app)
            if is_built and scene.restoration:
                self.run(scene.restoration(app), check=False)
        self.relapses.remove()
        return remove_drill(self.drill, self.directory, self.selection, with_work=with_work)

    def has_docker_objects(self) -> bool:
        """Return whether the lab has any container, network, volume, image or node of the drill."""
        return any(self._objects())

    def has_edited_files(self) -> bool:
        """Return whether the learner has changed or added a file in the drill's directory."""
        given = self.contents(self.drill.given_files(broken=True))
        for path in filter(Path.is_file, paths_below(self.directory)):
            name = str(path.relative_to(self.directory))
            if name not in given or path.read_bytes() != given[name]:
                return True
        return False

    def _start_cluster(self) -> None:
        if "upstream-kubernetes" in self.drill.needs:
            command = [*_LABKIT, "kube", "start", "--upstream"]
            code, surface = _run_program(command, "", self._lab.selection)
            if code:
                raise CommandError(f"cannot start the cluster: {surface.stderr.strip()}")
        else:
            self._lab.json("POST", "/v1/kube", {"nodes": 0, "hollow": 0})

    def _start_swarm(self) -> None:
        """Start a swarm, unless the lab has one, such as the exercise's own."""
        if not self.drill.is_incident:
            if not self._is_in_swarm():
                self.run("docker swarm init")
        elif not self._lab.json("GET", "/v1/inventory")["swarm"]:
            self.run(f"labkit swarm up --managers 1 --workers {self.drill.scene.workers}")

    def _is_in_swarm(self) -> bool:
        return bool(self._docker.json("GET", "/info")["Swarm"]["LocalNodeState"] != "inactive")

    def _objects(self) -> Iterator[tuple[str, str]]:
        """Yield the kind and name of each Docker object with a name like the drill's."""
        app = self.drill.values["app"]
        get = self._docker.json
        containers = get("GET", "/containers/json", query={"all": True})
        names = {
            "containers": [container["Names"][0].lstrip("/") for container in containers],
            "networks": [network["Name"] for network in get("GET", "/networks")],
            "volumes": [volume["Name"] for volume in get("GET", "/volumes")["Volumes"] or ()],
        }
        images = get("GET", "/images/json")
        names["images"] = [tag for image in images for tag in image.get("RepoTags") or ()]
        if "nodes" in self.drill.needs:
            names["nodes"] = list(self._lab.json("GET", "/v1/inventory")["nodes"])
        for kind, existing in names.items():
            yield from ((kind, name) for name in existing if is_named_after(app, name))
