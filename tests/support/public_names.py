"""The modules that docs/python-api.md documents."""

PUBLIC_MODULES = (
    "labkit",
    "labkit.checks",
    "labkit.controller",
    "labkit.exercises",
    "labkit.incidents",
    "labkit.isolation",
    "labkit.repeat",
    "labkit.solutions",
)
