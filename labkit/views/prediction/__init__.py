"""The prediction view: a multiple-choice question."""
