"""The check engine, which judges a lab's state for chapters, exercises, drills and the project.

`checks` declares and evaluates checks, `state` is the `world` that they read, and `exercise` loads
an exercise with its checks. Authors import all of it from `labkit.checks`. What happens with a
verdict belongs to `labkit.tutor`, `labkit.practice` or `labkit.grading`.
"""
