"""Addresses, sockets, TLS and HTTP, as both clients and daemons use them."""
