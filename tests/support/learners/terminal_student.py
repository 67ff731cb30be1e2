"""A student who does an exercise with an editor and a terminal, and uses cells only for Python."""

import ast
import json
import os
import re
import shlex
import subprocess
import sys
from contextlib import suppress

import nbformat
from IPython.core.inputtransformer2 import TransformerManager

from labkit.base.lab.paths import LabPaths
from labkit.base.polling import wait_until
from labkit.client.shutdown import take_down
from labkit.jupyter.magics.grammar import substitute_text
from labkit.lessons.checks.report import MIME_TYPE
from labkit.lessons.recording.command_line import CommandLine
from labkit.records.labs.labs import all_labs
from tests.course.conftest import ROOT
from tests.support.exercises import solution_text

from .imperfect_learner import open_notebook

PROGRAMS = {"compose": "docker compose", "host": "labkit host", "lab": "labkit"}
VARIABLES = "{k: v if type(v) is int else str(v) for k, v in globals().items() if k[0] != '_'}"
STRAY = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: stray}\n"


def shell_setup(lab, *, is_real):
    """Return the lines that point a shell at a lesson's lab."""
    argv = [sys.executable, "-m", "labkit.cli", "env", lab.name]
    if is_real:
        return subprocess.check_output(argv, text=True)
    setup = subprocess.check_output([*argv, "--builtin"], text=True)
    return setup + 'kubectl() { labkit kubectl "$@"; }'


def type_script(setup, script, directory, keys=b""):
    """Run lines on a pseudo-terminal, press `keys` at the first prompt, and return the screen."""
    screen, terminal = os.openpty()
    with subprocess.Popen(
        ["setsid", "--ctty", "bash", "-c", f"{setup}\n{script}"],
        cwd=directory,
        **dict.fromkeys(("stdin", "stdout", "stderr"), terminal),
    ):
        os.close(terminal)
        output = b""
        with suppress(OSError):  # the shell has ended
            while data := os.read(screen, 4096):
                output += data
                if keys and re.search(rb"[#\]:] ", data):  # a prompt
                    keys = keys[os.write(screen, keys) :]
    os.close(screen)
    text = output.decode(errors="replace").replace("\r", "")
    print(f"$ {script}\n{text[-1500:]}")
    return text


