"""Follow README.md in a new clone, as its reader does: `python3 tests/external/docs/reader.py`.

The commands are read from the file. Only `make test` is left out, and no variable is set.
This writes into the home directory, so run it on a throwaway machine, or through test_readme.py.
"""

import csv
import re
import subprocess
import tempfile
import time
import urllib.request
import zipfile
from contextlib import contextmanager
from pathlib import Path

CLONE = Path(__file__).resolve().parents[3]
README = (CLONE / "README.md").read_text(encoding="utf-8")
EXERCISE = "07-volumes"


def blocks(language):
    fenced = re.findall(r"^```(\w*)\n(.*?)\n```", README, re.DOTALL | re.MULTILINE)
    return [code for name, code in fenced if name == language]


def inline(start):
    """Return the first command in README's prose that starts with these words."""
    return re.search(rf"`({re.escape(start)}[^`]*)`", README)[1]


def terminal(script, directory=CLONE):
    """Type commands into a second terminal, and return their output."""
    print(f"$ {script}", flush=True)
    start = time.monotonic()
    argv = ["bash", "-ec", f'{inline(". .venv")}\ncd "$0"\n{script}', directory]
    process = subprocess.run(argv, cwd=CLONE, input="", capture_output=True, text=True, check=False)
    output = process.stdout + process.stderr
    assert process.returncode == 0, output
    assert "Traceback" not in output, output
    print(f"  {time.monotonic() - start:.0f} s", flush=True)
    return process.stdout


@contextmanager
def jupyterlab(command):
    """Run `make lab` until the block ends, and yield the learner's copy of the course."""
    print(f"$ {command}", flush=True)
    start = time.monotonic()
    with tempfile.NamedTemporaryFile() as log:
        argv = ["sh", "-c", f"exec {command}"]
        make = subprocess.Popen(argv, cwd=CLONE, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        try:
            output = ""
            while not (address := re.search(r"http://127.0.0.1:\d+/\S*token=\w+(?=\n)", output)):
                time.sleep(0.5)
                output = Path(log.name).read_text()
                assert make.poll() is None, output
            direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
            with direct.open(address[0]) as page:
                assert b"JupyterLab" in page.read()
            print(f"{output}  {time.monotonic() - start:.0f} s", flush=True)
            yield Path(re.search(r"your copy of the course is in (.+)", output)[1])
        finally:
            make.terminate()
            make.wait()


def scores(grades):
    rows = csv.DictReader((grades / "grades.csv").read_text("utf-8-sig").splitlines())
    return {row["student"]: (row["score"], row["status"]) for row in rows}


def teach_a_class(hand_in):
    new, grade = inline("labkit course new"), inline(f"labkit grade {EXERCISE}")
    terminal(new, Path.home())
    course = Path.home() / new.split()[-1]
    terminal(inline("labkit course publish"), course)
    with zipfile.ZipFile(course / "download.zip", "w") as download:
        download.write(hand_in, f"student/{hand_in.name}")
    terminal(grade, course)
    grades = course / grade.split()[-1]
    assert list(scores(grades).values()) == [("10", "ok")]
    assert "Class report" in (grades / "exercise-report.html").read_text()
    assert list(grades.glob("reports/*.html"))


def main():
    # A new block in README fails here, until it is followed too.
    (make, sample, papermill), (own_terminal,) = blocks(""), blocks("sh")
    with jupyterlab(make.splitlines()[0]) as copy:
        try:
            for lesson in ("chapter", "own_notebook", "tour", "hand_in"):
                terminal(f"python -m tests.external.docs.lessons {lesson} '{copy}'")
            terminal(sample)
            assert scores(CLONE / "sample-class/grades")["sample-right"][1] == "ok"
            assert float(terminal(papermill).splitlines()[-1]) == 10
            teach_a_class(next(copy.rglob(f"{EXERCISE}.zip")))
            assert "hello" in terminal(own_terminal).splitlines()
        finally:
            terminal("labkit down")


if __name__ == "__main__":
    main()
