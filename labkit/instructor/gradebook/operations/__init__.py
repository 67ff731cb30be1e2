"""All that an instructor can do with grades. The commands and the page share these operations.

None prints, parses arguments or lays anything out. Each one that writes adds a single change to the
record, and returns an `Outcome` with the marks that this has changed. The files that show the
grades follow later, through `publication`, so that no click waits for a whole class.
"""
