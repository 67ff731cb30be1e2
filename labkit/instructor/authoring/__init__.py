"""An instructor's tools for writing, checking and publishing material.

`course` is `labkit course`, and `exercise` is `labkit exercise`. Nothing that a student runs
during a lesson belongs here.
"""
