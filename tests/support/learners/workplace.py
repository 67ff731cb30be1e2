"""An exercise as a student has it in JupyterLab: its notebook, its terminal and its buttons.

Requests and saves are those of the extension, and the shell is the one that the panel opens. Each
action is printed with its output, so that the log shows how to repeat it by hand.
"""

import ast
import os
import re
import signal

import nbformat
import pexpect

from labkit.base.lab.paths import LabPaths
from labkit.base.output.sanitize import strip_ansi
from labkit.commands.lab.client_scripts import write_scripts
from labkit.jupyter.server import SERVER_VARIABLE
from labkit.jupyter.server.lesson_terminals import start_in_lessons
from labkit.lessons.checks.report import MIME_TYPE
from labkit.records.course.course_panel import IN_SIGHT, PANEL_CELL

from .kernel import Kernel

PROMPT = "student's prompt> "
# Without line editing, a tab in a here-document completes nothing.
BASHRC = f'PS1="{PROMPT}" PS2=; set +o emacs +H; stty -echo\n'
_SIMPLE_NAMES = "{k: v if type(v) is int else str(v) for k, v in globals().items() if k[0] != '_'}"
_COMMAND_TIMEOUT_S = 300


def log(action, output=""):
    """Print an action, and the end of its output."""
    print(action, *(f"      | {line[:200]}" for line in output.splitlines()[-25:]), sep="\n")


class SavingKernel(Kernel):
    """A kernel whose front end saves when an output asks for that, and agrees to a transcript."""

    def __init__(self, path, environment, save):
        variables = {"JPY_SESSION_NAME": str(path), SERVER_VARIABLE: "1"}
        super().__init__(path.parent, environment | variables)
        self.save = save

    def _messages(self, request, interrupt_after_s):
        for _ in range(3):  # Hand in may take longer than a lesson's cell
            for kind, content in super()._messages(request, interrupt_after_s):
                metadata = content.get("metadata", {}).get("labkit", {})
                if "save" in metadata:
                    self.save({"output_type": kind, **content})
                if "transcript" in metadata:
                    log("agree", self.client.get_stdin_msg(timeout=60)["content"]["prompt"])
                    self.client.input("y")
                yield kind, content


class Terminal:
    """An interactive bash. To labkit, this object is Jupyter's manager of terminals."""

    shell_command = ("bash",)

    def __init__(self, directory, home, environment):
        self.environment = environment
        (home / ".bashrc").write_text(BASHRC)
        scripts = write_scripts(home, hides_installed=True, paths=LabPaths.from_environment())
        start_in_lessons(self, directory.parents[1], scripts)
        self.shell = self.create(cwd=str(directory))
        self.shell.expect_exact(PROMPT)

    def create(self, cwd, shell_command, extra_env):
        return pexpect.spawn(
            shell_command[0],
            shell_command[1:],
            cwd=cwd,
            env=self.environment | extra_env,
            timeout=_COMMAND_TIMEOUT_S,
            dimensions=(50, 200),
            encoding="utf-8",
            codec_errors="replace",
        )

    def type(self, command, interrupt_after_s=None):
        """Enter one command, and return its output. Ctrl-C is repeated until it has ended."""
        self.shell.sendline(command)
        timeouts = [] if interrupt_after_s is None else [interrupt_after_s, 5, 5, 5]
        for timeout_s in timeouts:
            if self.shell.expect_exact([pexpect.TIMEOUT, PROMPT], timeout_s):
                break
            self.shell.sendintr()
        else:
            self.shell.expect_exact(PROMPT)
        output = strip_ansi(self.shell.before).replace("\r", "").rpartition("\n")[0]
        if timeouts:  # a Ctrl-C that came too late has drawn another prompt
            self.shell.sendline("echo ready$?")
            self.shell.expect(r"ready\d")
            self.shell.expect_exact(PROMPT)
        return output


