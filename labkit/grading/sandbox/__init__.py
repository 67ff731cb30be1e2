"""Disposable labs, and the isolation in which untrusted notebooks run in them.

Processes, mounts and limits belong here. What runs and how it is marked belongs to the callers,
`labkit.grading` and `labkit.practice`.
"""
