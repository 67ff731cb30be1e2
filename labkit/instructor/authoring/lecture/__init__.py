"""The lecturer's edition of a chapter: slides and notes, both generated from the chapter."""
