"""Linking of the views' ES modules."""

from __future__ import annotations

import re
import shutil
import subprocess
from pathlib import Path

import pytest

from labkit.views.common.linker import link


def output_of(module: str) -> str:
    if shutil.which("node") is None:
        pytest.skip("Node.js is not installed")
    return subprocess.check_output(["node", "--input-type=module"], input=module, text=True)


def test_each_file_runs_once_after_its_imports_and_keeps_its_own_names(tmp_path: Path) -> None:
    files = {
        "a.js": 'const own = "a";\nconsole.log("once");\nexport const a = own;',
        "b.js": 'import {\n  a,\n} from "./a.js";\nconst own = "b";\nexport const b = a + own;',
        "c.js": 'import { b } from "./b.js";\nimport { a } from "./a.js";\nconsole.log(a, b);',
    }
    for name, source in files.items():
        (tmp_path / name).write_text(source)
    assert output_of(link([tmp_path / "c.js"])) == "once\na ab\n"


@pytest.mark.parametrize(
    "line",
    [
        'import * as a from "./a.js";',
        'import { a as b } from "./a.js";',
        'import { a } from "package";',
        "export let a = 1;",
        "export { a };",
    ],
)
def test_an_unsupported_form_is_refused(tmp_path: Path, line: str) -> None:
    (tmp_path / "view.js").write_text(line)
    with pytest.raises(ValueError, match=re.escape(f"view.js: {line}")):
        link([tmp_path / "view.js"])
