"""A typed command's secrets, and the cell that repeats it."""

import os
import shlex
from pathlib import Path
from types import SimpleNamespace

import pytest
from IPython.core.inputtransformer2 import TransformerManager

from labkit.jupyter.magics.grammar import parse
from labkit.lessons.recording.capture import used_variables
from labkit.lessons.recording.cell_source import CellSource
from labkit.lessons.recording.command_line import CommandLine
from labkit.lessons.recording.folder import FileVersion
from labkit.lessons.recording.timeline import TimedCommand
from labkit.lessons.recording.typed_command import TypedCommand


@pytest.mark.parametrize(
    "line",
    [
        "docker run -e 'DB_PASSWORD=…' -p 80:80 db sh -c 'echo up'",
        "docker run -e 'DB_PASS=…' redis --requirepass '…'",
        "docker exec db mysql '-p…'",
        "kubectl patch sa a -p '{\"automountServiceAccountToken\":false}'",
        "docker run -e 'URL=postgres://me:…@db' app",
        "docker login -u me -p '…' localhost:5000",
        "docker build --secret=id=a,src=b .",
        "kubectl create secret generic a --from-literal 'pin=…' '--from-literal=b=…'",
        "kubectl create secret docker-registry a '--docker-password=…'",
        "kubectl create configmap a --from-literal 'notice=Open until six'",
        "kubectl patch secret a -p '…'",
        "helm install a b --set 'auth.password=…'",
        "load web -H 'X-Shop: …' '-HCookie:…' -H 'Content-Type: text/csv' -H @token.txt -d a:b",
    ],
)
def test_only_secret_values_are_masked(line):
    assert CommandLine(shlex.split(line.replace("…", "open sesame"))).masked() == shlex.split(line)


@pytest.mark.parametrize(
    ("line", "only_prints"),
    [
        ("kubectl set env deployment/web MODE=test", False),
        ("kubectl set env deployment/web --list", True),
        ("swarm config create site site.conf", False),
        ("swarm config ls", True),
        ("load proxy", False),
        ("docker --context a compose -f b.yaml ps", True),
        ("kubectl -n a run b --image c --dry-run=client -o yaml", True),
        ("helm -n a list", True),
        ("docker exec logs ls -h", False),
        ("docker run app --help", False),
        ("helm install a b --version 1", False),
        ("kubectl config set-context --current --namespace a", False),
    ],
)
def test_a_query_is_told_by_its_parsed_command(line, only_prints):
    assert CommandLine(line.split()).only_prints == only_prints


@pytest.mark.parametrize("line", ["docker swarm unlock", "swarm secret create key -"])
def test_the_input_of_a_swarm_command_can_be_a_secret(line):
    parsed = CommandLine(line.split())
    assert parsed.reads_input
    assert parsed.sets_secret


@pytest.mark.parametrize(
    "content",
    [
        b'a: "{b}" \\\n%c\n!d """"\n?\n  "',
        b"image: localhost:5001/a\nlabels: {a: b}\n%c\n",
        b"\xef\xbb\xbfa\r\nb\r\n",
        "a\r\n".encode("utf-16"),
        b">>> 1\n... 2\n",
        b"a\n  \n\tb\n\n",
        b"",
    ],
)
def test_a_cell_gives_the_command_what_it_had_and_restores_the_file(content, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("file").write_text("current")
    argv = ["docker", "run", "-p", "5001:80", "-v", "/old/work/a:/a", "b", "{port} $HOME 'c'", ""]
    command = TypedCommand("1", argv, 0, "/old/work", ".", {"COLOR": "blue"}, {"port": "5001"})
    command.status = 0
    seen = []

    def magic(name, line):
        words = parse(line, namespace=names, environ={"PWD": "/new"}).words
        seen.extend([name, *words, Path("file").read_bytes(), os.environ["COLOR"]])

    names = {"get_ipython": lambda: SimpleNamespace(run_line_magic=magic), "port": 5000}
    cell = CellSource(TimedCommand(command), {"file": FileVersion(content)})
    exec(TransformerManager().transform_cell(cell.text), names)
    argv[3], argv[5] = "5000:80", "/new/a:/a"
    assert seen == [*argv, content.replace(b"5001", b"5000"), "blue"]
    assert (os.listdir(), Path("file").read_text(), os.getenv("COLOR")) == (
        ["file"],
        "current",
        None,
    )


COMPOSE = """\
include: [more.yaml]
services:
  a:
    command: [printenv, WORD, $$ESCAPED]
    environment:
      - LISTED
      - SET=WORD
    build: {context: ., args: [INLINE]}
  b:
    environment:
      MAPPED:
      OTHER: WORD
    entrypoint:
      - WORD
"""


@pytest.mark.parametrize(
    ("line", "names"),
    [
        ("docker run busybox printenv WORD", ""),
        ("docker run -ite LISTED --env=MAPPED -e WORD=1 busybox sh -e WORD", "LISTED MAPPED"),
        ("docker run --env-file names busybox", "LISTED"),
        ("docker build --build-arg LISTED --secret id=WORD,env=MAPPED .", "LISTED MAPPED"),
        ("docker build --secret id=LISTED --secret id=WORD,src=names .", "LISTED"),
        ("swarm service create -e LISTED busybox printenv WORD", "LISTED"),
        ("kubectl apply -f pod.yaml", ""),
        ("docker compose up", "INLINE INTERPOLATED LISTED MAPPED"),
        ("compose -f more.yaml up", "INTERPOLATED"),
    ],
)
def test_only_the_variables_that_a_command_uses_are_recorded(line, names, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    everything = {"WORD", "ESCAPED", "LISTED", "INLINE", "MAPPED", "INTERPOLATED"}
    for name in everything:
        monkeypatch.setenv(name, "value")
    Path("compose.yaml").write_text(COMPOSE)
    Path("more.yaml").write_text("name: ${INTERPOLATED}")
    Path("pod.yaml").write_text("command: echo $WORD")
    Path("names").write_text("LISTED\n# WORD\nWORD=1\n")
    assert used_variables(CommandLine(line.split())).keys() & everything == set(names.split())
