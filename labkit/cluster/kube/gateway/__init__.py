"""The Gateway API, served by the same nginx as Ingresses (see controllers/ingress.py).

`listeners` and `rules` read Gateways and HTTPRoutes, `attachment` joins them, and `nginx` writes
the configuration. Each Gateway has a Service and an address of its own, whose ports lead to ports
of nginx that only this Gateway uses.

The author of a route must not be able to change or break the configuration for others. The
modules therefore check every string themselves, whichever CRDs are installed.
"""
