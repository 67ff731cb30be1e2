"""What the cells of a transcript call, and those that `%check --add` writes."""

from labkit.lessons.recording.repeat import absolute, as_typed, command, finish
from labkit.lessons.recording.restore import (
    begin,
    enter,
    interrupt_next_cell,
    link,
    mkdir,
    remove,
    restart_kernel,
    unless_changed,
    watch,
    write,
)

__all__ = [
    "absolute",
    "as_typed",
    "begin",
    "command",
    "enter",
    "finish",
    "interrupt_next_cell",
    "link",
    "mkdir",
    "remove",
    "restart_kernel",
    "unless_changed",
    "watch",
    "write",
]
