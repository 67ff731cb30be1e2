"""Loading an instructor's incidents.py."""

from __future__ import annotations

import sys
import threading
import traceback
from functools import lru_cache
from pathlib import Path
from types import ModuleType

from labkit.base.errors import InvalidParameter
from labkit.base.files.text_files import read_text
from labkit.practice.drills.model import Incident

_MODULE = "labkit_own_incidents"
_lock = threading.RLock()


def load_incidents(path: Path) -> dict[str, Incident]:
    """Return the incidents of a file by name, or none if it is missing. Raises InvalidParameter."""
    return _load(path.absolute(), read_text(path)) if path.is_file() else {}


@lru_cache(maxsize=64)
def _load(path: Path, source: str) -> dict[str, Incident]:
    name, module = f"{path.parent.name}/{path.name}", ModuleType(_MODULE)
    # Dataclasses look their module up by name while it runs, and the grader has several threads.
    with _lock:
        sys.modules[_MODULE] = module
        try:
            exec(compile(source, path, "exec"), vars(module))  # noqa: S102 - trusted like checks.py
        except Exception as error:
            raise InvalidParameter(f"cannot read {name}{describe_error(error, path)}") from error
        finally:
            sys.modules.pop(_MODULE, None)
    incidents = getattr(module, "INCIDENTS", None)
    is_list = isinstance(incidents, list | tuple)
    if not (incidents and is_list and all(isinstance(item, Incident) for item in incidents)):
        raise InvalidParameter(
            f"{name} declares no list of incidents",
            hint='end it with: INCIDENTS = [Incident("NAME", scene)]',
        )
    for incident in incidents:
        incident.file = path
    return {incident.name: incident for incident in incidents}


def describe_error(error: Exception, path: Path | None) -> str:
    """Return the end of a sentence on an exception, with the line of an instructor's file."""
    if isinstance(error, SyntaxError):
        return f", line {error.lineno}: {error.msg}"
    frames = traceback.extract_tb(error.__traceback__)
    lines = [f", line {frame.lineno}" for frame in frames if frame.filename == str(path)]
    return f"{''.join(lines[-1:])}: {type(error).__name__}: {error}"
