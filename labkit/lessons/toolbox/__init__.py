"""The Python objects that a learner uses in cells: `Box`, `IPRoute`, `sample` and their like."""
