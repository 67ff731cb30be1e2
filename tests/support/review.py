"""The passing of time for the questions that return in a review."""

from labkit.lessons.progress.review import DAY_S
from labkit.lessons.progress.store import choice_times
from labkit.records.course.answers import record
from labkit.records.course.answers_directory import answers_of_copy


def let_a_day_pass(copy):
    """Date the answers in a course copy back, so that the wrong ones are due for review."""
    with answers_of_copy(copy):
        for key, chosen_at in choice_times().items():
            record(f"chosen-at:{key}", chosen_at - DAY_S, exercise="notebook")
