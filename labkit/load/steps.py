"""The names of the steps that the client and the run both treat specially."""

OUTAGE, HANG = ABSENCES = ("outage", "hang")
"""The disturbances that take a dependency away, so that requests must fail."""
PREPARE, MIGRATE, RELEASE, ROLLBACK = RELEASE_STEPS = ("prepare", "migrate", "release", "rollback")
REPLACE = "replace"
"""The replacement of the servers before the last read-back. It is a control, and not a test."""
HANG_TIMEOUT_S = 10.0
"""How long requests wait during a hang. After the usual 3 s, a timeout of 5 s would look absent."""
