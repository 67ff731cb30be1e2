"""The check engine, which judges a lab's state for chapters, exercises, drills and the project.

A task has many right answers: a container can be started by `docker run`, by Compose or from
Python, in a cell or in a terminal. So a check does not compare the student's commands with a
solution. It is a function that asks the lab what exists, through a `world`:

    @check(title="Redis runs, with a memory limit", points=2)
    def database(world):
        db = world.container("db")
        yield expect(db.running, expected="running", found=db.state)
        yield expect(db.memory_bytes, expected="a limit", found="none")

Each `expect` is a *verdict*, and the verdicts share the check's points. The result is one of:

- Met: `db` runs with a limit, and earns 2 points.
- Unmet: it runs without one, and earns 1. If there is no `db`, `world.container` raises `Missing`,
  and it earns 0.
- Not judged: the lab does not answer, or the check has a bug. That never counts as the student's
  mistake: the tutor says so, and the grader withholds the mark.

`checks` declares and evaluates checks, `state` is the `world`, and `exercise` loads an exercise
with its checks. A `report` adds up an exercise's points, a `checklist` has requirements that must
all be met, and a `card` displays either. Authors import from `labkit.checks`.

The same check runs on the student's lab for `%check` (`labkit.grading.handin`), and on a new lab
for the mark (`labkit.grading.replay`). `labkit.lessons.tutor` and `labkit.practice` use it without
marks.
"""
