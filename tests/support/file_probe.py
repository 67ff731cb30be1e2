"""Notes which of the project's files a Python process opens. An import opens a file too.

coverage.py would slow the daemons past their deadlines, and loses what a killed process or the
grader's sandbox has measured. This sets one byte for each file in a shared mapping, which
survives a kill, and which a fork keeps after it has closed its descriptors and changed its root.

plugins/recording.py installs a copy that every process imports at its start, so this module
imports nothing of the project, and nothing slow.
"""

import fcntl
import mmap
import os
import sys

VARIABLE = "PYTHON_OPENED_FILES"
"""Names a directory with an `index`. Labs and the grader pass on what begins with PYTHON."""


def watch(directory):
    """Start noting, and return the bytes. `index` has the project's root, and then its files."""
    with open(f"{directory}/index", encoding="utf-8") as index:
        root, *files = index.read().splitlines()
    positions = {f"{root}/{file}": position for position, file in enumerate(files)}
    with open(f"{directory}/{os.urandom(8).hex()}.bytes", "x+b", buffering=0) as file:
        # The mapping holds the lock, so the lock says that this process or a fork still runs.
        fcntl.flock(file, fcntl.LOCK_SH)  # noqa: TID251
        file.write(bytes(len(files)))
        opened = mmap.mmap(file.fileno(), 0)

    def note(event, args):
        if event != "open" or isinstance(args[0], int):
            return
        path = os.fsdecode(args[0])
        package, is_compiled, name = path.partition("/__pycache__/")
        if is_compiled:
            path = f"{package}/{name.partition('.')[0]}.py"
        position = positions.get(os.path.normpath(path))
        if position is not None:
            opened[position] = 1

    sys.addaudithook(note)
    return opened


def watch_if_possible():
    """A process of another user, or in another file system, cannot write to the directory."""
    try:
        watch(os.environ[VARIABLE])
    except OSError:
        return
