"""Replace labkit's clients in a kernel with the real programs.

The magics still expand a line and record its output and status, so the tutor judges it as usual.
"""

import shlex
import shutil
from dataclasses import replace
from functools import partial
from unittest import mock

from labkit.base.lab.paths import LabPaths
from labkit.client.selection import Selection
from labkit.commands.lab import shell
from labkit.lessons.tutor import waits


def _run(program, argv, *, surface, **_):
    stdin = surface.stdin.read() if surface.stdin else None
    return shell.run_shell(
        shlex.join([*program, *argv]), surface, stdin=stdin, selection=Selection.from_environment()
    )


def _replace_wrapper(program, script):
    """Make pipelines, scripts and background jobs run `script()` for `program`."""
    original = shell.exec_line
    shell.exec_line = lambda name: script() if name == program else original(name)


def use_docker():
    docker = shlex.quote(shutil.which("docker"))
    _replace_wrapper("docker", lambda: f'exec {docker} "$@"\n')
    mock.patch("labkit.commands.docker_cli.main", partial(_run, ["docker"])).start()
    mock.patch("labkit.commands.compose.main", partial(_run, ["docker", "compose"])).start()


def use_kubectl():
    kubectl = shlex.quote(shutil.which("kubectl"))

    def script():
        # With the flag, a missing file is an error. With the variable, kubectl would try localhost.
        default = shlex.quote(str(LabPaths.from_environment().kubeconfig))
        return f'lab={default}\nexec {kubectl} --kubeconfig "${{KUBECONFIG:-$lab}}" "$@"\n'

    _replace_wrapper("kubectl", script)
    mock.patch("labkit.commands.kubectl.main", partial(_run, ["kubectl"])).start()
    mock.patch("labkit.jupyter.magics.kubectl._PROGRAM", ["kubectl"]).start()


def adapt_waits(*, has_mesh):
    """Allow for Docker's elections, and do not wait for a routing mesh that cannot work."""
    original = waits.run_wait

    def run_wait(ipython, wait):
        if has_mesh or "labkit load" not in wait.command:
            original(ipython, replace(wait, timeout_s=max(wait.timeout_s, 150)))

    waits.run_wait = run_wait
