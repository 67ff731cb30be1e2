"""The modules that docs/python-api.md documents, and what a stored file imports."""

import json
import re

PUBLIC_MODULES = (
    "labkit",
    "labkit.checks",
    "labkit.controller",
    "labkit.exercises",
    "labkit.incidents",
    "labkit.isolation",
    "labkit.repeat",
    "labkit.solutions",
)


def labkit_imports(code):
    """Return the dotted name of everything that a file or a cell imports from labkit."""
    names = set(re.findall(r"(?m)(?:^|; ) *import (labkit[\w.]*)", code))
    for module, imported in re.findall(r"from (labkit[\w.]*) import (\([^)]*|[\w, ]+)", code):
        names |= {f"{module}.{name}" for name in re.findall(r"(?:^|[(,])\s*(\w+)", imported)}
    return names


def code_in(paths):
    """Yield each Python file and notebook among `paths`, with its code as it is stored."""
    for path in paths:
        if path.suffix == ".py":
            yield path, path.read_text()
        elif path.suffix == ".ipynb":
            cells = json.loads(path.read_bytes())["cells"]
            yield path, "\n".join("".join(c["source"]) for c in cells if c["cell_type"] == "code")
