"""A hand-in has dummies for the student's secrets, and still gets its mark. All are made up."""

import json
import shutil
from base64 import b64encode
from types import SimpleNamespace

import pytest

from labkit.client.selection import Selection
from labkit.grading.handin import hand_in, secret_values
from labkit.grading.handin.packing import Work
from labkit.grading.handin.secret_values import RedactedWork, Supplied
from labkit.lessons.recording.redaction import Secrets
from labkit.records.course.notebook_file import Attachment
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
def test_without_a_replay_what_the_exercise_gave_and_what_is_no_secret_stays(line):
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


def redact(directory, files, code="", output="", **options):
    """Return the redaction of work that has these files, and a cell with its output."""
    files = {name: data.encode() if isinstance(data, str) else data for name, data in files.items()}
    put(directory, files)
    cell = {**tiny.cell(code), "outputs": [{"output_type": "stream", "text": output}]}
    work = Work(
        "x", json.dumps({"cells": [cell]}).encode(), [Attachment(*f) for f in files.items()]
    )
    supplied = Supplied(directory, "The password is Supplied-123.", ("shop42",))
    return RedactedWork(work, supplied, (), **options)


def packed(redacted, kept=()):
    work = redacted.keeping(kept)
    return {"notebook": work.notebook} | {file.path: file.data for file in work.files}


def everything(redacted, kept=()):
    return b"\n".join(packed(redacted, kept).values()).replace(b"\0", b"").decode(errors="replace")


@pytest.mark.parametrize(
    "line",
    [
        "ANY = MadeUp-blanks",
        "ANY: MadeUp-colon",
        "export ANY=/MadeUp/like/a/path",
        "ANY=MadeUp",
        "ANY='MadeUp'  # and a comment",
        'ANY="MadeUp\\t$$1"',
        'ANY="MadeUp\nMadeUp on a second line"',
        "ANY=MadeUp${OTHER:?required}",
        "ANY=MadeUp-${unclosed",
        'ANY="MadeUp-unterminated',
        "ANY=db://app:MadeUp@db/shop",
        "#ANY=MadeUp-earlier",
        "$env:ANY = 'MadeUp'",
        "MadeUp0123456789abc==",
        "MadeUp-alone",
    ],
)
def test_every_value_of_an_environment_file_is_replaced_also_in_its_cell(tmp_path, line):
    text = f"PORT=8080\n{line}\nDEBUG=true\nGIVEN=Supplied-123\n"
    redacted = redact(tmp_path, {".env": text}, f"%%writefile .env\n{text}", text)
    assert "MadeUp" not in everything(redacted)
    assert packed(redacted)[".env"].startswith(b"PORT=8080\n")
    assert packed(redacted)[".env"].endswith(b"\nDEBUG=true\nGIVEN=Supplied-123\n")


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-be", "latin-1"])
def test_an_environment_file_keeps_its_encoding_and_loses_its_comments(tmp_path, encoding):
    text = "A=MadeUp\r\n# the login is MadeUp too\r\nB=MadeUp-\xe9t\xe9\r\n"
    data = packed(redact(tmp_path, {"db.env": text.encode(encoding)}))["db.env"]
    assert data == "A=dummy1\r\n\r\nB=dummy2XXXX\r\n".encode(encoding)


@pytest.mark.parametrize(
    ("files", "code"),
    [
        ({"compose.yaml": "services: {a: {env_file: !override [{path: ./app/vars}]}}"}, ""),
        ({"kustomization.yaml": "secretGenerator:\n- envs: [vars]"}, ""),
        ({"labkit.toml": 'headers = ["Host: a", "@app/vars"]'}, ""),
        ({"labkit.toml": 'secrets = {db = "app/vars"}'}, ""),
        ({}, "%docker run --env-file app/vars busybox"),
        ({}, "!curl -H @app/vars localhost"),
    ],
)
def test_a_file_of_variables_is_known_by_its_use(tmp_path, files, code):
    assert "MadeUp" not in everything(redact(tmp_path, files | {"app/vars": "A: MadeUp-1"}, code))


def test_a_header_and_a_url_keep_their_form_and_share_the_dummy(tmp_path):
    files = {
        ".env": "TOKEN=MadeUp-123\nURL=db://app:MadeUp-123@db/shop",
        ".env.headers": "Authorization: Bearer MadeUp-123",
    }
    redacted = redact(tmp_path, files)
    kept, _ = search(redacted, "@db/shop")
    assert packed(redacted, kept)[".env"] == b"TOKEN=dummy1XXXX\nURL=db://app:dummy1XXXX@db/shop"
    assert packed(redacted, kept)[".env.headers"] == b"Authorization: Bearer dummy1XXXX"


