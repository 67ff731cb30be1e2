"""The namespaces view: processes grouped by namespace."""
