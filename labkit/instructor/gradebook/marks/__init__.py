"""A student's mark as a function of the record. Nothing here does I/O, or changes a fact.

`marking.grade` lists the steps.
"""
