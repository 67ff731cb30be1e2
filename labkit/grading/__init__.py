"""Marks for exercises, from a student's `%check` and hand-in to the instructor's gradebook.

`submissions` finds what students sent, `replay` runs it in a `labkit.sandbox`, and `reports` writes
the results. `lms` reads learning platforms' formats and `exports` writes them.

`instant` is `%check`, `hand_in` is `labkit handin`, `cli` is `labkit grade`, `gradebook_cli` is
`labkit gradebook`, and `papermill_engine` is papermill's `--engine labkit`.

Nothing is imported here, so that `%load_ext labkit` stays fast.
"""
