"""The instructor's commands.

`authoring` writes, checks and publishes courses and exercises. `gradebook` grades a class with
`labkit.grading`, keeps the marks, and exports them.
"""