class Workplace:
    """The notebook at `path`, opened by a student whose home directory is `home`."""

    def __init__(self, path, home):
        self.path, self.home = path, home
        self.environment = {**os.environ, "HOME": str(home)}
        self.notebook = nbformat.read(path, 4)
        self.kernel = SavingKernel(path, self.environment, self._save_with_output)
        self._terminal = self._running = None
        self._deleted_ids = []
        self._added_count = 0

    def close(self):
        self.close_terminal()
        self.kernel.close()

    # The notebook

    def cell(self, cell_id):
        return next(cell for cell in self.notebook.cells if cell.id == cell_id)

    def add_cell(self, below, source=""):
        self._added_count += 1
        cell = nbformat.v4.new_code_cell(source, id=f"added-{self._added_count}")
        self.notebook.cells.insert(self.notebook.cells.index(below) + 1, cell)
        log(f"add [{cell.id}] below [{below.id}]")
        return cell

    def delete_cell(self, cell):
        self.notebook.cells.remove(cell)
        self._deleted_ids.append(cell.id)
        log(f"delete [{cell.id}]")

    def run(self, cell, source=None, interrupt_after_s=None):
        """Run a cell, after replacing its source if one is given. Return its text."""
        cell.source = cell.source if source is None else source
        self._running, deleted_ids, self._deleted_ids = cell, self._deleted_ids, []
        shown = self.kernel.run(
            cell.source, cell.id, deleted=deleted_ids, interrupt_after_s=interrupt_after_s
        )
        cell.outputs = [_as_saved(output) for output in shown.outputs]
        log(f"run [{cell.id}]{_interruption(interrupt_after_s)}: {cell.source}", shown.text)
        return shown.text

    def save(self):
        nbformat.write(self.notebook, self.path)

    def _save_with_output(self, output):
        self._running.outputs = [_as_saved(output)]
        self.save()

    def names(self):
        """Return the kernel's variables, which a student reads from the cells' outputs."""
        reply = self.kernel.client.execute_interactive(
            "", silent=True, user_expressions={"names": f"repr({_SIMPLE_NAMES})"}
        )
        text = reply["content"]["user_expressions"]["names"]["data"]["text/plain"]
        return ast.literal_eval(ast.literal_eval(text))

    def restart_kernel(self, *, is_crash=False):
        log("the kernel dies" if is_crash else "restart the kernel")
        self.save()
        if is_crash:
            self.kernel.manager.signal_kernel(signal.SIGKILL)
        self.kernel.close()
        self.kernel = SavingKernel(self.path, self.environment, self._save_with_output)

    # The terminal and the editor

    def type(self, command, interrupt_after_s=None):
        """Enter a command in the terminal, and return its output."""
        self._terminal = self._terminal or Terminal(self.path.parent, self.home, self.environment)
        output = self._terminal.type(command, interrupt_after_s)
        log(f"type{_interruption(interrupt_after_s)}: {command}", output)
        return output

    def close_terminal(self):
        if self._terminal:
            self._terminal.shell.close()
            self._terminal = None

    def read(self, name):
        file = self.path.parent / name
        return file.read_text() if file.exists() else ""

    def edit(self, name, text):
        file = self.path.parent / name
        file.parent.mkdir(exist_ok=True)
        file.write_text(text)
        log(f"edit {name}", text)

    # The panel

    def press(self, command):
        """Press the button that runs `command`, and return what it shows."""
        metadata = {IN_SIGHT: {"selected": "", "visible": []}}
        shown = self.kernel.run(command, PANEL_CELL, metadata=metadata)
        log(f"press: {command}", shown.text)
        return shown

    def check(self):
        """Press Check, and return its report."""
        outputs = self.press("%check").outputs
        return next(o["data"][MIME_TYPE] for o in outputs if MIME_TYPE in o.get("data", {}))

    def hand_in(self):
        """Press Hand in once, and agree to what it asks. Return the mark that it shows, if any."""
        self.save()
        [cell] = [cell for cell in self.notebook.cells if cell.source.strip() == "%handin"]
        text = self.run(cell)
        print(text)  # in full
        match = re.search(r"\.zip gets ([\d.]+) of", text)
        return match and float(match[1])


def _as_saved(output):
    return nbformat.from_dict({key: value for key, value in output.items() if key != "transient"})


def _interruption(after_s):
    return "" if after_s is None else f", interrupted after {after_s:.2f} s"
