"""Advice on a failed build step that has a secret or a cache."""

import pytest

from labkit.client.diagnosis.engine_evidence import EngineEvidence
from labkit.commands.advice.builds import Build, explain_build
from tests.support.fake_lab import FakeLab

READS_SECRET = "RUN --mount=type=secret,id=token cat /run/secrets/token"
MISSING = "cat: can't open '/run/secrets/token': No such file or directory"
DENIED = "cat: can't open '/run/secrets/token': Permission denied"
PASSED = ["id=token,src=token"]


@pytest.fixture
def advise(tmp_path):
    """Return the advice on a Dockerfile whose last step has printed this."""
    for name in ("token", ".npmrc", "supplier.txt", "prices.txt", "authors.txt", "auth.py"):
        (tmp_path / name).write_text("made-up")

    def explain(steps, printed, secrets=()):
        lines = ["FROM busybox", *steps]
        output = f"------\n > {lines[-1]}:\n{printed}\n  {len(lines)} | >>> {lines[-1]}\n"
        engine = EngineEvidence(FakeLab().client)
        return explain_build(Build(output, engine, "\n".join(lines), tmp_path, secrets))

    return explain


@pytest.mark.parametrize(
    ("steps", "printed", "secrets", "remedy"),
    [
        ([READS_SECRET], MISSING, [], "`--secret id=token,src=FILE`"),
        ([READS_SECRET], MISSING, ["id=tokn,src=token"], "`--secret id=token,src=FILE`"),
        ([READS_SECRET], MISSING, None, "`secrets:` under `build:`"),
        (["RUN --mount=type=secret,id=token,env=TOKEN ./get"], "401", [], "--secret id=token"),
        (["RUN cat /run/secrets/token"], MISSING, PASSED, "--mount=type=secret,id=token"),
        (["USER 1000:1000", READS_SECRET], DENIED, PASSED, "`,uid=1000`"),
        (["USER node", READS_SECRET], DENIED, PASSED, "`,uid=` with the number"),
        (["RUN cat .npmrc"], "cat: .npmrc: No such file or directory", [], "--secret"),
        (
            ["RUN cat supplier.txt"],
            "cat: supplier.txt: No such file or directory",
            ["id=a,src=supplier.txt"],
            "--mount=type=secret",
        ),
    ],
)
def test_a_secret_is_neither_copied_nor_read_as_root(advise, steps, printed, secrets, remedy):
    advice = advise(steps, printed, secrets)
    assert remedy in advice
    assert "COPY" not in advice
    assert "as root" not in advice


def test_a_step_that_has_its_secret_fails_for_another_reason(advise):
    assert advise([READS_SECRET], "401", PASSED) is None


@pytest.mark.parametrize("name", ["prices.txt", "authors.txt", "auth.py"])
def test_an_ordinary_file_is_copied(advise, name):
    assert "COPY it" in advise([f"RUN cat {name}"], f"cat: {name}: No such file or directory")


@pytest.mark.parametrize(
    ("target", "printed", "is_cause"),
    [
        ("node_modules", "Error: Cannot find module 'express'", True),
        ("/app/node_modules", "sh: vite: not found", True),
        ("/root/.npm", "Error: Cannot find module 'express'", False),
        ("/usr/lib/python3/site-packages", "ModuleNotFoundError: No module named 'flask'", True),
        ("/root/.cache/pip", "ModuleNotFoundError: No module named 'flask'", False),
    ],
)
def test_a_cache_mount_is_named_if_it_holds_what_is_missing(advise, target, printed, is_cause):
    steps = ["WORKDIR /app", f"RUN --mount=type=cache,target={target} install", "RUN start"]
    assert ("cache mount at /" in advise(steps, printed)) == is_cause
