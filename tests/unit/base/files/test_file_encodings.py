"""A file gives the same result however an editor saved it, or a message names it."""

from __future__ import annotations

import json
import stat
from types import SimpleNamespace

import pytest

from labkit.base.errors import InvalidParameter, LabkitError
from labkit.base.files.text_files import check_keys, decode, describe_unusual_whitespace
from labkit.client.kubeconfig import read_config
from labkit.client.selection import Selection
from labkit.commands.compose_file.document import parse
from labkit.commands.compose_file.locate import read_source
from labkit.commands.compose_file.nodes import Source
from labkit.commands.docker.context.store import set_current
from labkit.commands.docker.options.container import _read_lines
from labkit.commands.docker.registry.credentials import Credentials, erase, store
from labkit.commands.docker.swarm.secrets_configs import _read as read_secret
from labkit.commands.kubectl.cmd.create_config import _data_sources
from labkit.commands.manifest_files import read_yaml
from labkit.daemon.api.registry.htpasswd import Accounts
from labkit.host.engine.core.settings import read_settings
from labkit.lessons.checks.exercise import Exercise

SAVED = ["utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "utf-32"]
HASHED = "ana:$2b$05$abcdefghijklmnopqrstuuDqWcl3NJmaWqyQ0KqRbqEO8GP0Gj5dS"


@pytest.fixture
def config(tmp_path, monkeypatch):
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path))
    return tmp_path / "config.json"


@pytest.mark.parametrize("encoding", SAVED)
def test_text_is_read_as_it_was_saved(encoding):
    assert decode("CITY=Málaga\r\n日本".encode(encoding), ".env") == "CITY=Málaga\r\n日本"


def test_short_and_empty_files_decode_unchanged():
    for data in (b"", b"a", b"ab", "é".encode()):
        assert decode(data, "x") == data.decode()


def test_cr_only_line_endings_become_newlines():
    assert decode(b"# settings\rA=1\rB=2\r", ".env") == "# settings\nA=1\nB=2\n"
    assert decode(b"A=1\r\nB=2\r", ".env") == "A=1\r\nB=2\r"


def test_a_no_break_space_is_named_in_the_error(tmp_path):
    message = "line 2 has a no-break space (U+00A0), which only looks like a space"
    with pytest.raises(InvalidParameter) as caught:
        read_settings_of(tmp_path, '{\n\u00a0"labels": []}')
    assert message in str(caught.value.hint) + caught.value.message
    with pytest.raises(InvalidParameter) as caught:
        parse(Source("compose.yaml", "services:\nname:\u00a0shop\nx:\n  y: 1\n"))
    assert message in caught.value.message
    assert describe_unusual_whitespace("an ordinary text\twith 日本 and é") == ""


def read_settings_of(folder, text):
    (folder / "daemon.json").write_text(text)
    return read_settings(folder / "daemon.json")


def test_latin_1_is_refused_with_its_line():
    with pytest.raises(InvalidParameter, match=r"\.env, line 2: byte 0xe1") as caught:
        decode("A=1\nCITY=Málaga".encode("latin-1"), ".env")
    assert "Latin-1" in caught.value.hint


@pytest.mark.parametrize("end", [b"\n", b"\r\n", b"\r"])
@pytest.mark.parametrize("mark", [b"", b"\xef\xbb\xbf"])
def test_the_refused_byte_and_its_line_are_right_after_a_mark_and_any_line_end(mark, end):
    with pytest.raises(InvalidParameter, match="line 2: byte 0xe1"):
        decode(mark + b"A=1" + end + b"\xe1=2", ".env")


def test_a_cut_off_utf_16_file_is_called_damaged():
    with pytest.raises(InvalidParameter, match=r"\.env is damaged.* UTF-16"):
        decode("A=1".encode("utf-16")[:-1], ".env")


@pytest.mark.parametrize("encoding", SAVED)
def test_every_file_reader_accepts_every_encoding(tmp_path, config, encoding):
    def put(name, text):
        (tmp_path / name).write_bytes(text.encode(encoding))
        return tmp_path / name

    assert _read_lines(put("list.env", "A=é\r\nB"), "list.env", "env file") == ["A=é", "B"]
    assert read_source(str(put("compose.yaml", "name: é"))).text == "name: é"
    assert read_settings(put("daemon.json", '{"labels": ["a=é"]}')).labels == ("a=é",)
    assert Accounts(put("htpasswd", HASHED))._hashes.keys() == {"ana"}
    put("config.json", '{"auths": {"é": {}}}')
    assert Selection.from_environment().engine.load_config() == {"auths": {"é": {}}}
    assert read_config(put("kubeconfig", "current-context: é")) == {"current-context": "é"}


