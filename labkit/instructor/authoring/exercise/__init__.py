"""Tools for the author of an exercise: `labkit exercise new`, `validate` and `release`."""
