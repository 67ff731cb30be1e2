"""Grading results, student reports and the gradebook."""
