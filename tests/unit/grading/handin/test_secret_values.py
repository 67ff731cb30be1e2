"""A hand-in has dummies for the student's secrets, and still gets its mark. All are made up."""

import json
import shutil
from base64 import b64encode

import pytest

from labkit.client.selection import Selection
from labkit.grading.handin import hand_in
from labkit.lessons.recording.redaction import Secrets
from tests.lab.grading import tiny
from tests.unit.grading.handin.test_hand_in import NOTEBOOK, ZIP, contents, desk, put  # noqa: F401
from tests.unit.grading.handin.test_rehearse_command import folder, labs  # noqa: F401

TOKEN = "ghp_" + "MadeUp0123456789" * 2
KEY = "-----BEGIN RSA " + "PRIVATE KEY-----\nMadeUpKeyLine+1\nMadeUpKeyLine/2==\n"


def write(desk, total, words, output=""):  # noqa: F811
    document = tiny.notebook(total, words)
    stream = {"output_type": "stream", "name": "stdout", "text": output.splitlines(keepends=True)}
    document["cells"][-1]["outputs"] = [stream]
    (desk / NOTEBOOK).write_text(json.dumps(document))


def test_a_secret_is_replaced_everywhere_by_the_same_dummy(desk, monkeypatch, capsys):  # noqa: F811
    monkeypatch.setenv("CAMPUS_PASSWORD", 'MadeUp"<inherited>')
    encoded = b64encode(b"MadeUp-db-1").decode()
    files = {
        "app/.env.local": "PORT=8080\nDB_PASSWORD='MadeUp-db-1'\n".encode("utf-16"),
        "secret.yaml": f"password: {encoded}\nurl: db://app:MadeUp-db-1@db\n".encode(),
    }
    put(desk, files)
    code = f"from base64 import b64encode  # {TOKEN}\n"
    code += f"if b64encode(b'MadeUp-db-1') == b'{encoded}':\n    {tiny.SUM}"
    write(desk, code, tiny.WORDS, f"{json.dumps('MadeUp' + chr(34) + '<inherited>')}\n{KEY}")
    saved = (desk / NOTEBOOK).read_bytes()
    hand_in.main([], Selection.from_environment())
    output = capsys.readouterr().out
    assert output.startswith(f"{ZIP} gets 4 of 4\n")
    assert "the value of DB_PASSWORD" in output
    packed = b"".join(contents(desk).values()).replace(b"\0", b"").decode(errors="replace")
    assert "MadeUp" not in packed + output
    assert encoded not in packed
    assert "PORT=8080" in packed
    assert (desk / NOTEBOOK).read_bytes() == saved


def test_a_students_files_do_not_pass_for_the_exercises_if_the_original_is_lost(desk):  # noqa: F811
    shutil.rmtree(desk / ".handout")
    put(desk, {".env": b"API_KEY=MadeUp-5678\n"})
    hand_in.main([], Selection.from_environment())
    assert contents(desk)[".env"].startswith(b"API_KEY=dummy")


def test_only_a_value_that_the_mark_needs_is_packed_and_named(desk, capsys):  # noqa: F811
    put(desk, {".env": b"DB_PASSWORD=Needed-1234\nAPI_KEY=MadeUp-5678\n"})
    code = f"if '4321-dedeeN'[::-1] == 'Needed-1234':\n    {tiny.SUM}"
    write(desk, code, tiny.WORDS, "Needed-1234")
    hand_in.main([], Selection.from_environment())
    output = capsys.readouterr().out
    assert output.startswith(f"{ZIP} gets 4 of 4\n")
    assert "holds the value of DB_PASSWORD after all" in output
    assert b"Needed-1234" in contents(desk)[".env"]
    assert b"MadeUp" not in contents(desk)[".env"]
    assert "Needed" not in str(json.loads(contents(desk)[NOTEBOOK])["cells"][-1]["outputs"])


@pytest.mark.parametrize(
    "line",
    [
        "POSTGRES_PASSWORD=postgres",
        "DB_PASSWORD=Supplied-123",
        "DB_PASSWORD=${OTHER_PASSWORD}",
        "TLS_KEY=/run/secrets/tls1.key",
        "SECRET_NAME=db-login-2",
        "SHOP_TOKEN=3fa85f645717",
        "JOIN_TOKEN=SWMTKN-1-49nj1cmql0jkz5s954yi3oex3",
        "docker login -u ada -p Lab-password1 localhost:5000",
        "docker run --name sk-learn-notebook-server-for-week-3 busybox",
    ],
)
def test_what_the_exercise_gave_and_what_is_no_secret_stays(line):
    secrets = Secrets("The password is Supplied-123.")
    secrets.find_in_file(".env", line.encode())
    assert secrets.replace_in_bytes(line.encode()) == line.encode()


@pytest.mark.parametrize(
    "text",
    [
        "%docker login -u ada -p MadeUp-pass",
        "!echo MadeUp-pass | docker login ghcr.io -u ada --password-stdin",
        "    client-key-data: MadeUpAAAAAAAAAAAA==\n",
        '{"auths": {"ghcr.io": {"auth": "MadeUpAAAAAAAAAA"}}}',
        repr(KEY),
        KEY.splitlines()[0] + "\nweb-1  | " + "MadeUp+4" * 8,
        "<pre>" + KEY.replace("\n", "\r\n") + "-----END",
        "DATABASE_URL=postgres://app:MadeUp-pass@db/shop",
    ],
)
def test_a_secret_is_recognized_in_its_usual_forms(text):
    secrets = Secrets("")
    secrets.find_in_file("prod.env", text.encode())
    assert b"MadeUp" not in secrets.replace_in_bytes(text.encode())
