"""The release of Kubernetes that the built-in control plane follows.

To raise it:

1. Set `MINOR`, and in pyproject.toml the lower bound of kubernetes-validate, which has the schema.
2. Run `python -m tests.support.differential.kubernetes.tables SOURCE` on a checkout of the release.
3. Add the new stable kinds to cluster/kube/apiserver/resources.py. test_every_field.py then names
   each new field: implement it, list it in unimplemented.py, or drop it in schema/defaults.py if
   its feature gate is off by default.
4. Run `python -m tests.support.differential.kubernetes` against the newest real control plane, with
   and without `--kubectl`, and with `--record`. Take later changes from the changelogs and the
   source, and cite them in its cases.py.
5. Update the manual, and list in the changelog what the server now refuses.
"""

MINOR = 36
VERSION = f"v1.{MINOR}.0"
PROBE_USER_AGENT = f"kube-probe/1.{MINOR}"
