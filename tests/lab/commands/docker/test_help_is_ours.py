"""What explains in `--help` is written for learners here, never taken from the real clients."""

import os
import re
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest

from labkit.commands.docker import COMMANDS as DOCKER
from labkit.commands.grammar.tree import help_text
from labkit.commands.kubectl.commands import command_tree

pytestmark = pytest.mark.slow

NAMES = re.compile(
    r"^ *(?:(?:-\w, )?--[\w-]+(?:=\S*| [\w-]+)?:?|[\w-]+\*?) {2,}|^ *(?:-\w, )?--\S+:$"
)
SAME_FOR_ALL = {"common commands", "management commands", "global options"}


def sentences(text):
    """Of three words and more, without what programs compare: usage, aliases, names."""
    prose = re.sub(r"(?m)^(Usage:|Aliases:\n).*$", "", text.replace("\t", "    "))
    for line in prose.splitlines():
        for sentence in re.split(r"(?<=[.:]) ", NAMES.sub("", line)):
            plain = re.sub(r" *\(default.*?\)", "", sentence).strip(" .:").lower()
            if len(plain.split()) > 2 and not plain.startswith(("docker ", "kubectl ")):
                yield plain


@pytest.mark.parametrize("tree", [DOCKER, command_tree()], ids=lambda tree: tree.program)
def test_help_copies_no_sentence_from_the_real_client(tree, tmp_path):
    program = shutil.which(tree.program)
    if program is None:
        pytest.skip(f"no {tree.program} client here")
    env = {**os.environ, "HOME": str(tmp_path), "DOCKER_HOST": f"unix://{tmp_path}/none.sock"}

    def theirs(path):
        tokens = [program, *path.split(), "--help"]
        return subprocess.run(tokens, env=env, capture_output=True, text=True, timeout=60).stdout

    paths = ["", *tree.group_index, *tree.index]
    with ThreadPoolExecutor(2) as pool:
        upstream_sentences = {
            sentence for text in pool.map(theirs, paths) for sentence in sentences(text)
        }
    assert len(upstream_sentences) > 300
    ours = {
        sentence: path
        for path in paths
        for sentence in sentences(help_text(tree, *tree.find(path.split())[:2], columns=400))
    }
    same = {sentence: path for sentence, path in ours.items() if sentence in upstream_sentences}
    assert same.keys() <= SAME_FOR_ALL, same
