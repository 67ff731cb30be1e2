"""What the cells call that Hand in adds for commands which were typed in a terminal."""

from labkit.lessons.recording.repeat import absolute, as_typed, command, finish

__all__ = ["absolute", "as_typed", "command", "finish"]
