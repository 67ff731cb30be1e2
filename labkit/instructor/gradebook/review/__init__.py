"""The instructor's page, which `labkit gradebook review` serves.

No mark is computed here. A handler reads a form, calls one of the `operations` that the commands
call too, and renders a template of `pages/templates/review`.

- `server` admits the user, and gives each request to a handler as a `visit`.
- `workspace` holds what is open: a term, or one directory of grades.
- `inbox` keeps dropped files until they are graded, `recognition` finds their exercise, and `runs`
  starts `labkit grade` on them, through `grade_worker`.
- The modules named `*_pages` have the handlers.
"""
