"""Go's formats, which Docker and Kubernetes expose: templates, regular expressions, quoting."""

NESTING_MAX = 100
"""The depth of a template or a JSONPath. Go allows far more, but Python's stack less."""
