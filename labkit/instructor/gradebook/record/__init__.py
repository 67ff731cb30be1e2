"""The record of one exercise's grading: facts, to which others are only ever added."""
