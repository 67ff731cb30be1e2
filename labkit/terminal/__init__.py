"""The entry points of commands that are typed in a terminal, with labkit's clients or others.

They record a command (`recorded`), run it, and add advice when it fails (`advised`).
`labkit.recording` explains how a recorded command comes to earn a mark.
"""
