"""Every flag of labkit's own command tables runs in a terminal, against a lab of the test's."""

import shlex
import subprocess
import sys
from importlib import import_module

import pytest

from labkit.cli import COMMANDS
from tests.lab.conftest import private_lab

TABLES = {
    "": (
        "cli.doctor",
        "commands.lab.daemon",
        "jupyter.lab_and_view_commands",
        "commands.swarm.raft",
    ),
    "capture": ("commands.lab.capture",),
    "chaos": ("commands.swarm.chaos",),
    "completion": ("cli.completion",),
    "exercise": ("instructor.authoring.exercise.cli",),
    "grade": ("instructor.gradebook.grade_cli",),
    "gradebook": ("instructor.gradebook.cli",),
    "images": ("commands.lab.images",),
    "kube": ("commands.lab.kube",),
    "load": ("commands.lab.load",),
    "logs": ("commands.lab.logs",),
    "nodes": ("commands.swarm.nodes",),
    "handin": ("grading.handin.hand_in",),
    "rehearse": ("grading.handin.rehearsal",),
    "swarm": ("commands.swarm.swarm",),
}
# In order, each with its exit code. A line that would not end by itself is one that is refused.
LINES = {
    "up --offline --publish-on 127.0.0.1 --kernel machine --mode hollow --group root "
    "--userns-remap default": 0,  # the lab is up already, and stays as it is
    "status --json": 0,
    "doctor --json": None,  # it depends on the machine
    "doctor --course --output report.txt 99": 125,  # no such part; a whole run takes minutes
    "env --shell fish --node absent": 1,
    "env --builtin own": 0,
    "env --contexts": 0,
    "env --unset": 0,
    "logs --tail 1 --follow=false": 0,
    "images catalog --markdown": 0,
    "images bundle --output absent/bundle.tar": 1,
    "images fetch --lock absent --output bundle.tar": 1,
    "images lock --lock absent": 1,
    "images serve --mirror --lock absent": 1,
    "images serve --collect-garbage --root registry --all-write --no-delete --name a.test "
    "--listen 127.0.0.1:0 --htpasswd absent --realm a --tls-cert absent --tls-key absent": None,
    "nodes add --hollow --platform linux/amd64 extra": 0,
    "nodes add --mount absent other": 1,
    "nodes ls --all": 0,
    "swarm up --mount absent": 1,
    "kube start --mount absent": 1,
    "swarm up --managers 1 --workers 1 --hollow --clock fast": 0,
    "raft --short": 0,
    "chaos monkey --every 600s": 0,
    "chaos ls --last 1": 0,
    "kube start --control-planes 1 --nodes 0 --hollow 1": 0,
    "kube start --upstream --binaries absent": 1,
    "kube service --namespace default --url absent": 1,
    "kubectl create deployment web --image nginx --replicas 0": 0,
    "view objects --namespace default --output view.txt": 0,
    "load --timeout 1 --rate 1 --seconds 0.1 --port 80 --path / --namespace default absent": 1,
    "load --disturb all --host a.test --json absent": 1,
    "load --request PUT --data a={{id}} --header A:b --read / --read-timeout 1 absent": 1,
    "load --disturb crash --aim all --force compose/absent": 1,
    "load --scenario absent.toml --release shop:1,shop:2 absent": None,
    "capture --packets 1 --seconds 0.1 --write a.pcap --all-hops --overlay absent": 1,
    "grade --force --jobs 1 --kernel machine --resume --no-resume --out out --seed 1 "
    "--submissions . --timeout 1 absent": None,
    "grade --due 2026-11-03 --roster absent --scheduler absent --out o --submissions . absent": 2,
    "grade --sample absent": 2,
    "exercise new --incident till --platform compose own": 0,
    "exercise new --borrow volumes borrowed": 0,
    "exercise variants --start absent own": 1,
    "exercise edition --add absent --retire absent own 2027": None,
    "exercise convert --text students own": 0,
    "exercise release --out release --roster absent absent": None,
    "gradebook mark --clear --comment text absent ann": None,
    "gradebook fill --column 1 --output filled.csv --zero-missing absent absent": None,
    "gradebook fill --replace absent absent": None,
    "gradebook policy --deducted-by labkit --dry-run --grace-minutes 1 --max-percent 50 "
    "--percent-of earned --percent-per-day 10 --zero-after-days 7 absent": None,
    "gradebook adjust --bonus 1 --days-late 1 --dry-run --extension 1 --upload 1 --waive "
    "absent ann": None,
    "gradebook review --port 0 absent": None,
    "gradebook feedback --output feedback.zip absent": None,
    "gradebook gradescope --output results.json absent": None,
    "gradebook report --anonymous --output report.html absent": None,
    "handin --exercise absent --json --transcript no absent.ipynb": None,
    "rehearse --exercise absent --json --seed 1 absent.ipynb": None,
    "report --output report.txt": 0,
    "repair --force=false": 1,  # nobody confirms
    "move --force machine": None,
    "reset --force": 0,
}


def test_the_tested_lines_cover_every_flag():
    missing = []
    for word, modules in TABLES.items():
        for table in (import_module(f"labkit.{module}").TABLE for module in modules):
            for command in getattr(table, "commands", [table]):
                path = f"{word} {command.path}".strip()
                assert path.split()[0] in COMMANDS
                used = {
                    arg.partition("=")[0]
                    for line in LINES
                    if line.startswith(f"{path} ")
                    for arg in line.split()
                }
                missing += [
                    f"{path} --{flag.long}"
                    for flag in command.table
                    if f"--{flag.long}" not in used
                ]
    assert missing == []


@pytest.mark.slow
@pytest.mark.namespaces
def test_no_line_ends_in_an_unexpected_error(tmp_path):
    failures = []
    with private_lab() as lab:
        for line, expected in LINES.items():
            result = subprocess.run(
                [sys.executable, "-m", "labkit.cli", *shlex.split(line)],
                env={**lab.env, "KUBECONFIG": str(lab.paths.kubeconfig)},
                cwd=tmp_path,
                stdin=subprocess.DEVNULL,
                capture_output=True,
                text=True,
                check=False,
            )
            is_crash = "Traceback" in result.stderr or "stack trace" in result.stderr
            if is_crash or expected not in (None, result.returncode):
                failures.append((line, result.returncode, result.stderr))
    assert not failures, "\n".join(map(str, failures))
