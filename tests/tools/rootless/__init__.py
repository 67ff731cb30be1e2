"""The course as an ordinary user runs it."""
