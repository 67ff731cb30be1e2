"""Exercises, notebook files and the discovery of students' submissions."""
