"""A trial of the project's Git hook and release script, and the requirements on their releases."""

from __future__ import annotations

import os
import re
import secrets
import shlex
import shutil
from collections.abc import Callable, Iterator
from pathlib import Path

from labkit.base.kubeapi.programs import find_program
from labkit.base.lab.paths import LabPaths
from labkit.commands.lab.shell import wrappers_without
from labkit.lessons.checks.checks import Verdict, eventually, expect
from labkit.lessons.checks.state.commands import record_command, recording
from labkit.lessons.checks.state.errors import CannotJudge
from labkit.load.application import FILE
from labkit.practice.project.builds import source_files
from labkit.practice.project.kubernetes import KubeTrial
from labkit.practice.project.manifests import images_of
from labkit.practice.project.requirement import requirement
from labkit.practice.project.runner import TIMED_OUT, Unmet, require, tail
from labkit.practice.project.trial import START_S
from labkit.practice.project.writes import ledger_of

SCRIPT = "release.sh"
REGISTRY_IMAGE = "registry:3"
_REGISTRY = "localhost:5000"
HOOK = "hooks/post-receive"
_KINDS = {
    "Deployment": "deployments.apps",
    "StatefulSet": "statefulsets.apps",
    "DaemonSet": "daemonsets.apps",
    "Service": "services",
}
_MARK = "CHECKED_COMMIT"
"""A variable in the image, by which the check tells its commits apart in any application."""
_GIT_CONFIG = """\
[user]
name = Check
email = check@project.test
[core]
excludesFile = /dev/null
attributesFile = /dev/null
"""


class ReleaseTrial(KubeTrial):
    """A copy of the project in a new repository, which pushes to one that has the project's hook.

    The learner's own repository and Git settings play no part.
    """

    @property
    def uses_chart(self) -> bool:
        return self.has_chart

    def images(self) -> set[str]:
        has_script = (self.directory / SCRIPT).exists()
        return super().images() | ({REGISTRY_IMAGE} if has_script else set())

    def environment(self, lab: LabPaths) -> dict[str, str]:
        inherited = super().environment(lab)
        variables = {name: value for name, value in inherited.items() if name[:4] != "GIT_"}
        path = [str(wrappers_without((), lab)), variables.get("PATH", os.defpath)]
        if helm := find_program("helm"):
            path.append(str(Path(helm).parent))
        return variables | {
            "PATH": os.pathsep.join(path),
            "REGISTRY": _REGISTRY,
            "GIT_CONFIG_GLOBAL": str(self.directory.parent / "git-config"),
            "GIT_CONFIG_NOSYSTEM": "1",
        }

    def git(self, line: str) -> None:
        """Run a Git command that does not depend on the project, so its failure is the check's."""
        with recording():
            result = self.attempt(line, program="git")
        if result.exit_code:
            raise CannotJudge(f"`git {line}` failed: {tail(result.output, 2)}")

    def create_repositories(self) -> None:
        """Start an empty cluster, and continue in a copy of the project that can push to a hook."""
        if not shutil.which("git"):
            raise CannotJudge("git is not installed", hint="install the package git")
        self.prepare()
        if (self.directory / SCRIPT).exists():
            self.set_up(f"docker run -d -p 5000:5000 {REGISTRY_IMAGE}")
        copy = self.scratch / self.app.image
        server = shlex.quote(f"{copy}.git")
        # Links are replaced by their content, so that the check's edits stay in the copy.
        ignore = shutil.ignore_patterns(".git")
        shutil.copytree(self.directory, copy, ignore=ignore, ignore_dangling_symlinks=True)
        self.directory = copy
        for path in filter(Path.exists, (copy / HOOK, copy / SCRIPT)):
            path.chmod(0o700)  # a file that was handed in has lost its mode
        (copy.parent / "git-config").write_text(_GIT_CONFIG, encoding="utf-8")
        self.git("init -b main")
        self.git(f"init -b main --bare {server}")
        self.git(f"--git-dir {server} config core.hooksPath {shlex.quote(str(copy / 'hooks'))}")
        self.git(f"remote add production {server}")

    def add_instruction(self, line: str) -> None:
        """Add a line to the end of the Dockerfile's stage that becomes the image."""
        build = self.app.builds[self.app.image]
        path = self.directory / build.dockerfile
        text = path.read_text("utf-8", "surrogateescape")
        pattern = rf"(?ims)^\s*FROM [^\n]* AS {re.escape(build.target)}\s.*?(?=^\s*FROM |\Z)"
        stage = re.search(pattern, text) if build.target else None
        end = stage.end() if stage else len(text)
        path.write_text(f"{text[:end]}\n{line}\n{text[end:]}", "utf-8", "surrogateescape")

    def break_application(self) -> None:
        """A test may run the image as it is, or replace its entrypoint and load the code."""
        self.add_instruction('ENTRYPOINT ["/no-such-program"]')
        for path in source_files(self.directory / self.app.builds[self.app.image].context):
            path.chmod(0o600)
            with path.open("a", encoding="utf-8") as file:
                file.write("\nunfinished(\n")

    def commit(self, message: str) -> None:
        """Commit all files."""
        self.git("add --all")
        self.git(f"commit -m {shlex.quote(message)}")

    def commit_mark(self) -> str:
        """Commit a change to the image, and return the value by which its containers show it."""
        mark = secrets.token_hex(3)
        self.add_instruction(f"ENV {_MARK}={mark}")
        self.commit(f"Set {_MARK} to {mark}")
        return mark

    def push(self) -> None:
        """Push, and keep the hook's output as evidence: Git succeeds whatever the hook does."""
        with recording():
            result = self.attempt("push -q production main", program="git")
        record_command("git push production main", result.exit_code, tail(result.output, 12))
        require(result.exit_code != TIMED_OUT, "it did not end", "the hook ends")

    def run_script(self) -> None:
        """Run the release script in the checkout, as a hosted pipeline does."""
        self.run(f"-c ./{SCRIPT}", program="sh")

    def marks(self) -> set[str]:
        """Return the marks of the containers that run the project's image."""
        containers = self.containers(self.app.service)
        marks = {container.env[_MARK] for container in containers if _MARK in container.env}
        pods = self.pods(self.app.service)
        has_others = sum(_MARK in container.env for container in containers) < len(pods)
        return marks | {"none"} if has_others else marks

    def generation(self) -> int:
        """Find what was released, and return the generation of the service's workload, or 0."""
        objects = [
            {**obj, "kind": kind}
            for kind, resource in _KINDS.items()
            for obj in self.live(resource)
        ]
        stated = self.objects, self.workloads
        try:
            self.adopt(objects)  # the script chooses the release's name, and so the objects'
        except Unmet:
            self.objects, self.workloads = stated
            return 0
        return int(self.workloads[self.app.service]["metadata"]["generation"])


