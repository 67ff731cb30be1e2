"""The trash, which makes the course's cleanup reversible. See docs/lesson-labs.md."""
