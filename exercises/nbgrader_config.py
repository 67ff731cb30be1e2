"""nbgrader's settings for these exercises; it reads them in the folder where it is called."""

c = get_config()  # noqa: F821 - nbgrader defines it

# An exercise's notebook has a hyphen in its name. solution.ipynb is for labkit's self-check.
c.CourseDirectory.notebook_id = "*-*"
c.ClearSolutions.code_stub = {"python": "# YOUR CODE HERE"}
c.Execute.timeout = 120
