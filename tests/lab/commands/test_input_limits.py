"""An input beyond its limit gets a clear refusal, under a cap on memory and CPU time."""

import json
import os
import resource
import subprocess
import sys

import pytest

from tests.lab.conftest import private_lab

pytestmark = [pytest.mark.namespaces, pytest.mark.root]

MEMORY_CAP, CPU_CAP_S = 768 << 20, 20
DEEP = "/".join("d" * 1500)
SERVICE = "services:\n  web:\n    image: busybox\n"
CONFIG_MAP = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: x}\n"
FILES = {
    "Dockerfile": "FROM busybox\n",
    "copies.Dockerfile": "FROM busybox\nCOPY . /tree\n",
    "long.Dockerfile": "FROM busybox\n" + "# a comment\n" * 100_000,
    "deep.yaml": CONFIG_MAP + "rows: " + "[" * 100_000 + "]" * 100_000,
    "deep.json": '{"kind": "List", "items": ' + "[" * 100_000 + "]" * 100_000 + "}",
    "values.yaml": CONFIG_MAP + "rows:\n" + "- a\n" * 3_000_000,
    "values.json": '{"kind": "List", "items": [' + "1," * 3_000_000 + "1]}",
    "compose-values.yaml": SERVICE + "x-rows:\n" + "- a\n" * 200_000,
    "compose-ports.yaml": SERVICE + "    ports: ['1-65535:1-65535']\n",
    "compose-env.yaml": SERVICE + "    env_file: large\n",
    "compose-seccomp.yaml": SERVICE + "    security_opt: ['seccomp=deep.json']\n",
    "compose-secret.yaml": SERVICE + "    secrets: [a1]\nsecrets: {a1: {file: large}}\n",
    "deep.template": "{{if 1}}" * 2000 + "{{end}}" * 2000,
    "map.yaml": CONFIG_MAP,
}
DRY = "--dry-run=client"
SHOW = f"kubectl create -f map.yaml {DRY} -o"
REFUSALS = {
    "kubectl apply -f large": "16 MiB",
    "kubectl apply -f - < /dev/zero": "16 MiB",
    "kubectl apply -f deep.yaml": "depth of 100",
    "kubectl apply -f deep.json": "depth of 100",
    "kubectl apply -f values.yaml": "1000000",
    "kubectl apply -f values.json": "1000000",
    "kubectl apply -R -f tree": "200 levels",
    "kubectl create configmap x --from-file large": "16 MiB",
    "kubectl create configmap x --from-file many": "16 MiB",
    "kubectl create configmap x --from-env-file large": "4 MiB",
    "kubectl create secret tls x --cert large --key large": "16 MiB",
    "kubectl patch node x --patch-file large": "16 MiB",
    "kubectl patch -f map.yaml --local --type merge --patch-file deep.json": "depth of 100",
    "kubectl run x --image busybox --overrides $(printf '[%.0s' $(seq 5000))": "depth of 100",
    "kubectl get pods --kubeconfig large": "16 MiB",
    f"{SHOW} go-template-file=large": "16 MiB",
    f"{SHOW} go-template-file=deep.template": "(100)",
    f"{SHOW} jsonpath=$(printf '{{range}}%.0s' $(seq 5000))": "100",
    "docker version -f '{{range 9999999999}}{{end}}'": "1000000 times",
    "docker version -f '{{range 999}}{{printf \"%999999s\" 1}}{{end}}'": "64 MiB",
    "docker version -f '{{$a := 1}}{{range 99}}{{$a = print $a $a}}{{end}}'": "64 MiB",
    "docker version -f \"{{$(printf '(%.0s' $(seq 500))1$(printf ')%.0s' $(seq 500))}}\"": "(100)",
    "docker run --env-file large busybox": "4 MiB",
    "docker run --label-file large busybox": "4 MiB",
    "docker run --security-opt seccomp=large busybox": "16 MiB",
    "docker run --security-opt seccomp=deep.json busybox": "depth of 100",
    "docker create -p 1-65535:1-65535 busybox": "16384 ports",
    "docker create -P --expose 1-65535 busybox": "16384 ports",
    "docker build -f large empty": "1 MiB",
    "docker build -f - empty < /dev/zero": "1 MiB",
    "docker build -f long.Dockerfile empty": "1 MiB",
    "docker build -f copies.Dockerfile tree": "200 levels",
    "docker build context": "1 MiB",
    "docker build -f Dockerfile ignoring": "4 MiB",
    "docker build -f Dockerfile --secret id=a,src=large empty": "MiB",
    "docker secret create x large": "16 MiB",
    "docker login -u x --password-stdin < /dev/zero": "16 MiB",
    "docker stack config -c - < /dev/zero": "4 MiB",
    "compose -f large config": "4 MiB",
    "compose -f - config < /dev/zero": "4 MiB",
    "compose -f deep.yaml config": "depth of 100",
    "compose -f compose-values.yaml config": "100000",
    "compose -f compose-ports.yaml config": "16384 ports",
    "compose -f compose-env.yaml config": "4 MiB",
    "compose -f compose-seccomp.yaml create": "depth of 100",
    "compose --env-file large -f compose-env.yaml config": "4 MiB",
    "course copy copy --from course --trust": "200 levels",
}


