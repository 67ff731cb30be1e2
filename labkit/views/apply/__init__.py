"""The apply view: a request from the API server to a ready pod."""
