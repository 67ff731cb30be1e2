"""Sets of a Job's completion indexes, in their text form `0,2-5`."""

from __future__ import annotations

import re
from bisect import bisect_right
from collections.abc import Iterable, Iterator

_INTERVAL = re.compile(r"([0-9]{1,10})(?:-([0-9]{1,10}))?")


class IndexSet:
    """An immutable set of indexes. It is held as intervals, so that a wide one costs nothing."""

    def __init__(self, intervals: Iterable[tuple[int, int]] = ()) -> None:
        self.intervals: list[tuple[int, int]] = []
        """The first and last index of each run, in ascending order."""
        for first, last in sorted(intervals):
            if self.intervals and first <= self.intervals[-1][1] + 1:
                first, previous_last = self.intervals.pop()
                last = max(last, previous_last)
            self.intervals.append((first, last))

    @classmethod
    def parse(cls, text: str | None, *, is_strict: bool = False) -> IndexSet:
        """Parse the text form. An invalid interval is skipped, or raises ValueError if strict."""
        intervals: list[tuple[int, int]] = []
        for part in text.split(",") if text else ():
            match = _INTERVAL.fullmatch(part)
            first, last = (int(match[1]), int(match[2] or match[1])) if match else (0, -1)
            if first <= last and (not intervals or intervals[-1][1] < first):
                intervals.append((first, last))
            elif is_strict:
                raise ValueError(f'the fragment "{part}" is not an index or an increasing interval')
        return cls(intervals)

    def with_indexes(self, indexes: Iterable[int]) -> IndexSet:
        """Return the set with more indexes."""
        return IndexSet([*self.intervals, *((index, index) for index in indexes)])

    def missing(self, count: int) -> Iterator[int]:
        """Yield the indexes below `count` that are not in the set."""
        start = 0
        for first, last in self.intervals:
            yield from range(start, min(first, count))
            start = last + 1
        yield from range(start, count)

    def count_common(self, other: IndexSet) -> int:
        """Return how many indexes are in both sets."""
        return len(self) + len(other) - len(IndexSet([*self.intervals, *other.intervals]))

    def __contains__(self, index: int) -> bool:
        position = bisect_right(self.intervals, index, key=lambda interval: interval[0])
        return position > 0 and index <= self.intervals[position - 1][1]

    def __len__(self) -> int:
        return sum(last - first + 1 for first, last in self.intervals)

    def __str__(self) -> str:
        return ",".join(
            f"{first}" if first == last else f"{first}{',' if last == first + 1 else '-'}{last}"
            for first, last in self.intervals
        )
