"""`kubectl config` compared with the real client: its output, its status and the files afterwards.

`python -m tests.support.differential.kubectl_config KUBECTL` records the answers of that program.
"""

from __future__ import annotations

import json
import subprocess
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import Any

import yaml

RECORDED = Path(__file__).with_name("recorded_kubectl_config.json")
LINES = [
    line for line in Path(__file__).with_suffix(".txt").read_text().splitlines() if line[0] != "#"
]
HEADER = "apiVersion: v1\nkind: Config\n"
FILES = {
    "first": HEADER
    + """current-context: main
clusters:
- name: near
  cluster: {server: "https://near.test", certificate-authority-data: Y2E=, tls-server-name: near}
contexts:
- {name: main, context: {cluster: near, user: zoe, namespace: web}}
- {name: dangling, context: {cluster: gone, user: zoe}}
users:
- {name: zoe, user: {token: example, client-certificate-data: Y2VydA==, client-key-data: a2V5}}
- name: cloud
  user:
    exec:
      apiVersion: client.authentication.k8s.io/v1beta1
      command: login
      args: [token]
      env: [{name: A, value: "1"}]
      interactiveMode: IfAvailable
      provideClusterInfo: false
""",
    "sub/second": HEADER
    + """current-context: other
clusters: [{name: far, cluster: {server: "https://far.test", certificate-authority: ca.crt}}]
contexts: [{name: other, context: {cluster: far, user: bob}}]
users:
- {name: bob, user: {username: bob, password: example, client-key: bob.key}}
- {name: zoe, user: {token: shadowed}}
""",
    "both": HEADER
    + """current-context: gone
users: [{name: bob, user: {client-key: sub/bob.key, client-key-data: a2V5}}]
""",
    "sub/ca.crt": "authority",
    "sub/bob.key": "key",
}

Client = Callable[[list[str], str, Path], tuple[int, str]]
"""Runs arguments with a KUBECONFIG in a directory, and returns the exit status and stdout."""


def _leaves(value: Any, path: str) -> dict[str, Any]:
    """Flatten a document. Empty values are left out, because they mean the same as absent ones."""
    if isinstance(value, list) and all(isinstance(entry, dict) for entry in value):
        value = {entry["name"]: entry for entry in value}
    if not isinstance(value, dict):
        return {path: value} if value else {}
    leaves = {}
    for key, child in value.items():
        leaves |= _leaves(child, f"{path}.{key}")
    return leaves


def _stored(directory: Path) -> dict[str, Any]:
    leaves = {}
    for path in filter(Path.is_file, directory.rglob("*")):
        leaves |= _leaves(yaml.safe_load(path.read_text()), path.name)
    return leaves


def observe(line: str, client: Client, directory: Path) -> Any:
    """Run one line on fresh files in `directory`, and return what it printed and changed."""
    (directory / "sub").mkdir()
    for name, text in FILES.items():
        (directory / name).write_text(text)
    words, names = line.split(), "first:sub/second"
    if words[0].startswith("KUBECONFIG="):
        names = words.pop(0).partition("=")[2]
    kubeconfig = ":".join(str(directory / name) for name in names.split(":"))
    before = _stored(directory)
    status, output = client(["config", *words], kubeconfig, directory)
    if "Usage:" in output:  # our help text is our own
        output = ""
    elif output.startswith("{"):
        output = json.dumps(json.loads(output), sort_keys=True)
    after = _stored(directory)
    changes = {key: after.get(key) for key in before | after if before.get(key) != after.get(key)}
    text = json.dumps({"status": status, "output": output, "changes": changes})
    return json.loads(text.replace(str(directory), "DIR"))


def _record(program: str) -> None:
    def client(arguments: list[str], kubeconfig: str, directory: Path) -> tuple[int, str]:
        environment = {"KUBECONFIG": kubeconfig, "HOME": str(directory)}
        result = subprocess.run(
            [program, *arguments], env=environment, cwd=directory, capture_output=True, check=False
        )
        return result.returncode, result.stdout.decode()

    rows = []
    for line in LINES:
        with tempfile.TemporaryDirectory() as directory:
            rows.append(f"{json.dumps(line)}: {json.dumps(observe(line, client, Path(directory)))}")
    RECORDED.write_text("{\n" + ",\n".join(rows) + "\n}\n")


if __name__ == "__main__":
    _record(sys.argv[1])