def make_deep(root):
    subprocess.run(["mkdir", "-p", root / DEEP], check=True)
    (root / DEEP / "file").write_text("found\n")


@pytest.fixture(scope="module")
def inputs(tmp_path_factory):
    root = tmp_path_factory.mktemp("inputs")
    for name, text in FILES.items():
        (root / name).write_text(text)
    sizes = {f"many/{number}": 10 << 20 for number in range(100)}
    sizes |= dict.fromkeys(["large", "context/Dockerfile", "ignoring/.dockerignore"], 200 << 20)
    sizes |= {"large": 2 << 30, "course/.course/course.toml": 0, "empty/file": 0}
    for name, size in sizes.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).touch()
        os.truncate(root / name, size)  # sparse, so it takes no space
    for name in ("tree", "course/.course"):
        make_deep(root / name)
    yield root
    subprocess.run(["rm", "-rf", root], check=True)  # too deep for pytest's own removal


@pytest.fixture(scope="module")
def lab():
    with private_lab(LABKIT_OFFLINE="images") as lab:
        lab.settings["KUBECONFIG"] = str(lab.paths.kubeconfig)
        for line in ("docker pull busybox", "kube start"):
            succeed(lab, lab.folder, line)
        yield lab


def set_caps():
    resource.setrlimit(resource.RLIMIT_AS, (MEMORY_CAP, MEMORY_CAP))
    resource.setrlimit(resource.RLIMIT_CPU, (CPU_CAP_S, CPU_CAP_S))


def run(lab, directory, line):
    return subprocess.run(
        ["bash", "-c", f"{sys.executable} -m labkit.cli {line}"],
        env=lab.env,
        cwd=directory,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        preexec_fn=set_caps,
    )


def succeed(lab, directory, line):
    result = run(lab, directory, line)
    assert result.returncode == 0, (
        result.stdout[-500:] + lab.internal_errors()[-900:] + lab.log()[-900:]
    )
    return result.stdout


@pytest.mark.parametrize(
    "line",
    [
        pytest.param(line, marks=() if "large" in line.split()[:4] else pytest.mark.release)
        for line in REFUSALS
    ],
)
def test_the_refusal_names_the_limit(lab, inputs, line):
    result = run(lab, inputs, line)
    assert 0 < result.returncode < 128, result.stdout[-500:]
    assert REFUSALS[line] in result.stdout, result.stdout[-500:]
    assert "internal error" not in result.stdout


@pytest.mark.release
def test_inputs_as_large_as_real_ones_are_read(lab, tmp_path):
    field = {"description": "An explanation of this field. " * 8, "type": "string"}
    rows = "".join(f"  field{n}: {json.dumps(field)}\n" for n in range(20_000))
    (tmp_path / "operator.yaml").write_text(f"{CONFIG_MAP}schema:\n{rows}")
    assert succeed(lab, tmp_path, "kubectl label --local -f operator.yaml a=b -o name")
    (tmp_path / "compose.yaml").write_text(SERVICE + "    ports: ['49152-65535:49152-65535/udp']\n")
    assert "65535" in succeed(lab, tmp_path, "compose -p turn config")


@pytest.mark.release
@pytest.mark.parametrize(
    "lines",
    [
        ["diff deep", "ps -s", "system df -v"],
        ["commit deep deep", "save -o image.tar deep", "rmi deep", "load -i image.tar", "rmi deep"],
        ["export -o files.tar deep"],
        ["cp deep:/tree copied"],
        ["cp tree deep:/copied"],
    ],
    ids=lambda lines: "-".join(lines[0].split()[:2]),
)
def test_the_engine_handles_a_tree_of_any_depth(lab, inputs, lines):
    succeed(
        lab, inputs, f"docker run --name deep -v /data busybox mkdir -p /tree/{DEEP} /data/{DEEP}"
    )
    try:
        for line in lines:
            succeed(lab, inputs, f"docker {line}")
    finally:
        succeed(lab, inputs, "docker rm -v deep")
