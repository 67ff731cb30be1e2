"""Go's formats, which Docker and Kubernetes expose: templates, regular expressions, quoting."""
