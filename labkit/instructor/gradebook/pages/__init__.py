"""The HTML pages for instructors and students, and their templates."""
