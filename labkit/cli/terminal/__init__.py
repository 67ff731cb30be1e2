"""The entry points of commands that are typed in a terminal, with labkit's clients or others.

The scripts `docker` and `kubectl` of `commands.lab.client_scripts` lead here, through `labkit.cli`.
The entry points record a command (`recorded`), run it, and add advice when it fails (`advised`).
`labkit.lessons.recording` explains how a recorded command comes to earn a mark.
"""
