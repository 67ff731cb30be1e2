"""An input that is as large as the manual's table allows works, under a cap on memory and CPU time.

Each case writes its files, runs a line, and looks for a text in the output.
"""

import io
import re
import subprocess
import sys
import tarfile
from functools import partial

import pytest

from labkit.base.polling import wait_until
from tests.lab.commands.test_input_limits import CONFIG_MAP, SERVICE, lab, succeed  # noqa: F401
from tests.lab.conftest import private_lab

pytestmark = [pytest.mark.namespaces, pytest.mark.root, pytest.mark.release]

MIB = 1 << 20
LABEL = "kubectl label --local -f input a=b -o name"
CONFIG = "compose -p app -f input config"
BUILD = "docker build -q ."


def filled(start, line, size):
    """Return `start`, and then `line` with its number in place of `{}`, up to exactly `size`."""
    count = (size - len(start)) // len(line.format(f"{0:07}"))
    text = start + "".join(line.format(f"{number:07}") for number in range(count))
    return text.ljust(size, "\n")


def chain(length, text):
    links = {f"f{n}": text.format(f"f{n + 1}") for n in range(1, length)}
    return {"input": text.format("f1"), **links, f"f{length}": SERVICE}


def nested_variable(depth):
    return "${A:-" * depth + "inner" + "}" * depth


def template(text):
    return {"input": CONFIG_MAP, "template": text}


