"""Running a learner's own controller against a cluster. Its API is `labkit.controller`."""
