"""The setup of `labkit lab`, for a Jupyter server that JupyterHub starts instead."""

from __future__ import annotations

import logging
import os
from pathlib import Path

from labkit.base.errors import LabkitError
from labkit.jupyter.server.cloned_copies import adopt_notebook
from labkit.records.course.course_copy import MARK

COURSE_COPY = "labkit-course"


def is_course_hub() -> bool:
    """Return whether JupyterHub has started this server for a learner."""
    return bool(os.getenv("JUPYTERHUB_USER")) and os.getenv("LABKIT_HUB") != "off"


def prepare_hub_user(root: Path, log: logging.Logger) -> None:
    """Under JupyterHub, update the course copy below `root`, and adopt those of nbgitpuller.

    Errors are logged: the server must start, and a notebook's first cell reports them again.
    """
    if not is_course_hub():
        return
    from labkit.lessons.copy.copy_seed import stored_seed
    from labkit.lessons.copy.learner_copy import copy_course

    for mark in root.glob(f"*/{MARK}"):
        if stored_seed(mark.parent) is None:
            for notebook in mark.parent.glob("exercises/*/*.ipynb"):
                adopt_notebook(notebook, log)
    try:
        if not os.getenv("LABKIT_COURSE"):
            result = copy_course(root / COURSE_COPY)
            for notice in result.kept_notices():
                log.info("labkit: %s", notice)
            for name in result.unreadable:
                log.warning("labkit: %s is not a valid notebook; it was left unchanged", name)
    except LabkitError as error:
        log.warning("labkit: %s", error)