@pytest.mark.parametrize(
    ("text", "message"),
    [
        (b"a: 1\nkind:\xc2\xa0Pod\nb: 2\n", "line 2 has a no-break space"),
        (b"kind: Pod\n\tb: 2\n", "line 2: found (a tab )?character"),
        (b"kind: Pod\nb: Caf\xe9\n", "line 2: byte 0xe9 is not UTF-8 text"),
    ],
)
def test_yaml_that_cannot_be_read_names_its_file_and_the_cause(tmp_path, text, message):
    file = tmp_path / "broken.yaml"
    file.write_bytes(text)
    for read in (lambda: read_config(file), lambda: list(read_yaml(text, "broken.yaml"))):
        with pytest.raises(LabkitError, match=message) as refused:
            read()
        assert "broken.yaml" in refused.value.message


def test_a_blank_file_of_settings_sets_nothing(tmp_path, config):
    (tmp_path / "daemon.json").write_text(" \n")
    assert read_settings(tmp_path / "daemon.json").labels == ()
    config.write_text("")
    store(Credentials("a", "u", "p"), Selection.from_environment())
    assert list(Selection.from_environment().engine.load_config()["auths"]) == ["a"]


def test_a_misspelt_key_gets_a_suggestion(tmp_path):
    (tmp_path / "daemon.json").write_text('{"registry-mirors": []}')
    with pytest.raises(InvalidParameter, match="did you mean registry-mirrors"):
        read_settings(tmp_path / "daemon.json")
    folder = tmp_path / "01-x"
    folder.mkdir()
    (folder / "exercise.toml").write_bytes('image = ["nginx"]'.encode("utf-8-sig"))
    with pytest.raises(
        InvalidParameter, match=r"01-x/exercise\.toml: unknown key 'image'"
    ) as raised:
        Exercise.load(folder)
    assert raised.value.hint == "did you mean images?"
    check_keys(["author", "images"], ["images"], "x")


# -- what a library, or our own hurry, would do to a file with passwords ---------------------------

CHANGES = [
    lambda: store(Credentials("new.example", "u", "p"), Selection.from_environment()),
    lambda: erase("old.example", Selection.from_environment()),
    lambda: set_current("lab", Selection.from_environment()),
]


@pytest.mark.parametrize("change", CHANGES)
def test_a_file_that_cannot_be_read_is_not_an_empty_one(config, change):
    config.write_text('{"auths": {"kept.example": {"auth": "dTpw"}},}')
    before = config.read_bytes()
    with pytest.raises(LabkitError, match=r"config\.json is not JSON"):
        change()
    assert config.read_bytes() == before


@pytest.mark.parametrize("change", CHANGES)
def test_the_docker_config_stays_private_after_a_change(config, change):
    config.write_text(json.dumps({"auths": {n: {"auth": "dTpw"} for n in ("k", "old.example")}}))
    config.chmod(0o600)
    change()
    assert stat.S_IMODE(config.stat().st_mode) == 0o600
    assert "k" in Selection.from_environment().engine.load_config()["auths"]


def test_a_new_docker_config_has_mode_600(config):
    set_current("lab", Selection.from_environment())
    assert stat.S_IMODE(config.stat().st_mode) == 0o600


def env_file(folder, data):
    (folder / "app.env").write_bytes(data)
    flags = {"from-literal": [], "from-file": [], "from-env-file": ["app.env"]}
    return dict(_data_sources(SimpleNamespace(flags=flags, cwd=folder)))


@pytest.mark.parametrize("encoding", SAVED)
def test_an_env_file_for_kubectl_is_read_as_it_was_saved(tmp_path, monkeypatch, encoding):
    monkeypatch.setenv("USUAL", "from here")
    text = '# settings\r\n CITY=Málaga \r\n\r\nQUOTED="a b"\r\nURL=h?a=b\r\nUSUAL\r\nNONE='
    assert env_file(tmp_path, text.encode(encoding)) == {
        "CITY": "Málaga ".encode(),  # as kubectl: what follows the sign is the value
        "QUOTED": b'"a b"',
        "URL": b"h?a=b",
        "USUAL": b"from here",
        "NONE": b"",
    }


@pytest.mark.parametrize(
    ("line", "hint"),
    [("a b=1", "takes lines like NAME=value"), ("A\u00a0=1", "no-break space"), ("2=1", "takes")],
)
def test_an_invalid_key_in_an_env_file_is_refused_with_a_hint(tmp_path, line, hint):
    with pytest.raises(LabkitError, match="is not a valid key name") as caught:
        env_file(tmp_path, line.encode())
    assert hint in caught.value.hint


def test_a_secret_keeps_every_byte_and_a_bom_is_warned_about(tmp_path):
    hints = []
    call = SimpleNamespace(cwd=tmp_path, surface=SimpleNamespace(hint=hints.append))
    for encoding, message in (
        ("utf-8", ""),
        ("utf-8-sig", "byte-order mark"),
        ("utf-16", "UTF-16"),
    ):
        data = "geheim\n".encode(encoding)
        (tmp_path / "password").write_bytes(data)
        hints.clear()
        assert read_secret(call, "secret", "password") == data
        assert message in "".join(hints)
        assert bool(hints) == bool(message)