def _expect_release(
    trial: ReleaseTrial, release: Callable[[], None], mark: str, hint: str
) -> Iterator[Verdict]:
    """Release, and judge that the Pods are replaced by those of the commit with this mark."""
    before = trial.generation()
    release()
    if not before:
        hint += f" If you release to another namespace, name it as `namespace` in {FILE}."
    has_changed = trial.generation() != before
    yield expect(
        has_changed,
        expected=f"the release changes {trial.app.service} in the namespace {trial.namespace}",
        found="it is as before" if before else "there is none",
        hint=hint,
    )
    if not has_changed:
        return
    trial.page()

    def runs_commit() -> Verdict:
        marks = trial.marks()
        return expect(
            marks == {mark},
            expected=f"{_MARK}={mark} in each Pod, as the check's commit sets it in the Dockerfile",
            found=", ".join(sorted(marks)) or "no Pod",
            hint="Build from `git archive`, and give the manifests the name of that image.",
            final="uncommitted" in marks,
        )

    yield eventually(runs_commit, START_S)


def _has_hook(trial: ReleaseTrial) -> bool:
    trial.require_file(HOOK)
    trial.load()
    return True


@requirement("A push builds the commit, and releases its image", in_files=_has_hook, is_gate=True)
def releases_commit(trial: ReleaseTrial) -> Iterator[Verdict]:
    trial.create_repositories()
    mark = trial.commit_mark()
    trial.add_instruction(f"ENV {_MARK}=uncommitted")
    hint = "The hook's output is above. It runs in the bare repository, and needs `#!/bin/sh`."
    yield from _expect_release(trial, trial.push, mark, hint)
    trial.git("checkout .")


@requirement("The next push replaces the Pods, and `git revert` brings the earlier ones back")
def releases_revert(trial: ReleaseTrial) -> Iterator[Verdict]:
    [earlier] = trial.marks()
    ledger = ledger_of(trial) if trial.app.scenario else None
    if ledger:
        ledger.write()
    hint = "Give each commit's image a tag of its own. With Helm, use `helm upgrade --install`."
    yield from _expect_release(trial, trial.push, trial.commit_mark(), hint)
    trial.git("revert --no-edit HEAD")
    yield from _expect_release(trial, trial.push, earlier, hint)
    if ledger:
        yield ledger.expect_kept("A release must leave the store's volume and its data alone.")


def _has_script(trial: ReleaseTrial) -> Verdict:
    trial.require_file(SCRIPT)
    return expect(
        SCRIPT.encode() in (trial.directory / HOOK).read_bytes(),
        expected=f"the hook runs {SCRIPT}, as a hosted pipeline will",
        found="it does not name it",
    )


@requirement(f"{SCRIPT} releases a checkout through the registry in REGISTRY", in_files=_has_script)
def uses_registry(trial: ReleaseTrial) -> Iterator[Verdict]:
    hint = "A pipeline runs it in a checkout, without arguments, with only REGISTRY and a cluster."
    yield from _expect_release(trial, trial.run_script, trial.commit_mark(), hint)
    images = [name for name in images_of(trial.objects) if trial.built_as(name.partition("@")[0])]
    for image in sorted(set(images)):
        is_pushed = image.startswith(f"{_REGISTRY}/")
        is_pushed = (
            is_pushed and not trial.attempt(f"docker pull -q {shlex.quote(image)}").exit_code
        )
        yield expect(
            is_pushed,
            expected="the Pods' image is in the registry, where any cluster's nodes can get it",
            found=f"{image} is not",
            hint='Build it as "$REGISTRY/NAME:TAG", and push it before you release it.',
        )


@requirement("A commit whose application cannot start is not released")
def holds_back_broken_commit(trial: ReleaseTrial) -> Verdict:
    before = trial.generation()
    trial.break_application()
    trial.commit("Break the application")
    trial.push()
    return expect(
        trial.generation() == before,
        expected="the hook stops before it changes the cluster",
        found=f"{trial.reference(trial.app.service)} was changed",
        hint="Run a test in the new image first. With `set -e`, a failed command ends the script.",
    )