SHOW = "kubectl create -f input --dry-run=client -o"
DEEP = "/".join("d" * 199)
CASES = {
    "16 MiB of a manifest": lambda: (
        {"input": filled(f"{CONFIG_MAP}data:\n", "  k{}: " + "v" * 200 + "\n", 16 * MIB)},
        LABEL,
        "configmap/x",
    ),
    "100 levels of YAML": lambda: (
        {"input": f"{CONFIG_MAP}rows: " + "[" * 99 + "]" * 99},
        LABEL,
        "configmap/x",
    ),
    "100 levels of JSON": lambda: (
        {
            "input": '{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "x"}, "rows": '
            + "[" * 99
            + "]" * 99
            + "}"
        },
        LABEL,
        "configmap/x",
    ),
    "1,000,000 values": lambda: (
        {"input": f"{CONFIG_MAP}rows:\n" + "- a\n" * 999_980},
        LABEL,
        "configmap/x",
    ),
    "100,000 values from aliases": lambda: (
        {"input": f"{CONFIG_MAP}one: &a [{'x,' * 99}]\nrows: [{'*a,' * 1000}]\n"},
        LABEL,
        "configmap/x",
    ),
    "4 MiB of a Compose file": lambda: (
        {"input": filled(f"{SERVICE}    labels:\n", "      k{}: " + "v" * 200 + "\n", 4 * MIB)},
        CONFIG,
        "k0019000",
    ),
    "4 MiB of an env file": lambda: (
        {
            "input": f"{SERVICE}    env_file: env\n",
            "env": filled("", "K{}=" + "v" * 60 + "\n", 4 * MIB),
        },
        CONFIG,
        "K0059000",
    ),
    "4 MiB of .dockerignore": lambda: (
        {
            "Dockerfile": "FROM busybox\nCOPY . /\n",
            ".dockerignore": filled("", "**/cache{}/*.tmp\n", 4 * MIB),
        },
        BUILD,
        "sha256:",
    ),
    "100,000 values of Compose": lambda: (
        {"input": f"{SERVICE}x-rows:\n" + "- a\n" * 99_980},
        CONFIG,
        "busybox",
    ),
    "200 Compose files": lambda: (
        {
            "input": "include:\n" + "".join(f"- f{n}\n" for n in range(199)),
            **{f"f{n}": SERVICE.replace("web", f"s{n}") for n in range(199)},
        },
        CONFIG,
        "s198",
    ),
    "a chain of 50 with include": lambda: (chain(49, "include: [{}]\n"), CONFIG, "busybox"),
    "a chain of 50 with extends": lambda: (
        chain(49, "services:\n  web:\n    extends: {{file: {}, service: web}}\n"),
        CONFIG,
        "busybox",
    ),
    "16 MiB of interpolated values of 1 MiB": lambda: (
        {
            ".env": "A=" + "v" * (MIB // 2) + "\n",
            "input": f"{SERVICE}    labels:\n" + "".join(f"      k{n}: $A$A\n" for n in range(15)),
        },
        CONFIG,
        "k14",
    ),
    "20 levels of a variable in Compose": lambda: (
        {"input": f"{SERVICE}    hostname: {nested_variable(20)}\n"},
        CONFIG,
        "hostname: inner",
    ),
    "50 levels of a variable in a Dockerfile": lambda: (
        {"Dockerfile": f"FROM busybox\nENV B={nested_variable(50)}\nRUN test $B = inner\n"},
        BUILD,
        "sha256:",
    ),
    "1 MiB of a Dockerfile": lambda: (
        {"Dockerfile": filled("FROM busybox\nRUN true\n", "# comment {}\n", MIB)},
        BUILD,
        "sha256:",
    ),
    "256 stages": lambda: (
        {
            "Dockerfile": "FROM busybox AS s0\n"
            + "".join(f"FROM s{n} AS s{n + 1}\nENV N={n}\n" for n in range(255))
        },
        BUILD,
        "sha256:",
    ),
    "100 levels of a Go template": lambda: (
        template("{{if 1}}" * 99 + "inner" + "{{end}}" * 99),
        f"{SHOW} go-template-file=template",
        "inner",
    ),
    "1,000,000 rounds": lambda: (
        template("{{range 1000000}}{{end}}done"),
        f"{SHOW} go-template-file=template",
        "done",
    ),
    "64 MiB of output": lambda: (
        template('{{range 67}}{{printf "%999999d" 1}}{{end}}'),
        f"{SHOW} go-template-file=template | wc -c",
        str(67 * 999_999),
    ),
    "100 levels of JSONPath": lambda: (
        template("{range .metadata}" + "{range @}" * 99 + "{.name}" + "{end}" * 100),
        f"{SHOW} jsonpath-file=template",
        "x",
    ),
    "200 levels of a context": lambda: (
        {"Dockerfile": f"FROM busybox\nCOPY . /c\nRUN test -e /c/{DEEP}/f\n", f"{DEEP}/f": ""},
        BUILD,
        "sha256:",
    ),
    "200 levels of manifests": lambda: (
        {f"{DEEP}/map.yaml": CONFIG_MAP},
        "kubectl create -R -f . --dry-run=client -o name",
        "configmap/x",
    ),
    "3 MiB of a request to Kubernetes": lambda: (
        {"input": f"{CONFIG_MAP}unknown: {'v' * (3 * MIB - 200)}\n"},
        "kubectl create -f input --validate=ignore --dry-run=server -o name",
        "configmap/x",
    ),
    "16 MiB of a request to the engine": lambda: (
        {
            f"l{part}": filled("", f"k{part}{{}}=" + "v" * 1000 + "\n", 4 * MIB - 65536)
            for part in range(4)
        },
        "docker create --name wide "
        + " ".join(f"--label-file l{n}" for n in range(4))
        + " busybox >/dev/null && echo created",
        "created",
    ),
}


@pytest.mark.parametrize("case", CASES)
def test_an_input_at_its_limit_works(lab, tmp_path, case):  # noqa: F811
    files, line, expected = CASES[case]()
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    assert expected in succeed(lab, tmp_path, line)


def test_an_archive_of_100_000_members_is_loaded(lab, tmp_path):  # noqa: F811
    succeed(lab, tmp_path, "docker save -o image.tar busybox")
    with tarfile.open(tmp_path / "image.tar", "a") as archive:
        for number in range(100_000 - len(archive.getmembers())):
            archive.addfile(tarfile.TarInfo(f"unused/{number}"), io.BytesIO())
    assert "busybox" in succeed(lab, tmp_path, "docker load -i image.tar")


def test_a_compose_service_runs_200_containers(lab, tmp_path):  # noqa: F811
    (tmp_path / "input").write_text(f"{SERVICE}    command: sleep 999\n    scale: 200\n")
    # Without the caps, because a thread for each container reserves more address space.
    compose = [sys.executable, "-m", "labkit.cli", "compose", "-p", "many", "-f", "input"]
    run = partial(subprocess.check_output, env=lab.env, cwd=tmp_path, stderr=subprocess.STDOUT)
    try:
        run([*compose, "up", "-d"])
        assert len(run([*compose, "ps", "-q"]).split()) == 200
    finally:
        run([*compose, "down", "-t", "0"])


@pytest.mark.slow
@pytest.mark.alone
def test_a_swarm_of_the_most_real_nodes_runs_its_tasks(tmp_path):
    with private_lab(LABKIT_OFFLINE="images") as own:
        succeed(own, tmp_path, "swarm up --managers 1 --workers 31")
        succeed(own, tmp_path, "swarm service create -q --replicas 32 busybox sleep 999")
        assert "32/32" in succeed(own, tmp_path, "swarm service ls")


@pytest.mark.slow
@pytest.mark.alone
def test_one_command_creates_the_most_hollow_nodes(tmp_path):
    with private_lab(LABKIT_OFFLINE="images") as own:
        succeed(own, tmp_path, "swarm up --managers 1 --hollow --workers 999")
        assert len(set(re.findall(r"worker-\d+", succeed(own, tmp_path, "nodes ls --all")))) == 999


@pytest.mark.slow
@pytest.mark.alone
def test_a_service_has_the_most_tasks(tmp_path):
    """They stay pending, because no machine for tests has room for so many containers."""
    options = "-d --name many --replicas 5000 --constraint node.labels.absent==1"
    with private_lab(LABKIT_OFFLINE="images") as own:
        succeed(own, tmp_path, "swarm up --managers 1")
        succeed(own, tmp_path, f"swarm service create {options} busybox sleep 999")

        def count_tasks():
            return len(succeed(own, tmp_path, "swarm service ps -q many").split())

        assert wait_until(lambda: count_tasks() == 5000, 120, every_s=1)
