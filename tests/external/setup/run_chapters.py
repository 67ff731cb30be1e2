"""A script that runs chapters with an installed labkit: run_chapters.py FOLDER NUMBER..."""

import base64
import os
import subprocess
import sys
from pathlib import Path

import papermill

import labkit
from labkit.records.course.course_directory import course_files
from labkit.views.common.raster import png_of


def main(folder: str, *numbers: str) -> None:
    assert Path(labkit.__file__).is_relative_to(sys.prefix), labkit.__file__
    svg = '<svg xmlns="http://www.w3.org/2000/svg" width="4" height="4"/>'
    assert base64.b64decode(png_of(svg) or "").startswith(b"\x89PNG")
    os.environ["PATH"] = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    try:
        for number in numbers:
            (chapter,) = (course_files() / "notebooks").glob(f"{number}-*.ipynb")
            notebook = papermill.execute_notebook(
                str(chapter),
                f"{folder}/{chapter.name}",
                parameters={"seed": 7},
                engine_name="labkit",
                own_lab=False,
                progress_bar=False,
                cwd=folder,
                execution_timeout=300,
            )
            assert any(cell.get("outputs") for cell in notebook.cells)
            for cell in notebook.cells:  # a failed command raises nothing
                assert "did not go as planned" not in str(cell.get("outputs")), cell
            print(f"chapter {number} passed", flush=True)
    finally:
        subprocess.run(["labkit", "reset", "--force"], check=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
