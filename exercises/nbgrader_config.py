"""nbgrader's settings for these exercises; it reads them in the folder where it is called."""

from pathlib import Path

from labkit.exercises import students_notebook

c = get_config()  # noqa: F821 - nbgrader defines it

# nbgrader hands out NAME.ipynb, which is generated from an exercise's solution.ipynb.
for solution in Path("source").glob("*/solution.ipynb"):
    notebook = solution.with_stem(solution.parent.name)
    if not notebook.exists():
        notebook.write_text(students_notebook(solution), encoding="utf-8")

# An exercise's notebook has a hyphen in its name, so nbgrader passes over solution.ipynb.
c.CourseDirectory.notebook_id = "*-*"
c.ClearSolutions.code_stub = {"python": "# YOUR CODE HERE"}
c.Execute.timeout = 120
