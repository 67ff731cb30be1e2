"""The same values come out of a file whatever is in them and however an editor saved it."""

from types import SimpleNamespace

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from labkit.base.files.text_files import decode
from labkit.commands.compose_file.dotenv import read_variables
from labkit.commands.compose_file.nodes import Source
from labkit.commands.docker.options.container import _read_lines
from labkit.commands.kubectl.cmd.create_config import _data_sources

pytestmark = pytest.mark.long

NAMES = st.from_regex(r"[A-Z][A-Z0-9_]{1,8}", fullmatch=True)
PLAIN = st.characters(exclude_categories=("Cs", "Cc", "Zl", "Zp"), exclude_characters="'\"\\\ufeff")
VALUES = st.text(PLAIN, max_size=20)
SAVED = st.sampled_from(("utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "utf-32"))
ENDS = st.sampled_from(("\n", "\r\n"))


@settings(deadline=None, max_examples=50)
@given(st.dictionaries(NAMES, VALUES, min_size=1), SAVED, ENDS)
def test_a_dotenv_file_is_read_in_any_encoding_and_line_ending(values, encoding, end):
    lines = [f"{name}='{value}'" for name, value in values.items()]
    text = decode(end.join([*lines, ""]).encode(encoding), ".env")
    assert read_variables(Source(".env", text), {}, lambda *_: "") == values


@settings(deadline=None, max_examples=50)
@given(st.lists(st.builds("{}={}".format, NAMES, VALUES), min_size=1), SAVED, ENDS)
def test_a_docker_env_file_is_read_in_any_encoding_and_line_ending(
    tmp_path_factory, lines, encoding, end
):
    path = tmp_path_factory.getbasetemp() / "list.env"
    path.write_bytes(end.join(lines).encode(encoding))
    assert _read_lines(path, "list.env", "env file") == lines


@settings(deadline=None, max_examples=50)
@given(st.dictionaries(NAMES, VALUES, min_size=1), SAVED, ENDS)
def test_a_kubectl_env_file_is_read_in_any_encoding_and_line_ending(
    tmp_path_factory, values, encoding, end
):
    folder = tmp_path_factory.getbasetemp()
    lines = [f"{name}={value}" for name, value in values.items()]
    (folder / "kube.env").write_bytes(end.join(["# made", *lines]).encode(encoding))
    flags = {"from-literal": [], "from-file": [], "from-env-file": ["kube.env"]}
    sources = dict(_data_sources(SimpleNamespace(flags=flags, cwd=folder)))
    assert {name: value.decode() for name, value in sources.items()} == values
