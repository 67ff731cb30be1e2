"""An instructor's own course: starting, checking and publishing it."""
