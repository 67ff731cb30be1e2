"""A trial of the project's Git hook, and the requirements on the releases that it makes."""

from __future__ import annotations

import os
import secrets
import shlex
import shutil
from collections.abc import Iterator
from pathlib import Path

from labkit.base.kubeapi.programs import find_program
from labkit.base.lab.paths import LabPaths
from labkit.commands.lab.shell import wrappers_without
from labkit.lessons.checks.checks import Verdict, check, eventually, expect
from labkit.lessons.checks.state.commands import record_command, recording
from labkit.lessons.checks.state.errors import CannotJudge
from labkit.practice.project.kubernetes import ChartTrial
from labkit.practice.project.trial import START_S, TIMED_OUT, require, tail

_HOOK = "hooks/post-receive"
_MARK = "CHECKED_COMMIT"
"""A variable in the image, by which the check tells its commits apart in any application."""
_GIT_CONFIG = """\
[user]
name = Check
email = check@poll.test
[core]
excludesFile = /dev/null
attributesFile = /dev/null
"""


class ReleaseTrial(ChartTrial):
    """A copy of the project in a new repository, which pushes to one that has the project's hook.

    The learner's own repository and Git settings play no part.
    """

    def environment(self, lab: LabPaths) -> dict[str, str]:
        inherited = super().environment(lab)
        variables = {name: value for name, value in inherited.items() if name[:4] != "GIT_"}
        path = [str(wrappers_without(())), variables.get("PATH", os.defpath)]
        if helm := find_program("helm"):
            path.append(str(Path(helm).parent))
        return variables | {
            "PATH": os.pathsep.join(path),
            "GIT_CONFIG_GLOBAL": str(self.scratch / "git-config"),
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
        self.require_file(_HOOK)
        if not shutil.which("git"):
            raise CannotJudge("git is not installed", hint="install the package git")
        self.load()
        self._prepare()
        copy, server = self.scratch / "poll", shlex.quote(str(self.scratch / "poll.git"))
        # Links are replaced by their content, so that the check's edits stay in the copy.
        ignore = shutil.ignore_patterns(".git")
        shutil.copytree(self.directory, copy, ignore=ignore, ignore_dangling_symlinks=True)
        self.directory = copy
        (copy / _HOOK).chmod(0o700)  # a file that was handed in has lost its mode
        (self.scratch / "git-config").write_text(_GIT_CONFIG, encoding="utf-8")
        self.git("init -b main")
        self.git(f"init -b main --bare {server}")
        self.git(f"--git-dir {server} config core.hooksPath {shlex.quote(str(copy / 'hooks'))}")
        self.git(f"remote add production {server}")

    def append(self, name: str, line: str) -> None:
        """Add a line to a file of the copy."""
        with (self.directory / name).open("a", encoding="utf-8") as file:
            file.write(f"\n{line}\n")

    def commit(self, message: str) -> None:
        """Commit all files."""
        self.git("add --all")
        self.git(f"commit -m {shlex.quote(message)}")

    def commit_mark(self) -> str:
        """Commit a change to the image, and return the value by which its containers show it."""
        mark = secrets.token_hex(3)
        self.append("Dockerfile", f"ENV {_MARK}={mark}")
        self.commit(f"Set {_MARK} to {mark}")
        return mark

    def push(self) -> None:
        """Push, and keep the hook's output as evidence: Git succeeds whatever the hook does."""
        with recording():
            result = self.attempt("push -q production main", program="git")
        record_command("git push production main", result.exit_code, tail(result.output, 12))
        require(result.exit_code != TIMED_OUT, "it did not end", "the hook ends")

    def marks(self) -> set[str]:
        """Return the marks of the containers of `web`."""
        return {container.env.get(_MARK, "none") for container in self.containers("web")}

    def deployment(self) -> dict[str, object]:
        """Return the metadata of the Deployment `web`, or {} if there is none."""
        for deployment in self.world.objects("deployments.apps", self.namespace):
            if deployment["metadata"]["name"] == "web":
                return dict(deployment["metadata"])
        return {}


def _expect_release(trial: ReleaseTrial, mark: str, hint: str) -> Iterator[Verdict]:
    """Push, and judge that the Pods are replaced by those of the commit with this mark."""
    before = trial.deployment().get("generation")
    trial.push()
    yield expect(
        trial.deployment().get("generation") != before,
        expected="the push changes the Deployment web in the namespace poll",
        found="it is as before" if before else "there is none",
        hint=hint,
    )
    trial.page()

    def runs_commit() -> Verdict:
        marks = trial.marks()
        return expect(
            marks == {mark},
            expected=f"{_MARK}={mark} in each Pod, as the check's commit sets it in the Dockerfile",
            found=", ".join(sorted(marks)) or "no Pod",
            hint="Build from `git archive`, and give the chart the name of that image.",
            final="uncommitted" in marks,
        )

    yield eventually(runs_commit, START_S)


@check(title="A push builds the commit, and installs the chart with its image")
def releases_commit(trial: ReleaseTrial) -> Iterator[Verdict]:
    trial.create_repositories()
    mark = trial.commit_mark()
    trial.append("Dockerfile", f"ENV {_MARK}=uncommitted")
    hint = "The hook's output is above. It runs in the bare repository, and needs `#!/bin/sh`."
    yield from _expect_release(trial, mark, hint)
    trial.git("checkout Dockerfile")


@check(title="The next push replaces the Pods, and `git revert` brings the earlier ones back")
def releases_revert(trial: ReleaseTrial) -> Iterator[Verdict]:
    [earlier] = trial.marks()
    hint = "Use `helm upgrade --install`, and give each commit's image a tag of its own."
    yield from _expect_release(trial, trial.commit_mark(), hint)
    trial.git("revert --no-edit HEAD")
    yield from _expect_release(trial, earlier, hint)


@check(title="A commit whose application cannot start is not released")
def holds_back_broken_commit(trial: ReleaseTrial) -> Verdict:
    before = trial.deployment().get("generation")
    # A test may run the image as it is, or replace its entrypoint and import the application.
    trial.append("Dockerfile", 'ENTRYPOINT ["/no-such-program"]')
    if (trial.directory / "app.py").is_file():
        trial.append("app.py", "def unfinished(")
    trial.commit("Break the application")
    trial.push()
    return expect(
        trial.deployment().get("generation") == before,
        expected="the hook stops before it changes the cluster",
        found="the Deployment web was changed",
        hint="Run a test in the new image first. With `set -e`, a failed command ends the script.",
    )
