"""`labkit.workdir()`: the scratch directory of a chapter or an exercise."""

from __future__ import annotations

import os
from pathlib import Path

from labkit.base.errors import InvalidParameter, LabkitError
from labkit.client.ownership import files
from labkit.client.selection import Selection
from labkit.lessons.cells.execution import omit_traceback


def workdir() -> Path:
    """Change into the chapter's scratch directory and return it. The first call creates it.

    Starting a part again moves its files to the trash.
    """
    selection = Selection.from_environment()  # noqa: TID251 - an entrance
    actor = selection.actor
    if actor is None:
        raise InvalidParameter(
            "labkit.workdir() belongs in a cell of a chapter",
            hint="run the first cell of the part; your own cells then run in that directory",
        )
    name = files.workdir_name(actor.owner)
    try:
        path = files.create_directory(
            actor.owner, files.outside_work_directories(), name, selection.paths
        )
    except LabkitError as error:
        omit_traceback(error)
        raise
    os.chdir(path)
    return path