def test_what_git_ignores_is_replaced_and_the_source_is_not(tmp_path):
    settings, source = '{\n"key": "MadeUp-json"\n}', "console.log('Hello, World')\nrun()"
    ignored = {"pin": "MadeUp1", "password": "MadeUp-line\n", "local.json": settings}
    ignored |= {"data.db": b"\0\1MadeUp\xff", "dist/app.js": source}
    ignored |= {f"cache/{number}": "MadeUp" for number in range(51)}
    files = {".gitignore": "pin\npassword\nlocal.*\n*.db\ndist/\ncache", "app.js": source}
    redacted = redact(tmp_path, files | ignored, "login('MadeUp-line')", settings + source)
    assert "MadeUp" not in everything(redacted)
    assert packed(redacted)["app.js"] == source.encode()
    assert "the file pin, the files in cache/" in redacted.notes(())[0]


def test_a_value_that_stays_is_named_and_not_said_to_have_a_dummy(tmp_path):
    files = {".env": "HOST=db\nPIN=abc123\nKEY=MadeUp-123", "compose.yaml": "services: {db: {}}"}
    redacted = redact(tmp_path, files, "!login abc123")
    assert packed(redacted)[".env"] == b"HOST=db\nPIN=abc123\nKEY=dummy1XXXX"
    dummies, staying = redacted.notes(())
    assert dummies == "the file has dummies for: the value of KEY"
    assert staying.endswith("elsewhere in your work: the value of HOST, the value of PIN")
    assert "No replay has shown" in redacted.warnings((), was_graded=False)[0]
    assert not redacted.warnings((), was_graded=True)


def test_the_values_that_an_incident_has_drawn_stay(tmp_path):
    text = b"URL=http://shop42-api:8123\nTOKEN=3fa85f645717"
    redacted = redact(tmp_path, {"drill-shop42/web.env": text})
    assert (packed(redacted)["drill-shop42/web.env"], redacted.notes(())) == (text, [])


def search(redacted, *needs):
    """Return the secrets that are kept if the mark needs these texts, and the number of replays."""
    results = []

    def grade(kept):
        score = sum(text in everything(redacted, kept) for text in needs)
        results.append(SimpleNamespace(score=score, visible_checks=[{"score": score}]))
        return results[-1]

    kept, result = redacted.needed_secrets(grade(()), grade)
    assert result.score == len(needs)
    return kept, len(results)


def test_a_few_replays_find_the_needed_values_among_many(tmp_path):
    lines = [f"KEY_{number}=MadeUp-{number:02}" for number in range(32)]
    redacted = redact(tmp_path, {".env": "\n".join([*lines, "LEVEL=info", "MODE=fast"])})
    kept, replays = search(redacted, "MadeUp-07", "LEVEL=info")
    assert {secret.label for secret in kept} == {"the value of KEY_7", "the value of LEVEL"}
    assert replays <= 16
    assert redacted.notes(kept)[1].endswith("lower your mark: the value of LEVEL")
    assert "holds the value of KEY_7 after all" in redacted.warnings(kept, was_graded=True)[0]


def test_slow_replays_end_the_search_only_among_plain_values(tmp_path, monkeypatch):
    monkeypatch.setattr(secret_values, "_SETTINGS_SEARCH_S", -1)
    redacted = redact(tmp_path, {".env": "A=MadeUp-01\nB=MadeUp-02\nLEVEL=info\nMODE=fast"})
    kept, _ = search(redacted, "MadeUp-02", "LEVEL=info")
    assert packed(redacted, kept)[".env"] == b"A=dummy1XXX\nB=MadeUp-02\nLEVEL=info\nMODE=fast"


def test_an_earlier_value_keeps_its_dummy_although_the_mark_needs_the_last(tmp_path):
    earlier = [Attachment(".env", b"KEY=MadeUp-real # MadeUp"), Attachment("pin", b"MadeUp")]
    files = {".env": "KEY=Needed-123", ".gitignore": "pin"}
    redacted = redact(tmp_path, files, versions=earlier, texts=[f"export A={TOKEN}"])
    kept, _ = search(redacted, "Needed-123")
    assert not any(b"MadeUp" in redacted.file(file, kept).data for file in earlier)
    assert "MadeUp" not in redacted.text(f"login MadeUp-real {TOKEN}", kept)