class TerminalStudent:
    """With `is_real`, the terminal has the installed clients."""

    def __init__(self, path, *, is_real):
        self.path, self.is_real = path, is_real
        self.notebook = nbformat.read(path, 4)
        self.kernel = open_notebook(path)
        self.names = {"get_ipython": lambda: self}
        self.has_erred = False
        self.setup = ""

    def close(self):
        self.kernel.close()
        take_down(self.lab.paths)

    @property
    def lab(self):
        return next(
            lab
            for lab in all_labs(LabPaths.from_environment())
            if lab.directory == self.path.parent
        )

    def type(self, script, keys=b""):
        """Run lines on a pseudo-terminal of the lesson, and return what it shows."""
        self.setup = self.setup or shell_setup(self.lab, is_real=self.is_real)
        return type_script(self.setup, script, self.path.parent, keys)

    def solve(self, *, in_cells=False):
        """Give the model answers, and return Check's report."""
        solution = solution_text(ROOT / "exercises" / self.path.stem)
        for cell in nbformat.reads(solution, 4).cells:
            if cell.cell_type != "code" or cell.source.startswith(("%check", "%handin")):
                continue
            if not cell.metadata.get("nbgrader", {}).get("solution"):
                self.run(cell.id)
            elif in_cells:
                print(self.run(cell.id, cell.source).text[-1500:])
            else:
                self.answer(cell.id, cell.source)
        reports = []

        def is_solved():
            reports.append(self.check())
            return {check["state"] for check in reports[-1]["checks"]} <= {"passed", "ungradable"}

        assert wait_until(is_solved, 90, every_s=3), str(reports[-1])
        return reports[-1]

    def run(self, cell_id, source=None):
        """Run a cell, after replacing its source if one is given."""
        cell = next(cell for cell in self.notebook.cells if cell.id == cell_id)
        cell.source = source or cell.source
        nbformat.write(self.notebook, self.path)
        shown = self.kernel.run(cell.source, cell.id)
        self.setup = ""  # a terminal follows the cells' variables
        outputs = [{k: v for k, v in o.items() if k != "transient"} for o in shown.outputs]
        cell.outputs = nbformat.from_dict(outputs)
        nbformat.write(self.notebook, self.path)
        return shown

    def check(self):
        cell = [cell for cell in self.notebook.cells if cell.source == "%check"][-1]
        outputs = self.run(cell.id).outputs
        return next(o["data"][MIME_TYPE] for o in outputs if MIME_TYPE in o.get("data", {}))

    def hand_in(self, *, options=("--transcript", "yes")):
        argv = [sys.executable, "-m", "labkit.cli", "handin", "--json", *options]
        return json.loads(subprocess.check_output(argv, cwd=self.path.parent))

    def answer(self, cell_id, source):
        """Type a model answer's commands. Its cell gets only the values that it would `answer`."""
        code = TransformerManager().transform_cell(source)
        # Each lab elects its own leader, so exercise 11 tells students not to type its name.
        if "get_ipython()" not in code or "= %lab raft" in source:
            self.run(cell_id, source)
            return
        reply = self.kernel.client.execute_interactive(
            "", silent=True, user_expressions={"names": VARIABLES}
        )
        text = reply["content"]["user_expressions"]["names"]["data"]["text/plain"]
        answers = []
        self.names = ast.literal_eval(text) | self.names
        self.names["answer"] = lambda *pair: answers.append(f"answer{pair!r}")
        exec(re.sub(r"= get_ipython\(\)\.run_line_magic", "= get_ipython().read", code), self.names)
        if answers:
            self.run(cell_id, "\n".join(answers))

    def _make_mistake(self, line):
        """Before the first command that changes the lab, get it wrong and undo that."""
        argv = shlex.split(line.removeprefix("labkit "))
        if self.has_erred or CommandLine(argv).only_prints:
            return
        self.has_erred = True
        if match := re.match(r"docker run .*--name (\S+)", line):
            self.type(f"docker create --name {match[1]} busybox:1.38; docker rm {match[1]}")
        elif match := re.match(r"kubectl apply -f (\S+)", line):
            file = self.path.parent / match[1]
            text = file.read_text()
            file.write_text(STRAY)
            self.type(f"{match[0]}; kubectl delete -f {match[1]}")
            file.write_text(text)
        else:
            self.type(re.sub(r"^\S+ \S+", r"\g<0> --oops", line))
            create = "kubectl create configmap" if "kubectl" in line else "docker volume create"
            remove = "kubectl delete configmap" if "kubectl" in line else "docker volume rm"
            self.type(f"{create} stray; {remove} stray")

    # What IPython calls for the lines of a cell.

    def system(self, line):
        self.type(substitute_text(line, self.names))

    def getoutput(self, line):
        return self.type(
            f"{{ {substitute_text(line, self.names)}; }} 2>/dev/null | cat"
        ).splitlines()

    def read(self, name, line):
        return "\n".join(self.getoutput(f"{PROGRAMS.get(name, name)} {line}"))

    def run_line_magic(self, name, line, heredoc=""):
        line = substitute_text(f"{PROGRAMS.get(name, name)} {line}", self.names)
        if line.startswith("labkit until"):
            options, _, command = line.partition(" -- ")
            *flags, pattern = shlex.split(options)
            count = int(flags[-1]) if "--count" in flags else None

            def is_shown():
                matches = re.findall(f"(?m){pattern}", self.type(f"{command} 2>&1 | cat"))
                return bool(matches) if count is None else len(matches) == count

            assert wait_until(is_shown, 180, every_s=2)
        elif not line.startswith("labkit view"):
            self._make_mistake(line)
            self.type(line + heredoc)

    def run_cell_magic(self, name, line, body):
        if name != "writefile":
            self.run_line_magic(name, line, f" <<'END'\n{body}END")
            return
        target, *commands = line.split(" && ")
        file = self.path.parent / target.removeprefix("-a ")
        file.parent.mkdir(exist_ok=True)
        with file.open("a" if target.startswith("-a ") else "w") as editor:
            editor.write(body)
        for command in commands:
            self.run_line_magic(*command.split(" ", 1))
