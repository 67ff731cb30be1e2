"""The relations in time between typed commands: pauses, overlaps and pipes.

Each command is recorded by its own process, with its start and its end. Usually a replay runs them
one after the other. There are two exceptions:

- The student starts `labkit load web` in one terminal, and meanwhile updates `web` in another. The
  point of that is the overlap, so the load test gets `overlapped_at`. The replay starts it in the
  background, runs the update, and ends the test in a later cell. A build or a pull never waits for
  another command, so it simply runs to its end first.
- In `docker exec old tar c /data | docker exec -i new tar x`, both commands record the same pipe,
  so the replay joins them again in one line.
"""

from __future__ import annotations

import math
from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Collection, Iterable
from dataclasses import dataclass

from labkit.lessons.recording.capture import INTERRUPTED
from labkit.lessons.recording.typed_command import TypedCommand

_NEVER_WAITS = ("build", "pull", "push", "save", "image load", "export", "import")


@dataclass
class TimedCommand:
    """A typed command with its relations to the others. `producer` was piped into it.

    `pause_s` is the time before its start during which no command started or ended. For a
    background command, `overlapped_at` is when the next command or cell started, and
    `pause_before_end_s` is the like pause before its end.
    """

    command: TypedCommand
    producer: TypedCommand | None = None
    pause_s: float = 0.0
    overlapped_at: float | None = None
    pause_before_end_s: float = 0.0


def timeline(
    commands: Collection[TypedCommand], cell_starts: Collection[float]
) -> dict[str, TimedCommand]:
    """Return the commands by ID, given the times at which cells started.

    The producer of a pipe is not listed: it is the `producer` of its consumer.
    """
    timed = {command.id: TimedCommand(command) for command in commands}
    for producer, consumer in _pipes(commands):
        timed[consumer.id].producer = timed.pop(producer.id).command
    starts = sorted([*cell_starts, *(command.began_at for command in commands)])
    unpiped = sorted([*cell_starts, *(c.began_at for c in commands if not _is_piped(c))])
    events = starts[:1]
    for command in commands:
        events += [command.began_at, command.ended_at]
    events.sort()
    for step in timed.values():
        command = step.command
        began_at = min(command.began_at, (step.producer or command).began_at)
        step.pause_s = _pause_before(began_at, events)
        # The commands of a pipeline overlap, but none is in the background of another.
        others = unpiped if _is_piped(command) else starts
        following = bisect_right(others, command.began_at)
        is_overlapped = following < len(others) and others[following] < command.ended_at
        if is_overlapped and not _can_finish_first(step):
            step.overlapped_at = others[following]
            step.pause_before_end_s = _pause_before(command.ended_at, events)
    return timed


def _pause_before(moment: float, events: list[float]) -> float:
    earlier = bisect_left(events, moment)
    return moment - events[earlier - 1] if earlier and math.isfinite(moment) else 0.0


def _is_piped(command: TypedCommand) -> bool:
    has_pipe = command.stdin.startswith("pipe:") or command.stdout.startswith("pipe:")
    return has_pipe and command.line.program != "load"  # a load test runs beside other steps


def _can_finish_first(step: TimedCommand) -> bool:
    """Return whether a replay may run a command to its end before the steps that overlapped it."""
    command = step.command
    if command.status in (None, INTERRUPTED):
        return False
    has_result = bool(step.producer or command.output_file or command.edits)
    return has_result or command.line.verb.endswith(_NEVER_WAITS)


def _pipes(commands: Iterable[TypedCommand]) -> list[tuple[TypedCommand, TypedCommand]]:
    """Return the (producer, consumer) pairs that a replay connects with a pipe.

    Any other consumer is given its recorded input.
    """
    writers, readers = defaultdict(list), defaultdict(list)
    for command in commands:
        writers[command.stdout].append(command)
        readers[command.stdin].append(command)
    pairs = []
    for pipe, producers in writers.items():
        if pipe.startswith("pipe:") and len(producers) == len(readers[pipe]) == 1:
            producer, consumer = producers[0], readers[pipe][0]
            needs_own_cell = producer.named or producer.inputs or producer.line.finds_files
            if not needs_own_cell and not producer.line.reads_input:
                pairs.append((producer, consumer))
    return pairs
